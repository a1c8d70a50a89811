//! Claims: which planned instant of a schedule ran last.

use crate::{FencingToken, Grant, LeaseName, RecordVersion};
use alloc::collections::BTreeMap;
use core::{fmt, time::Duration};

/// A scheduled time of a schedule, in milliseconds since the Unix epoch, up to the end of the year 9999.
///
/// ```
/// use simba_backend::PlannedInstant;
///
/// let instant = PlannedInstant::from_millis(1_764_547_200_000).unwrap();
/// assert_eq!(instant.as_millis(), 1_764_547_200_000);
/// assert_eq!(PlannedInstant::from_millis(u64::MAX), None);
/// ```
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct PlannedInstant(u64);

impl PlannedInstant {
    /// The last one: the end of the year 9999. Numbers in the scripts of some stores are exact only up to
    /// 2^53.
    pub const MAX: Self = Self(253_402_300_799_999);

    /// Creates a scheduled time from its milliseconds, up to [`MAX`](Self::MAX).
    #[must_use]
    pub const fn from_millis(millis: u64) -> Option<Self> {
        if millis <= Self::MAX.0 { Some(Self(millis)) } else { None }
    }

    /// Creates a scheduled time from the signed number in a store's column.
    #[must_use]
    pub const fn from_i64(millis: i64) -> Option<Self> {
        if millis >= 0 { Self::from_millis(millis.unsigned_abs()) } else { None }
    }

    /// The milliseconds.
    #[must_use]
    pub const fn as_millis(self) -> u64 {
        self.0
    }

    /// The milliseconds as a signed number, for a store's column.
    #[must_use]
    pub const fn as_i64(self) -> i64 {
        self.0.cast_signed()
    }

    /// The time since `earlier`, or zero if that is later.
    #[must_use]
    pub const fn saturating_since(self, earlier: Self) -> Duration {
        Duration::from_millis(self.0.saturating_sub(earlier.0))
    }
}

impl fmt::Debug for PlannedInstant {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} ms", self.0)
    }
}

/// The last claim of a schedule, as the store records it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Claim {
    /// The claimed scheduled time.
    pub planned: PlannedInstant,
    /// The token of the term that claimed it.
    pub token: FencingToken,
    /// Whether that term has reported the end of the run.
    pub finished: bool,
}

impl Claim {
    /// Whether a new claim of `planned` by the term `token` may replace this record. The rule is the same on
    /// every store. The caller has checked that the term owns the lease.
    ///
    /// ```
    /// use simba_backend::{Claim, FencingToken, PlannedInstant, Repeat};
    ///
    /// let at = |millis| PlannedInstant::from_millis(millis).unwrap();
    /// let token = |n| FencingToken::new(n).unwrap();
    /// let last = Claim { planned: at(10), token: token(1), finished: false };
    /// assert!(last.gives_way(at(11), token(2), Repeat::Never), "a later instant");
    /// assert!(!last.gives_way(at(10), token(2), Repeat::Never), "it was claimed");
    /// assert!(last.gives_way(at(10), token(2), Repeat::Unfinished), "it was not finished");
    /// assert!(last.gives_way(at(10), token(1), Repeat::Never), "the same claim again, after a lost reply");
    /// assert!(!last.gives_way(at(9), token(2), Repeat::Unfinished), "an earlier one");
    /// ```
    #[must_use]
    pub fn gives_way(&self, planned: PlannedInstant, token: FencingToken, repeat: Repeat) -> bool {
        if token < self.token {
            return false;
        }
        let unfinished = planned == self.planned && !self.finished;
        planned > self.planned || unfinished && (token == self.token || repeat == Repeat::Unfinished)
    }
}

/// The last claims of several schedules.
pub type Claims = BTreeMap<LeaseName, Claim>;

/// Whether a later term may claim an unfinished scheduled time again.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Repeat {
    /// No. Each scheduled time runs at most once.
    #[default]
    Never,
    /// Yes. Each scheduled time runs at least once, as long as some node leads.
    Unfinished,
}

/// The reply to a claim.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Claimed {
    /// The caller owns the scheduled time, through this call or an earlier one of the same term.
    Granted,
    /// This earlier claim prevents it.
    Refused(Claim),
    /// The session is over, or does not own the lease with that token. Nothing has changed.
    NotOwner,
}

/// A term's request to run a scheduled time.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct ClaimRequest {
    /// The lease, whose name the schedule has, and the token of the term.
    pub grant: Grant,
    /// The scheduled time.
    pub planned: PlannedInstant,
    /// Whether an unfinished run may be claimed again.
    pub repeat: Repeat,
    /// The version that the schedule's [pause](crate::RecordKind::PAUSE) must have. With `None`, a pause does
    /// not matter.
    pub pause: Option<RecordVersion>,
}

impl ClaimRequest {
    /// Creates a request.
    #[must_use]
    pub const fn new(
        grant: Grant,
        planned: PlannedInstant,
        repeat: Repeat,
        pause: Option<RecordVersion>,
    ) -> Self {
        Self { grant, planned, repeat, pause }
    }
}
