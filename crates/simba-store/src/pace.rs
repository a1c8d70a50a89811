//! How long renewals take, and when the next one is late.
//!
//! Renewals take the same time for any number of leases, so a late one says something about the way to the
//! server.

use std::{
    sync::atomic::{AtomicU64, Ordering},
    time::Duration,
};

/// A reply is late if it takes so many times as long as the slowest of late.
const FAR: u32 = 8;
/// No reply is late before this time.
const LEAST: Duration = Duration::from_millis(500);

/// How long the slowest renewal of late took.
#[derive(Debug, Default)]
pub struct Pace {
    /// In microseconds; 0 before the first one.
    slowest: AtomicU64,
}

impl Pace {
    /// Returns after which time the reply to a renewal is late. `limit` is the time that the renewal has.
    #[must_use]
    pub fn late(&self, limit: Duration) -> Duration {
        match self.slowest.load(Ordering::Relaxed) {
            0 => limit / 2,
            slowest => (Duration::from_micros(slowest) * FAR).max(LEAST).min(limit / 2),
        }
    }

    /// Remembers how long a renewal took. One that was slow counts less and less.
    pub fn took(&self, time: Duration) {
        let took = u64::try_from(time.as_micros()).unwrap_or(u64::MAX).max(1);
        let before = self.slowest.load(Ordering::Relaxed);
        self.slowest.store(took.max(before - before / 8), Ordering::Relaxed);
    }
}
