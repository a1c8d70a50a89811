//! What cannot be reached from outside: a task that is gone at the very moment of an election, a forked
//! child, and what is left behind.

use simba_backend::{NodeLabel, Owner};
use simba_core::{RevokeReason, Role, Timing};
use simba_memory::MemoryBackend;
use std::{
    future::Future,
    sync::{Arc, Mutex},
    task::{Context, Wake},
    time::Duration,
};
use tokio::sync::mpsc;

use super::{
    contender::{Contender, HandoverWait},
    leadership::TermEvent,
    reporter::{Message, Reader, Reporter},
};
use crate::{
    client::Simba,
    clock::{ClientClock, Clock, ManualClock},
    driver::{Driver, Event, Parts, Shared},
    error::Error,
    runtime::wait::lock,
};

fn parts(pid: u32, clock: &ManualClock) -> Parts {
    let stores = clock.clone();
    let store = MemoryBackend::new(move || stores.now().as_nanos());
    Parts {
        id: 1_000_000,
        owner: Owner {
            node: NodeLabel::sanitized("a"),
            host: NodeLabel::sanitized("h"),
            pid,
            version: String::new(),
        },
        timing: Timing::default(),
        clock: ClientClock::Other(Arc::new(clock.clone())),
        seed: 1,
        backend: Arc::new(store),
        store_id: None,
    }
}

fn assembled() -> (Arc<Shared>, Driver) {
    Driver::new(parts(std::process::id(), &ManualClock::new()))
}

/// If nobody can be told of a term, its work never starts, the election
/// steps down for one lease time, and the end of that term is not told either.
#[tokio::test]
async fn an_undeliverable_term_is_released_with_a_cooldown_and_no_callback() {
    let (shared, driver) = assembled();
    let mut events = shared.events.subscribe();
    let (mailbox, gone) = futures_channel::mpsc::unbounded();
    drop(gone);
    let contender = Reporter::start(
        &shared,
        "job".parse().unwrap(),
        Some(mailbox),
        Reader::Background,
        HandoverWait::Nothing,
        simba_core::Wait::Standby,
    )
    .unwrap();
    let mut stream = contender.subscribe();
    let running = tokio::spawn(driver.run());

    loop {
        match events.next().await.unwrap() {
            Event::DeliveryRefused { token, .. } => break assert_eq!(token.get(), 1),
            Event::Elected { .. } => panic!("nobody was told"),
            _ => {}
        }
    }
    let out = loop {
        let view = lock(&shared.engine).snapshot().elections.remove(0);
        if view.role == Role::CoolingDown {
            break view.next_at.unwrap().saturating_since(shared.clock.now());
        }
        tokio::task::yield_now().await;
    };
    assert_eq!(out, Duration::from_secs(15));

    shared.close();
    running.await.unwrap();
    assert!(stream.recv().await.is_none(), "neither beginning nor end was told");
    while let Some(event) = events.next().await {
        assert!(!matches!(event, Event::Revoked { .. }), "{event:?}");
    }
}

// Guarantee: When your code gets a term, the election already reports this node as the leader.
/// Work may begin in the instant in which its term is handed over, and then finds its election a leader; a
/// stream that begins in that instant hears of the term once.
#[tokio::test]
async fn an_election_leads_before_its_term_is_delivered() {
    struct Asks(Arc<Contender>, Mutex<Vec<(bool, mpsc::UnboundedReceiver<TermEvent>)>>);
    impl Wake for Asks {
        fn wake(self: Arc<Self>) {
            let leads = lock(&self.0.state).leadership.is_leader();
            self.1.lock().unwrap().push((leads, self.0.subscribe()));
        }
    }

    let (shared, driver) = assembled();
    let (mailbox, mut queue) = futures_channel::mpsc::unbounded::<Message>();
    let contender = Reporter::start(
        &shared,
        "job".parse().unwrap(),
        Some(mailbox),
        Reader::Background,
        HandoverWait::Nothing,
        simba_core::Wait::Standby,
    )
    .unwrap();
    let asks = Arc::new(Asks(Arc::clone(&contender), Mutex::default()));
    assert!(
        std::pin::pin!(queue.recv()).poll(&mut Context::from_waker(&Arc::clone(&asks).into())).is_pending()
    );
    let mut watched = contender.subscribe();

    let running = tokio::spawn(driver.run());
    std::assert_matches!(watched.recv().await, Some(TermEvent::Elected(_)));
    let (leads, mut stream) = asks.1.lock().unwrap().pop().unwrap();
    assert!(leads);
    std::assert_matches!(stream.recv().await, Some(TermEvent::Elected(_)));

    contender.stop();
    std::assert_matches!(stream.recv().await, Some(TermEvent::Revoked { .. }), "told of the beginning once");
    drop(queue);
    shared.close();
    running.await.unwrap();
}

