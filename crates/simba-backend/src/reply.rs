//! The replies of a store: one small type for each call.

use crate::{Claim, Failure, FencingToken, Grant, LeaseName, Owner, SessionId};
use alloc::{sync::Arc, vec::Vec};
use core::time::Duration;

/// How often the leases of a session have changed.
///
/// It starts at zero. Each lease that the session gains or loses raises it by one, in the same atomic step.
/// Equal versions of a session mean equal sets of leases. So a keep-alive needs no list to show that nothing
/// has changed.
///
/// ```
/// use simba_backend::Version;
///
/// assert_eq!(Version::default(), Version(0));
/// ```
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Version(pub u64);

/// The versions before and after a call. They are equal if the call changed no lease.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct VersionStep {
    /// Before the call's first change.
    pub before: Version,
    /// After the call's last change.
    pub after: Version,
}

/// The reply to an open.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Opened {
    /// The id of the new session.
    pub session: SessionId,
    /// How long the session lives after each keep-alive. It may be less than requested.
    pub granted: Duration,
    /// How long the session lives, counted from some instant within this call. The store measures it and
    /// rounds it down.
    pub remaining: Duration,
}

/// The reply to a keep-alive.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum KeepAlive {
    /// The session lives on.
    Alive {
        /// How long it lives, counted from some instant within this call. The store measures it and rounds it
        /// down.
        remaining: Duration,
        /// Its leases, as of the instant of the renewal.
        owned: Owned,
    },
    /// The session is over, forever.
    Expired,
}

/// The leases of a session.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Owned {
    /// The same as at the version that the caller named.
    Unchanged,
    /// All leases of the session.
    Listed {
        /// The version of this list.
        version: Version,
        /// The leases, in any order.
        leases: Vec<Grant>,
    },
}

/// The reply to an acquire.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Acquired {
    /// The session is alive, and the store has judged each name.
    Judged {
        /// The session's versions before and after.
        step: VersionStep,
        /// One outcome for each name, in the order of the call.
        outcomes: Vec<Outcome>,
    },
    /// The session is over, forever. It has acquired nothing.
    Expired,
}

/// The reply to an acquire, with the claims that the store has read after it.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct AcquireReport {
    /// The outcomes.
    pub acquired: Acquired,
    /// The last claims, by the names of their schedules. Any of them may be missing.
    pub claims: Vec<(LeaseName, Claim)>,
    /// The names for which that read has found no claim. Any of them may be missing.
    pub unclaimed: Vec<LeaseName>,
}

impl AcquireReport {
    /// Creates a report.
    #[must_use]
    pub const fn new(acquired: Acquired, claims: Vec<(LeaseName, Claim)>) -> Self {
        Self { acquired, claims, unclaimed: Vec::new() }
    }

    /// Creates a report from the names that the store has read, each with its claim if it has one.
    #[must_use]
    pub fn with_read(acquired: Acquired, read: impl IntoIterator<Item = (LeaseName, Option<Claim>)>) -> Self {
        let mut report = Self::from(acquired);
        for (name, claim) in read {
            match claim {
                Some(claim) => report.claims.push((name, claim)),
                None => report.unclaimed.push(name),
            }
        }
        report
    }
}

impl From<Acquired> for AcquireReport {
    fn from(acquired: Acquired) -> Self {
        Self::new(acquired, Vec::new())
    }
}

/// The result for one name of an acquire.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// The session owns the lease, through this call or an earlier one.
    Won {
        /// The token: a new one, or the existing one if the session already owned the lease.
        token: FencingToken,
    },
    /// Another live session owns it.
    Held(Held),
}

/// What the store knows about the owner of a refused lease.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Held {
    /// The owner.
    pub holder: Option<Arc<Owner>>,
    /// The token of the owner's term.
    pub token: Option<FencingToken>,
    /// How long the owner's session lives without a renewal. The store measures it and rounds it up.
    pub remaining: Option<Duration>,
}

/// The reply to a release. Releasing a lease that the session no longer owns succeeds without effect.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Released {
    /// The session's versions before and after; `None` if the session is over.
    pub step: Option<VersionStep>,
}

/// The reply to a release, with the leases that their owner had lost before it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct ReleaseReport {
    /// The session's versions.
    pub released: Released,
    /// Grants that a live session did not own any more when the call began. If the store cannot tell, it
    /// lists none.
    pub lost: Vec<Grant>,
    /// Why the store could not release the other grants. Only a report with lost grants has it: otherwise
    /// the call itself fails.
    pub failure: Option<Failure>,
}

impl ReleaseReport {
    /// Creates a report.
    #[must_use]
    pub const fn new(released: Released, lost: Vec<Grant>) -> Self {
        Self { released, lost, failure: None }
    }

    /// The result of the release itself.
    ///
    /// # Errors
    /// Its [`failure`](Self::failure).
    pub fn into_result(self) -> Result<Released, Failure> {
        self.failure.map_or(Ok(self.released), Err)
    }

    /// The report for a session that is over.
    #[must_use]
    pub const fn expired() -> Self {
        Self::new(Released { step: None }, Vec::new())
    }
}

impl From<Released> for ReleaseReport {
    fn from(released: Released) -> Self {
        Self::new(released, Vec::new())
    }
}

impl AsMut<Self> for ReleaseReport {
    fn as_mut(&mut self) -> &mut Self {
        self
    }
}

/// The reply to a forced release.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Forced {
    /// The lease is free now.
    Freed {
        /// The record's new token, one above the given one. No term has it. A keyed lock has no record any
        /// more.
        token: FencingToken,
    },
    /// Another term owns the lease. Nothing has changed.
    Other {
        /// The token of that term.
        token: FencingToken,
    },
    /// Nobody owns the lease. Nothing has changed.
    Free,
}
