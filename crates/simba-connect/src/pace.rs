//! How long renewals take, and when the next one is late.
//!
//! Renewals take the same time for any number of leases, so a late one says something about the way to the
//! server.

use std::{
    sync::{Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use simba_backend::Latency;

/// A reply is late if it takes so many times as long as the slowest recent one.
const LATE_FACTOR: u32 = 8;

/// No reply is late before this time, in which TCP has repeated a lost packet.
const EARLIEST_LATE: Duration = Duration::from_millis(500);

/// How long the slowest recent renewal took.
#[derive(Debug, Default)]
pub struct Pace {
    /// The standard mutex keeps this type unwind safe.
    latency: Mutex<Latency>,
}

impl Pace {
    /// Returns after which time the reply to a renewal is late. `limit` is the time that the renewal has.
    #[must_use]
    pub fn late(&self, limit: Duration) -> Duration {
        let Some(peak) = self.latency().peak() else { return limit / 2 };

        peak.saturating_mul(LATE_FACTOR).max(EARLIEST_LATE).min(limit / 2)
    }

    /// Remembers how long a renewal took. One that was slow counts less and less.
    pub fn took(&self, time: Duration) {
        self.latency().record(time);
    }

    fn latency(&self) -> MutexGuard<'_, Latency> {
        self.latency.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
