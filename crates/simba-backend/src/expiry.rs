//! Who decides that a session has expired.

use core::time::Duration;

use crate::Held;

/// Who measures the lease duration.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum Expiry {
    /// The server, by its own clock. A crashed owner's lease becomes free by itself.
    #[default]
    Server,
    /// Each candidate, by its own clock: it takes a lease after it has seen no renewal for a whole lease
    /// duration.
    ///
    /// A refusal has no [`Held::remaining`] while the owner looks alive. A list of leases judges owners by
    /// timestamps, which prove nothing.
    Observed,
}

impl Expiry {
    /// How long a caller that tries only once must wait before it tries again; `None` if the refusal is
    /// final.
    ///
    /// With observed expiry a crashed owner would keep its lease forever if every caller left after one
    /// refusal.
    ///
    /// ```
    /// use core::time::Duration;
    /// use simba_backend::{Expiry, Held};
    ///
    /// let held = Held { remaining: Some(Duration::from_secs(15)), ..Held::default() };
    /// assert_eq!(Expiry::Server.awaits(&held), None);
    /// assert_eq!(Expiry::Observed.awaits(&held), held.remaining);
    /// assert_eq!(Expiry::Observed.awaits(&Held::default()), None);
    /// ```
    #[must_use]
    pub const fn awaits(self, held: &Held) -> Option<Duration> {
        match self {
            Self::Server => None,
            Self::Observed => held.remaining,
        }
    }
}
