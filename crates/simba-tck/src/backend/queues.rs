//! C17: queues.

use std::{sync::Arc, time::Duration};

use parking_lot::Mutex;
use simba_backend::{Acquired, FencingToken, Grant, Hint, HintSink, LeaseName, Outcome, Turn};
use tokio::task::JoinHandle;

use super::{Case, LIMIT, Node, Shared, case, eventually, name};
use crate::{Shortcuts, Verdict, ensure, rig::now};

pub(crate) fn cases() -> Vec<Case> {
    vec![
        case!("C17", the_first_in_the_queue_is_called_and_gets_the_lease, if keeps_queues),
        case!("C17", who_has_left_or_tries_once_is_not_called, if keeps_queues),
        case!("C17", who_declines_lets_the_next_one_in, if keeps_queues),
        case!("C17", the_dead_are_passed_over, if keeps_queues),
        case!("C17", a_lease_is_kept_for_a_moment_only, if keeps_queues),
        case!("C17", who_lets_a_turn_pass_delays_the_others_once, if keeps_queues),
        case!("C17", many_silent_sessions_do_not_stop_who_waits, if keeps_queues),
        case!("C17", many_silent_sessions_do_not_stop_who_tries_once, if keeps_queues),
        case!("C17", a_late_release_calls_nobody, if keeps_queues),
    ]
}

/// A node that records the notifications of its turns.
struct Waiter {
    node: Node,
    turns: Arc<Mutex<Vec<Turn>>>,
    watch: JoinHandle<()>,
}

impl Drop for Waiter {
    fn drop(&mut self) {
        self.watch.abort();
    }
}

impl Waiter {
    async fn new(store: &Shared, label: &str) -> Result<Self, String> {
        let node = Node::lasting(store, label).await?;
        let turns = Arc::new(Mutex::new(Vec::new()));

        let heard = Arc::clone(&turns);
        let (begun, mut begins) = tokio::sync::mpsc::unbounded_channel();
        let sink = HintSink::new(move |hint| {
            if hint == Hint::Missed {
                // The receiver is dropped after the first hint.
                begun.send(()).ok();
            }
        });
        let session = node.session;
        let sink = sink.with_turns(move |turn| {
            // Another client may share the store's connection.
            if turn.session == session {
                heard.lock().push(turn);
            }
        });

        let store = Arc::clone(&node.store);
        let watch = tokio::spawn(async move { drop(store.watch(sink).await) });
        let begins = tokio::time::timeout(LIMIT, begins.recv()).await;
        begins.map_err(|_| "the watch does not say that it has begun".to_owned())?;

        Ok(Self { node, turns, watch })
    }

    /// Asks for "job", and waits for it in the queue if it is refused.
    async fn asks(&self) -> Result<Outcome, String> {
        let Node { store, session } = &self.node;
        let answer = store.acquire_or_queue(*session, &[name("job")], &[], LIMIT).await;
        match answer.map_err(|e| format!("acquire: {e}"))? {
            Acquired::Judged { mut outcomes, .. } if outcomes.len() == 1 => Ok(outcomes.remove(0)),
            other => Err(format!("expected one outcome, got {other:?}")),
        }
    }

    async fn waits(&self) -> Verdict {
        let outcome: Outcome = self.asks().await?;
        ensure!(
            matches!(outcome, Outcome::Held(_)),
            "expected Held for another session's lease, got {outcome:?}"
        );
        Ok(())
    }

    async fn leaves(&self) -> Verdict {
        let Node { store, session } = &self.node;
        store.leave_queues(*session, &[name("job")], LIMIT).await.map_err(|e| format!("leave: {e}"))
    }

    async fn is_called(&self, after: Duration) -> Verdict {
        let turn = Turn { session: self.node.session, name: name("job"), after };
        let called = || self.turns.lock().contains(&turn);
        ensure!(eventually(called).await, "expected the notification {turn:?}, got none");
        Ok(())
    }

    async fn wins(&self) -> Result<FencingToken, String> {
        self.node.win("job").await
    }
}

