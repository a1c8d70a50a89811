//! The wait of a store that may just have forgotten its owners.

use core::time::Duration;

use crate::Failure;

/// A store fails each acquire for one lease duration after it may have lost its data, because former owners
/// work on until their deadlines. The store enforces that by itself. This only tells a client how long it
/// lasts.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RestartWait {
    since_micros: i64,
    /// How an acquire fails meanwhile.
    pub failure: Failure,
}

impl RestartWait {
    /// A wait that began so many microseconds ago. The number is negative if the store rounds the beginning
    /// up.
    #[must_use]
    pub const fn new(since_micros: i64, failure: Failure) -> Self {
        Self { since_micros, failure }
    }

    /// How long ago the wait began, at least.
    #[must_use]
    pub const fn age(&self) -> Duration {
        if self.since_micros < 0 {
            Duration::ZERO
        } else {
            Duration::from_micros(self.since_micros.unsigned_abs())
        }
    }

    /// The rest of the wait, for a session with this lease duration.
    #[must_use]
    pub const fn left(&self, lease: Duration) -> Duration {
        let since = Duration::from_micros(self.since_micros.unsigned_abs());
        if self.since_micros < 0 { lease.saturating_add(since) } else { lease.saturating_sub(since) }
    }
}
