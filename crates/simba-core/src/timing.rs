//! The timing of a client: its builder checks the values once, and the engine trusts them from then on.

use alloc::{format, string::String, vec::Vec};
use core::{
    fmt,
    hash::{Hash, Hasher},
    str::FromStr,
    time::Duration,
};

use simba_backend::{Exactly, Profile};

use crate::time::nanos;

const MILLISECOND: Duration = Duration::from_millis(1);
/// The time that one renewal may take on a busy machine or with a distant store.
const ROUND_TRIP: Duration = Duration::from_millis(100);
const YEAR: Duration = Duration::from_secs(365 * 24 * 3600);

/// The maximum difference between the clock rates of this node and the store, as a fraction in `[0, 0.5)`.
///
/// It is kept in parts per billion, so that no deadline depends on floating point numbers.
///
/// ```
/// # use simba_core::Drift;
///
/// let drift: Drift = "0.01".parse()?;
/// assert_eq!(drift.parts_per_billion(), 10_000_000);
/// assert_eq!(Drift::try_from(0.01)?, drift);
/// assert!("0.5".parse::<Drift>().is_err() && Drift::try_from(f64::NAN).is_err());
/// # Ok::<(), simba_core::DriftError>(())
/// ```
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Drift(u32);

const BILLION: u32 = 1_000_000_000;

impl Drift {
    /// No difference: both are the same clock.
    pub const ZERO: Self = Self(0);
    /// One percent: far more than any quartz drifts, and enough for a virtual machine whose clock is
    /// adjusted.
    pub const DEFAULT: Self = Self(BILLION / 100);

    /// The difference in parts per billion.
    #[must_use]
    pub const fn parts_per_billion(self) -> u32 {
        self.0
    }
}

impl FromStr for Drift {
    type Err = DriftError;

    /// Parses a decimal fraction. Digits after the ninth are rounded up, to the safe side.
    fn from_str(text: &str) -> Result<Self, DriftError> {
        let refuse = || DriftError { given: text.chars().take(40).collect() };
        let (whole, fraction) = text.split_once('.').unwrap_or((text, ""));
        let digits = |part: &str| part.bytes().all(|b| b.is_ascii_digit());
        let plain = digits(whole) && digits(fraction) && !whole.is_empty() && text.len() <= 400;
        if !plain || whole.bytes().any(|b| b != b'0') {
            return Err(refuse());
        }
        let mut parts: u32 = 0;
        for place in 0..9 {
            let digit = fraction.as_bytes().get(place).map_or(0, |b| u32::from(b - b'0'));
            parts = parts * 10 + digit;
        }
        if fraction.bytes().skip(9).any(|b| b != b'0') {
            parts += 1;
        }
        if parts < BILLION / 2 { Ok(Self(parts)) } else { Err(refuse()) }
    }
}

impl TryFrom<f64> for Drift {
    type Error = DriftError;

    fn try_from(ratio: f64) -> Result<Self, DriftError> {
        // The shortest decimal text of a float is exact enough and never has an exponent. The parser refuses
        // "NaN", "inf" and a minus sign.
        format!("{ratio}").parse()
    }
}

impl fmt::Display for Drift {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let digits = format!("{:09}", self.0);
        let digits = digits.trim_end_matches('0');
        write!(f, "0.{}", if digits.is_empty() { "0" } else { digits })
    }
}

impl fmt::Debug for Drift {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

/// A value that is not a valid [`Drift`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DriftError {
    given: String,
}

impl fmt::Display for DriftError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "{:?} cannot be a drift: it must be a decimal fraction from 0 to below 0.5; use 0.01 (one percent) \
             unless you know that a clock here is worse",
            self.given
        )
    }
}

impl core::error::Error for DriftError {}

