//! The progress timeout of elections, schedules and groups.

use crate::support::*;
use simba::group::{GroupTask, Partition};
use simba::schedule::{Tick, When};
use simba::{Event, Interrupt, RevokeReason, Simba, Term};
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::sync::watch;

const TIMEOUT: Duration = Duration::from_secs(20);

/// Work that reports progress each second, unless it hangs. It returns when it finds its term over.
async fn work(term: Term, mut hangs: watch::Receiver<bool>) {
    while term.is_valid() {
        tokio::time::sleep(secs(1)).await;
        drop(hangs.wait_for(|hangs| !hangs).await);
        term.progress();
    }
}

#[tokio::test(start_paused = true)]
async fn a_hung_leader_steps_down_in_the_usual_order_and_says_why() {
    let lab = Lab::new();
    let hangs = watch::Sender::new(false);
    let a = lab.node("a");
    let b = lab.node("b");
    let mut events = a.events();
    let election = a.election("job").unwrap().progress_timeout(TIMEOUT).interrupt(Interrupt::Cooperative);
    let election = election.run_while_leader(hangs.subscribe(), work).unwrap();
    let term = led(&election).await;
    let standby = b.election("job").unwrap().start().unwrap();
    lab.run_for(millis(100_500)).await;
    assert!(term.is_valid(), "it makes progress");

    hangs.send_replace(true);
    let (reason, after) = lab.timed("the stall", term.revoked()).await;
    assert_eq!((reason, term.is_stalled(), after), (RevokeReason::SteppedDown, true, TIMEOUT - millis(500)));
    let stalled = Event::Stalled { name: name("job"), token: term.token(), idle: TIMEOUT };
    while soon("the event", events.next()).await.unwrap() != stalled {}
    lab.run_for(secs(9)).await;
    assert_eq!(lab.holder("job").as_deref(), Some("a"), "the work may still wake up");
    lab.run_until("b leads", || standby.is_leader()).await;

    soon("stopped", standby.stop()).await;
    lab.run_for(secs(120)).await;
    assert_eq!(lab.holder("job"), None, "no second run beside the hung one");
    hangs.send_replace(false);
    lab.run_until("a leads again", || election.is_leader()).await;
    assert!(!term.is_valid(), "late progress revives nothing");
}

// Guarantee: If all nodes stall, one leads again when the cause is gone. A partition that stalls everywhere
// does not stop the others.
#[tokio::test(start_paused = true)]
async fn if_all_nodes_hang_the_lease_rotates_until_they_recover() {
    let lab = Lab::new();
    let hangs = watch::Sender::new(true);
    let elections = ["a", "b"].map(|label| {
        let election = lab.node(label).election("job").unwrap().progress_timeout(TIMEOUT);
        election.run_while_leader(hangs.subscribe(), work).unwrap()
    });
    let mut leaders = Vec::new();
    for _ in 0..24 {
        lab.run_for(TIMEOUT / 2).await;
        leaders.push(lab.holder("job"));
    }
    leaders.dedup();
    assert!(leaders.iter().flatten().count() >= 9, "{leaders:?}");
    hangs.send_replace(false);
    lab.run_for(secs(30)).await;
    let term = elections.iter().find_map(|election| election.leadership().term().cloned()).unwrap();
    lab.run_for(TIMEOUT * 3).await;
    assert!(term.is_valid());
}

#[tokio::test(start_paused = true)]
async fn a_schedule_needs_progress_only_during_a_run() {
    let lab = Lab::new();
    let terms = Arc::new(Mutex::new(Vec::new()));
    let run = |tick: Tick, terms: Arc<Mutex<Vec<Term>>>| async move {
        terms.lock().unwrap().push(tick.term().clone());
        let hangs = terms.lock().unwrap().len() == 3;
        for _ in 0..3 {
            tokio::time::sleep(if hangs { HOUR } else { secs(2) }).await;
            tick.term().progress();
        }
    };

    let schedule = lab.node("a").schedule("job", When::every(secs(20)).unwrap()).unwrap();
    let _schedule = schedule.progress_timeout(secs(3)).run(Arc::clone(&terms), run).unwrap();
    let runs = || terms.lock().unwrap().clone();
    lab.run_until("three runs", || runs().len() == 3).await;
    let first = runs()[0].clone();
    assert!(first.is_valid(), "neither long runs nor long pauses end the term");

    let (_, after) = lab.timed("the stall", first.revoked()).await;
    assert!(first.is_stalled() && after <= secs(3) && after > secs(2), "{after:?}");
    lab.run_until("the next run", || runs().len() == 4).await;
    assert!(runs()[3].token() > first.token());
}

