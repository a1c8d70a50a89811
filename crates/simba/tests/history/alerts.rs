//! The callback for alerts.

use simba::schedule::{Alert, AlertKind};

use super::*;

/// The alerts that a callback was called with.
#[derive(Clone, Default)]
pub(super) struct Pager(Arc<Mutex<Vec<Alert>>>);

impl Pager {
    pub(super) fn of(&self, simba: Simba) -> Simba {
        let pager = self.clone();
        simba.on_alert(move |alert| std::future::ready(pager.page(alert))).unwrap();
        simba
    }

    /// Returns the number of the call.
    pub(super) fn page(&self, alert: Alert) -> usize {
        let mut alerts = self.0.lock().unwrap();
        alerts.push(alert);
        alerts.len()
    }

    pub(super) fn all(&self) -> Vec<Alert> {
        self.0.lock().unwrap().clone()
    }

    pub(super) fn subjects(&self) -> Vec<String> {
        self.all().into_iter().map(|alert| alert.subject).collect()
    }
}

#[tokio::test(start_paused = true)]
async fn one_node_reports_a_failure_and_its_recovery() {
    let lab = Lab::new();
    let pager = Pager::default();
    let [a, b] = ["a", "b"].map(|label| pager.of(lab.node(label)));
    let log = Log::default();
    led(&log.start(job(&a, "every 60s"), secs(1))).await;
    drop(log.start(job(&b, "every 60s"), secs(1)));

    lab.run_for(secs(500)).await;
    assert_eq!(pager.subjects(), ["job failed on a", "job recovered on a; other runs are still owed"]);

    let failing = &pager.all()[0];
    let run = failing.run.as_ref().unwrap();
    assert_eq!((failing.kind, failing.job.clone()), (AlertKind::Failing, Some(name("job"))));
    assert_eq!((run.scheduled, run.outcome), (at(120), RunOutcome::Failed));
    assert!(failing.to_string().contains("The job failed: no \0 disk."), "{failing}");
}

#[tokio::test(start_paused = true)]
async fn the_alert_of_a_fixed_delay_does_not_promise_to_repeat_its_run() {
    let lab = Lab::new();
    let pager = Pager::default();
    let a = pager.of(lab.node("a"));
    let schedule = a.schedule("job", When::after(secs(60)).unwrap()).unwrap();
    drop(schedule.run_fn(async |_| Err::<(), _>("broken")).unwrap());

    lab.run_for(secs(100)).await;
    let details = &pager.all()[0].details;
    assert!(details.contains("does not repeat this run") && !details.contains("by itself"), "{details}");
}

#[test]
fn the_end_of_an_outage_says_nothing_about_jobs_that_it_does_not_list() {
    let node = simba::backend::NodeLabel::new("a").unwrap();
    let alert =
        simba::schedule::alerts::NodeWording { node: &node, lease: secs(15) }.summary(secs(30), Some(&[]));

    assert!(alert.details.starts_with("The outage lasted about 30s.\nA job that has"), "{alert}");
}

#[tokio::test(start_paused = true)]
async fn an_alert_is_repeated_until_the_callback_has_delivered_it() {
    let lab = Lab::new();
    let a = lab.node("a");
    let pager = Pager::default();
    drop(job(&a, "every 60s").run_fn(async |_| Err::<(), _>("broken")).unwrap());

    // The schedule runs already.
    let calls = pager.clone();
    let callback = move |alert| {
        let number = calls.page(alert);
        async move {
            match number {
                1 => Err("the pager is down"),
                2 => panic!("the pager has a bug"),
                3 => std::future::pending().await,
                _ => Ok(()),
            }
        }
    };
    a.on_alert(callback).unwrap();

    lab.run_for(secs(900)).await;
    assert_eq!(pager.subjects(), ["job failed on a"; 4]);
}

