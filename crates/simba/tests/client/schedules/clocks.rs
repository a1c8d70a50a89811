//! Wall clocks that step, or differ between hosts.

use super::*;

// Guarantee: A step of the wall clock runs nothing twice and loses nothing.
/// The wall clock steps: back and nothing runs twice, forth and it runs early and not again.
#[tokio::test(start_paused = true)]
async fn a_step_of_the_wall_clock_runs_nothing_twice() {
    let lab = Lab::new();
    let simba = lab.node("a");
    let runs = Runs::default();
    led(&start(&simba, "a", &runs, Missed::Once)).await;
    lab.run_until("a run", || runs.count() == 1).await;
    lab.clock.set_unix_millis(ORIGIN + 30_000);
    lab.run_until("the next", || runs.count() == 2).await;
    assert_eq!(runs.seconds(), [60, 120]);
    lab.clock.set_unix_millis(ORIGIN + 300_001);
    // A schedule reads the wall clock every ten seconds.
    lab.run_for(secs(10)).await;
    assert_eq!(runs.seconds(), [60, 120, 300], "and what lay between was missed");
    soon("closed", simba.close()).await;
}

/// The documented way for users' tests to reach a scheduled time.
#[tokio::test(start_paused = true)]
async fn on_a_manual_clock_a_step_of_the_wall_clock_is_noticed_after_100_ms() {
    let cluster = simba::testing::Cluster::new();
    let runs = Runs::default();
    let simba = cluster.node("a").ambient_runtime().build().unwrap();
    led(&start(&simba, "a", &runs, Missed::Once)).await;
    // The sleep returns when the schedule is idle.
    tokio::time::sleep(millis(1)).await;
    cluster.clock().set_unix_millis(ORIGIN + 60_000);
    cluster.clock().advance(millis(100));
    tokio::time::sleep(millis(1)).await;
    assert_eq!(runs.seconds(), [60]);
    soon("closed", simba.close()).await;
}

// Guarantee: A claim that lies far ahead of the clock is reported, and nothing runs before it.
/// A leader whose clock stands days ahead claims what is days ahead. The next one says so, and runs nothing
/// before that.
#[tokio::test(start_paused = true)]
async fn a_claim_from_a_clock_that_was_ahead_is_reported() {
    const DAY: u64 = 86_400_000;
    let lab = Lab::new();
    let runs = Runs::default();
    lab.clock.set_unix_millis(ORIGIN + 2 * DAY);
    let a = lab.node("a");
    led(&start(&a, "a", &runs, Missed::Once)).await;
    lab.run_until("a run", || runs.count() == 1).await;
    soon("closed", a.close()).await;

    lab.clock.set_unix_millis(ORIGIN);
    let b = lab.node("b");
    let mut events = b.events();
    led(&start(&b, "b", &runs, Missed::Once)).await;
    let why = held_up(&mut events, "ahead").await;
    assert!(why.contains("2d ahead") && why.contains("clock"), "{why}");
    lab.run_for(PERIOD + secs(5)).await;
    assert_eq!(runs.count(), 1, "nothing runs before that instant");

    lab.clock.set_unix_millis(ORIGIN + 2 * DAY + 119_000);
    lab.run_until("its time has come", || runs.count() == 2).await;
    soon("closed", b.close()).await;
}
