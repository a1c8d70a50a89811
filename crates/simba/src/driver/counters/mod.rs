//! The counters and histograms behind a client's metrics.
//!
//! Each counter is an atomic that exists from the start. So counting neither locks nor allocates, however
//! many leases there are. Lease names have no counters.

mod histogram;
mod timer;

use simba_core::{Instant, RevokeReason};
use std::sync::atomic::{AtomicU64, Ordering};

use crate::clock::ClientClock;

pub(crate) use histogram::{Histogram, Reading};
pub(crate) use timer::Timer;

/// The result of a timed operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Outcome {
    Succeeded,
    /// The store's answer was no.
    Refused,
    Failed,
    TimedOut,
    /// The caller did not wait for the end, or the term ended first.
    Interrupted,
}

impl Outcome {
    pub(crate) const fn as_str(self) -> &'static str {
        match self {
            Self::Succeeded => "succeeded",
            Self::Refused => "refused",
            Self::Failed => "failed",
            Self::TimedOut => "timed_out",
            Self::Interrupted => "interrupted",
        }
    }
}

/// Durations by outcome.
#[derive(Debug)]
pub(crate) struct Times([(Outcome, Histogram); 3]);

impl Times {
    pub(crate) fn new(outcomes: [Outcome; 3], bounds: &'static [f64]) -> Self {
        Self(outcomes.map(|outcome| (outcome, Histogram::new(bounds))))
    }

    pub(crate) fn of(&self, outcome: Outcome) -> Option<&Histogram> {
        self.0.iter().find(|(known, _)| *known == outcome).map(|(_, times)| times)
    }

    pub(crate) fn all(&self) -> impl Iterator<Item = (&'static str, Reading)> {
        self.0.iter().map(|(outcome, times)| (outcome.as_str(), times.read()))
    }
}

/// The kind of primitive that holds a lease.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum LeaseKind {
    Election,
    Schedule,
    Partition,
    Lock,
}

impl LeaseKind {
    const ALL: [(Self, &'static str); 4] = [
        (Self::Election, "election"),
        (Self::Schedule, "schedule"),
        (Self::Partition, "partition"),
        (Self::Lock, "lock"),
    ];
}

const REASONS: [RevokeReason; 5] = [
    RevokeReason::Stopped,
    RevokeReason::SteppedDown,
    RevokeReason::DeadlinePassed,
    RevokeReason::SessionExpired,
    RevokeReason::TakenOver,
];

/// The counters of one client.
#[derive(Debug)]
#[repr(align(128))]
pub(crate) struct Counters {
    /// Keep-alives.
    pub(crate) renewals: Times,
    /// Attempts to acquire a lease. Many may share a call, and each has its duration.
    pub(crate) acquires: Times,
    /// Waits for a lock, of those that are over.
    pub(crate) lock_waits: Times,
    /// All waits for a lock, also those under way.
    lock_waits_begun: AtomicU64,
    ended: [[AtomicU64; REASONS.len()]; LeaseKind::ALL.len()],
}

impl Default for Counters {
    fn default() -> Self {
        let of_calls = [Outcome::Succeeded, Outcome::Refused, Outcome::Failed];
        let of_waits = [Outcome::Succeeded, Outcome::TimedOut, Outcome::Interrupted];
        Self {
            renewals: Times::new(of_calls, histogram::CALLS),
            acquires: Times::new(of_calls, histogram::CALLS),
            lock_waits: Times::new(of_waits, histogram::WAITS),
            lock_waits_begun: AtomicU64::new(0),
            ended: Default::default(),
        }
    }
}

impl Counters {
    /// Begins to wait for a lock.
    pub(crate) fn wait<'a>(&'a self, clock: &'a ClientClock, begun: Instant) -> Timer<'a> {
        self.lock_waits_begun.fetch_add(1, Ordering::Relaxed);
        Timer::begin(&self.lock_waits, clock, begun)
    }

    /// The tasks that wait for a lock now.
    pub(crate) fn waiting(&self) -> u64 {
        let over: u64 = self.lock_waits.all().flat_map(|(_, times)| times).map(|bucket| bucket.count).sum();
        self.lock_waits_begun.load(Ordering::Relaxed).saturating_sub(over)
    }

    /// Counts the end of a term.
    pub(crate) fn ended(&self, kind: LeaseKind, reason: RevokeReason) {
        let row = LeaseKind::ALL.iter().position(|(known, _)| *known == kind);
        let column = REASONS.iter().position(|known| *known == reason);
        if let (Some(row), Some(column)) = (row, column) {
            self.ended[row][column].fetch_add(1, Ordering::Relaxed);
        }
    }

    /// The ended terms: what they were held as, why they ended, and how many.
    pub(crate) fn all_ended(&self) -> impl Iterator<Item = (&'static str, &'static str, u64)> {
        LeaseKind::ALL.iter().zip(&self.ended).flat_map(|((_, kind), row)| {
            REASONS
                .iter()
                .zip(row)
                .map(|(reason, count)| (*kind, reason.as_str(), count.load(Ordering::Relaxed)))
        })
    }
}
