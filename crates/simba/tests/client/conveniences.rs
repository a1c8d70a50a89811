//! `Term::sleep`, `graceful` and `detach`.

use crate::support::*;
use simba::schedule::When;
use simba::{RevokeReason, Term, blocking::wait};
use tokio::sync::mpsc::{UnboundedSender, unbounded_channel};

#[tokio::test(start_paused = true)]
async fn a_sleep_lasts_its_time_but_no_longer_than_the_term() {
    let lab = Lab::new();
    let election = lab.node("a").election("job").unwrap().start().unwrap();
    let term = led(&election).await;
    assert_eq!(lab.timed("a sleep", term.sleep(secs(100))).await, (Ok(()), secs(100)));
    let stop = async {
        tokio::time::sleep(secs(2)).await;
        election.stop().await;
    };
    let ((slept, ()), took) = lab.timed("a stop", async { tokio::join!(term.sleep(secs(100)), stop) }).await;
    assert_eq!((slept.unwrap_err().reason, took), (Some(RevokeReason::Stopped), secs(2)));
    assert!(soon("no sleep after the end", term.sleep(secs(100))).await.is_err());
}

#[test]
fn a_sleep_needs_no_runtime() {
    let simba = real_node();
    let held = wait(simba.lock("x").unwrap().acquire()).unwrap().unwrap();
    let term = held.term().clone();
    let begun = simba.now();
    wait(term.sleep(millis(5))).unwrap().unwrap();
    assert!(simba.now().saturating_since(begun) >= millis(5));
    let sleeper = std::thread::spawn(move || wait(term.sleep(HOUR)).unwrap());
    drop(held);
    assert!(sleeper.join().unwrap().is_err());
}

#[tokio::test(start_paused = true)]
async fn graceful_schedules_and_groups_finish_their_work_in_a_close() {
    async fn work(term: Term, steps: UnboundedSender<&'static str>) {
        steps.send("started").unwrap();
        assert!(term.sleep(HOUR).await.is_err());
        tokio::time::sleep(secs(1)).await;
        steps.send("saved").unwrap();
    }
    let lab = Lab::new();
    let simba = lab.node("a");
    let (steps, mut seen) = unbounded_channel();
    let schedule = simba.schedule("report", When::every(secs(10)).unwrap()).unwrap().graceful();
    schedule.run(steps.clone(), |tick, steps| work(tick.term().clone(), steps)).unwrap().detach();
    let group = simba.group("billing", 1).unwrap().graceful();
    group.run(steps, |partition, steps| work(partition.term().clone(), steps)).unwrap().detach();
    for _ in 0..2 {
        assert_eq!(lab.run("a start", seen.recv()).await, Some("started"));
    }
    lab.run("closed", simba.close()).await;
    assert_eq!([seen.try_recv(), seen.try_recv()], [Ok("saved"); 2]);
}

#[tokio::test(start_paused = true)]
async fn a_detached_election_without_work_goes_on() {
    let lab = Lab::new();
    let simba = lab.node("a");
    simba.election("detached").unwrap().start().unwrap().detach();
    drop(simba.election("dropped").unwrap().start().unwrap());
    lab.run_for(secs(60)).await;
    assert!(lab.is_held("detached") && !lab.is_held("dropped"));
}
