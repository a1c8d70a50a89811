//! Durations, counted by their length.

use std::{
    iter::repeat,
    sync::{
        OnceLock,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

/// The bounds for calls to the store, in seconds: a file of this host answers within a millisecond, and no
/// call takes longer than a renew interval.
pub(super) const CALLS: &[f64] =
    &[0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 2.5, 5.0, 10.0];
/// The bounds for waits for a lock.
pub(super) const WAITS: &[f64] = &[0.001, 0.01, 0.1, 0.5, 1.0, 5.0, 15.0, 60.0, 300.0];

#[derive(Debug)]
pub(crate) struct Histogram {
    bounds: &'static [f64],
    /// One more than bounds, for what is longer than all of them. Allocated with the first duration.
    buckets: OnceLock<Box<[AtomicBucket]>>,
}

#[derive(Debug, Default)]
struct AtomicBucket {
    count: AtomicU64,
    nanos: AtomicU64,
}

/// One bucket at one instant, without the shorter ones.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct Bucket {
    /// The upper bound in seconds, which belongs to it. Infinite for the last one.
    pub(crate) upper_bound: f64,
    pub(crate) count: u64,
    /// The sum of its durations in seconds.
    pub(crate) sum: f64,
}

/// A histogram at one instant: its buckets by their bounds.
pub(crate) type Reading = Vec<Bucket>;

impl Histogram {
    pub(crate) fn new(bounds: &'static [f64]) -> Self {
        Self { bounds, buckets: OnceLock::new() }
    }

    pub(crate) fn observe(&self, time: Duration) {
        self.observe_many(time, 1);
    }

    /// Counts several that took the same time.
    pub(crate) fn observe_many(&self, time: Duration, count: u64) {
        let seconds = time.as_secs_f64();
        let at =
            self.bounds.iter().position(|upper_bound| seconds <= *upper_bound).unwrap_or(self.bounds.len());
        let nanos = u64::try_from(time.as_nanos()).unwrap_or(u64::MAX);

        let buckets =
            self.buckets.get_or_init(|| (0..=self.bounds.len()).map(|_| AtomicBucket::default()).collect());
        buckets[at].count.fetch_add(count, Ordering::Relaxed);
        buckets[at].nanos.fetch_add(nanos.saturating_mul(count), Ordering::Relaxed);
    }

    pub(crate) fn read(&self) -> Reading {
        let bounds = self.bounds.iter().copied().chain([f64::INFINITY]);
        let bucket = |(upper_bound, bucket): (f64, &AtomicBucket)| Bucket {
            upper_bound,
            count: bucket.count.load(Ordering::Relaxed),
            sum: Duration::from_nanos(bucket.nanos.load(Ordering::Relaxed)).as_secs_f64(),
        };

        let empty = AtomicBucket::default();
        let buckets = self.buckets.get().into_iter().flatten().chain(repeat(&empty));
        bounds.zip(buckets).map(bucket).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_duration_belongs_to_the_first_bound_that_it_does_not_exceed() {
        let times = Histogram::new(&[0.1, 1.0]);
        for millis in [0, 100, 101, 1_000, 1_001, u64::MAX / 1_000_000] {
            times.observe(Duration::from_millis(millis));
        }
        times.observe_many(Duration::from_millis(50), 3);
        let counts: Vec<_> = times.read().iter().map(|bucket| (bucket.upper_bound, bucket.count)).collect();
        assert_eq!(counts, [(0.1, 5), (1.0, 2), (f64::INFINITY, 2)]);
        assert_eq!(times.read()[0].sum, 0.25);
    }
}
