//! Jobs that share a lock, a semaphore, or the limit of their client.

use std::num::NonZeroU32;

use simba::schedule::{ScheduleError, State, TriggerError, up_to};

use super::{outcomes::Reports, *};

/// Records the runs of several jobs.
#[derive(Clone, Default)]
struct Witness(Arc<Mutex<Seen>>);

#[derive(Default)]
struct Seen {
    /// Each as `NAME@SECOND`.
    starts: Vec<String>,
    running: u32,
    max_running: u32,
}

impl Witness {
    fn start(&self, schedule: Schedule, takes: u64) -> Election {
        let work = move |tick: Tick, witness: Self| async move {
            {
                let second = (tick.planned_millis() - ORIGIN) / 1_000;
                let mut seen = witness.0.lock().unwrap();
                seen.starts.push(format!("{}@{second}", tick.term().name()));
                seen.running += 1;
                seen.max_running = seen.max_running.max(seen.running);
            }
            tokio::time::sleep(secs(takes)).await;
            witness.0.lock().unwrap().running -= 1;
        };
        schedule.run(self.clone(), work).unwrap()
    }

    fn starts(&self) -> Vec<String> {
        self.0.lock().unwrap().starts.clone()
    }

    fn max_running(&self) -> u32 {
        self.0.lock().unwrap().max_running
    }
}

fn named(simba: &Simba, name: &str, when: &str) -> Schedule {
    simba.schedule(name, when.parse().unwrap()).unwrap()
}

fn locked(simba: &Simba, name: &str, when: &str) -> Schedule {
    named(simba, name, when).lock("db").unwrap()
}

async fn hold(lab: &Lab) -> simba::LockTerm {
    lab.run("the lock", lab.node("holder").lock("db").unwrap().acquire()).await.unwrap()
}

// Guarantee: jobs that share a lock never overlap, and no more run than their semaphore has slots.
#[tokio::test(start_paused = true)]
async fn jobs_that_share_a_lock_all_run_but_not_together() {
    for slots in [None, Some(2)] {
        let lab = Lab::new();
        let witness = Witness::default();
        let nodes = ["a", "b", "c"].map(|label| lab.node(label));
        for (number, node) in nodes.iter().cycle().take(9).enumerate() {
            let schedule = locked(node, &format!("job-{number}"), "every 600s at 10s").missed(Missed::Skip);
            drop(witness.start(slots.into_iter().fold(schedule, Schedule::slots), 30));
        }

        lab.run_for(secs(400)).await;
        assert_eq!(witness.starts().len(), 9);
        assert_eq!(witness.max_running(), slots.unwrap_or(1));
    }
}

#[tokio::test(start_paused = true)]
async fn a_wait_is_shown_and_the_times_that_it_displaces_are_owed() {
    for missed in [Missed::Once, Missed::Skip, Missed::YoungerThan(secs(5))] {
        let lab = Lab::new();
        let a = lab.node("a");
        let reports = Reports::default();
        let held = hold(&lab).await;
        drop(
            Witness::default()
                .start(reports.of(locked(&a, "job", "every 100s").missed(missed).timeout(secs(2))), 1),
        );

        lab.run_for(secs(110)).await;
        let found = record(&a, "job").await;
        assert_eq!(found.history.waiting().unwrap().lock, Some(name("db")));
        assert_eq!(found.last, None, "nothing is claimed");
        assert_eq!([110, 170].map(|now| found.status(at(now)).state), [State::Waiting, State::Overdue]);

        lab.run_for(secs(270)).await;
        drop(held);
        lab.run_for(secs(15)).await;
        assert_eq!(reports.seen(), [(100, "missed", 1), (200, "missed", 1), (300, "succeeded", 1)], "{missed:?}");
        let found = history(&a).await;
        assert_eq!(found.waiting(), None);
        assert!(found.runs[0].note.as_ref().unwrap().contains("for its turn"));
        assert_eq!(owed(&a, 395).await, [at(100), at(200)]);
    }
}

async fn owed(simba: &Simba, now: u64) -> Vec<simba::PlannedInstant> {
    record(simba, "job").await.owed(at(now)).iter().map(|time| time.scheduled).collect()
}

