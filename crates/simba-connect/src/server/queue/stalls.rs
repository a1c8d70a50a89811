//! Removes killed or paused sessions from the front of a queue, on stores whose clients follow the queue
//! themselves.
//!
//! Only the first two sessions of a queue act on a release. Two kinds of clients notice when neither does: a
//! session that waits further back ([`pass_silent_sessions`]), and an acquire that does not wait
//! ([`Retries`]). Both *pass* the first place: they read it, wait for [`STALLED`], and delete it unless a
//! term has begun. The next waiter then moves up, so live waiters keep their order.

use std::{
    future::{Future, pending},
    hash::{BuildHasher, RandomState},
    time::Duration,
};

use simba_backend::Turn;
use tokio::time::sleep;

use crate::Deadline;

/// If a reserved lease stays free for this long, the first two sessions of its queue have not come. It is a
/// little longer than the second one waits ([`Turn::NEXT_AFTER`]).
pub const STALLED: Duration = Duration::from_millis(150);

/// Passes silent sessions, for a session that has joined a queue behind `ahead` others.
///
/// * `freed` waits until the lease is free, and returns its version.
/// * `pass_first` returns `false` if a term has begun after that version, the session's own place is the
///   first, or another client was quicker and continues.
///
/// This costs nothing while the lease is held. Any waiter can end a stall, so those of a long queue look less
/// often.
///
/// # Errors
/// The first one of `freed` or `pass_first`.
pub async fn pass_silent_sessions<
    V: Copy,
    E,
    F: Future<Output = Result<V, E>>,
    P: Future<Output = Result<bool, E>>,
>(
    ahead: usize,
    freed: impl Fn() -> F,
    pass_first: impl Fn(V) -> P,
) -> Result<!, E> {
    if ahead == 0 {
        return pending().await;
    }

    // A check may read the whole queue, and on an overloaded store every handover looks like a stall. So the
    // rate of checks must not grow with the number of waiters.
    let longest_ms: u64 = (25 * ahead.max(12)).max(ahead.saturating_mul(ahead) / 8) as u64;

    loop {
        sleep(Duration::from_millis(RandomState::new().hash_one(ahead) % longest_ms)).await;
        let version: V = freed().await?;
        sleep(STALLED).await;
        while pass_first(version).await? {}
    }
}

/// How an acquire that does not wait asks again for a free lease that is reserved for a waiter.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Retry {
    /// It respects the queue. A live waiter usually takes the lease within a few milliseconds.
    Ask,
    /// It passes the first place, and then asks.
    Pass,
    /// It ignores the queue, unless a term has begun meanwhile.
    Take,
}

/// The retries of one acquire. They take about a second at most, and no more than half of its timeout.
#[derive(Debug)]
pub struct Retries {
    deadline: Deadline,
    half: Duration,
    done: usize,
}

impl Retries {
    const PAUSES_MS: [u64; 3] = [5, 10, 25];
    const LAST: usize = Self::PAUSES_MS.len() + 5;

    /// Creates the retries of a call with this deadline.
    #[must_use]
    pub fn until(deadline: Deadline) -> Self {
        Self { deadline, half: deadline.left() / 2, done: 0 }
    }

    /// Waits until the next retry is due. Returns `None` after the last one.
    pub async fn next(&mut self) -> Option<Retry> {
        let left: Duration = self.deadline.left();
        if self.done > Self::LAST || left < Turn::LASTS {
            return None;
        }
        let step: usize = if left < self.half + STALLED { Self::LAST } else { self.done };
        self.done = step + 1;
        let (pause, retry) = match Self::PAUSES_MS.get(step) {
            Some(pause) => (Duration::from_millis(*pause), Retry::Ask),
            None if step < Self::LAST => return Some(Retry::Pass),
            None => (Turn::LASTS, Retry::Take),
        };
        sleep(pause).await;
        Some(retry)
    }
}
