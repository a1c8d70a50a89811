//! Who owns a lease, for standbys that would otherwise try to acquire it again and again.

use alloc::collections::BTreeMap;
use core::time::Duration;

use crate::{FencingToken, LeaseName, SessionId, Version};

/// The reply of [`Backend::owners_of`](crate::Backend::owners_of).
pub type Owners = BTreeMap<LeaseName, Ownership>;

/// A term and the state of its session, both at one instant (C21).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Ownership {
    /// The token of the term.
    pub token: FencingToken,
    /// The session that owns the lease.
    pub session: SessionId,
    /// Its version. It is only compared with other replies of this call, and may leave out keyed locks.
    pub version: Version,
    /// How long the session lives without a renewal, as in [`Held::remaining`](crate::Held::remaining).
    pub remaining: Duration,
}

impl Ownership {
    /// How long after a refusal a standby may read owners instead of making attempts. A store must keep its
    /// place in the queue for that long, and for one more retry.
    pub const REPLACES_ATTEMPTS_FOR: Duration = Duration::from_secs(180);

    /// Creates an ownership.
    #[must_use]
    pub const fn new(token: FencingToken, session: SessionId, version: Version, remaining: Duration) -> Self {
        Self { token, session, version, remaining }
    }
}
