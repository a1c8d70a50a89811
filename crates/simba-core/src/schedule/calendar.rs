//! The source of scheduled times. The engine knows neither cron expressions nor time zones.

use simba_backend::PlannedInstant;

/// The scheduled times of a schedule. All nodes must get the same results.
pub trait Calendar {
    /// The first scheduled time after this one, if there is one.
    fn next_after(&self, instant: PlannedInstant) -> Option<PlannedInstant>;

    /// The last scheduled time at or before this one, if there is one.
    fn last_until(&self, instant: PlannedInstant) -> Option<PlannedInstant>;
}
