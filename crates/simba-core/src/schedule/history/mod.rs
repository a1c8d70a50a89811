//! The recent runs of a schedule.
//!
//! Releases up to 0.2.0 stored this type. They wrote it in the background, so a write may be late or lost,
//! and [`History::settle`] completes it from the lease and the last claim.

mod handover;
mod log;
mod retention;
mod spans;
mod summary;
mod upgrade;

use alloc::{string::String, vec::Vec};

use simba_backend::{FencingToken, NodeLabel, PlannedInstant};

use super::{archive::Archive, recorded_plan::RecordedPlan, run::Run, waiting::Waiting};

/// The recent runs of a schedule, and a summary of the earlier ones.
///
/// ```
/// use simba_core::schedule::History;
///
/// /// Why the schedule is failing, if it is.
/// fn cause(history: &History) -> Option<&str> {
///     history.failing_since?;
///     history.runs.iter().find(|run| run.outcome.is_failure())?.error.as_deref()
/// }
/// # use simba_backend::{FencingToken, PlannedInstant};
/// # use simba_core::schedule::{Run, RunOutcome};
/// # let night = PlannedInstant::from_millis(86_400_000).unwrap();
/// # let mut run = Run::new(night, FencingToken::FIRST, RunOutcome::Failed);
/// # run.error = Some("disk full".into());
/// # let mut history = History::default();
/// # history.record(run);
/// assert_eq!(cause(&history), Some("disk full"));
/// ```
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize), serde(default))]
#[non_exhaustive]
pub struct History {
    /// The settings of the last leader that has recorded them. An old stored history has none.
    pub plan: Option<RecordedPlan>,
    /// The last [`KEPT`](Self::KEPT) entries, newest first. The last failure, the last success and the
    /// latest entries before a backfill follow if they are older.
    pub runs: Vec<Run>,
    /// The end of the last successful run.
    #[cfg_attr(feature = "serde", serde(rename = "last_success_ms"))]
    pub last_success: Option<PlannedInstant>,
    /// The first scheduled time since then whose run was missed or was a
    /// [failure](super::RunOutcome::is_failure).
    /// Manual runs do not set it.
    #[cfg_attr(feature = "serde", serde(rename = "failing_since_ms"))]
    pub failing_since: Option<PlannedInstant>,
    /// The number of failures since then.
    pub failures: u32,
    /// See [`served_until`](Self::served_until). It is set only if the last success was a backfill.
    #[cfg_attr(feature = "serde", serde(rename = "served_ms", skip_serializing_if = "Option::is_none"))]
    served: Option<PlannedInstant>,
    /// Set if an operator has retired the schedule: the last token of its lease at that time.
    pub retired: Option<FencingToken>,
    /// The same, once the schedule has returned.
    #[cfg_attr(feature = "serde", serde(skip_serializing_if = "Option::is_none"))]
    last_retired: Option<FencingToken>,
    /// The expression that hosts last had beside or before that of the plan, and when it was installed.
    #[cfg_attr(feature = "serde", serde(skip_serializing_if = "Option::is_none"))]
    other_pattern: Option<(String, Option<PlannedInstant>)>,
    /// The expressions of earlier leaders, newest first. Only they know the times of their skipped entries.
    #[cfg_attr(feature = "serde", serde(skip_serializing_if = "Vec::is_empty"))]
    former_patterns: Vec<String>,
    /// The first of the times that were last reported as missed because a hung run blocked them.
    #[cfg_attr(feature = "serde", serde(rename = "blocked_ms", skip_serializing_if = "Option::is_none"))]
    pub blocked: Option<PlannedInstant>,
    /// Until when that run has blocked them, as far as its leader could record it.
    #[cfg_attr(
        feature = "serde",
        serde(rename = "blocked_until_ms", skip_serializing_if = "Option::is_none")
    )]
    blocked_until: Option<PlannedInstant>,
    /// The run that waits, and the token of its term.
    #[cfg_attr(feature = "serde", serde(skip_serializing_if = "Option::is_none"))]
    waiting: Option<(FencingToken, Waiting)>,
    /// When a leader last passed on a run that waited.
    #[cfg_attr(
        feature = "serde",
        serde(rename = "wait_passed_on_ms", skip_serializing_if = "Option::is_none")
    )]
    pub wait_passed_on: Option<PlannedInstant>,
    /// The nodes on which an operator has switched the job off, newest first, and when each got it back.
    #[cfg_attr(feature = "serde", serde(skip_serializing_if = "Vec::is_empty"))]
    pub(super) switched_off: Vec<(NodeLabel, Option<PlannedInstant>)>,
    /// The [repaired](Self::repairs) times that have no entry any more, oldest first.
    #[cfg_attr(feature = "serde", serde(rename = "repaired_ms", skip_serializing_if = "Vec::is_empty"))]
    repaired: Vec<PlannedInstant>,
    /// When this history took the place of an unreadable one, until an operator has marked that time.
    #[cfg_attr(feature = "serde", serde(rename = "replaced_ms", skip_serializing_if = "Option::is_none"))]
    #[doc(hidden)]
    pub replaced: Option<PlannedInstant>,
    /// An operator has marked all times up to this one as done, also those that the list has lacked.
    #[cfg_attr(feature = "serde", serde(rename = "marked_ms", skip_serializing_if = "Option::is_none"))]
    #[doc(hidden)]
    pub marked_until: Option<PlannedInstant>,
    /// `None` if it is empty.
    #[cfg_attr(feature = "serde", serde(skip_serializing_if = "Option::is_none"))]
    archive: Option<Archive>,
    /// Only for [`upgrade`](Self::upgrade).
    #[cfg_attr(feature = "serde", serde(skip_serializing))]
    unpaid: Vec<Run>,
}

/// What follows a run whose term has ended first.
#[doc(hidden)]
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Restart {
    /// It restarts, or has restarted.
    Expected,
    /// A leader will record it as abandoned.
    OverLimit,
    /// It was given up, or the job restarts no runs.
    Never,
}

impl History {
    /// The number of entries that are kept.
    pub const KEPT: usize = 20;
}
