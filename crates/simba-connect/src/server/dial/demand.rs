//! A request for a connection: its purpose and its deadline.

use std::time::Duration;

use tokio::time::Instant;

use crate::server::call::{Deadline, now};

/// The purpose of a connection. An earlier variant has priority for a login.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub enum Purpose {
    /// A renewal that has no connection. It ignores the backoff.
    Renewal,
    /// A renewal whose connection is late, or the cancellation of a call that may block it. It ignores the
    /// backoff, but waits after a slow login that proved needless.
    Hedge,
    /// The comparison of the hosts before a session. It ignores the backoff, which could hide a second
    /// primary.
    Survey,
    /// Calls that have no connection.
    Call,
    /// A subscription. A node has one; if a program starts more, they count as one.
    Watch,
    /// A wait at a turnstile. The store limits these connections, so they do not count.
    Turnstile,
    /// The question why a renewal is late. It gets no login after a slow one.
    Diagnosis,
    /// Calls whose connection is blocked. They wait after a slow login, and never get the last connection.
    Spare,
}

/// A caller's need for a connection.
#[derive(Clone, Copy, Debug)]
pub struct Demand {
    pub(crate) purpose: Purpose,
    pub(crate) since: Instant,
    pub(crate) deadline: Instant,
    pub(crate) wants_fresh: bool,
}

impl Demand {
    /// The demand of a call that starts now. The caller enforces the limit.
    #[must_use]
    pub fn new(purpose: Purpose, limit: Duration) -> Self {
        let wants_fresh = purpose == Purpose::Survey;
        Self { purpose, since: now(), deadline: Deadline::after(limit).0, wants_fresh }
    }

    /// Rejects the result of a login that ended before the call started.
    #[must_use]
    pub const fn fresh(self) -> Self {
        Self { wants_fresh: true, ..self }
    }

    /// The same demand, as if its call started now.
    #[must_use]
    pub fn restarted(self) -> Self {
        Self::new(self.purpose, self.limit())
    }

    pub(crate) fn limit(&self) -> Duration {
        self.deadline - self.since
    }
}
