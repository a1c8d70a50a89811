//! Arithmetic on wall-clock times that stops at the ends of their range.

use core::time::Duration;

use simba_backend::PlannedInstant;

/// Before every scheduled time.
pub(super) const ALWAYS: PlannedInstant = PlannedInstant::from_millis(0).expect("the epoch is a time");
/// After every scheduled time.
pub(super) const NEVER: PlannedInstant = PlannedInstant::MAX;

pub(super) const MINUTE: Duration = Duration::from_mins(1);
pub(super) const HOUR: Duration = Duration::from_hours(1);

pub(super) trait Shift: Sized {
    fn plus(self, duration: Duration) -> Self;

    fn minus(self, duration: Duration) -> Self;

    fn just_after(self) -> Self {
        self.plus(Duration::from_millis(1))
    }

    fn just_before(self) -> Self {
        self.minus(Duration::from_millis(1))
    }
}

impl Shift for PlannedInstant {
    fn plus(self, duration: Duration) -> Self {
        Self::from_millis(self.as_millis().saturating_add(millis(duration))).unwrap_or(NEVER)
    }

    fn minus(self, duration: Duration) -> Self {
        Self::from_millis(self.as_millis().saturating_sub(millis(duration))).unwrap_or(ALWAYS)
    }
}

pub(super) fn millis(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}
