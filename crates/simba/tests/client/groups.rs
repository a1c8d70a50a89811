//! Partition groups: who owns what, how it moves, and that nobody owns it twice.

mod work;

use crate::support::*;
use simba::clock::Clock;
use simba::group::{GroupTask, MOST_PARTITIONS, Partition};
use simba::{Error, Interrupt, Simba, Timing};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicU32, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use tokio::sync::watch;

/// What is run where. A partition that is begun while another run of it goes on is noted as a fault.
#[derive(Clone, Default)]
struct Board(Arc<Mutex<Runs>>);

#[derive(Default)]
struct Runs {
    /// Who runs each partition now: the node, and the token.
    now: BTreeMap<u32, (String, u64)>,
    last_token: BTreeMap<u32, u64>,
    begun: u32,
    faults: Vec<String>,
}

/// A run; dropping it notes the end.
struct Running(Board, u32, u64);

impl Drop for Running {
    fn drop(&mut self) {
        let mut runs = self.0.0.lock().unwrap();
        if runs.now.get(&self.1).is_some_and(|(_, token)| *token == self.2) {
            runs.now.remove(&self.1);
        }
    }
}

impl Board {
    fn begin(&self, node: &str, partition: &Partition) -> Running {
        let mut runs = self.0.lock().unwrap();
        let index = partition.index();
        let token = partition.token().get();
        if let Some(other) = runs.now.insert(index, (node.to_owned(), token)) {
            runs.faults.push(format!("{index} is begun by {node} with {token} while {other:?} runs it"));
        }
        let last = runs.last_token.insert(index, token);
        if last.is_some_and(|last| last >= token) {
            runs.faults.push(format!("{index} has token {token} after {last:?}"));
        }
        runs.begun += 1;
        Running(self.clone(), index, token)
    }

    fn owners(&self) -> BTreeMap<u32, String> {
        self.0.lock().unwrap().now.iter().map(|(index, (node, _))| (*index, node.clone())).collect()
    }

    fn counts(&self) -> Vec<usize> {
        let mut counts = BTreeMap::<String, usize>::new();
        for node in self.owners().into_values() {
            *counts.entry(node).or_default() += 1;
        }
        counts.into_values().collect()
    }

    /// Each of so many partitions has an owner, and so many members have them evenly.
    fn is_even(&self, partitions: usize, members: usize) -> bool {
        let counts = self.counts();
        let even =
            counts.iter().max().zip(counts.iter().min()).is_some_and(|(most, least)| most - least <= 1);
        even && counts.iter().sum::<usize>() == partitions && counts.len() == members.min(partitions)
    }

    fn check(&self) {
        let faults = &self.0.lock().unwrap().faults;
        assert!(faults.is_empty(), "{faults:#?}");
    }
}

fn timing() -> Timing {
    Timing::builder().lease(secs(15)).build().unwrap()
}

struct Node {
    simba: Simba,
    task: GroupTask,
}

fn join(lab: &Lab, board: &Board, label: &str, partitions: u32, grace: std::time::Duration) -> Node {
    let simba = lab.builder(label).timing(timing()).build().unwrap();
    let task = work_on(&simba, board, label, partitions, grace);
    Node { simba, task }
}

/// Joins the group; `node` is whose runs the board notes.
fn work_on(
    simba: &Simba,
    board: &Board,
    node: &str,
    partitions: u32,
    grace: std::time::Duration,
) -> GroupTask {
    let node = node.to_owned();
    let work = move |partition: Partition, board: Board| {
        let running = board.begin(&node, &partition);
        async move {
            std::future::pending::<()>().await;
            drop(running);
        }
    };
    let group = simba.group("billing", partitions).unwrap().grace(grace).moves_at_once(8);
    group.run(board.clone(), work).unwrap()
}