/// Returns the owner of "job", its token, and two waiters in the order of the queue.
async fn queued(store: &Shared) -> Result<(Node, FencingToken, Waiter, Waiter), String> {
    let owner = Node::lasting(store, "owner").await?;
    let first = Waiter::new(store, "first").await?;
    let next = Waiter::new(store, "next").await?;
    let token = owner.win("job").await?;
    first.waits().await?;
    next.waits().await?;
    Ok((owner, token, first, next))
}

async fn the_first_in_the_queue_is_called_and_gets_the_lease(store: Shared) -> Verdict {
    // A store may have a separate code path for a single lease.
    for asked in [&["job"][..], &["job", "other"]] {
        while !is_given_to_the_first(&store, &asked.iter().copied().map(name).collect::<Vec<_>>()).await? {}
    }
    Ok(())
}

/// The former owner asks for the lease again, in a call for `asked`. Returns `false` if the reservation had
/// expired by then, which proves nothing.
async fn is_given_to_the_first(store: &Shared, asked: &[LeaseName]) -> Result<bool, String> {
    let (owner, token, first, next) = queued(store).await?;
    // Asking again keeps the place.
    first.waits().await?;

    let released = now();
    owner.release("job", token).await?;

    // A store that measures no time may refuse the owner only after the lease has another one.
    let again = async { (owner.judged(asked).await, released.elapsed()) };
    let turn = async {
        first.is_called(Duration::ZERO).await?;
        next.is_called(Turn::NEXT_AFTER).await?;
        // The owner asks first.
        tokio::time::sleep((Turn::LASTS / 2).saturating_sub(released.elapsed())).await;
        first.wins().await
    };
    let ((outcome, waited), won) = tokio::join!(again, turn);

    if let Outcome::Won { .. } = outcome?.1[0] {
        ensure!(
            waited >= Turn::LASTS,
            "expected the lease to be kept for the first waiter, got another winner after {waited:?}"
        );
        for node in [&owner, &first.node, &next.node] {
            node.close().await?;
        }
        return Ok(false);
    }

    let token = won?;
    first.node.release("job", token).await?;
    next.is_called(Duration::ZERO).await?;
    next.wins().await?;
    next.node.close().await?;
    Ok(true)
}

async fn who_has_left_or_tries_once_is_not_called(store: Shared) -> Verdict {
    let owner = Node::lasting(&store, "owner").await?;
    let once = Waiter::new(&store, "once").await?;
    let leaves = Waiter::new(&store, "leaves").await?;
    let token = owner.win("job").await?;

    // It waits for another one in the same call.
    let Node { store: asked, session } = &once.node;
    let names = [name("job"), name("other")];
    let answer = asked.acquire_or_queue(*session, &names, &names[..1], LIMIT).await;
    let answer = answer.map_err(|e| format!("acquire: {e}"))?;
    let Acquired::Judged { outcomes, .. } = &answer else {
        return Err(format!("expected outcomes, got {answer:?}"));
    };
    ensure!(
        matches!(**outcomes, [Outcome::Held(_), Outcome::Won { .. }]),
        "expected Held and then Won, got {outcomes:?}"
    );

    leaves.waits().await?;
    leaves.leaves().await?;

    owner.release("job", token).await?;
    let outcome = owner.acquire("job").await?;
    ensure!(matches!(outcome, Outcome::Won { .. }), "expected Won when nobody waits, got {outcome:?}");
    for waiter in [&once, &leaves] {
        let heard = waiter.turns.lock().clone();
        ensure!(heard.is_empty(), "expected no notification when nobody waits, got {heard:?}");
    }
    Ok(())
}

async fn who_declines_lets_the_next_one_in(store: Shared) -> Verdict {
    let (owner, token, first, next) = queued(&store).await?;
    owner.release("job", token).await?;
    first.leaves().await?;
    next.is_called(Duration::ZERO).await?;
    next.wins().await?;
    Ok(())
}

async fn the_dead_are_passed_over(store: Shared) -> Verdict {
    let (owner, token, dead, next) = queued(&store).await?;
    dead.node.close().await?;
    owner.release("job", token).await?;
    next.is_called(Duration::ZERO).await?;
    next.wins().await?;
    Ok(())
}