/// How long a lease lasts, how often it is renewed, and how cautious this node is about clocks.
///
/// | | default | meaning |
/// |---|---|---|
/// | lease | 15 s | the lease duration (TTL): a session expires this long after its last keep-alive |
/// | renew | lease / 3, on Redis at most 5 s | the interval between keep-alives |
/// | drift | 0.01 | the maximum difference between clock rates, in [0, 0.5) |
/// | margin | 50 ms | shortens every deadline |
/// | retry jitter | renew / 2 | candidates retry after renew / 2 plus a random part of this |
/// | min backoff | 100 ms | the shortest wait after a failed keep-alive |
/// | spread | 4 ms | when a lease becomes free, each candidate waits for a random part of this |
///
/// The builder guarantees two rules. Two renew intervals fit into the lease. The part of a lease that a node
/// may rely on, lease x (1 - drift) - margin, is longer than a renew interval.
///
/// With the feature `serde` it has the keys and values of the table `[session]` in `simba.toml`, such as
/// `lease_duration = "30s"`. Omitted keys have their defaults. A deserialized timing passes the same checks.
///
/// ```
/// use core::time::Duration;
/// # use simba_core::Timing;
///
/// let timing = Timing::builder().lease(Duration::from_secs(30)).build()?;
/// assert_eq!(timing.renew(), Duration::from_secs(10));
///
/// let builder = Timing::builder().lease(Duration::from_secs(5)).renew(Duration::from_secs(4));
/// let error = builder.build().unwrap_err();
/// assert_eq!(
///     error.to_string(),
///     "cannot use lease duration 5s with renew interval 4s: \
///      two keep-alives must fit before the deadline, and \
///      2 x 4s > 5s; use a renew interval of at most 2.5s, or omit it (a third of the lease duration)"
/// );
/// # Ok::<(), simba_core::TimingError>(())
/// ```
#[derive(Clone, Copy, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[cfg_attr(feature = "serde", serde(into = "crate::data::TimingForm", try_from = "crate::data::TimingForm"))]
pub struct Timing {
    lease: Duration,
    renew: Duration,
    drift: Drift,
    margin: Duration,
    retry_jitter: Duration,
    min_backoff: Duration,
    spread: Duration,
    /// A store may lower the default interval. Two timings with the same values are equal either way.
    is_renew_set: bool,
}

impl PartialEq for Timing {
    fn eq(&self, other: &Self) -> bool {
        self.values() == other.values()
    }
}

impl Eq for Timing {}

impl Hash for Timing {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.values().hash(state);
    }
}

impl Default for Timing {
    fn default() -> Self {
        let lease = Duration::from_secs(15);
        let renew = lease / 3;
        Self {
            lease,
            renew,
            drift: Drift::DEFAULT,
            margin: Duration::from_millis(50),
            retry_jitter: renew / 2,
            min_backoff: Duration::from_millis(100),
            spread: Duration::from_millis(4),
            is_renew_set: false,
        }
    }
}

impl Timing {
    /// A builder with default values.
    pub fn builder() -> TimingBuilder {
        TimingBuilder::default()
    }

    /// A builder with the values of this timing, for a variant of it.
    pub const fn to_builder(self) -> TimingBuilder {
        TimingBuilder {
            lease: Some(self.lease),
            renew: Some(self.renew),
            drift: Some(self.drift),
            margin: Some(self.margin),
            retry_jitter: Some(self.retry_jitter),
            min_backoff: Some(self.min_backoff),
            spread: Some(self.spread),
        }
    }

    /// Limits a default renew interval to the store's [`max_renew_interval`](Profile::max_renew_interval).
    #[doc(hidden)]
    #[must_use]
    pub fn for_store(self, profile: &Profile) -> Self {
        let Some(max) = profile.max_renew_interval.filter(|_| !self.is_renew_set) else { return self };

        let renew = self.renew.min(max);
        let retry_jitter = if self.retry_jitter == self.renew / 2 { renew / 2 } else { self.retry_jitter };
        Self { renew, retry_jitter, ..self }
    }

    const fn values(&self) -> ([Duration; 6], Drift) {
        ([self.lease, self.renew, self.margin, self.retry_jitter, self.min_backoff, self.spread], self.drift)
    }

    /// The lease duration (TTL): a session expires this long after its last keep-alive. It bounds the
    /// failover after a crash. A shorter lease means a faster failover, and less tolerance for slow nodes,
    /// networks and stores.
    #[must_use]
    pub const fn lease(&self) -> Duration {
        self.lease
    }

    /// The renew interval: the time between keep-alives, and the timeout of each call.
    #[must_use]
    pub const fn renew(&self) -> Duration {
        self.renew
    }

    /// The maximum difference between the clock rates of this node and the store.
    #[must_use]
    pub const fn drift(&self) -> Drift {
        self.drift
    }

    /// Shortens every deadline, on top of the drift.
    #[must_use]
    pub const fn margin(&self) -> Duration {
        self.margin
    }

