//! Acquires several locks in one round trip, without a deadlock.
//!
//! # The problem
//! Tasks that take their locks one by one in the order of the names never deadlock, but need a round trip for
//! each. Other nodes of the store may do just that.
//!
//! # The idea
//! A task waits for its first missing lock, and tries the later ones once, in the same call. It **keeps a
//! lock only if it has all earlier ones**, and releases any other at once. So it never waits while it holds a
//! later lock, whatever delays the earlier one, and in whichever order the store runs the attempts.

use simba_backend::Expiry;
use simba_core::Wait;
use std::{collections::VecDeque, future::poll_fn, iter::once, pin::pin, task::Poll, time::Duration};

use super::{acquire::Lock, error::LockError, term::LockTerm};
use crate::{
    client::Simba,
    driver::{Demand, LockRequest, counters::Outcome},
};

/// How often a task tries all its missing locks. Then it takes them one by one, so that the attempts for many
/// contended locks do not grow with the square of their number.
const JOINT_ROUNDS: usize = 3;

/// Waits for locks that are sorted by name.
pub(super) async fn acquire(
    client: &Simba,
    locks: &[Lock],
    limit: Option<Duration>,
) -> Result<Vec<LockTerm>, LockError> {
    let begun = client.now();
    // On a store without a clock, each needless win costs requests that are billed or rate-limited.
    let mut joint_rounds = if client.expiry() == Expiry::Observed { 0 } else { JOINT_ROUNDS };

    let mut held = Vec::with_capacity(locks.len());
    while let [first, later @ ..] = &locks[held.len()..] {
        let later = if joint_rounds > 0 { later } else { &[] };
        joint_rounds = joint_rounds.saturating_sub(1);

        let waited = client.now().saturating_since(begun);
        let left = limit.map(|limit| limit.saturating_sub(waited).max(Duration::from_nanos(1)));
        if let Err(mut error) = round(first, later, left, &mut held).await {
            // The caller has also waited for the earlier locks.
            if let LockError::TimedOut { waited: in_all, .. } = &mut error {
                *in_all += waited;
            }
            return Err(error);
        }
    }
    Ok(held)
}

/// Adds `first` to `held`, and those of `later` that it wins without a gap.
async fn round(
    first: &Lock,
    later: &[Lock],
    limit: Option<Duration>,
    held: &mut Vec<LockTerm>,
) -> Result<(), LockError> {
    let shared = first.client().shared();
    shared.check()?;

    let begun = shared.clock.now();
    let waiting = first.waiting_demand(begun, limit);
    let gives_up_at = waiting.gives_up_at;

    // The task queues for a reserved lock in the next round, which is sooner than the end of the reservation.
    // But a try waits out the pause after a streak, or other nodes would never find its lock free.
    let try_once =
        |lock: &Lock| Demand { rechecks: false, gives_up_at, ..lock.demand(Wait::Once, begun, limit) };
    let demands = once(waiting).chain(later.iter().map(try_once));
    let mut requests: VecDeque<LockRequest> = LockRequest::join_all(shared, demands).into();

    let Some(request) = requests.pop_front() else { return Ok(()) };
    held.push(before(&mut requests, first.wait(request, begun)).await?);

    for lock in later {
        let Some(request) = requests.pop_front() else { break };
        let Ok(term) = before(&mut requests, request.outcome()).await? else { break };

        // The metrics have one wait for each lock.
        shared.counters.wait(&shared.clock, begun).end(Outcome::Succeeded);
        held.push(lock.held(request, term));
    }
    Ok(())
}

/// Awaits the outcome of a request. If one of the `later` ones wins first, drops all of those.
async fn before<T>(later: &mut VecDeque<LockRequest>, outcome: impl Future<Output = T>) -> T {
    let mut outcome = pin!(outcome);

    poll_fn(|context| {
        // In this order, because the driver may be delivering the wins of one reply right now.
        let is_overtaken = later.iter().any(|request| request.poll_won(context));
        let polled: Poll<T> = outcome.as_mut().poll(context);

        if is_overtaken && polled.is_pending() {
            later.clear();
        }
        polled
    })
    .await
}
