//! What a store can do beyond the contract's core. The conformance suite tests the capabilities that a
//! backend claims, and lists the cases that it leaves out.

use core::{num::NonZeroUsize, time::Duration};

use crate::Expiry;

/// All that a store can do, and its limits. Later versions add fields, with defaults that suit every existing
/// store.
///
/// ```
/// let mut profile = simba_backend::Profile::default();
/// profile.raises_tokens = true;
/// assert!(!profile.keeps_queues);
/// ```
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Profile {
    /// [`Backend::watch`](crate::Backend::watch) reports releases.
    pub broadcast: bool,
    /// Each new token is the last one plus one.
    pub consecutive_tokens: bool,
    /// A change of a lease record that bypasses this contract, such as a manual edit, raises the owner's
    /// [`Version`](crate::Version) too.
    pub sees_foreign_changes: bool,
    /// The store keeps queues (C17). This may change when a connection finds that the store was upgraded.
    pub keeps_queues: bool,
    /// The size from which a batch does not wait for the call before it. With `None` every batch waits, and
    /// grows meanwhile.
    pub overlaps_from: Option<usize>,
    /// The store can [raise tokens](crate::Backend::raise_token) (C15).
    pub raises_tokens: bool,
    /// The most leases in one acquire or release. With `None` it is 10,000. Below that limit, batch sizes
    /// follow the measured latency.
    pub max_batch: Option<usize>,
    /// The least time from a refused or failed attempt to the next one for that lease, unless the store sends
    /// a notification. Set it if requests cost money or are rate-limited.
    pub min_poll_interval: Duration,
    /// Who measures the lease duration (C1).
    pub expiry: Expiry,
    /// The store keeps [keyed locks](crate::LeaseName::keyed) (C18).
    pub keyed_locks: bool,
    /// The backend sends a call without waiting for the replies to earlier ones, and keeps the order of the
    /// calls for one name. Acquires and releases then wait for a batch only while the store falls behind.
    pub pipelines: bool,
    /// Concurrent releases of keyed locks would conflict, so they wait for a batch although the backend
    /// pipelines.
    pub batches_key_releases: bool,
    /// The store announces no releases, but [`Backend::watch`](crate::Backend::watch) polls the leases for
    /// which this client waits.
    pub polls_awaited: bool,
    /// An application's transaction can block the release of its lease, which then fails as
    /// [`Busy`](crate::FailureKind::Busy) with an unknown effect. Repeating such a release is cheap, so the
    /// client does not wait for its next keep-alive.
    pub blocks_releases: bool,
    /// An acquire that is sent right behind a release usually runs after it, without a further round trip. So
    /// the next task of a client asks for a lock before the release has its reply. Safety does not depend on
    /// that order.
    pub acquires_behind_releases: bool,
    /// Other nodes may wait without a place in a queue, as they do behind a pooler. A client that takes a
    /// lock again and again then leaves it free for one of their polls now and then.
    pub has_unqueued_waiters: bool,
    /// This client's releases notify nobody, although other clients of the store may wait for notifications.
    /// The client says so in its [`Owner`](crate::Owner), and candidates that it refuses poll.
    pub releases_silently: bool,
    /// If a session has more leases than this, its keep-alives verify them in parts, because the whole list
    /// would block the server. The client then asks for the list only after a change.
    pub verifies_leases_above: Option<usize>,
    /// The most names in one call of [`claims_of`](crate::Backend::claims_of) or
    /// [`records_of`](crate::Backend::records_of), if that costs far less than a call for each. With `None`,
    /// each schedule polls by itself.
    pub read_batch: Option<NonZeroUsize>,
    /// The store can forget a session, and grants its leases to others after a fixed wait. So the default
    /// renew interval is at most this long, as is the pause after a failed keep-alive. The client also renews
    /// after a [lost connection](crate::Backend::connection_lost).
    pub max_renew_interval: Option<Duration>,
    /// The backend keeps connections open between calls, and can [close them](crate::Backend::disconnect).
    pub keeps_connections: bool,
    /// A client with at least this many standbys [reads their owners](crate::Backend::owners_of) instead of
    /// repeating their attempts (C21). With `None` it never does.
    pub reads_owners_from: Option<usize>,
}

impl Profile {
    /// Sets [`read_batch`](Self::read_batch).
    #[must_use]
    pub const fn batching_reads(self, names: usize) -> Self {
        Self { read_batch: NonZeroUsize::new(names), ..self }
    }

    /// Sets [`reads_owners_from`](Self::reads_owners_from) to 16. Attempts for fewer names cost little more
    /// than the read, and save a round trip when a lease is free.
    #[must_use]
    pub const fn reading_owners(self) -> Self {
        Self { reads_owners_from: Some(16), ..self }
    }
}
