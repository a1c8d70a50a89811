//! A clock that was ahead has left a claim in the future, which holds up the job.

use simba::schedule::State;

use super::{
    account::{now, until},
    alerts::Pager,
    *,
};

async fn state(lab: &Lab, simba: &Simba) -> State {
    record(simba, "job").await.status(now(lab)).state
}

/// The job runs for the second 3,600. Then the clock is set back to this second.
async fn run_early(lab: &Lab, simba: &Simba, when: &str, log: &Log, corrected: u64) {
    lab.clock.set_unix_millis(at(3_590).as_millis());
    drop(log.start(job(simba, when), Duration::ZERO));
    until(lab, 3_605).await;

    assert_eq!(log.seen(), [Some(3_600)]);
    lab.clock.set_unix_millis(at(corrected).as_millis());
}

#[tokio::test(start_paused = true)]
async fn a_job_whose_runs_pass_by_is_overdue_under_each_leader_until_it_runs() {
    let lab = Lab::new();
    let pager = Pager::default();
    let [a, b] = ["a", "b"].map(|label| pager.of(lab.node(label)));
    let log = Log::default();
    run_early(&lab, &a, "every 60s", &log, 3_005).await;

    until(&lab, 3_115).await;
    assert_eq!(state(&lab, &b).await, State::Ok);
    until(&lab, 3_150).await;
    assert_eq!(state(&lab, &b).await, State::Overdue);
    assert_eq!(pager.subjects(), ["job is overdue"]);
    assert!(pager.all()[0].details.contains("ahead of the leader's clock"), "{}", pager.all()[0]);

    lab.run("the close", a.close()).await;
    drop(log.start(job(&b, "every 60s"), Duration::ZERO));
    until(&lab, 3_160).await;
    assert_eq!(record(&b, "job").await.status(now(&lab)).overdue.as_secs(), 100);

    until(&lab, 3_670).await;
    assert_eq!(state(&lab, &b).await, State::Ok);
    assert_eq!(log.seen(), [3_600, 3_660].map(Some));
    assert_eq!(pager.subjects(), ["job is overdue", "job recovered on b"]);
}

#[tokio::test(start_paused = true)]
async fn a_job_that_only_ran_early_is_not_overdue() {
    let lab = Lab::new();
    let pager = Pager::default();
    let a = pager.of(lab.node("a"));
    let log = Log::default();
    run_early(&lab, &a, "every 1200s", &log, 3_900).await;

    // Its claim lies behind the scheduled time that has run.
    trigger(&lab, &a).await;
    lab.clock.set_unix_millis(at(3_400).as_millis());

    until(&lab, 3_800).await;
    assert_eq!(state(&lab, &a).await, State::Ok);
    assert_eq!(pager.subjects(), [""; 0]);
}

#[tokio::test(start_paused = true)]
async fn neither_a_slow_reader_nor_a_briefly_slow_leader_makes_a_job_overdue() {
    let lab = Lab::new();
    let a = lab.node("a");
    run_early(&lab, &a, "every 1200s", &Log::default(), 100).await;
    until(&lab, 300).await;

    let found = record(&a, "job").await;
    for second in [300, 2_000, 3_800] {
        assert_eq!(found.status(at(second)).state, State::Ok, "{second}");
    }
}
