//! Estimates the latency of a store, for flow control, polls and hedged renewals.
//!
//! A slow reply means that the store is far away, or that it is overloaded. A client should have more calls
//! in flight in the first case, and fewer in the second. The quickest replies tell the two apart: load can
//! delay a reply, but none is faster than the network's round trip.

use core::time::Duration;

/// A call on a store without load takes at most this many baselines, because it may wait for a few others.
const USUAL_BASELINES: u32 = 4;

/// A further delay that is still no sign of overload: a commit or the scheduler can cause it.
const NOISE: Duration = Duration::from_millis(50);

/// A poller pauses for this many times the delay that overload has caused.
const BACKOFF_FACTOR: u32 = 8;

/// The latency of one kind of calls.
///
/// ```
/// use std::time::Duration;
///
/// let mut latency = simba_backend::Latency::default();
/// latency.record(Duration::from_millis(1));
/// latency.record(Duration::from_millis(154));
///
/// assert_eq!(latency.baseline(), Duration::from_millis(1));
/// assert_eq!(latency.backoff_after(Duration::from_millis(154)), Duration::from_millis(800));
/// ```
#[derive(Clone, Copy, Debug, Default)]
pub struct Latency {
    baseline: Option<Duration>,
    latest: Option<Duration>,
    peak: Option<Duration>,
}

impl Latency {
    /// Begins with an assumed baseline, so that a slow first call does not look like distance.
    #[must_use]
    pub const fn assuming(baseline: Duration) -> Self {
        Self { baseline: Some(baseline), latest: None, peak: None }
    }

    /// Takes a successful call that may have waited for others. It can only lower the baseline.
    pub fn record(&mut self, took: Duration) {
        self.baseline = Some(self.baseline.map_or(took, |baseline| baseline.min(took)));
        self.latest = Some(took);
        self.peak = Some(self.peak.map_or(took, |peak| took.max(peak - peak / 8)));
    }

    /// Takes a successful call that was sent while `ahead` others were in flight. Without any, it sets the
    /// baseline.
    pub fn record_behind(&mut self, ahead: usize, took: Duration) {
        self.record(took);

        if ahead == 0 {
            self.baseline = Some(took);
        }
    }

    /// Takes a successful call of constant cost that comes regularly. It raises the baseline slowly, so that
    /// only a lasting delay counts as distance.
    pub fn record_periodic(&mut self, took: Duration) {
        self.record(took);
        self.baseline = self.baseline.map(|baseline| baseline + (took - baseline) / 16);
    }

    /// The latency without load, or zero before the first call.
    #[must_use]
    pub fn baseline(&self) -> Duration {
        self.baseline.unwrap_or_default()
    }

    /// The latency of the last call.
    #[must_use]
    pub const fn latest(&self) -> Option<Duration> {
        self.latest
    }

    /// The latency of the slowest recent call. It fades by an eighth with each quicker one.
    #[must_use]
    pub const fn peak(&self) -> Option<Duration> {
        self.peak
    }

    /// How long to pause after a call that took this long. It is zero unless the store seems overloaded.
    #[must_use]
    pub fn backoff_after(&self, took: Duration) -> Duration {
        let usual = self.baseline().saturating_mul(USUAL_BASELINES).saturating_add(NOISE);

        took.saturating_sub(usual).saturating_mul(BACKOFF_FACTOR)
    }
}
