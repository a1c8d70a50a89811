//! Whether a failed run is tried again.
//!
//! Within a term, a retry needs no claim: the term has claimed the scheduled time, and marks it as finished
//! only after the last attempt. A term that is lost between two attempts therefore leaves an interrupted run,
//! like one that is lost during an attempt.
//!
//! A term that ends gracefully knows that its retry has not started, and records a [`PendingRetry`]. That
//! record counts only while the open claim still has its token. The successor claims the time again before it
//! starts the retry, so no third term can start it too.
//!
//! [`PendingRetry`]: super::PendingRetry

use core::time::Duration;

use simba_backend::PlannedInstant;

use super::{
    Missed,
    calendar::{Calendar, times_from},
};

/// How a schedule repeats a failed run.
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
    /// again after it. A run that catches up may have a [later deadline](Missed::retry_deadline).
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

impl Missed {
    /// The time before which the run of `planned` may start a retry, even if later runs are due. Its first
    /// attempt in this term has `started` then, and the one that has just failed has `lasted` so long.
    ///
    /// Only [`UpTo`](Self::UpTo) has such a time, because only it lets runs wait in turn. Under the other
    /// policies, the run that waits would grow too old, or give way to the next one.
    #[must_use]
    pub fn retry_deadline(
        self,
        calendar: &impl Calendar,
        planned: PlannedInstant,
        started: PlannedInstant,
        lasted: Duration,
    ) -> Option<PlannedInstant> {
        let Self::UpTo(max) = self else { return None };
        let next = calendar.next_after(planned)?;

        // By either limit, at most one run becomes due for each that ends, so the backlog does not grow. The
        // second one serves a run that starts just before a scheduled time.
        let upcoming = calendar.next_after(started).unwrap_or(PlannedInstant::MAX);
        let rest_of_period = next.saturating_since(planned).saturating_sub(lasted);
        let rest_millis = u64::try_from(rest_of_period.as_millis()).ok()?;
        let deadline = upcoming.max(PlannedInstant::from_millis(started.as_millis() + rest_millis)?);

        // While this run is among the last ones, any leader has another period to start the next.
        let mut later = times_from(calendar, next).take_while(|time| *time < deadline);
        Some(later.nth(max.get() as usize - 1).unwrap_or(deadline))
    }
}
