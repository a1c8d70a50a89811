//! The subtasks of a leader: what a handover waits for, and what their panics do to the work.

use std::{
    future::pending,
    sync::{
        Arc,
        atomic::{AtomicU32, Ordering::SeqCst},
    },
};

use simba::{Flow, Interrupt, OnError, Term, TermExpired};
use tokio::time::sleep;

use crate::support::*;

/// How many steps have begun, and how many have finished.
type Steps = Arc<[AtomicU32; 2]>;

fn counts(steps: &Steps) -> [u32; 2] {
    [0, 1].map(|at| steps[at].load(SeqCst))
}

async fn forward(term: Term, steps: Steps) -> Result<(), TermExpired> {
    loop {
        term.ensure_valid(secs(3))?;
        steps[0].fetch_add(1, SeqCst);
        sleep(secs(2)).await;
        // A step may need another subtask.
        let recorded = term.spawn(sleep(secs(1))).unwrap().await.unwrap();
        steps[1].fetch_add(u32::from(recorded.is_some()), SeqCst);
    }
}

async fn relay(term: Term, steps: Steps) {
    drop(term.spawn(forward(term.clone(), steps)));
    term.revoked().await;
}

#[tokio::test(start_paused = true)]
async fn every_kind_of_stop_waits_for_the_subtasks_of_graceful_work() {
    for how in ["stop", "step down", "close"] {
        let lab = Lab::new();
        let a = lab.node("a");
        let steps = Steps::default();
        let election =
            a.election("relay").unwrap().graceful().run_while_leader(Arc::clone(&steps), relay).unwrap();
        lab.run_for(secs(4)).await;

        let ending = async {
            match how {
                "stop" => election.stop().await,
                "step down" => election.step_down(secs(60)).await,
                _ => a.close().await,
            }
        };
        let ((), took) = lab.timed(how, ending).await;
        assert_eq!(counts(&steps), [2, 2], "{how}");
        assert!(took < secs(3) && !lab.is_held("relay"), "{how}: {took:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_loss_drops_the_subtasks_of_graceful_work_at_once() {
    let lab = Lab::new();
    let a = lab.node("a");
    let steps = Steps::default();
    let election =
        a.election("relay").unwrap().graceful().run_while_leader(Arc::clone(&steps), relay).unwrap();
    let term = led(&election).await;
    lab.run_for(secs(4)).await;

    let session = a.snapshot().session.id.unwrap();
    lab.store.inner.with_store(|store, now| store.evict(now, session));
    lab.run_until("the loss", || !term.is_valid()).await;

    // The next term begins only after the subtasks have gone, and needs three seconds for a step.
    lab.run_for(secs(2)).await;
    assert_eq!(counts(&steps), [3, 1]);
}

#[tokio::test(start_paused = true)]
async fn a_subtask_that_ignores_its_term_is_dropped_at_the_deadline_and_the_wait_is_logged() {
    let crate::capture::Capture(log) = crate::capture::Capture::default();
    let _subscriber = tracing::subscriber::set_default(crate::capture::Capture(Arc::clone(&log)));
    let lab = Lab::new();
    let a = lab.node("a");
    let alive = Arc::new(());

    let work = async |term: Term, alive: std::sync::Weak<()>| {
        for _ in 0..3 {
            let alive = alive.upgrade();
            drop(term.spawn(async move { (pending::<()>().await, alive) }));
        }
        term.revoked().await;
    };
    let election =
        a.election("relay").unwrap().graceful().run_while_leader(Arc::downgrade(&alive), work).unwrap();
    let left = led(&election).await.remaining();
    lab.run_for(millis(10)).await;

    let ((), took) = lab.timed("the stop", election.stop()).await;
    lab.run_for(millis(10)).await;
    assert!(took > left - secs(1) && took <= left, "{took:?} of {left:?}");
    assert_eq!(Arc::strong_count(&alive), 1);

    let log = log.lock().unwrap();
    let waits: Vec<_> = log.iter().filter(|line| line.contains("the handover waits")).collect();
    assert!(matches!(waits[..], [line] if line.contains(file!()) && line.contains("relay")), "{waits:?}");
}

async fn fail_after_a_second() {
    sleep(secs(1)).await;
    panic!("no ledger");
}

#[tokio::test(start_paused = true)]
async fn a_panic_fails_the_work_unless_its_handle_is_awaited() {
    for interrupt in [Interrupt::Drop, Interrupt::Graceful, Interrupt::Cooperative] {
        for handle in ["dropped before", "dropped after", "awaited before", "awaited after"] {
            let lab = Lab::new();
            let a = lab.node("a");
            let work = move |term: Term| async move {
                let subtask = term.spawn(fail_after_a_second()).unwrap();
                sleep(secs(if handle.ends_with("after") { 2 } else { 0 })).await;
                if handle.starts_with("awaited") {
                    assert!(subtask.await.unwrap_err().is_panic());
                } else {
                    drop(subtask);
                }
                term.revoked().await;
            };
            let election = a.election("relay").unwrap().interrupt(interrupt).run_fn(work).unwrap();
            let first = led(&election).await;

            lab.run_for(secs(3)).await;
            assert_eq!(first.is_valid(), handle.starts_with("awaited"), "{interrupt:?} {handle}");
            lab.run_until("a term", || election.is_leader()).await;
        }
    }
}

#[tokio::test(start_paused = true)]
async fn such_a_panic_follows_the_policy_for_errors() {
    let lab = Lab::new();
    let a = lab.node("a");
    let calls = Arc::new(AtomicU32::new(0));
    let work = async |term: Term, calls: Arc<AtomicU32>| {
        if calls.fetch_add(1, SeqCst) == 0 {
            drop(term.spawn(fail_after_a_second()));
        }
        pending::<()>().await;
    };

    let restarts = a
        .election("a")
        .unwrap()
        .on_error(OnError::Restart)
        .run_while_leader(Arc::clone(&calls), work)
        .unwrap();
    let stops =
        a.election("b").unwrap().on_error(OnError::Stop).run_while_leader(Arc::default(), work).unwrap();
    let first = led(&restarts).await;

    lab.run("the stop", stops.ended()).await;
    lab.run_for(secs(3)).await;
    assert!(first.is_valid() && calls.load(SeqCst) == 2);
}

#[tokio::test(start_paused = true)]
#[should_panic(expected = "a subtask has panicked: no ledger")]
async fn lead_passes_on_the_panic_of_a_subtask_whose_handle_it_drops_as_it_returns() {
    let lab = Lab::new();
    let a = lab.node("a");
    let led = a.election("relay").unwrap().lead(|term| async move {
        let _subtask = term.spawn(fail_after_a_second());
        sleep(secs(2)).await;
        Ok::<_, String>(Flow::Stop(()))
    });
    drop(tokio::time::timeout(secs(60), led).await);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_blocking_subtask_fails_the_work_too() {
    let simba = real_node();
    let work = async |term: Term| {
        drop(term.spawn_blocking(|| panic!("no disk")));
        pending::<()>().await;
    };
    let election = simba.election("relay").unwrap().on_error(OnError::Stop).run_fn(work).unwrap();
    soon("the stop", election.ended()).await;
}
