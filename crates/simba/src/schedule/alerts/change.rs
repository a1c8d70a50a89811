//! What an alert says about a job.

use serde::{Deserialize, Serialize};
use simba_backend::PlannedInstant;
use simba_core::schedule::{Run, RunOutcome};

use crate::schedule::job_status::{GRACE, earlier};

/// The kind of an alert about a job.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Condition {
    /// A run has succeeded.
    #[default]
    Healthy,
    /// A run has failed, timed out or was interrupted.
    Failing,
    /// A successful run is late.
    Overdue,
    /// A run takes unusually long.
    Hung,
}

/// A change of a job's condition, which needs an alert.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Change {
    /// The new condition.
    pub condition: Condition,
    /// The run that shows it. An overdue job has one only if its times were missed.
    pub run: Option<Run>,
    /// Since when the job is overdue. For the other conditions, the time of the previous alert.
    #[serde(rename = "since_ms")]
    pub since: PlannedInstant,
    pub(super) position: Position,
    /// The latest scheduled time that it covers. A reminder covers all up to the present.
    #[serde(rename = "covers_ms")]
    pub covers: PlannedInstant,
    /// Whether a scheduled run has failed for good. All other problems are milder.
    #[serde(default)]
    pub is_final_failure: bool,
}

impl Change {
    /// Whether both are the same alert. The store rounds the duration of its run, and two nodes that could
    /// not record it disagree on its `since`.
    pub(super) fn is(&self, other: &Self) -> bool {
        let key = |change: &Self| (change.condition, change.position, change.covers, change.is_lost());
        key(self) == key(other)
    }

    pub(super) fn is_problem(&self) -> bool {
        self.condition != Condition::Healthy
    }

    pub(super) fn is_manual(&self) -> bool {
        self.run.as_ref().is_some_and(|run| run.manual)
    }

    /// A problem of a manual run is the mildest, and a final failure the gravest.
    pub(super) fn severity(&self) -> (bool, bool) {
        (self.is_final_failure, !self.is_manual())
    }

    /// Whether it is about a run that has failed or was missed, and is not only late.
    pub(super) fn is_lost(&self) -> bool {
        self.run.as_ref().is_some_and(|run| run.has_failed() || run.outcome.is_skipped())
    }

    /// Whether an outage of the store that `began` then can have caused it.
    pub(super) fn may_follow_outage(&self, began: PlannedInstant) -> bool {
        let is_interrupted = self.run.as_ref().is_some_and(|run| run.outcome == RunOutcome::Interrupted);
        is_interrupted || (self.condition == Condition::Overdue && self.since >= earlier(began, GRACE))
    }
}

/// Orders the runs of a job by their terms, so that it compares no clocks of different hosts.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) struct Position {
    pub(super) token: u64,
    pub(super) started_ms: u64,
    /// One run can hang, count as interrupted, and then turn out to have succeeded.
    pub(super) stage: u8,
}

impl Position {
    pub(super) const fn is_same_run(self, other: Self) -> bool {
        self.token == other.token && self.started_ms == other.started_ms
    }
}
