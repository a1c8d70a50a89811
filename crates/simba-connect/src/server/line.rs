//! Detects half-open connections, and hedges a late renewal.
//!
//! # The problem
//! A firewall, a router or a load balancer forgets an open connection. Nobody tells the client: its next call
//! gets no reply, while a new connection works at once. A client that waits for the whole limit loses its
//! session over that.
//!
//! # The idea
//! * Beside a renewal that takes far longer than usual, another one is sent on a new connection. The store
//!   cannot tell it from a renewal that its client has repeated, and the deadline counts from the first one.
//!   So this changes no promise.
//! * If the new connection is the first with a reply, no old connection of the store is used any more.
//!   Neither is one that was quiet for a minute.
//! * A slow login or reply shows an overloaded server, so later renewals count as late less soon.
//!
//! Only renewals are sent again: [`Pace`] says when one is late. A large batch of acquires may well take
//! seconds.

use std::{
    future::Future,
    pin::pin,
    sync::atomic::{AtomicU64, Ordering},
    time::Duration,
};

use simba_backend::{Effect, Failure, FailureKind};
use tokio::time::Instant;

use super::{call::Deadline, dial::Dialer};
use crate::pace::Pace;

/// Firewalls forget connections that were quiet for some minutes.
pub(crate) const MAX_IDLE: Duration = Duration::from_secs(60);

/// After this time a quiet connection sends signs of life, so that firewalls do not forget it.
pub const SIGNS_OF_LIFE: Duration = Duration::from_secs(15);

/// How long a connection stays open at least.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Stays {
    /// For calls that may never come again.
    Briefly,
    /// For calls that come again and again, such as renewals.
    Long,
}

impl Stays {
    pub(crate) const fn least(self) -> Duration {
        match self {
            Self::Briefly => Duration::from_secs(3),
            Self::Long => MAX_IDLE,
        }
    }

    /// How long a connection stays open after a call that came `pause` after the one before.
    pub(crate) fn after(self, pause: Duration) -> Duration {
        if pause < MAX_IDLE { (pause * 2).clamp(self.least(), MAX_IDLE) } else { self.least() }
    }
}

/// The state of the network path to a server, shared by the connections of a store.
#[derive(Debug, Default)]
pub struct Line {
    /// How often it was found cut.
    cuts: AtomicU64,
    pub(crate) pace: Pace,
    pub(crate) dialer: Dialer,
}

/// When a connection was used last.
#[derive(Clone, Copy, Debug)]
pub struct LastUse {
    cuts: u64,
    at: Instant,
}

impl LastUse {
    /// Returns how long the connection has been quiet.
    #[must_use]
    pub fn elapsed(self) -> Duration {
        self.at.elapsed()
    }
}

impl Line {
    pub(crate) fn new(dialer: Dialer) -> Self {
        Self { dialer, ..Self::default() }
    }

    /// Returns the last use of a connection that is used now.
    #[must_use]
    pub fn used(&self) -> LastUse {
        LastUse { cuts: self.cuts.load(Ordering::Relaxed), at: Instant::now() }
    }

    /// Returns whether a connection may be used again.
    #[must_use]
    pub fn is_fresh(&self, last: LastUse) -> bool {
        last.cuts == self.cuts.load(Ordering::Relaxed) && last.at.elapsed() < MAX_IDLE
    }

