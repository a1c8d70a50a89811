//! How long a run that catches up may be retried.

use core::time::Duration;

use simba_backend::PlannedInstant;

use super::{
    Missed,
    calendar::{Calendar, times_from},
};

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
