//! Placement on a store that refuses its records, and what it leaves behind. The simulation of the real
//! client tests the moves.

use crate::support::*;
use futures_util::FutureExt;
use simba::{backend::RecordKind, placement::PREFIX, schedule::When};
use std::iter::from_fn;

#[tokio::test(start_paused = true)]
async fn without_records_a_node_warns_once_and_still_leads() {
    let lab = Lab::new();
    lab.store.set(Mode::RecordsDenied);
    let simba = lab.node("a");
    let mut events = simba.events();

    let election = simba.election("api").unwrap().priority(1).start().unwrap();
    lab.run_for(secs(90)).await;

    let next = || tokio::task::unconstrained(events.next()).now_or_never().flatten();
    assert_eq!(from_fn(next).filter(|event| event.name() == "placement_unavailable").count(), 1);
    assert!(election.is_leader());
}

#[tokio::test(start_paused = true)]
async fn a_schedule_moves_only_once_its_next_run_is_recorded() {
    let lab = Lab::new();
    let start = |node, priority| {
        let job = lab.node(node).schedule("job", When::after(secs(3_600)).unwrap()).unwrap();
        job.priority(priority).preempt_delay(secs(0)).run_fn(|_| async {}).unwrap()
    };
    let low = start("low", 1);
    let term = led(&low).await;
    let _high = start("high", 2);

    let store = low.client().inspect();
    let pages = async || store.records(RecordKind::new("placement"), PREFIX).await.unwrap();
    let announced = async {
        while !pages().await.iter().any(|page| page.text.contains("move,")) {
            tokio::time::sleep(secs(1)).await;
        }
    };
    lab.run("the announcement", announced).await;

    lab.store.set(Mode::RecordsDenied);
    // The leader steps down only once its writes have failed for a lease duration.
    lab.run_for(secs(15)).await;
    assert!(term.is_valid());

    lab.store.set(Mode::Pass);
    lab.run_for(secs(30)).await;
    assert_eq!(lab.holder("job").as_deref(), Some("high"));
}

#[tokio::test(start_paused = true)]
async fn a_stopped_election_withdraws_its_offer_and_lets_its_client_close() {
    let lab = Lab::new();
    let simba = lab.node("a");
    let election = simba.election("api").unwrap().priority(1).start().unwrap();
    lab.run_for(secs(5)).await;
    assert_eq!(simba.snapshot().elections.len(), 2);

    drop(election);
    lab.run_for(secs(5)).await;
    assert_eq!(simba.snapshot().elections, []);

    let closed = simba.closed();
    drop(simba);
    lab.run("the close", closed).await;
}
