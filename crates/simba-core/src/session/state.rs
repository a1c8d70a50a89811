//! What the engine remembers of its session.

use core::time::Duration;

use simba_backend::{SessionId, Version};

use crate::{
    call::CallId, election::blocked::BlockedReleases, session::validity::DeadlineWriter, time::Instant,
};

#[derive(Debug)]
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
    pub(crate) blocked: BlockedReleases,
}

#[derive(Debug)]
pub(crate) struct KeepAliveInFlight {
    pub(crate) call: CallId,
    /// Terms with this serial or a later one began after it was sent.
    pub(crate) later_terms: u64,
}
