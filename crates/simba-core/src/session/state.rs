//! The state of the engine's session.

use core::time::Duration;

use simba_backend::{SessionId, Version};

use crate::{
    call::CallId, election::blocked::BlockedReleases, session::validity::DeadlineWriter, time::Instant,
};

#[derive(Debug)]
#[expect(clippy::large_enum_variant, reason = "an engine has one, which is nearly always live")]
pub(crate) enum Session {
    Opening(Opening),
    Live(Live),
    Closing { call: CallId, session: SessionId },
    Closed,
}

/// No session yet.
#[derive(Debug)]
pub(crate) struct Opening {
    /// The open in flight.
    pub(crate) call: Option<CallId>,
    /// Otherwise, when to send the next one.
    pub(crate) retry_at: Instant,
    /// How many have failed in a row. A session that ends before its first renewal counts as a failure too,
    /// and the second such session starts a backoff.
    pub(crate) failures: u32,
}

/// A session, live or suspended.
#[derive(Debug)]
pub(crate) struct Live {
    pub(crate) id: SessionId,
    pub(crate) writer: DeadlineWriter,
    pub(crate) deadline: Instant,
    pub(crate) granted: Duration,
    pub(crate) period: Duration,
    pub(crate) suspended: bool,
    /// Until the first renewal: how many opens had failed in a row before this one.
    pub(crate) unproven: Option<u32>,
    pub(crate) keep_alive: Option<KeepAliveInFlight>,
    /// When to send the next keep-alive; `None` if the time left is too short for another.
    pub(crate) next_at: Option<Instant>,
    /// The version of our leases at which the engine knows them all. Without it the next keep-alive asks for
    /// the list.
    pub(crate) known: Option<Version>,
    /// When the engine last asked for the list, or had no term to verify.
    pub(crate) verified_at: Instant,
    /// When the engine last [redialed](crate::session::redial), or opened the session.
    pub(crate) redialed_at: Instant,
    pub(crate) blocked: BlockedReleases,
}

#[derive(Debug)]
pub(crate) struct KeepAliveInFlight {
    pub(crate) call: CallId,
    /// Terms with this serial or a later one began after it was sent.
    pub(crate) later_terms: u64,
    /// The version that the engine knew, and did not name in order to get the list.
    pub(crate) withheld: Option<Version>,
    /// Whether the next one must follow a failure at once, because work is about to be stopped.
    pub(crate) retries_at_once: bool,
}