async fn a_lease_is_kept_for_a_moment_only(store: Shared) -> Verdict {
    let owner = Node::lasting(&store, "owner").await?;
    let sleeps = Waiter::new(&store, "sleeps").await?;
    let token = owner.win("job").await?;
    sleeps.waits().await?;
    owner.release("job", token).await?;
    let_a_turn_pass(&store).await;
    owner.win("job").await?;
    Ok(())
}

async fn who_lets_a_turn_pass_delays_the_others_once(store: Shared) -> Verdict {
    while !is_passed_once(&store).await? {}
    Ok(())
}

/// Returns `false` if the test itself was too slow: after three turns a backend may notice a stall, and move
/// the last one up.
async fn is_passed_once(store: &Shared) -> Result<bool, String> {
    let (owner, token, sleeps, next) = queued(store).await?;
    let last = Waiter::new(store, "last").await?;
    last.waits().await?;
    let released = now();
    owner.release("job", token).await?;
    next.is_called(Turn::NEXT_AFTER).await?;
    let_a_turn_pass(store).await;
    let token = next.wins().await?;
    let is_late: bool = released.elapsed() >= Turn::LASTS * 3;

    // The last one may be reading the queue, and then the lease. A release between the two would show it a
    // free lease with the silent waiter still ahead.
    let_a_turn_pass(store).await;
    next.node.release("job", token).await?;
    last.is_called(Duration::ZERO).await?;
    let heard = last.turns.lock().len();
    ensure!(heard == 1 || is_late, "expected one notification for the last waiter, got {heard}");
    last.wins().await?;
    for node in [&sleeps.node, &last.node] {
        node.close().await?;
    }
    Ok(heard == 1)
}

/// How many neighbours in a queue are paused.
const SILENT: usize = 5;

/// Releases "job" to a queue whose first turn passes. Returns the former owner, the silent sessions, and one
/// behind them.
async fn stalled(store: &Shared) -> Result<(Node, Vec<Waiter>, Waiter), String> {
    let owner: Node = Node::lasting(store, "owner").await?;
    let token: FencingToken = owner.win("job").await?;
    let mut silent: Vec<Waiter> = Vec::new();
    for _ in 0..SILENT {
        let waiter: Waiter = Waiter::new(store, "silent").await?;
        waiter.waits().await?;
        silent.push(waiter);
    }
    let last: Waiter = Waiter::new(store, "last").await?;
    last.waits().await?;
    owner.release("job", token).await?;
    let_a_turn_pass(store).await;
    Ok((owner, silent, last))
}

async fn let_a_turn_pass(store: &Shared) {
    store.advance(Turn::NEXT_AFTER);
    // A real server's clock cannot be advanced, so wait.
    tokio::time::sleep(Turn::NEXT_AFTER).await;
}

/// The waiter tries once, and after that only when it is notified.
async fn many_silent_sessions_do_not_stop_who_waits(store: Shared) -> Verdict {
    let (_owner, _silent, last) = stalled(&store).await?;
    for _ in 0..=SILENT {
        last.turns.lock().clear();
        if let Outcome::Won { .. } = last.asks().await? {
            return Ok(());
        }
        tokio::select! {
            called = last.is_called(Duration::ZERO) => called?,
            called = last.is_called(Turn::NEXT_AFTER) => called?,
        }
        let_a_turn_pass(&store).await;
    }
    Err("expected the lease to be free after each silent session's turn, got Held".to_owned())
}

async fn many_silent_sessions_do_not_stop_who_tries_once(store: Shared) -> Verdict {
    let (owner, _silent, _last) = stalled(&store).await?;
    owner.win("job").await.map(drop)
}

async fn a_late_release_calls_nobody(store: Shared) -> Verdict {
    let (owner, token, first, next) = queued(&store).await?;
    let other: Grant = Grant { name: name("other"), token: owner.win("other").await? };
    owner.release("job", token).await?;
    first.is_called(Duration::ZERO).await?;
    let current: FencingToken = first.wins().await?;
    let grants: [Grant; 2] = [Grant { name: name("job"), token }, other];
    owner.store.free(owner.session, &grants, LIMIT).await.map_err(|e| format!("release: {e}"))?;
    let_a_turn_pass(&store).await;
    next.turns.lock().clear();
    first.node.release("job", current).await?;
    next.is_called(Duration::ZERO).await
}
