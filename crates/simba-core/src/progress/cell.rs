//! The cell through which work reports [progress](crate::progress).

#[cfg(not(loom))]
use core::sync::atomic::AtomicU64;
#[cfg(not(loom))]
use core::sync::atomic::Ordering;
#[cfg(loom)]
use loom::sync::atomic::AtomicU64;
#[cfg(loom)]
use loom::sync::atomic::Ordering;

use core::time::Duration;

use crate::time::Instant;

/// Set in the cell of a stalled term. It makes the value greater than every instant, so later progress
/// changes nothing.
const STALLED: u64 = 1 << 63;

/// When the work of a term last reported progress.
#[derive(Debug)]
pub(crate) struct ProgressCell(AtomicU64);

impl ProgressCell {
    pub(crate) fn new(start: Instant) -> Self {
        Self(AtomicU64::new(start.as_nanos().min(STALLED - 1)))
    }

    #[inline]
    pub(crate) fn report(&self, now: Instant) {
        self.0.fetch_max(now.as_nanos().min(STALLED - 1), Ordering::AcqRel);
    }

    pub(crate) fn stalled_since(&self) -> Option<Instant> {
        self.0.load(Ordering::Acquire).checked_sub(STALLED).map(Instant::from_nanos)
    }

    /// Marks the term as stalled if the timeout has passed. Otherwise returns when it will pass.
    pub(crate) fn expire(&self, now: Instant, timeout: Duration) -> Result<(), Instant> {
        let due = |last| Instant::from_nanos(last).saturating_add(timeout);
        let stall = |last| (due(last) <= now).then_some(last | STALLED);
        self.0.try_update(Ordering::AcqRel, Ordering::Acquire, stall).map(drop).map_err(due)
    }
}
