//! Notices for logs, metrics and events. The engine works without anybody reading them.

use alloc::sync::Arc;
use core::time::Duration;
use simba_backend::{Failure, FencingToken, Held, LeaseName, SessionId};

/// Why a session ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum SessionEnd {
    /// Its deadline passed without a successful keep-alive.
    DeadlinePassed,
    /// The store reported that it is over.
    Expired,
    /// This client closed it.
    Closed,
}

/// Something that an observer may report. The engine emits them in the order of events.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Notice {
    /// A session opened. Follows the `SessionEnded` of the session before.
    SessionOpened {
        /// The session.
        session: SessionId,
        /// The lease duration that the store granted.
        granted: Duration,
        /// The period of its keep-alives.
        period: Duration,
    },
    /// The engine could not open a session; it retries.
    OpenFailed {
        /// Why.
        failure: Failure,
        /// The wait until the next attempt.
        retry_in: Duration,
    },
    /// The store granted less than requested, and two keep-alives at the renew interval do not fit into it.
    /// So this session renews more often. At most once a session.
    LeaseShortened {
        /// The session.
        session: SessionId,
        /// The lease duration requested.
        requested: Duration,
        /// The lease duration granted.
        granted: Duration,
        /// The period in effect: a third of the time that this node may rely on.
        period: Duration,
    },
    /// A keep-alive failed. Terms stay valid until the deadline.
    SessionSuspended {
        /// The session.
        session: SessionId,
        /// Why.
        failure: Failure,
    },
    /// A keep-alive succeeded after a suspension.
    SessionResumed {
        /// The session.
        session: SessionId,
    },
    /// A keep-alive succeeded.
    Renewed {
        /// The session.
        session: SessionId,
        /// The time until the new deadline.
        remaining: Duration,
    },
    /// A session ended.
    SessionEnded {
        /// The session.
        session: SessionId,
        /// Why.
        reason: SessionEnd,
    },
    /// An attempt found another owner.
    Refused {
        /// The lease.
        name: LeaseName,
        /// What the store returned about the owner.
        held: Held,
    },
    /// An acquire call failed for all its names; the engine retries.
    AttemptFailed {
        /// The names.
        names: Arc<[LeaseName]>,
        /// Why.
        failure: Failure,
    },
    /// A release call failed. A later keep-alive finds the lease, and the engine releases it then.
    ReleaseFailed {
        /// Why.
        failure: Failure,
    },
    /// The store returned a token below an earlier one: it has lost writes. The engine does not adopt such a
    /// win, and ends a term that has such a token.
    ///
    /// The driver asks the store to raise the token of this name above `seen`.
    TokenRegressed {
        /// The lease.
        name: LeaseName,
        /// The highest token seen.
        seen: FencingToken,
        /// The token returned.
        given: FencingToken,
    },
    /// The store listed a lease of this session that has no term here, because the reply to its win was lost.
    /// The engine released it.
    OrphanReleased {
        /// The lease.
        name: LeaseName,
        /// Its token.
        token: FencingToken,
    },
}
