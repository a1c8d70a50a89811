//! How full a server is.

/// The reply to [`Backend::connection_use`](crate::Backend::connection_use).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct ConnectionUse {
    /// The connections in use, as a percentage of the tightest limit that applies to this user.
    pub percent: u64,
    /// How many sessions are ahead of this one in the lease's queue; `None` if it joins no queue.
    pub ahead: Option<u64>,
}

impl ConnectionUse {
    /// Creates a reply.
    #[must_use]
    pub const fn new(percent: u64, ahead: Option<u64>) -> Self {
        Self { percent, ahead }
    }
}
