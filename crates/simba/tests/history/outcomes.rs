//! Retries, and the report of each run's outcome.

use super::*;

/// The scheduled second, the outcome and the attempt.
type Report = (u64, &'static str, u32);

#[derive(Clone, Default)]
pub(super) struct Reports(Arc<Mutex<Vec<Report>>>);

impl Reports {
    pub(super) fn of(&self, schedule: Schedule) -> Schedule {
        let all = Arc::clone(&self.0);
        schedule.on_outcome(move |run| {
            all.lock().unwrap().push((
                (run.scheduled.as_millis() - ORIGIN) / 1_000,
                run.outcome.as_str(),
                run.attempt,
            ));
        })
    }

    pub(super) fn seen(&self) -> Vec<Report> {
        self.0.lock().unwrap().clone()
    }
}

// Guarantee: a retry has the scheduled time of its run, and never starts at or after the next one.
#[tokio::test(start_paused = true)]
async fn retries_end_at_their_limit_or_before_the_next_run() {
    for (retries, delay, attempts) in
        [(0, 10, 1), (4, 0, 5), (2, 10, 3), (9, 25, 3), (9, 30, 2), (9, u64::MAX, 1)]
    {
        let lab = Lab::new();
        let a = lab.node("a");
        let log = Log::default();
        let reports = Reports::default();
        let schedule = reports.of(job(&a, "every 60s").retries(retries).retry_delay(secs(delay)));
        let term = led(&log.start(schedule, Duration::ZERO)).await;
        lab.run_for(secs(179)).await;
        assert_eq!(log.seen()[1..], vec![Some(120); attempts as usize]);
        let found = history(&a).await;
        let failed = found.runs.iter().rev().skip(1).map(|run| (run.outcome, run.attempt, run.retried));
        assert!(failed.eq((1..=attempts).map(|n| (RunOutcome::Failed, n, n < attempts))), "{found:#?}");
        assert_eq!((found.failures, term.is_valid()), (1, true), "one run has failed");
        lab.run_for(secs(2)).await;
        assert_eq!(reports.seen(), [(60, "succeeded", 1), (120, "failed", attempts), (180, "succeeded", 1)]);
    }
}

#[tokio::test(start_paused = true)]
async fn a_run_whose_retry_succeeds_has_not_failed() {
    for attribute in [
        &[("every", "60s"), ("retries", "5"), ("retry_delay", "1s")],
        &[("delay", "60s"), ("retries", "5"), ("retry_delay", "1s")],
    ] {
        let lab = Lab::new();
        let a = lab.node("a");
        let work = |tick: Tick, ()| async move { if tick.retry() < 2 { Err("busy") } else { Ok(()) } };
        a.register((), [simba::jobs::Job::scheduled("job", attribute, work)], &Default::default()).unwrap();
        lab.run_for(secs(63)).await;
        assert_eq!(outcomes(&a).await, [(60, "failed"), (60, "failed"), (60, "succeeded")]);
        trigger(&lab, &a).await;
        let found = soon("the job", a.inspect().schedule("job")).await.unwrap().unwrap();
        let last = &found.history.runs[0];
        assert_eq!((last.manual, last.attempt, found.status(last.scheduled).last_failure), (true, 3, None));
    }
}

#[tokio::test(start_paused = true)]
async fn a_pause_cancels_the_retries() {
    let lab = Lab::new();
    let a = lab.node("a");
    let reports = Reports::default();
    drop(Log::default().start(reports.of(job(&a, "every 120s").retries(5)), Duration::ZERO));
    lab.run_for(secs(135)).await;
    assert!(history(&a).await.runs[0].awaits_retry());
    pause(&a, PauseOptions::default()).await;
    lab.run_for(secs(200)).await;
    assert_eq!(reports.seen(), [(120, "failed", 2)]);
}

/// The leader dies between two attempts, and three others follow it.
#[tokio::test(start_paused = true)]
async fn one_later_leader_reports_what_did_not_finish() {
    let missed = (240, "missed", 1);
    for (when, restarts, expected) in [
        ("every 120s", None, vec![(120, "failed", 2), missed]),
        // Its retries go on.
        ("120s after each run", None, vec![]),
        ("every 120s", Some(0), vec![(120, "abandoned", 2), missed]),
        // The restart fails too, and waits for its retry.
        ("every 120s", Some(1), vec![missed]),
    ] {
        let lab = Lab::new();
        let first = lab.killable_node("a");
        let reports = Reports::default();
        let start = |simba: &Simba| {
            let mut schedule = reports.of(job(simba, when).retries(5).missed(Missed::Skip));
            if let Some(restarts) = restarts {
                schedule = schedule.at_least_once().max_restarts(restarts);
            }
            Log::default().start(schedule, Duration::ZERO)
        };

        drop(start(&first.simba));
        lab.run_for(secs(135)).await;
        first.kill().await;
        lab.run_for(secs(120)).await;

        for node in ["b", "c", "d"] {
            let election = start(&lab.node(node));
            lab.run_for(secs(1)).await;
            lab.run("the stop", election.stop()).await;
        }
        assert_eq!(reports.seen(), expected, "{when}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_job_that_cannot_start_is_reported_once_for_each_time() {
    let lab = Lab::new();
    let reports = Reports::default();
    drop(
        Log::default()
            .start(reports.of(job(&lab.node("a"), "every 60s").check(|| Err("no disk"))), Duration::ZERO),
    );
    lab.run_for(secs(179)).await;
    assert_eq!(reports.seen(), [(60, "failed", 1), (120, "failed", 1)]);
}

#[tokio::test(start_paused = true)]
async fn a_leader_that_renews_but_cannot_claim_steps_down() {
    let lab = Lab::new();
    let a = lab.node("a");
    let b = lab.node("b");
    let log = Log::default();
    let mut events = a.events();
    let term = led(&log.start(job(&a, "every 60s"), Duration::ZERO)).await;
    drop(log.start(job(&b, "every 60s"), Duration::ZERO));

    lab.store.set(Mode::Unwritten);
    lab.run_for(secs(74)).await;
    assert!(term.is_valid());
    lab.run_for(secs(6)).await;
    assert_eq!(term.end_reason(), Some(simba::RevokeReason::SteppedDown));

    lab.store.set(Mode::Pass);
    lab.run_for(secs(10)).await;
    assert_eq!((log.seen(), lab.holder("job").as_deref()), (vec![Some(60)], Some("b")));
    let says_why = |why: &str| why.contains("stepping down") && why.contains("too many connections");
    while !matches!(soon("the reason", events.next()).await, Some(Event::ScheduleHeldUp { why, .. }) if says_why(&why))
    {
    }
}

#[tokio::test(start_paused = true)]
async fn a_handover_that_overtakes_the_history_reports_no_interruption() {
    for when in ["every 60s", "60s after each run"] {
        let lab = Lab::new();
        let reports = Reports::default();
        let start = |node| Log::default().start(reports.of(job(&lab.node(node), when)), secs(2));
        let first = start("a");
        lab.run_for(secs(61)).await;
        lab.store.set(Mode::RecordedLate);
        lab.run_for(millis(1_001)).await;
        lab.run("the stop", first.stop()).await;
        drop(start("b"));
        lab.run_for(secs(5)).await;
        assert_eq!(reports.seen(), [(60, "succeeded", 1)], "{when}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_hung_run_is_reported_once_while_it_hangs() {
    let lab = Lab::new();
    let a = lab.node("a");
    let reports = Reports::default();
    drop(Log::default().start(reports.of(job(&a, "every 10s")), secs(95)));

    lab.run_for(secs(29)).await;
    assert_eq!(reports.seen(), []);
    assert!(!record(&a, "job").await.status(at(29)).is_hung);

    lab.run_for(secs(2)).await;
    assert_eq!(reports.seen(), [(20, "missed", 1)]);
    assert!(record(&a, "job").await.status(at(31)).is_hung);

    lab.run_for(secs(80)).await;
    assert_eq!(reports.seen(), [(20, "missed", 1), (10, "succeeded", 1)]);
    assert_eq!(outcomes(&a).await, [(10, "succeeded"), (20, "missed"), (100, "running")]);
}

#[tokio::test(start_paused = true)]
async fn the_loss_of_a_hung_leader_is_followed_by_a_report_only_if_more_times_were_missed() {
    for (without_leader, expected) in [(30, &[200][..]), (300, &[200, 400])] {
        let lab = Lab::new();
        let wire = lab.by_another_wire();
        let reports = Reports::default();
        let start = |node: &Simba| {
            let schedule = job(node, "every 100s").missed(Missed::Skip);
            drop(Log::default().start(reports.of(schedule), secs(1_000)));
        };
        let missed = || reports.seen().into_iter().filter(|report| report.1 == "missed").map(|report| report.0).collect::<Vec<_>>();

        let a = wire.node("a");
        start(&a);
        lab.run_until("the report of the hang", || missed() == [200]).await;
        lab.run_for(secs(2)).await;

        wire.store.set(Mode::Fail);
        lab.run_for(secs(without_leader)).await;
        let b = lab.node("b");
        start(&b);
        lab.run_for(secs(2)).await;

        assert_eq!(outcomes(&b).await, [(100, "interrupted"), (200, "missed")]);
        assert_eq!(missed(), expected, "{without_leader} s without a leader");
    }
}

#[tokio::test(start_paused = true)]
async fn times_that_are_missed_soon_after_a_long_hang_are_reported() {
    let lab = Lab::new();
    let reports = Reports::default();
    let start = |node: &Simba| {
        let schedule = job(node, "every 100s").missed(Missed::Skip);
        Log::default().start(reports.of(schedule), secs(480))
    };

    let a = lab.node("a");
    let first = start(&a);
    lab.run_for(secs(585)).await;
    lab.run("the stop", first.stop()).await;
    assert_eq!(reports.seen(), [(200, "missed", 1), (100, "succeeded", 1)]);

    lab.run_for(secs(190)).await;
    let b = lab.node("b");
    drop(start(&b));
    lab.run_for(secs(2)).await;
    assert_eq!(reports.seen()[2..], [(600, "missed", 1)]);
}

// Guarantee: a result that a live node knows reaches the history, whoever leads by then.
#[tokio::test(start_paused = true)]
async fn a_former_leader_records_its_result_after_an_outage() {
    for is_stopped in [false, true] {
        let lab = Lab::new();
        let wire = lab.by_another_wire();
        let a = wire.node("a");
        let b = lab.node("b");
        let first = Log::default().start(job(&a, "every 100s"), secs(3));
        lab.run_for(secs(101)).await;
        drop(Log::default().start(job(&b, "every 100s"), secs(3)));

        wire.store.set(Mode::Fail);
        lab.run_for(secs(40)).await;
        assert_eq!(outcomes(&b).await, [(100, "interrupted")]);
        if is_stopped {
            lab.run("the stop", first.stop()).await;
            lab.run_for(secs(1)).await;
        }

        wire.store.set(Mode::Pass);
        lab.run_for(secs(20)).await;
        assert_eq!(outcomes(&b).await, [(100, "succeeded")]);
        assert_eq!(history(&b).await.failures, 0);
    }
}

/// Returns the reports after the times from 100 to 400 of `every 100s` were missed, each with its first time
/// and its count.
async fn reports_after_marks(marks: &[u64], when: &str) -> Vec<(u64, u32)> {
    let lab = Lab::new();
    let a = account::unled_until(&lab, "every 100s", 490).await;
    for second in marks {
        assert!(account::mark_done(&lab, *second).await.unwrap());
    }

    let reports = Arc::new(Mutex::new(Vec::new()));
    let seen = Arc::clone(&reports);
    let schedule = job(&a, when).missed(Missed::Skip).on_outcome(move |run| {
        seen.lock().unwrap().push((account::second_of(run.scheduled), run.missed));
    });
    drop(Log::default().start(schedule, Duration::ZERO));

    lab.run_for(secs(5)).await;
    reports.lock().unwrap().clone()
}

#[tokio::test(start_paused = true)]
async fn the_report_of_missed_times_leaves_out_those_that_were_marked_as_done() {
    let same = "every 100s";
    assert_eq!(reports_after_marks(&[], same).await, [(100, 4)]);
    assert_eq!(reports_after_marks(&[100], same).await, [(200, 3)]);
    assert_eq!(reports_after_marks(&[400], same).await, [(100, 3)]);
    assert_eq!(reports_after_marks(&[200], same).await, [(100, 1), (300, 2)]);
    assert_eq!(reports_after_marks(&[100, 200, 300, 400], same).await, []);

    // These are times of the former expression.
    let edited = "every 1000s at 900s";
    assert_eq!(reports_after_marks(&[], edited).await[0], (100, 4));
    assert_eq!(reports_after_marks(&[100], edited).await[0], (200, 3));
    assert_eq!(reports_after_marks(&[100, 200, 300, 400], edited).await, []);
}
