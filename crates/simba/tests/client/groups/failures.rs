//! Members that die, restart, or lose the store.

use super::*;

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

/// A member that kept competing for its partitions would keep them from the others.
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