// Guarantee: A partition has one owner at a time, and each owner has its own token.
// Guarantee: Every partition has an owner within two renew intervals of the last change, unless a member
// died.
/// 64 partitions on 1, 2, 5, 3, 8 members and back.
#[tokio::test(start_paused = true)]
async fn members_come_and_go_and_the_partitions_stay_even() {
    let lab = Lab::new();
    let board = Board::default();
    let mut nodes: Vec<Node> = Vec::new();
    let mut next = 0;

    for count in [1, 2, 5, 3, 8, 3, 5, 2, 1] {
        let before = board.owners();
        let begun = board.0.lock().unwrap().begun;
        while nodes.len() < count {
            nodes.push(join(&lab, &board, &format!("n{next}"), 64, std::time::Duration::ZERO));
            next += 1;
        }
        while nodes.len() > count {
            let node = nodes.pop().unwrap();
            soon("it has left", node.task.stop()).await;
            soon("closed", node.simba.close()).await;
        }

        let changed = lab.clock.now();
        lab.run_until("even again", || board.is_even(64, count)).await;
        let took = lab.clock.now().saturating_since(changed);

        // The partitions that have kept their owner.
        let stayed = board.owners().iter().filter(|(index, node)| before.get(index) == Some(node)).count();
        let gone = before
            .values()
            .filter(|label| !nodes.iter().any(|node| node.simba.node().as_str() == *label))
            .count();
        let old: BTreeSet<_> = before.values().collect();
        let each = 64_usize.div_ceil(count);
        let least =
            if old.is_empty() { 64 } else { gone.max(64_usize.saturating_sub(old.len().min(count) * each)) };
        let moved = 64 - stayed;
        let begun = board.0.lock().unwrap().begun - begun;
        eprintln!("{count} members: {moved} moved (at least {least}), {begun} runs begun, after {took:?}");
        assert!(moved <= least + 1, "{count} members: {moved} moved, {least} had to");
        assert!(took <= timing().renew() * 2, "{count} members: {took:?}");
        board.check();
    }

    for node in nodes {
        soon("closed", node.simba.close()).await;
    }
    board.check();
    assert_eq!(board.owners(), BTreeMap::new(), "a close ends the work");
}

/// Processes of one host have its name. One that joins them moves its share, whenever they were last renewed.
#[tokio::test(start_paused = true)]
async fn one_that_joins_others_of_its_label_moves_its_share() {
    let lab = Lab::new();
    let board = Board::default();
    let member = |count: usize| {
        let simba = lab.builder("host").timing(timing()).build().unwrap();
        work_on(&simba, &board, &format!("n{count}"), 64, secs(0));
        simba
    };

    let mut members = Vec::new();
    for count in 1..=8 {
        let begun = || board.0.lock().unwrap().begun as usize;
        let before = begun();
        members.push(member(count));
        lab.run_until("even again", || board.is_even(64, count)).await;
        lab.run_for(timing().renew() + std::time::Duration::from_millis(700)).await;
        let moved = begun() - before;
        eprintln!("{count} members: {moved} moved");
        assert!(moved <= 64 / count + 1, "{count} members: {moved}");
    }

    board.check();
    for member in members {
        soon("closed", member.close()).await;
    }
}

// Guarantee: A membership lasts until you stop it or close the client.
/// The handle of a membership may be dropped: the member stays, and leaves with its client.
#[tokio::test(start_paused = true)]
async fn a_member_stays_when_its_handle_is_dropped() {
    let lab = Lab::new();
    let board = Board::default();
    let Node { simba, task } = join(&lab, &board, "a", 4, secs(0));
    drop(task);
    lab.run_until("it has them", || board.is_even(4, 1)).await;
    let begun = board.0.lock().unwrap().begun;
    lab.run_for(secs(30)).await;
    assert!(board.is_even(4, 1) && board.0.lock().unwrap().begun == begun, "{:?}", board.owners());
    soon("closed", simba.close()).await;
    assert_eq!(board.owners(), BTreeMap::new());
}

/// A runtime that is gone takes the member along, and its name is free again.
#[tokio::test(start_paused = true)]
async fn a_member_whose_runtime_is_gone_can_join_again() {
    for has_started in [false, true] {
        let lab = Lab::new();
        let board = Board::default();
        let simba = lab.builder("a").timing(timing()).build().unwrap();

        let join = async {
            let task = work_on(&simba, &board, "a", 4, secs(0));
            if has_started {
                tokio::task::yield_now().await;
            }
            task
        };
        // A runtime cannot run within another one.
        let elsewhere = || tokio::runtime::Builder::new_current_thread().build().unwrap().block_on(join);
        let task = std::thread::scope(|scope| scope.spawn(elsewhere).join().unwrap());

        soon("it has left", task.stop()).await;
        work_on(&simba, &board, "a", 4, secs(0));
        lab.run_until("it has them", || board.is_even(4, 1)).await;
        soon("closed", simba.close()).await;
    }
}

