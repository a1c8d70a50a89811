//! The cluster that users test their services with.

use crate::support::*;
use simba::clock::Clock;
use simba::schedule::When;
use simba::testing::Cluster;
use tokio::time::{Instant, sleep};

#[tokio::test(start_paused = true)]
async fn in_a_paused_cluster_timers_timeouts_and_leases_share_one_time() {
    let cluster = Cluster::paused();
    let a = cluster.node("a").build().unwrap();
    let b = cluster.node("b").build().unwrap();
    let held = a.lock("x").unwrap().acquire().wait(secs(1)).await.unwrap();

    let begun = Instant::now();
    let error = b.lock("x").unwrap().acquire().wait(secs(600)).await.unwrap_err();
    std::assert_matches!(error, simba::LockError::TimedOut { waited, .. } if waited == secs(600));
    assert_eq!(begun.elapsed(), secs(600));
    assert!(held.is_valid());

    cluster.cut_off("a");
    sleep(secs(15)).await;
    assert!(!held.is_valid());
    let _next = b.lock("x").unwrap().acquire().wait(secs(15)).await.unwrap();
    assert_eq!(cluster.holder("x").as_deref(), Some("b"));
}

#[tokio::test(start_paused = true)]
async fn the_clock_of_a_paused_cluster_can_still_be_set_and_moved() {
    let cluster = Cluster::paused();
    let simba = cluster.node("a").build().unwrap();
    let (ran, mut runs) = tokio::sync::mpsc::unbounded_channel();
    let daily = simba.schedule("daily", When::every(HOUR * 24).unwrap()).unwrap();
    daily.run(ran, |tick, ran| async move { ran.send(tick.planned_millis()) }).unwrap().detach();
    cluster.advance(secs(100)).await;
    while runs.try_recv().is_ok() {}

    let midnight = cluster.clock().unix_millis().next_multiple_of(86_400_000);
    cluster.clock().set_unix_millis(midnight);
    assert_eq!(cluster.clock().unix_millis(), midnight);
    cluster.advance(secs(11)).await;
    assert_eq!(runs.try_recv(), Ok(midnight));

    let held = simba.lock("x").unwrap().acquire().await.unwrap();
    cluster.clock().advance_silently(secs(15));
    assert!(!held.is_valid());
}

#[tokio::test]
#[should_panic(expected = "start_paused = true")]
async fn a_paused_cluster_refuses_real_time() {
    drop(Cluster::paused());
}

/// The first use records the number of slots, and the loser of that race has to look again.
#[tokio::test]
async fn nodes_that_first_use_a_semaphore_together_need_no_advance_of_the_clock() {
    for _ in 0..10 {
        let cluster = Cluster::new();
        let nodes = ["a", "b"].map(|label| cluster.node(label).build().unwrap());
        let [a, b] = nodes.each_ref().map(|node| node.semaphore("exports", 4).unwrap());

        let (one, two, three) =
            tokio::join!(a.acquire().wait(LONG), b.acquire().wait(LONG), a.acquire().wait(LONG));

        drop([one, two, three].map(Result::unwrap));
    }
}

#[tokio::test(start_paused = true)]
async fn a_close_gives_a_run_the_grace_period_of_production() {
    let cluster = Cluster::paused();
    let a = cluster.node("a").build().unwrap();
    let (sender, mut steps) = tokio::sync::mpsc::unbounded_channel();
    let job = a.schedule("payouts", When::every(secs(60)).unwrap()).unwrap();
    let started = job.run(sender, async |_tick, sender| {
        sender.send("started")?;
        sleep(secs(14)).await;
        sender.send("finished")
    });
    started.unwrap().detach();

    assert_eq!(steps.recv().await, Some("started"));
    a.close().await;
    assert_eq!(steps.try_recv(), Ok("finished"));
}
