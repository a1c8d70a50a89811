//! Whether a failed run is tried again.
//!
//! A retry needs no claim: its term has claimed the scheduled time, and marks it as finished only after the
//! last attempt. So a term that ends between two attempts leaves an interrupted run, like one that ends
//! during an attempt.

use core::time::Duration;

use simba_backend::PlannedInstant;

use super::calendar::Calendar;

/// How a schedule repeats a failed run within one term.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Retries {
    /// The most attempts after the first one. The default is none.
    pub limit: u32,
    /// The time from the end of an attempt to the start of the next. The default is 10 seconds.
    pub delay: Duration,
}

impl Default for Retries {
    fn default() -> Self {
        Self { limit: 0, delay: Duration::from_secs(10) }
    }
}

impl Retries {
    /// Whether the run of `planned`, which has failed after `done` retries, may start again at `start`. From
    /// the next scheduled time on it may not, because it would delay that run. Ask before the delay, and
    /// again after it.
    pub fn allows(
        &self,
        calendar: &impl Calendar,
        planned: PlannedInstant,
        done: u32,
        start: PlannedInstant,
    ) -> bool {
        done < self.limit && calendar.next_after(planned).is_none_or(|next| start < next)
    }
}