// Guarantee: A balanced group moves nothing.
/// Nothing moves while nothing changes.
#[tokio::test(start_paused = true)]
async fn a_group_at_rest_does_not_move() {
    let lab = Lab::new();
    let board = Board::default();
    let nodes: Vec<_> = ["a", "b", "c"].map(|label| join(&lab, &board, label, 12, secs(0))).into();
    lab.run_until("even", || board.is_even(12, 3)).await;
    lab.run_for(secs(5)).await;
    let owners = board.owners();
    let begun = board.0.lock().unwrap().begun;
    lab.run_for(secs(60)).await;
    assert_eq!(board.owners(), owners);
    assert_eq!(board.0.lock().unwrap().begun, begun, "no run was begun again");
    let assignment = nodes[0].task.assignment();
    assert_eq!((assignment.members, assignment.owned.len()), (3, 4), "{assignment:?}");
    assert_eq!(assignment.owned, assignment.target);
    assert_eq!(assignment.owners, owners);
    for node in nodes {
        soon("closed", node.simba.close()).await;
    }
    board.check();
}

// Guarantee: A balanced group's load on the store depends on its members, not its partitions.
/// While everything is in its place, members look at each other, and at the partitions once in a lease time.
#[tokio::test(start_paused = true)]
async fn a_group_at_rest_costs_as_much_as_its_members() {
    let lab = Lab::new();
    let board = Board::default();
    let nodes: Vec<_> = ["a", "b", "c"].map(|label| join(&lab, &board, label, 1_000, secs(0))).into();
    lab.run_until("even", || board.is_even(1_000, 3)).await;
    lab.run_for(secs(20)).await;

    let listed = || lab.store.listed.load(Ordering::SeqCst);
    let before = listed();
    lab.run_for(secs(60)).await;
    let listed = listed() - before;
    // In four lease durations each member lists the partitions four times. Listing them at each poll would
    // read 140,000 records.
    assert_eq!(listed / 1_000, 3 * 4, "{listed} records");

    // A change from outside is noticed too: an operator frees a partition, and its owner takes it again.
    let token = nodes[0].simba.inspect().who("billing.7").await.unwrap().unwrap().token;
    let begun = || board.0.lock().unwrap().begun;
    let before = begun();
    nodes[0].simba.inspect().force_release("billing.7", token).await.unwrap();
    lab.run_until("owned again", || begun() > before && board.is_even(1_000, 3)).await;

    for node in nodes {
        soon("closed", node.simba.close()).await;
    }
    board.check();
}

// Guarantee: When a member dies, the others take over its partitions.
/// A member dies without a word: its partitions go to the others when its session is over, and never before.
#[tokio::test(start_paused = true)]
async fn the_partitions_of_a_dead_member_are_taken_over() {
    let lab = Lab::new();
    let board = Board::default();
    let nodes: Vec<_> = ["a", "b", "c"].map(|label| join(&lab, &board, label, 12, secs(0))).into();
    lab.run_until("even", || board.is_even(12, 3)).await;
    let session = nodes[0].simba.snapshot().session.id.unwrap();
    lab.store.inner.with_store(|store, now| store.evict(now, session));
    let killed = lab.clock.now();
    // It comes back with a new session by itself, and shares again.
    lab.run_for(secs(20)).await;
    lab.run_until("even again", || board.is_even(12, 3)).await;
    eprintln!("even again after {:?}", lab.clock.now().saturating_since(killed));
    for node in nodes {
        soon("closed", node.simba.close()).await;
    }
    // It was evicted while it believed in its terms: two may have acted, by their tokens in order.
    let faults = board.0.lock().unwrap().faults.clone();
    assert!(faults.iter().all(|fault| fault.contains("while")), "tokens are in order: {faults:?}");
}