    /// A candidate that was refused retries after renew / 2 plus a random part of this.
    #[must_use]
    pub const fn retry_jitter(&self) -> Duration {
        self.retry_jitter
    }

    /// The shortest wait after a failed keep-alive.
    #[must_use]
    pub const fn min_backoff(&self) -> Duration {
        self.min_backoff
    }

    /// When a lease becomes free, each candidate waits for a random part of this time, so that they do not
    /// all reach the store at once.
    #[must_use]
    pub const fn spread(&self) -> Duration {
        self.spread
    }

    /// Returns warnings about values that are valid, but will cause lost leases. A client logs them when it
    /// starts.
    ///
    /// ```
    /// use core::time::Duration;
    /// # use simba_core::{Drift, Timing};
    ///
    /// assert!(Timing::default().warnings().is_empty());
    ///
    /// let timing = Timing::builder()
    ///     .lease(Duration::from_secs(2))
    ///     .renew(Duration::from_secs(1))
    ///     .margin(Duration::from_millis(999))
    ///     .drift(Drift::ZERO)
    ///     .build()?;
    /// assert_eq!(
    ///     timing.warnings()[0].to_string(),
    ///     "lease duration 2s with renew interval 1s, drift 0.0 and margin 999ms leaves 1ms for each \
    ///      renewal: a slower reply loses every lease; use a longer lease, or a smaller renew interval \
    ///      or margin, so that 100ms are left"
    /// );
    /// # Ok::<(), simba_core::TimingError>(())
    /// ```
    #[must_use]
    pub fn warnings(&self) -> Vec<TimingWarning> {
        let room = self.validity(self.lease).saturating_sub(self.renew);
        let no_room = TimingWarning::NoRoomToRenew { timing: *self, room };
        (room < ROUND_TRIP).then_some(no_room).into_iter().collect()
    }

    /// The validity that a term always has while each renewal succeeds at its first attempt.
    #[doc(hidden)]
    #[must_use]
    pub fn longest_step(&self) -> Duration {
        self.validity(self.lease).saturating_sub(self.renew + ROUND_TRIP)
    }

    /// See [`local_validity`](crate::local_validity).
    pub(crate) fn validity(&self, remaining: Duration) -> Duration {
        const BILLION: u128 = 1_000_000_000;
        let keep = BILLION - u128::from(self.drift.parts_per_billion());
        // 64 bits times 30 bits fit into 128, and the division brings the product back below 64 bits.
        let scaled = u64::try_from(u128::from(nanos(remaining)) * keep / BILLION).unwrap_or(u64::MAX);
        Duration::from_nanos(scaled.saturating_sub(nanos(self.margin)))
    }
}

/// Builds a [`Timing`]. Missing values get defaults that fit the given ones.
#[derive(Clone, Copy, Debug, Default)]
#[must_use = "a builder does nothing until it is built"]
pub struct TimingBuilder {
    lease: Option<Duration>,
    renew: Option<Duration>,
    drift: Option<Drift>,
    margin: Option<Duration>,
    retry_jitter: Option<Duration>,
    min_backoff: Option<Duration>,
    spread: Option<Duration>,
}