/// Joins a group of four partitions. The work of a partition hangs if `hangs` says so at its start.
fn member(
    simba: &Simba,
    interrupt: Interrupt,
    hangs: impl Fn(u32) -> bool + Send + Sync + 'static,
) -> GroupTask {
    let group = simba.group("billing", 4).unwrap().progress_timeout(TIMEOUT).interrupt(interrupt);
    let run = move |partition: Partition, ()| {
        let hangs = watch::Sender::new(hangs(partition.index()));
        async move { work(partition.term().clone(), hangs.subscribe()).await }
    };
    group.run((), run).unwrap()
}

async fn token(simba: &Simba, index: u32) -> u64 {
    simba.inspect().who(&format!("billing.{index}")).await.unwrap().unwrap().token.get()
}

#[tokio::test(start_paused = true)]
async fn one_stall_restarts_its_partition_and_moves_no_other() {
    let lab = Lab::new();
    let hung = Arc::new(Mutex::new(None));
    let a = lab.node("a");
    let b = lab.node("b");
    let on_b = member(&b, Interrupt::Drop, |_| false);
    lab.run_until("b owns all", || on_b.assignment().owned.len() == 4).await;

    let first = Arc::clone(&hung);
    let on_a = member(&a, Interrupt::Drop, move |index| {
        let mut first = first.lock().unwrap();
        let is_first = first.is_none();
        first.get_or_insert(index);
        is_first
    });
    lab.run_until("a owns half", || on_a.assignment().owned.len() == 2).await;
    let owned = on_a.assignment().owned;

    lab.run_for(secs(120)).await;
    assert_eq!(on_a.assignment().owned, owned);
    for index in owned {
        assert_eq!(token(&a, index).await, if Some(index) == *hung.lock().unwrap() { 3 } else { 2 });
    }
}

#[tokio::test(start_paused = true)]
async fn partitions_that_hang_on_one_member_move_to_another() {
    // All of them hang, one of them hangs again, or one of them never returns.
    for (interrupt, all) in
        [(Interrupt::Drop, true), (Interrupt::Drop, false), (Interrupt::Cooperative, false)]
    {
        let lab = Lab::new();
        let hung = Mutex::new(None);
        let a = lab.node("a");
        let b = lab.node("b");
        let on_b = member(&b, interrupt, |_| false);
        lab.run_until("b owns all", || on_b.assignment().owned.len() == 4).await;

        let on_a =
            member(&a, interrupt, move |index| all || *hung.lock().unwrap().get_or_insert(index) == index);
        lab.run_until("a owns half", || on_a.assignment().owned.len() == 2).await;
        lab.run_until("b owns all again", || on_b.assignment().owned.len() == 4).await;
        lab.run_for(secs(if interrupt == Interrupt::Drop { 30 } else { 120 })).await;
        assert_eq!(on_b.assignment().owned.len(), 4, "a stays out");

        lab.run("b has left", on_b.stop()).await;
        let (_, after) =
            lab.timed("a returns", lab.run_until("a", || !on_a.assignment().owned.is_empty())).await;
        assert!(after < secs(15), "a group without members is worse: {after:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_partition_that_hangs_everywhere_does_not_stop_the_others() {
    let lab = Lab::new();
    let _members = ["a", "b"].map(|label| member(&lab.node(label), Interrupt::Drop, |index| index == 0));
    let mut served = 0;
    for _ in 0..200 {
        lab.run_for(secs(1)).await;
        served += (1..4).filter(|index| lab.is_held(&format!("billing.{index}"))).count();
    }
    assert!(served > 3 * 200 * 9 / 10, "{served}");
}