// Guarantee: A forked child cannot use its parent's client and does nothing to its parent's session.
/// Any other process than the one that built the client.
#[test]
fn a_forked_child_is_refused_and_does_nothing_to_its_parents_session() {
    let clock = ManualClock::new();
    let (shared, mut driver) = Driver::new(parts(std::process::id() + 1, &clock));
    let simba = Simba::new(Arc::clone(&shared), None, None);
    let forked = |error: Error| assert!(error.to_string().contains("forked"), "{error}");
    forked(simba.election("job").unwrap_err());
    let now = |future: std::pin::Pin<Box<dyn Future<Output = Result<(), Error>> + '_>>| {
        let mut future = future;
        match future.as_mut().poll(&mut Context::from_waker(std::task::Waker::noop())) {
            std::task::Poll::Ready(result) => result,
            std::task::Poll::Pending => panic!("it waits"),
        }
    };
    forked(now(Box::pin(simba.ready(Duration::from_secs(1)))).unwrap_err());
    let inspect = simba.inspect();
    forked(now(Box::pin(async move { inspect.who("job").await.map(drop) })).unwrap_err());
    drop(simba.close());
    drop(simba);
    assert!(!driver.has_input(), "the child sends nothing, not even a close");
}

#[tokio::test]
async fn a_lease_that_is_merely_held_or_was_waited_for_leaves_nothing_behind() {
    let (shared, driver) = assembled();
    let running = tokio::spawn(driver.run());
    let simba = Simba::new(Arc::clone(&shared), None, None);
    let mut terms = simba.election("job").unwrap().start().unwrap().terms();
    let Some(TermEvent::Elected(term)) = terms.next().await else { panic!("elected") };
    assert_eq!(shared.terms.len(), 0, "held, and nothing else");

    let mut waiting = Box::pin(term.revoked());
    assert!(waiting.as_mut().poll(&mut Context::from_waker(std::task::Waker::noop())).is_pending());
    assert_eq!(shared.terms.len(), 1);
    drop(waiting);
    assert_eq!(shared.terms.len(), 0, "a waiter that went away");

    assert_eq!(term.spawn(async { 1 }).unwrap().await.unwrap(), Some(1));
    let waiting = tokio::spawn({
        let term = term.clone();
        async move { term.revoked().await }
    });
    terms.election().stop().await;
    assert_eq!(waiting.await.unwrap(), RevokeReason::Stopped);
    assert_eq!(shared.terms.len(), 0, "after the end");
    assert!(lock(&shared.names).is_empty());

    drop((terms, simba));
    running.await.unwrap();
}

/// `lead` has no handle, so only an operator or a shutdown waits for its step-down or its stop.
#[tokio::test(start_paused = true)]
async fn a_step_down_and_a_stop_do_not_wait_for_a_caller_that_reads_no_messages() {
    let (shared, driver) = assembled();
    let running = tokio::spawn(driver.run());
    let (mailbox, _unread) = futures_channel::mpsc::unbounded();
    let name = "job".parse().unwrap();
    let wait = simba_core::Wait::Standby;
    let contender =
        Reporter::start(&shared, name, Some(mailbox), Reader::Caller, HandoverWait::Nothing, wait).unwrap();
    std::assert_matches!(contender.subscribe().recv().await, Some(TermEvent::Elected(_)));

    let hour = Duration::from_secs(3_600);
    tokio::time::timeout(hour, contender.step_down(hour)).await.expect("the step-down");
    contender.stop();
    tokio::time::timeout(hour, contender.stopped()).await.expect("the stop");

    shared.close();
    running.await.unwrap();
}
