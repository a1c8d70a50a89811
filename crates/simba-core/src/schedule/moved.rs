//! What a leader leaves to its successor when it gives up a schedule, such as in a [move](crate::placement).

use simba_backend::PlannedInstant;

/// A move that takes longer is an outage, and the schedule's policy for missed runs applies.
const MAX_MILLIS: u64 = 60_000;

/// The handover of a schedule between two runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[non_exhaustive]
pub struct Moved {
    /// When it began.
    #[cfg_attr(feature = "serde", serde(rename = "at_ms"))]
    pub at: PlannedInstant,
    /// When the leader would have started its next run.
    #[cfg_attr(feature = "serde", serde(rename = "next_run_ms"))]
    pub next_run: PlannedInstant,
}

impl Moved {
    /// A move that begins `at` this time.
    #[must_use]
    pub const fn new(at: PlannedInstant, next_run: PlannedInstant) -> Self {
        Self { at, next_run }
    }

    /// The run that was due already, and only waited. It stays due however long the handover takes.
    #[must_use]
    pub fn waiting_run(self) -> Option<PlannedInstant> {
        (self.next_run <= self.at).then_some(self.next_run)
    }

    /// Whether the successor may still be about to take over.
    #[must_use]
    pub const fn is_recent(self, now: PlannedInstant) -> bool {
        now.as_millis().abs_diff(self.at.as_millis()) <= MAX_MILLIS
    }
}
