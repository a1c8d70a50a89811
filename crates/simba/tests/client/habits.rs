//! Forms that programmers try first, because sibling calls or other libraries have them.

use crate::support::*;
use simba::{Error, Flow, LeadError, LockError, RevokeReason};
use std::cell::Cell;
use std::future::pending;
use tokio::sync::Notify;

#[tokio::test(start_paused = true)]
async fn a_group_runs_a_function_without_state() {
    let lab = Lab::new();
    let (started, mut starts) = tokio::sync::mpsc::unbounded_channel();

    let group = lab.node("a").group("billing", 2).unwrap().run_fn(move |partition| {
        started.send(partition.index()).unwrap();
        pending::<()>()
    });

    let mut indexes = [lab.run("one", starts.recv()).await, lab.run("two", starts.recv()).await];
    indexes.sort_unstable();
    assert_eq!(indexes, [Some(0), Some(1)]);
    lab.run("left", group.unwrap().stop()).await;
}

#[tokio::test(start_paused = true)]
async fn work_that_returns_a_count_is_done() {
    let lab = Lab::new();

    let election = lab.node("a").election("purge").unwrap().run_fn(async |_| Ok::<u64, String>(7));

    soon("over", election.unwrap().ended()).await;
}

#[tokio::test(start_paused = true)]
async fn work_with_several_locks_holds_all_and_releases_all() {
    let lab = Lab::new();
    let locks = lab.node("a").lock_all(["to", "from"]).unwrap();
    let held = || [lab.is_held("from"), lab.is_held("to")];

    assert_eq!(locks.with(secs(1), async |_| held()).await, Ok([true; 2]));
    assert_eq!(held(), [false; 2]);

    let _busy = lab.node("b").lock("to").unwrap().acquire().await.unwrap();
    let spawned = tokio::spawn(async move { locks.with(secs(1), async |_| panic!("it ran")).await });
    let refused: Result<(), _> = spawned.await.unwrap();
    assert!(refused.unwrap_err().is_contended());
}

#[tokio::test(start_paused = true)]
async fn work_with_several_locks_fails_if_any_is_lost() {
    for (lost, goes_on) in [(0, true), (1, true), (1, false)] {
        let lab = Lab::new();
        let simba = lab.queueing_node("a");
        let locks = simba.lock_all(["from", "to"]).unwrap();

        let work = locks.with(secs(1), async |term| {
            let term = &term.terms()[lost];
            simba.inspect().force_release(term.name().as_str(), term.token()).await.unwrap();
            if goes_on {
                pending::<()>().await;
            }
        });

        let error = lab.run("the loss", work).await.unwrap_err();
        std::assert_matches!(&error, LockError::Lost { name, .. } if name.as_str() == ["from", "to"][lost]);
        assert!(!lab.is_held("from") && !lab.is_held("to"));
    }
}

#[tokio::test(start_paused = true)]
async fn work_with_several_locks_takes_no_step_after_a_process_pause() {
    let lab = Lab::new();
    let locks = lab.node("a").lock_all(["from", "to"]).unwrap();
    let resumed = Notify::new();
    let has_stepped = Cell::new(false);

    let work = locks.with(secs(1), async |_| {
        resumed.notified().await;
        has_stepped.set(true);
    });
    let pause = async {
        tokio::time::sleep(millis(100)).await;
        lab.clock.advance_silently(secs(60));
        resumed.notify_one();
    };
    let (result, ()) = tokio::join!(work, pause);

    std::assert_matches!(result, Err(LockError::Lost { reason: RevokeReason::DeadlinePassed, .. }));
    assert!(!has_stepped.get());
}

#[tokio::test(start_paused = true)]
async fn a_lead_follows_a_cancelled_one_but_not_a_running_one() {
    let lab = Lab::new();
    let simba = lab.node("a");
    let terms = Cell::new(0);
    let lead = || {
        simba.election("job").unwrap().lead(|_| {
            terms.set(terms.get() + 1);
            pending::<Result<Flow<()>, String>>()
        })
    };

    for round in 1..=10 {
        let ended = tokio::time::timeout(secs(10), lead()).await;
        assert!(ended.is_err(), "{ended:?}");
        assert_eq!(terms.get(), round);
    }

    let second = async {
        tokio::time::sleep(secs(10)).await;
        lead().await
    };
    tokio::select! {
        first = lead() => panic!("{first:?}"),
        second = second => assert_eq!(second, Err(LeadError::Simba(Error::AlreadyStarted(name("job"))))),
    }
}

#[tokio::test(start_paused = true)]
async fn a_lock_follows_a_cancelled_lead() {
    let lab = Lab::new();
    let simba = lab.node("a");
    let lock = simba.lock("job").unwrap();
    let cancel_lead = async || {
        let lead = simba.election("job").unwrap().lead(|_| pending::<Result<Flow<()>, String>>());
        assert!(tokio::time::timeout(secs(10), lead).await.is_err());
    };

    cancel_lead().await;
    let held = soon("a wait", lock.acquire().into_future()).await.unwrap();
    held.release().await.unwrap();

    cancel_lead().await;
    let held = soon("a single try", lock.try_acquire()).await.unwrap().unwrap();
    held.release().await.unwrap();

    // A release that hangs does not extend a wait, and the next in the queue outlasts it.
    cancel_lead().await;
    lab.store.set(Mode::Hang);
    let impatient = async {
        let (result, took) = lab.timed("a limited wait", lock.acquire().wait(millis(300))).await;
        assert!(result.unwrap_err().is_store_unavailable());
        assert_eq!(took, millis(300));
        lab.store.set(Mode::Pass);
    };
    let patient = async {
        lab.run_for(millis(100)).await;
        lab.run("the next wait", lock.acquire()).await
    };
    let ((), held) = tokio::join!(impatient, patient);
    assert!(held.unwrap().is_valid());
}