#[tokio::test(start_paused = true)]
async fn a_standby_reports_the_run_that_a_crash_has_interrupted() {
    let lab = Lab::new();
    let pager = Pager::default();
    let a = lab.killable_node("a");
    let b = pager.of(lab.node("b"));
    let log = Log::default();
    led(&log.start(job(&a.simba, "every 200s"), secs(100))).await;
    drop(log.start(job(&b, "every 200s"), secs(100)));

    lab.run_until("a run", || !log.seen().is_empty()).await;
    a.kill().await;
    lab.run_for(secs(100)).await;
    assert_eq!(pager.subjects(), ["job was interrupted on a"]);
    assert!(pager.all()[0].details.contains("simba repair job --at"));
    assert!(pager.all()[0].details.ends_with('Z'));
}

#[tokio::test(start_paused = true)]
async fn an_outage_is_reported_once_for_all_jobs() {
    let lab = Lab::new();
    let pager = Pager::default();
    let a = pager.of(lab.node("a"));
    for name in ["one", "two"] {
        drop(a.schedule(name, "every 86400s".parse().unwrap()).unwrap().run_fn(async |_| ()).unwrap());
    }

    lab.run_for(secs(10)).await;
    lab.store.set(Mode::Fail);
    lab.run_for(secs(100)).await;
    lab.store.set(Mode::Pass);
    lab.run_for(secs(100)).await;
    assert_eq!(pager.subjects(), ["a cannot reach the store", "a can reach the store again"]);
    assert!(pager.all()[1].details.contains("--owed"), "a job that it does not name may have skipped times");
}

#[tokio::test(start_paused = true)]
async fn an_unreported_outage_names_no_job_that_is_only_seconds_late() {
    let lab = Lab::new();
    let pager = Pager::default();
    let a = pager.of(lab.node("a"));
    let held = lab.run("the lock", a.lock("db").unwrap().acquire()).await.unwrap();
    drop(job(&a, "every 1200s at 60s").lock("db").unwrap().run_fn(async |_| ()).unwrap());
    for number in 0..30 {
        let schedule = a.schedule(&format!("later-{number}"), "every 1200s at 110s".parse().unwrap());
        drop(schedule.unwrap().lock("db").unwrap().run_fn(async |_| ()).unwrap());
    }

    for (mode, seconds) in [(Mode::Pass, 113), (Mode::Fail, 4), (Mode::Pass, 25)] {
        lab.store.set(mode);
        lab.run_for(secs(seconds)).await;
    }
    drop(held);
    lab.run_for(secs(100)).await;
    assert_eq!(pager.subjects(), ["a can reach the store again; still behind: job"]);
}

#[tokio::test(start_paused = true)]
async fn three_hundred_failures_are_reported_in_seconds_on_a_distant_store() {
    let lab = Lab::new();
    lab.store.set(Mode::Distant);
    let pager = Pager::default();
    let a = pager.of(lab.node("a"));
    for number in 0..300 {
        let schedule = a.schedule(&format!("job-{number}"), "every 1200s at 40s".parse().unwrap());
        drop(schedule.unwrap().run_fn(async |_| Err::<(), _>("broken")).unwrap());
    }

    lab.run_for(secs(60)).await;
    assert_eq!(pager.all().len(), 300);
}

#[tokio::test(start_paused = true)]
async fn a_close_waits_for_the_alert_in_progress() {
    let lab = Lab::new();
    let a = lab.node("a");
    let pager = Pager::default();

    let calls = pager.clone();
    let callback = move |alert| {
        let calls = calls.clone();
        async move {
            tokio::time::sleep(secs(2)).await;
            calls.page(alert)
        }
    };
    a.on_alert(callback).unwrap();

    let log = Log::default();
    drop(log.start(job(&a, "every 120s"), Duration::ZERO));
    lab.run_until("the failure", || log.seen().contains(&Some(120))).await;
    lab.run("the close", a.close()).await;
    assert_eq!(pager.subjects(), ["job failed on a"]);
}