#[tokio::test(start_paused = true)]
async fn each_time_of_a_long_wait_runs_or_is_owed() {
    for (missed, runs) in [(Missed::Once, 1), (Missed::Skip, 1), (up_to(3), 3)] {
        for by_lock in [true, false] {
            let lab = Lab::new();
            let a = lab.node("a");
            let log = Log::default();
            let restricted =
                |name, when| if by_lock { locked(&a, name, when) } else { named(&a, name, when) };
            a.set_max_running(NonZeroU32::new(1).filter(|_| !by_lock));

            drop(Witness::default().start(restricted("other", "every 600s at 5s"), 400));
            lab.run_for(secs(6)).await;
            drop(log.start(restricted("job", "every 10s").missed(missed), Duration::ZERO));
            lab.run_for(secs(403)).await;

            let times = Vec::from_iter((10..=400).step_by(10));
            let (displaced, started) = times.split_at(times.len() - runs);
            assert_eq!(log.seen(), Vec::from_iter(started.iter().copied().map(Some)), "{missed:?}");
            assert_eq!(owed(&a, 409).await, Vec::from_iter(displaced.iter().copied().map(at)), "{missed:?}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_displaced_time_of_an_earlier_expression_is_owed() {
    let lab = Lab::new();
    let a = lab.node("a");
    let held = hold(&lab).await;
    let election = Log::default().start(locked(&a, "job", "every 100s"), secs(1));
    lab.run_for(secs(110)).await;

    locked(&a, "job", "every 100s at 90s").replace(&election, (), |_, ()| async {}).unwrap();
    lab.run_for(secs(190)).await;
    drop(held);
    lab.run_for(secs(15)).await;

    assert_eq!(outcomes(&a).await, [(100, "missed"), (190, "missed"), (290, "succeeded")]);
    assert_eq!(owed(&a, 315).await, [at(100), at(190)]);
}

#[tokio::test(start_paused = true)]
async fn a_crash_during_the_wait_loses_no_run() {
    let lab = Lab::new();
    let a = lab.killable_node("a");
    let b = lab.node("b");
    let witness = Witness::default();
    let held = hold(&lab).await;
    drop(witness.start(locked(&a.simba, "job", "every 100s"), 1));
    lab.run_for(secs(110)).await;

    a.kill().await;
    drop(held);
    lab.run_for(secs(20)).await;
    assert_eq!(history(&b).await.waiting(), None);

    drop(witness.start(locked(&b, "job", "every 100s"), 1));
    lab.run_for(secs(20)).await;
    assert_eq!(witness.starts(), ["job@100"]);
}

#[tokio::test(start_paused = true)]
async fn late_runs_start_in_the_order_of_their_times() {
    for by_lock in [true, false] {
        let lab = Lab::new();
        let witness = Witness::default();
        let start = |node: &Simba| {
            node.set_max_running(NonZeroU32::new(1).filter(|_| !by_lock));
            [("copy", "every 100s at 20s"), ("dump", "every 100s at 10s")].map(|(name, when)| {
                let schedule = if by_lock { locked(node, name, when) } else { named(node, name, when) };
                witness.start(schedule.missed(up_to(2)).jitter(secs(5)), 2)
            })
        };
        let a = lab.node("a");
        drop(start(&a));
        lab.run_for(secs(5)).await;
        lab.run("the close", a.close()).await;
        lab.run_for(secs(150)).await;

        // The node wins the lease of the earlier job last.
        let obstacle = lab.run("the lease", lab.node("c").lock("dump").unwrap().acquire()).await.unwrap();
        drop(start(&lab.node("b")));
        lab.run_for(secs(3)).await;
        drop(obstacle);

        lab.run_for(secs(30)).await;
        assert_eq!(witness.starts(), ["dump@10", "copy@20", "dump@110", "copy@120"]);
        assert_eq!(witness.max_running(), 1);
    }
}

#[tokio::test(start_paused = true)]
async fn a_busy_lock_takes_no_place_from_other_jobs() {
    let lab = Lab::new();
    let a = lab.node("a");
    let witness = Witness::default();
    let held = hold(&lab).await;
    a.set_max_running(NonZeroU32::new(1));
    drop(witness.start(locked(&a, "job", "every 200s at 10s"), 20));
    drop(witness.start(named(&a, "long", "every 200s at 11s"), 30));
    drop(witness.start(named(&a, "last", "every 200s at 12s"), 1));

    lab.run_for(secs(20)).await;
    assert_eq!(witness.starts(), ["long@11"]);
    assert_eq!(record(&a, "last").await.history.waiting().unwrap().lock, None);

    drop(held);
    lab.run_for(secs(30)).await;
    assert_eq!(witness.starts(), ["long@11", "job@10"]);
    assert_eq!(witness.max_running(), 1);

    a.set_max_running(None);
    lab.run_for(secs(1)).await;
    assert_eq!(witness.max_running(), 2);
}

#[tokio::test(start_paused = true)]
async fn a_pause_or_a_stop_cancels_the_wait() {
    for when in ["every 100s", "100s after each run"] {
        for is_paused in [true, false] {
            let lab = Lab::new();
            let a = lab.node("a");
            let witness = Witness::default();
            let held = hold(&lab).await;
            let election = witness.start(locked(&a, "job", when), 1);
            lab.run_for(secs(110)).await;

            if is_paused {
                pause(&a, PauseOptions::default()).await;
            } else {
                soon("the stop", election.stop_after_run()).await;
            }
            lab.run_for(secs(10)).await;
            assert_eq!(history(&a).await.waiting(), None);

            drop(held);
            lab.run_for(secs(10)).await;
            assert!(witness.starts().is_empty() && !lab.is_held("db"));
        }
    }
}

#[tokio::test(start_paused = true)]
async fn manual_runs_and_retries_need_the_lock() {
    let lab = Lab::new();
    let a = lab.node("a");
    let log = Log::default();
    let held = hold(&lab).await;
    drop(log.start(locked(&a, "job", "every 120s").retries(1), Duration::ZERO));

    let error = lab.run("the trigger", a.trigger("job").unwrap().start(secs(20))).await.unwrap_err();
    assert!(
        matches!(error, TriggerError::NotStarted(_)) && error.to_string().contains("lock \"db\""),
        "{error}"
    );
    drop(held);
    lab.run_for(secs(102)).await;

    let held = hold(&lab).await;
    lab.run_for(secs(30)).await;
    assert_eq!(log.seen(), [Some(120)]);

    drop(held);
    lab.run_for(secs(10)).await;
    trigger(&lab, &a).await;
    assert_eq!(log.seen(), [Some(120), Some(120), None]);
}

#[tokio::test(start_paused = true)]
async fn a_lost_lock_interrupts_the_run() {
    let lab = Lab::new();
    let a = lab.node("a");
    let reports = Reports::default();
    drop(Log::default().start(reports.of(locked(&a, "job", "every 100s")), secs(60)));
    lab.run_for(secs(101)).await;

    let store = lab.node("b").inspect();
    let lease = soon("the lock", store.who("db")).await.unwrap().unwrap();
    soon("the release", store.force_release("db", lease.token)).await.unwrap();
    lab.run_for(secs(90)).await;
    assert_eq!(reports.seen(), [(100, "interrupted", 1)]);
}

#[tokio::test(start_paused = true)]
async fn a_lock_that_can_never_be_acquired_is_refused() {
    let lab = Lab::new();
    let a = lab.node("a");
    let refused = Some(Error::Schedule(ScheduleError::LockIsJob(name("db"))));
    assert_eq!(locked(&a, "db", "every 100s").run_fn(|_| async {}).err(), refused);
    drop(Witness::default().start(named(&a, "db", "every 100s"), 1));
    assert_eq!(locked(&a, "job", "every 100s").run_fn(|_| async {}).err(), refused);

    // Another node finds that out from the store, as it does a wrong number of slots.
    let reports = Reports::default();
    lab.run("the resize", a.semaphore("db", 3).unwrap().resize()).await.unwrap();
    drop(Witness::default().start(reports.of(locked(&lab.node("b"), "job", "every 100s")), 1));
    drop(Witness::default().start(reports.of(locked(&lab.node("c"), "other", "every 100s").slots(2)), 1));
    lab.run_for(secs(150)).await;
    assert_eq!(reports.seen(), [(100, "failed", 1); 2]);
}

#[tokio::test(start_paused = true)]
async fn a_replaced_job_keeps_its_position_in_the_line() {
    let lab = Lab::new();
    let a = lab.node("a");
    let reports = Reports::default();
    let held = hold(&lab).await;
    let dump = || reports.of(locked(&a, "dump", "every 100s at 10s"));
    let election = dump().run_fn(|_| async {}).unwrap();
    drop(reports.of(locked(&a, "copy", "every 100s at 20s")).run_fn(|_| async {}).unwrap());
    lab.run_for(secs(30)).await;

    dump().replace(&election, (), |_, ()| async {}).unwrap();
    lab.run_for(secs(10)).await;
    drop(held);
    lab.run_for(secs(20)).await;
    assert_eq!(reports.seen(), [(10, "succeeded", 1), (20, "succeeded", 1)]);
}