macro_rules! setters {
    ($($(#[$doc:meta])* $field:ident: $type:ty),*) => {$(
        $(#[$doc])*
        pub const fn $field(mut self, value: $type) -> Self {
            self.$field = Some(value);
            self
        }
    )*};
}

impl TimingBuilder {
    setters! {
        /// Sets [`Timing::lease`]: from 1 ms to 365 days.
        lease: Duration,
        /// Sets [`Timing::renew`]: from 1 ms to half the lease.
        renew: Duration,
        /// Sets [`Timing::drift`].
        drift: Drift,
        /// Sets [`Timing::margin`]: from 0.
        margin: Duration,
        /// Sets [`Timing::retry_jitter`]: from 0 to 365 days.
        retry_jitter: Duration,
        /// Sets [`Timing::min_backoff`]: from 1 ms to 365 days.
        min_backoff: Duration,
        /// Sets [`Timing::spread`]: from 0 to 365 days.
        spread: Duration
    }

    /// Checks the values and builds.
    ///
    /// # Errors
    /// The first [`TimingError`] found: ranges first, then the two rules between values.
    pub fn build(self) -> Result<Timing, TimingError> {
        let plain = Timing::default();
        let lease = self.lease.unwrap_or(plain.lease);
        // A third of the lease, but at least the shortest interval allowed.
        let renew = self.renew.unwrap_or_else(|| (lease / 3).max(MILLISECOND.min(lease / 2)));
        let timing = Timing {
            lease,
            renew,
            drift: self.drift.unwrap_or(plain.drift),
            margin: self.margin.unwrap_or(plain.margin),
            retry_jitter: self.retry_jitter.unwrap_or(renew / 2),
            min_backoff: self.min_backoff.unwrap_or(plain.min_backoff),
            spread: self.spread.unwrap_or(plain.spread),
            is_renew_set: self.renew.is_some(),
        };

        for (what, value, least) in [
            ("lease duration", timing.lease, MILLISECOND),
            ("renew interval", timing.renew, if self.renew.is_some() { MILLISECOND } else { Duration::ZERO }),
            ("margin", timing.margin, Duration::ZERO),
            ("retry jitter", timing.retry_jitter, Duration::ZERO),
            ("min backoff", timing.min_backoff, MILLISECOND),
            ("spread", timing.spread, Duration::ZERO),
        ] {
            if value < least || value > YEAR {
                return Err(TimingError::OutOfRange { what, given: value, least });
            }
        }

        if nanos(timing.renew) * 2 > nanos(timing.lease) {
            return Err(TimingError::TwoRenewals { lease: timing.lease, renew: timing.renew });
        }

        let validity = timing.validity(timing.lease);
        if validity <= timing.renew {
            return Err(TimingError::NoValidity { timing, validity });
        }

        Ok(timing)
    }
}

/// Something in a [`Timing`] that will cause lost leases; see [`Timing::warnings`].
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum TimingWarning {
    /// A renewal has less time for its round trip than it may need, so terms are lost while the store works.
    NoRoomToRenew {
        /// All values.
        timing: Timing,
        /// The time between a renewal and the deadline.
        room: Duration,
    },
}

impl fmt::Display for TimingWarning {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self::NoRoomToRenew { timing, room } = self;
        write!(
            f,
            "lease duration {} with renew interval {}, drift {} and margin {} leaves {} for each renewal: a slower reply loses every \
             lease; use a longer lease, or a smaller renew interval or margin, so that {} are left",
            Exactly(timing.lease),
            Exactly(timing.renew),
            timing.drift,
            Exactly(timing.margin),
            Exactly(*room),
            Exactly(ROUND_TRIP),
        )
    }
}

/// Values that are invalid, or conflict with each other.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum TimingError {
    /// A value is out of its range.
    OutOfRange {
        /// The name of the value.
        what: &'static str,
        /// The value.
        given: Duration,
        /// The minimum; the maximum is 365 days.
        least: Duration,
    },
    /// Two renew intervals do not fit into the lease.
    TwoRenewals {
        /// The lease.
        lease: Duration,
        /// The renew interval.
        renew: Duration,
    },
    /// Drift and margin leave no more of the lease than a renew interval, so every term would expire between
    /// two keep-alives.
    NoValidity {
        /// All values.
        timing: Timing,
        /// The part of the lease that is left.
        validity: Duration,
    },
}

impl fmt::Display for TimingError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::OutOfRange { what, given, least } => write!(
                f,
                "cannot use a {what} of {}: it must be from {least:?} to 365 days; \
                 write a number with its unit, like 15s or 500ms",
                Exactly(*given)
            ),
            Self::TwoRenewals { lease, renew } => write!(
                f,
                "cannot use lease duration {lease} with renew interval {renew}: two keep-alives must fit before the deadline, and 2 x \
                 {renew} > {lease}; use a renew interval of at most {}, or omit it (a third of the lease duration)",
                Exactly(*lease / 2),
                lease = Exactly(*lease),
                renew = Exactly(*renew),
            ),
            Self::NoValidity { timing, validity } => write!(
                f,
                "cannot use lease duration {} with renew interval {}, drift {} and margin {}: drift and margin leave {} of the lease, \
                 which must be longer than a renew interval; use a longer lease, or a smaller margin or renew interval",
                Exactly(timing.lease),
                Exactly(timing.renew),
                timing.drift,
                Exactly(timing.margin),
                Exactly(*validity),
            ),
        }
    }
}

impl core::error::Error for TimingError {}