#[tokio::test(start_paused = true)]
async fn an_alert_that_is_delivered_during_a_close_is_not_repeated_and_delays_no_other() {
    for until_close in [Duration::ZERO, secs(1)] {
        let lab = Lab::new();
        let a = lab.node("a");
        let pager = Pager::default();

        let calls = pager.clone();
        let callback = move |alert| {
            calls.page(alert);
            tokio::time::sleep(secs(2))
        };
        a.on_alert(callback).unwrap();

        let log = Log::default();
        drop(log.start(job(&a, "every 60s"), Duration::ZERO));
        lab.run_until("the failure", || log.seen().contains(&Some(120))).await;
        lab.run_for(until_close).await;
        lab.run("the close", a.close()).await;

        let b = pager.of(lab.node("b"));
        drop(log.start(job(&b, "every 60s"), Duration::ZERO));
        lab.run_for(secs(70)).await;
        assert_eq!(
            pager.subjects(),
            ["job failed on a", "job recovered on b; other runs are still owed"],
            "{until_close:?}"
        );
    }
}

#[tokio::test(start_paused = true)]
async fn a_late_alert_does_not_call_a_lost_run_caught_up() {
    let lab = Lab::new();
    let a = lab.node("a");
    a.on_alert(async |_| Err::<(), _>("the pager is down")).unwrap();
    drop(Log::default().start(job(&a, "every 60s"), Duration::ZERO));
    lab.run_for(secs(190)).await;

    let pager = Pager::default();
    pager.of(a.clone());
    lab.run_until("the alert", || !pager.all().is_empty()).await;

    let failing = &pager.all()[0];
    assert!(failing.details.ends_with("does not repair an owed run."), "{failing}");
}

#[tokio::test(start_paused = true)]
async fn a_callback_does_not_keep_its_client_open() {
    let lab = Lab::new();
    let a = Pager::default().of(lab.node("a"));
    let election = Log::default().start(job(&a, "every 60s"), secs(1));
    lab.run_for(secs(70)).await;
    lab.run("the stop", election.stop()).await;

    let closed = a.closed();
    drop((a, election));
    lab.run("the close", closed).await;
}

#[tokio::test(start_paused = true)]
async fn the_alerts_of_a_healthy_job_write_nothing() {
    let lab = Lab::new();
    let pager = Pager::default();
    let [a, b] = ["a", "b"].map(|label| pager.of(lab.node(label)));
    for simba in [&a, &b] {
        drop(job(simba, "every 86400s at 30s").run_fn(async |_| ()).unwrap());
    }

    let version_after = async |seconds| {
        lab.run_for(secs(seconds)).await;
        let kind = simba::backend::RecordKind::new("job");
        soon("the record", a.inspect().record(kind, &name("job"))).await.unwrap().unwrap().version
    };
    assert_eq!(version_after(35).await, version_after(700).await);
    assert_eq!(pager.subjects(), [""; 0]);
}