    /// Makes a renewal. If its reply is late, or its connection was cut, `again` makes another one on a new
    /// connection. The first reply counts, so a way that has become slow costs nothing.
    ///
    /// # Errors
    /// The failure of `first`, if neither succeeds.
    pub async fn renew<T, F, G>(
        &self,
        limit: Duration,
        first: impl FnOnce(Duration) -> F,
        again: impl FnOnce(Duration) -> G,
    ) -> Result<T, Failure>
    where
        F: Future<Output = Result<T, Failure>>,
        G: Future<Output = Result<T, Failure>>,
    {
        let deadline = Deadline::after(limit);
        let mut first = pin!(self.timed(first(limit)));

        let answered = tokio::time::timeout(self.pace.late(limit), &mut first).await;
        let failed = match answered {
            Ok(Err(failure))
                if failure.kind == FailureKind::Unreachable && failure.effect == Effect::Unknown =>
            {
                Some(failure)
            }
            Ok(answered) => return answered,
            Err(_) => None,
        };

        let mut again = pin!(again(deadline.left()));
        let answered = match failed {
            Some(failure) => again.await.map_err(|_| failure),
            None => tokio::select! {
                answered = &mut first => match answered {
                    Ok(answer) => return Ok(answer),
                    Err(failure) => again.await.map_err(|_| failure),
                },
                answered = &mut again => match answered {
                    Ok(answer) => Ok(answer),
                    Err(_) => return first.await,
                },
            },
        };

        if answered.is_ok() {
            self.cuts.fetch_add(1, Ordering::Relaxed);
        }
        answered
    }

    /// Whether a login waits for the server. Another one would add to its load.
    #[must_use]
    pub fn is_logging_in(&self) -> bool {
        self.dialer.is_logging_in()
    }

    /// Makes a call, and remembers how long it took.
    async fn timed<T>(&self, call: impl Future<Output = Result<T, Failure>>) -> Result<T, Failure> {
        let start = Instant::now();
        let answered = call.await;
        if answered.is_ok() {
            self.pace.took(start.elapsed());
        }
        answered
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LIMIT: Duration = Duration::from_secs(5);
    /// When a reply is late if the others were fast.
    const LATE: Duration = Duration::from_millis(500);

    /// A server that takes so long, or does not answer at all.
    async fn server(takes: Option<Duration>, limit: Duration) -> Result<u32, Failure> {
        let reply = tokio::time::sleep(takes.unwrap_or(Duration::MAX));
        let late = |_| Failure::new(FailureKind::TimedOut, Effect::Unknown, "no reply");
        tokio::time::timeout(limit, reply).await.map(|()| 1).map_err(late)
    }

    /// What comes of a renewal, and after which time. The second connection answers 2.
    async fn renew(line: &Line, old: Option<Duration>, new: Option<Duration>) -> (Option<u32>, Duration) {
        let start = Instant::now();
        let again = async |limit| server(new, limit).await.map(|_| 2);
        let answered = line.renew(LIMIT, |limit| server(old, limit), again).await;
        (answered.ok(), start.elapsed())
    }

    const FAST: Duration = Duration::from_millis(3);

    // Guarantee: A renewal that is late is sent again on a new connection, since a firewall may have dropped
    // the old one.
    #[tokio::test(start_paused = true)]
    async fn a_late_renewal_is_sent_again_on_a_new_connection() {
        let line = Line::default();
        assert_eq!(renew(&line, Some(FAST), None).await, (Some(1), FAST));
        let other = line.used();
        assert!(line.is_fresh(other));
        assert_eq!(renew(&line, None, Some(FAST)).await, (Some(2), LATE + FAST));
        assert!(!line.is_fresh(other), "the other connections took the same way");
        assert_eq!(renew(&line, None, None).await, (None, LIMIT), "the limit holds for both together");
    }

    #[tokio::test(start_paused = true)]
    async fn a_way_that_has_become_slow_costs_nothing() {
        let line = Line::default();
        assert_eq!(renew(&line, Some(FAST), None).await, (Some(1), FAST));
        let slow = Duration::from_millis(4_900);
        let other = line.used();
        assert_eq!(renew(&line, Some(slow), None).await, (Some(1), slow));
        assert_eq!(renew(&line, Some(slow), Some(slow)).await, (Some(1), slow));
        assert!(line.is_fresh(other));
    }

    #[tokio::test(start_paused = true)]
    async fn a_quiet_connection_is_not_used_again() {
        let line = Line::default();
        let last = line.used();
        tokio::time::advance(MAX_IDLE - Duration::from_millis(1)).await;
        assert!(line.is_fresh(last));
        tokio::time::advance(Duration::from_millis(1)).await;
        assert!(!line.is_fresh(last));
    }
}
