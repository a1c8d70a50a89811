//! A program that exits as soon as its close has resolved.

use super::*;

/// Starts a job on a node with its own connection. Returns when its first run, at the second 1,000, is about
/// to succeed.
async fn node_in_a_run(lab: &Lab, when: &str) -> (Simba, FaultStore) {
    let wire = lab.by_another_wire();
    let node = wire.node("a");
    drop(Log::default().start(job(&node, when).graceful(), secs(2)));

    lab.run_for(secs(1_001)).await;
    (node, wire.store)
}

#[tokio::test(start_paused = true)]
async fn a_close_waits_for_the_record_of_the_last_run() {
    for when in ["1000s after each run", "every 1000s"] {
        let lab = Lab::new();
        let (node, wire) = node_in_a_run(&lab, when).await;

        wire.set(Mode::RecordedLate);
        let ((), lasted) = lab.timed("the close", node.close()).await;
        wire.set(Mode::Hang);

        let run = history(&lab.node("b")).await.runs.remove(0);
        assert_eq!((run.outcome, run.duration), (RunOutcome::Succeeded, Some(secs(2))), "{when}");
        assert!(lasted < secs(2), "{when}: {lasted:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_close_repeats_a_write_that_has_just_failed() {
    let lab = Lab::new();
    let (node, wire) = node_in_a_run(&lab, "1000s after each run").await;
    wire.set(Mode::Fail);
    lab.run_for(millis(1_100)).await;

    wire.set(Mode::RecordedLate);
    lab.run("the close", node.close()).await;
    wire.set(Mode::Hang);

    assert_eq!(outcomes(&lab.node("b")).await, [(1_000, "succeeded")]);
}

#[tokio::test(start_paused = true)]
async fn a_close_waits_no_longer_for_the_history_than_for_the_store() {
    // A silent store costs a renew interval for the release and one for the session, until the deadline.
    // While renewals succeed, the write of a success is repeated for up to a lease duration.
    for (mode, since, limit) in [(Mode::Unrecorded, 2, 25), (Mode::Hang, 2, 10), (Mode::Hang, 11, 3)] {
        let lab = Lab::new();
        let (node, wire) = node_in_a_run(&lab, "1000s after each run").await;
        wire.set(mode);
        lab.run_for(secs(since)).await;

        let ((), lasted) = lab.timed("the close", node.close()).await;
        assert!(lasted <= secs(limit) + millis(10), "{mode:?} for {since}s: {lasted:?}");
    }
}