#[tokio::test(start_paused = true)]
async fn a_node_that_cannot_write_a_record_says_so_and_says_when_it_can_again() {
    // The first job has no record yet when the writes begin to fail.
    for works_for in [0, 10] {
        let lab = Lab::new();
        let pager = Pager::default();
        let a = pager.of(lab.node("a"));
        let log = Log::default();
        drop(log.start(job(&a, "every 3600s at 30s"), secs(1)));
        if works_for > 0 {
            lab.run_for(secs(works_for)).await;
        }

        lab.store.set(Mode::RecordsDenied);
        lab.run_for(secs(50)).await;
        assert_eq!(pager.subjects(), ["a cannot write the state of its jobs"], "{works_for}");
        let alert = &pager.all()[0];
        assert_eq!(alert.kind, AlertKind::StoreDown);
        assert!(
            alert.details.contains("Seen for:  job\nCause:  ") && alert.details.contains("may only read"),
            "{alert}"
        );

        lab.run_for(secs(400)).await;
        assert_eq!((pager.all().len(), log.seen().len()), (1, 0), "{:?}", pager.subjects());

        lab.store.set(Mode::Pass);
        lab.run_for(secs(100)).await;
        assert_eq!(pager.subjects()[1..], ["a can reach the store again"], "{works_for}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_job_that_no_node_can_start_alerts_once_and_recovers() {
    let lab = Lab::new();
    let pager = Pager::default();
    let a = pager.of(lab.node("a"));
    let broken = job(&a, "every 3600s at 30s").check(|| Err("the program is missing"));
    drop(broken.run_fn(async |_| ()).unwrap());

    lab.run_for(secs(400)).await;
    assert_eq!(pager.subjects(), ["job failed on a"]);
    assert!(pager.all()[0].details.contains("cannot run: the program is missing"), "{}", pager.all()[0]);

    drop(job(&pager.of(lab.node("b")), "every 3600s at 30s").run_fn(async |_| ()).unwrap());
    lab.run_for(secs(100)).await;
    assert_eq!(pager.subjects(), ["job failed on a", "job recovered on b"]);
}

#[tokio::test(start_paused = true)]
async fn a_standby_leaves_an_alert_to_its_sender_until_that_has_stalled() {
    let lab = Lab::new();
    let a = lab.killable_node("a");
    a.simba.on_alert(|_| std::future::pending::<()>()).unwrap();
    let start = |simba| job(simba, "every 3600s at 10s").run_fn(async |_| Err::<(), _>("broken")).unwrap();
    led(&start(&a.simba)).await;

    let pager = Pager::default();
    let b = pager.of(lab.node("b"));
    drop(start(&b));
    lab.run_for(secs(15)).await;
    a.kill().await;

    // It has seen the sender since its first check, after 20 s.
    lab.run_for(secs(85)).await;
    assert_eq!(pager.subjects(), [""; 0]);
    lab.run_for(secs(20)).await;
    assert_eq!(pager.subjects(), ["job failed on a"]);
}

/// An outage interrupts the run at 10 s. Each later run fails.
async fn interrupt_by_an_outage(lab: &Lab, simba: &Simba) {
    let work = async |tick: Tick| {
        if tick.planned_instant() == at(10) {
            std::future::pending::<()>().await;
        }
        Err::<(), _>("broken")
    };
    drop(job(simba, "every 300s at 10s").run_fn(work).unwrap());

    for (mode, seconds) in [(Mode::Pass, 15), (Mode::Fail, 40), (Mode::Pass, 100)] {
        lab.store.set(mode);
        lab.run_for(secs(seconds)).await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_line_in_a_summary_mutes_no_later_failure() {
    let lab = Lab::new();
    let pager = Pager::default();
    let a = pager.of(lab.node("a"));
    interrupt_by_an_outage(&lab, &a).await;

    lab.run_for(secs(600)).await;
    let summary = "a can reach the store again; runs are owed: job";
    assert_eq!(pager.subjects(), ["a cannot reach the store", summary, "job failed on a"]);
}

#[tokio::test(start_paused = true)]
async fn a_job_sends_its_own_alert_if_the_summary_fails() {
    let lab = Lab::new();
    let pager = Pager::default();
    let a = lab.node("a");
    let calls = pager.clone();
    let callback = move |alert: Alert| {
        std::future::ready(if alert.job.is_some() { Ok(calls.page(alert)) } else { Err("the pager is down") })
    };
    a.on_alert(callback).unwrap();

    interrupt_by_an_outage(&lab, &a).await;
    assert_eq!(pager.subjects(), ["job was interrupted on a"]);
}

#[tokio::test(start_paused = true)]
async fn a_time_that_an_outage_has_cost_is_only_in_the_summary() {
    let lab = Lab::new();
    let pager = Pager::default();
    let a = pager.of(lab.node("a"));
    drop(job(&a, "every 300s at 40s").missed(Missed::Skip).run_fn(async |_| ()).unwrap());

    for (mode, seconds) in [(Mode::Pass, 10), (Mode::Fail, 50), (Mode::Pass, 400)] {
        lab.store.set(mode);
        lab.run_for(secs(seconds)).await;
    }
    assert_eq!(
        pager.subjects(),
        ["a cannot reach the store", "a can reach the store again; runs are owed: job"]
    );
}

#[tokio::test(start_paused = true)]
async fn a_new_job_with_the_name_of_a_retired_one_reports_its_first_failure() {
    let lab = Lab::new();
    let pager = Pager::default();
    let a = pager.of(lab.node("a"));

    for _ in 0..2 {
        let election = job(&a, "every 60s").run_fn(async |_| Err::<(), _>("broken")).unwrap();
        lab.run_for(secs(70)).await;
        lab.run("the stop", election.stop()).await;
        lab.run("the retirement", a.inspect().retire_schedule("job")).await.unwrap();
    }
    assert_eq!(pager.subjects(), ["job failed on a"; 2]);
}

#[tokio::test(start_paused = true)]
async fn a_later_schedule_alerts_although_the_executor_has_dropped_its_tasks() {
    let lab = Lab::new();
    let pager = Pager::default();
    let (spawned, tasks) = std::sync::mpsc::channel();
    let executor = move |task| drop(spawned.send(tokio::spawn(task)));
    let a = pager.of(lab.builder("a").executor(executor).build().unwrap());

    lab.run_for(secs(1)).await;
    tasks.try_recv().unwrap().abort();
    lab.run_for(secs(1)).await;

    drop(job(&a, "every 60s").run_fn(async |_| Err::<(), _>("broken")).unwrap());
    lab.run_for(secs(70)).await;
    assert_eq!(pager.subjects(), ["job failed on a"]);
}

#[test]
fn a_blocking_callback_needs_no_runtime() {
    let simba = real_node();
    let (pager, pages) = std::sync::mpsc::channel();
    simba.on_alert_blocking(move |alert| pager.send(alert.kind)).unwrap();
    drop(job(&simba, "every 50ms").run_blocking_fn(|_| Err::<(), _>("broken")).unwrap());

    assert_eq!(pages.recv_timeout(LONG).unwrap(), AlertKind::Failing);
    simba::blocking::wait(simba.close()).unwrap();
}

#[tokio::test(start_paused = true)]
async fn the_alert_about_a_manual_run_says_how_to_repeat_it() {
    let lab = Lab::new();
    let pager = Pager::default();
    let a = pager.of(lab.node("a"));
    led(&job(&a, "every 3600s").run_fn(async |_| Err::<(), _>("broken")).unwrap()).await;
    lab.run("the start", a.trigger("job").unwrap().start(secs(30))).await.unwrap();

    lab.run_for(secs(30)).await;
    let text = &pager.all()[0].details;
    assert!(
        text.starts_with("A manual run failed: broken.")
            && text.ends_with("somebody has triggered it again."),
        "{text}"
    );
    assert!(!text.contains("simba trigger"), "a second reader would run it again: {text}");
    assert!(!text.contains("simba repair"), "{text}");
    assert!(!text.contains("--owed"), "{text}");
}

#[tokio::test(start_paused = true)]
async fn the_advice_for_a_wait_knows_whether_overdue_after_is_set() {
    for (allowed, remedy) in
        [(None, "set overdue_after."), (Some(secs(20)), "raise overdue_after, which is 20s.")]
    {
        let lab = Lab::new();
        let pager = Pager::default();
        let a = pager.of(lab.node("a"));
        let _held = lab.run("the lock", a.lock("db").unwrap().acquire()).await.unwrap();

        let mut options = simba::schedule::ScheduleOptions::default();
        options.overdue_after = allowed;
        drop(
            Log::default().start(job(&a, "every 3600s at 10s").options(options).lock("db").unwrap(), secs(1)),
        );

        lab.run_for(secs(120)).await;
        let text = &pager.all()[0].details;
        assert!(text.ends_with(remedy), "{text}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_recovery_says_whether_earlier_times_are_still_owed() {
    for is_repaired in [false, true] {
        let lab = Lab::new();
        let pager = Pager::default();
        let a = pager.of(lab.node("a"));
        drop(Log::default().start(job(&a, "every 60s"), secs(1)));
        lab.run_for(secs(130)).await;
        if is_repaired {
            lab.run("the mark", a.inspect().mark_done("job", at(120), "done", "ops")).await.unwrap();
        }

        lab.run_for(secs(60)).await;
        let recovered = &pager.all()[1];
        assert_eq!(recovered.kind, AlertKind::Recovered);
        assert_eq!(recovered.details.contains("simba history job --owed"), !is_repaired, "{recovered}");
    }
}