/// A rolling restart of five members with a grace: nothing moves.
#[tokio::test(start_paused = true)]
async fn a_rolling_restart_moves_nothing() {
    let lab = Lab::new();
    let board = Board::default();
    let mut nodes: Vec<_> = (0..5).map(|n| join(&lab, &board, &format!("n{n}"), 64, secs(30))).collect();
    lab.run_until("even", || board.is_even(64, 5)).await;
    lab.run_for(secs(10)).await;

    for restarts in 0..5 {
        let before = board.owners();
        let label = format!("n{restarts}");
        let node = nodes.remove(0);
        soon("it has left", node.task.stop()).await;
        soon("closed", node.simba.close()).await;
        lab.run_for(secs(3)).await;
        let others = |owners: &BTreeMap<u32, String>| -> BTreeMap<u32, String> {
            owners
                .iter()
                .filter(|(_, node)| **node != label)
                .map(|(index, node)| (*index, node.clone()))
                .collect()
        };
        assert_eq!(
            others(&board.owners()),
            others(&before),
            "the others keep what they have, and get nothing"
        );

        nodes.push(join(&lab, &board, &label, 64, secs(30)));
        lab.run_until("even again", || board.is_even(64, 5)).await;
        lab.run_for(secs(5)).await;
        assert_eq!(board.owners(), before, "the restart of {label}");
    }

    for node in nodes {
        soon("closed", node.simba.close()).await;
    }
    board.check();
}

/// A member is killed, and is back before the store has noticed: its new process waits for what the dead one
/// still holds, and nothing else moves, with a grace or without.
#[tokio::test(start_paused = true)]
async fn a_member_that_was_killed_and_is_back_keeps_its_partitions() {
    for grace in [secs(0), secs(30)] {
        let lab = Lab::new();
        let board = Board::default();
        let mut nodes: Vec<_> = (0..3).map(|n| join(&lab, &board, &format!("n{n}"), 64, grace)).collect();
        let process = lab.killable_node("n3");
        work_on(&process.simba, &board, "n3", 64, grace);
        lab.run_until("even", || board.is_even(64, 4)).await;
        lab.run_for(secs(10)).await;

        let before = board.owners();
        let begun = board.0.lock().unwrap().begun;
        process.kill().await;
        assert_eq!(board.owners().len(), 48, "its work is gone");
        lab.run_for(secs(2)).await;
        let held: BTreeMap<u32, String> =
            (0..64).filter_map(|index| Some((index, lab.holder(&format!("billing.{index}"))?))).collect();
        assert_eq!(held, before, "the store has not noticed");

        nodes.push(join(&lab, &board, "n3", 64, grace));
        lab.run_until("even again", || board.is_even(64, 4)).await;
        lab.run_for(secs(20)).await;
        assert_eq!(board.owners(), before, "with a grace of {grace:?}");
        assert_eq!(board.0.lock().unwrap().begun - begun, 16, "only its own are begun again");

        for node in nodes {
            soon("closed", node.simba.close()).await;
        }
        board.check();
    }
}

/// Two processes of one host have its name for their label: they are two members all the same, and share.
#[tokio::test(start_paused = true)]
async fn two_members_of_one_label_share() {
    let lab = Lab::new();
    let board = Board::default();
    let [a, b] = ["first", "second"].map(|process| {
        let simba = lab.builder("host").timing(timing()).build().unwrap();
        let task = work_on(&simba, &board, process, 8, secs(30));
        Node { simba, task }
    });

    let start = lab.clock.now();
    lab.run_until("shared", || board.is_even(8, 2)).await;
    let took = lab.clock.now().saturating_since(start);
    assert!(took <= timing().renew() * 2, "{took:?}");

    lab.run_for(secs(60)).await;
    let owners = board.owners();
    let begun = board.0.lock().unwrap().begun;
    lab.run_for(secs(60)).await;
    assert_eq!((board.owners(), board.0.lock().unwrap().begun), (owners, begun), "at rest");

    for node in [a, b] {
        soon("closed", node.simba.close()).await;
    }
    board.check();
}

// Guarantee: When a partition moves, the next owner begins only after the last owner's work has exited.
/// A clean move follows the handover order: the next owner begins when the work of the last one is out.
#[tokio::test(start_paused = true)]
async fn work_has_exited_before_the_next_owner_begins() {
    let lab = Lab::new();
    let board = Board::default();
    let start = |label: &'static str| {
        let simba = lab.builder(label).timing(timing()).build().unwrap();
        let work = move |partition: Partition, board: Board| async move {
            let running = board.begin(label, &partition);
            partition.term().revoked().await;
            // Some time to save where it was.
            tokio::time::sleep(secs(2)).await;
            drop(running);
        };
        let group = simba.group("billing", 8).unwrap().interrupt(Interrupt::Graceful);
        let task = group.run(board.clone(), work).unwrap();
        Node { simba, task }
    };

    let a = start("a");
    lab.run_until("alone", || board.is_even(8, 1)).await;
    let b = start("b");
    lab.run_until("shared", || board.is_even(8, 2)).await;

    let stop = a.task.stop();
    lab.run_until("b has all", || board.is_even(8, 1) && board.owners().values().all(|node| node == "b"))
        .await;
    soon("a has left", stop).await;
    board.check();

    for node in [a, b] {
        lab.run("closed", node.simba.close()).await;
    }
}

/// The first of the texts that the events tell of what holds a group up.
async fn held_up(events: &mut simba::Events) -> String {
    loop {
        if let Some(simba::Event::GroupHeldUp { why, .. }) = soon("events", events.next()).await {
            return why.to_string();
        }
    }
}

/// A member with another number of partitions than the record is refused with both numbers, also when nobody
/// else is alive. After a resize the old ones leave in the handover order, and only then the new ones begin.
#[tokio::test(start_paused = true)]
async fn another_number_of_partitions_is_refused_until_a_resize() {
    let lab = Lab::new();
    let board = Board::default();
    let old = join(&lab, &board, "old", 4, secs(0));
    lab.run_until("it has them", || board.is_even(4, 1)).await;
    let new = lab.builder("new").timing(timing()).build().unwrap();
    let mut events = new.events();
    let task = work_on(&new, &board, "new", 6, secs(0));
    lab.run_until("it waits", || task.assignment().waits_for == Some(4)).await;
    let said = held_up(&mut events).await;
    assert!(
        said.contains("has 4") && said.contains("configured with 6") && said.contains("resize"),
        "{said}"
    );
    lab.run_for(secs(20)).await;
    assert!(board.is_even(4, 1) && task.assignment().owned.is_empty(), "nothing is touched");

    // Nobody is alive, and the record stands.
    soon("left", old.task.stop()).await;
    lab.run_for(secs(40)).await;
    assert_eq!((board.owners(), task.assignment().waits_for), (BTreeMap::new(), Some(4)));
    let again = work_on(&old.simba, &board, "old", 4, secs(0));
    lab.run_until("it has them again", || board.is_even(4, 1)).await;

    let resized = old.simba.group("billing", 6).unwrap();
    let resize = async { soon("resized", resized.resize()).await };
    assert_eq!(resize.await, Ok(Some(4)));
    lab.run_until("the new one has all", || task.assignment().owned.len() == 6).await;
    assert_eq!((task.assignment().waits_for, again.assignment().waits_for), (None, Some(6)));
    assert!(board.owners().values().all(|node| node == "new"));
    soon("closed", old.simba.close()).await;
    soon("closed", new.close()).await;
    board.check();
}

/// A resize waits for work that takes its time: no partition of the new number is begun while one of the old
/// is out.
#[tokio::test(start_paused = true)]
async fn a_resized_group_starts_no_work_before_the_old_work_has_exited() {
    let lab = Lab::new();
    let busy = Arc::new(Mutex::new(BTreeMap::<u32, usize>::new()));
    let overlaps = Arc::new(Mutex::new(Vec::<String>::new()));

    let start = |label: &str, partitions: u32| {
        let simba = lab.builder(label).timing(timing()).build().unwrap();
        let busy = busy.clone();
        let overlaps = overlaps.clone();
        let work = move |partition: Partition, ()| {
            let busy = busy.clone();
            let overlaps = overlaps.clone();
            async move {
                {
                    let mut busy = busy.lock().unwrap();
                    *busy.entry(partition.of()).or_default() += 1;
                    if busy.values().filter(|runs| **runs > 0).count() > 1 {
                        overlaps.lock().unwrap().push(format!("{busy:?}"));
                    }
                }
                partition.term().revoked().await;
                tokio::time::sleep(secs(3)).await;
                *busy.lock().unwrap().entry(partition.of()).or_default() -= 1;
            }
        };
        let group = simba.group("billing", partitions).unwrap().interrupt(Interrupt::Graceful);
        let task = group.run((), work).unwrap();
        Node { simba, task }
    };

    // The first member sets the group's number of partitions.
    let old = start("old", 4);
    lab.run_until("the first one has all", || old.task.assignment().owned.len() == 4).await;

    let new = start("new", 6);
    assert_eq!(soon("resized", new.simba.group("billing", 6).unwrap().resize()).await, Ok(Some(4)));
    lab.run_until("the other one has all", || new.task.assignment().owned.len() == 6).await;
    assert_eq!(*overlaps.lock().unwrap(), Vec::<String>::new());

    for node in [old, new] {
        lab.run("closed", node.simba.close()).await;
    }
}

/// Found by the simulator's worlds: whoever has lost its place to another member contended on for its
/// partitions, and kept them from the members.
#[tokio::test(start_paused = true)]
async fn a_member_that_has_lost_its_place_leaves_its_partitions_to_the_members() {
    let lab = Lab::new();
    let board = Board::default();
    let first = join(&lab, &board, "a", 1, secs(0));
    lab.run_until("the first one has it", || board.is_even(1, 1)).await;
    let second = join(&lab, &board, "b", 1, secs(0));
    lab.run_for(secs(10)).await;
    assert_eq!(board.owners()[&0], "a");

    let slot = name("billing.m:1.0");
    lab.run_until("the second one has the place", || {
        // The first one may be the first again.
        let holder = lab.holder("billing.m:1.0");
        if holder.as_deref() == Some("a") {
            lab.store.inner.with_store(|store, _| store.tamper_free(&slot));
        }
        holder.as_deref() == Some("b")
    })
    .await;

    lab.run_until("and the partition", || board.owners().get(&0).is_some_and(|owner| owner == "b")).await;
    lab.run_for(secs(10)).await;
    assert_eq!(board.owners()[&0], "b");

    for node in [first, second] {
        soon("closed", node.simba.close()).await;
    }
    board.check();
}

// Guarantee: Members without a partition stand by.
#[tokio::test(start_paused = true)]
async fn more_members_than_partitions_stand_by() {
    let lab = Lab::new();
    let board = Board::default();
    let nodes: Vec<_> = ["a", "b", "c"].map(|label| join(&lab, &board, label, 2, secs(0))).into();
    lab.run_until("two own one each", || board.is_even(2, 2)).await;
    lab.run_for(secs(10)).await;
    let owners = board.owners();
    let first = owners[&0].clone();
    let node = nodes.iter().find(|node| node.simba.node().as_str() == first).unwrap();
    soon("left", node.task.stop()).await;
    lab.run_until("the third one", || board.is_even(2, 2) && !board.owners().values().any(|n| *n == first))
        .await;
    for node in nodes {
        soon("closed", node.simba.close()).await;
    }
    board.check();
}

/// An election that has the name of a partition keeps it from the group: that is told. One that is called as
/// the record was once is in nobody's way.
#[tokio::test(start_paused = true)]
async fn a_partition_held_by_a_non_member_is_reported() {
    let lab = Lab::new();
    let other = lab.node("other");
    let simba = lab.builder("a").timing(timing()).build().unwrap();
    let theirs = ["billing.1", "billing.m"].map(|name| other.election(name).unwrap().start().unwrap());
    for election in &theirs {
        led(election).await;
    }

    let mut events = simba.events();
    let work = |partition: Partition, ()| async move {
        partition.term().revoked().await;
    };
    let task = simba.group("billing", 2).unwrap().run((), work).unwrap();
    lab.run_until("the other partition", || task.assignment().owned == [0]).await;
    lab.run_for(secs(60)).await;
    while !held_up(&mut events).await.contains("\"billing.1\"") {}

    soon("closed", other.close()).await;
    lab.run_until("both", || task.assignment().owned == [0, 1]).await;
    soon("it has left", task.stop()).await;
    soon("closed", simba.close()).await;
}

// Guarantee: A group that cannot exist is refused before anything starts.
#[tokio::test(start_paused = true)]
async fn an_invalid_group_is_refused() {
    let lab = Lab::new();
    let simba = lab.node("a");

    for given in [0, 1_000_001, MOST_PARTITIONS + 1, u32::MAX] {
        let error = simba.group("billing", given).unwrap_err();
        assert!(matches!(error, Error::Partitions { .. }), "{error:?}");
        let text = error.to_string();
        assert!(text.contains(&given.to_string()) && text.contains("10000"), "{text}");
    }

    let long = "x".repeat(121);
    assert!(simba.group(&long[1..], 64).is_ok());
    let error = simba.group(&long, 64).unwrap_err();
    assert!(matches!(error, Error::GroupName(_)) && error.to_string().contains("at most 120"), "{error}");
    assert!(matches!(simba.group("a b", 64), Err(Error::Name(_))));

    let task = simba.group("billing", 1).unwrap().run((), |_, ()| std::future::pending::<()>()).unwrap();
    let again = simba.group("billing", 1).unwrap().run((), |_, ()| std::future::pending::<()>());
    assert!(matches!(again, Err(Error::AlreadyStarted(_))), "{again:?}");
    soon("left", task.stop()).await;
    let again = simba.group("billing", 1).unwrap().run((), |_, ()| std::future::pending::<()>()).unwrap();
    soon("left", again.stop()).await;
    soon("closed", simba.close()).await;
    assert!(!lab.is_held("billing.0") && !lab.is_held("billing.m:1.0"));
}

/// A view of a group in which this member is not to be found (a lost record, a stale read) makes it give
/// up nothing.
#[tokio::test(start_paused = true)]
async fn a_view_without_this_member_moves_nothing() {
    let lab = Lab::new();
    let simba = lab.node("a");
    let task = simba.group("billing", 4).unwrap().run((), |_, ()| std::future::pending::<()>()).unwrap();
    lab.run_until("it owns all", || task.assignment().owned.len() == 4).await;
    // The record of its slot is lost, which its own session does not notice.
    let slots = (0..4).map(|slot| name(&format!("billing.m:4.{slot}")));
    lab.store.inner.with_store(|store, _| slots.for_each(|slot| store.lose_lease(&slot)));
    lab.run_for(secs(30)).await;
    for index in 0..4 {
        assert_eq!(lab.holder(&format!("billing.{index}")).as_deref(), Some("a"), "partition {index}");
    }
    soon("closed", simba.close()).await;
}

/// Others route by what a member owns: it is told when it owns nothing any more, also if it cannot look.
#[tokio::test(start_paused = true)]
async fn a_member_that_is_cut_off_claims_nothing() {
    let lab = Lab::new();
    let simba = lab.node("a");
    let task = simba.group("billing", 4).unwrap().run((), |_, ()| std::future::pending::<()>()).unwrap();
    let owned = || task.assignment().owned;
    lab.run_until("it owns all", || owned() == [0, 1, 2, 3]).await;
    lab.store.set(Mode::Fail);
    // Longer than its terms last, and the pause between two looks.
    lab.run_for(secs(60)).await;
    assert_eq!(owned(), [] as [u32; 0]);
    lab.store.set(Mode::Pass);
    lab.run_until("it has them again", || owned() == [0, 1, 2, 3]).await;
    soon("it has left", task.stop()).await;
    assert_eq!(owned(), [] as [u32; 0]);
    soon("closed", simba.close()).await;
}

/// A member is cut off while its group gets another number of partitions. Its elections win what is free as
/// soon as it has a session again; nothing of it may be worked on, however long it takes until it can look.
#[tokio::test(start_paused = true)]
async fn a_member_that_was_cut_off_during_a_resize_begins_nothing() {
    let lab = Lab::new();
    let begun = Arc::new(AtomicUsize::new(0));
    let far = lab.by_another_wire();
    let old = far.node("old");
    let work = |_, begun: Arc<AtomicUsize>| async move {
        begun.fetch_add(1, Ordering::SeqCst);
        std::future::pending::<()>().await;
    };
    let task = old.group("billing", 4).unwrap().run(Arc::clone(&begun), work).unwrap();
    lab.run_until("it works on all", || begun.load(Ordering::SeqCst) == 4).await;
    far.store.set(Mode::Fail);
    lab.run_for(secs(60)).await;
    let new = lab.node("new");
    let one = new.group("billing", 1).unwrap();
    assert_eq!(soon("resized", one.resize()).await, Ok(Some(4)));
    let next = one.run((), |_, ()| std::future::pending::<()>()).unwrap();
    lab.run_until("the group has one partition", || next.assignment().owned == [0]).await;

    far.store.set(Mode::Blind);
    lab.run_until("it wins what is free", || lab.holder("billing.3").as_deref() == Some("old")).await;
    lab.run_for(secs(20)).await;
    assert_eq!(begun.load(Ordering::SeqCst), 4, "it works on keys that are another's");
    far.store.set(Mode::Pass);
    lab.run_until("it is refused", || task.assignment().waits_for == Some(1)).await;
    lab.run_until("it gives them back", || !lab.is_held("billing.3")).await;
    assert_eq!((begun.load(Ordering::SeqCst), next.assignment().owned), (4, vec![0]));
    for simba in [old, new] {
        soon("closed", simba.close()).await;
    }
}
