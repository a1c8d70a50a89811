//! What an operator can do about a job without making it run twice.

use simba_backend::PlannedInstant;
use simba_core::schedule::{RunOutcome, Waiting};

use super::record::Rules;
use crate::schedule::ScheduleRecord;

/// What will happen to the run that a job owes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Advice {
    /// No run is owed any more.
    CaughtUp,
    /// A run is in progress.
    Running,
    /// A run waits for its turn, and will start by itself.
    Waits(Waiting),
    /// No node leads the job. The next leader may catch up.
    NoLeader,
    /// Simba will never run this scheduled time, so `trigger --at` repeats nothing that is still to come.
    Trigger {
        /// The scheduled time.
        at: PlannedInstant,
        /// Whether its run may have done some or all of its work.
        had_started: bool,
    },
    /// Simba may still run it.
    Unknown,
}

impl Advice {
    /// `leads` says whether this node leads the job.
    pub(super) fn of(job: &ScheduleRecord, rules: Rules, leads: bool, now: PlannedInstant) -> Self {
        let status = job.status(now);
        if status.is_running {
            return Self::Running;
        }
        if let Some(waiting) = job.history.waiting() {
            return Self::Waits(waiting.clone());
        }

        // A fixed delay has no scheduled times to repeat.
        let has_times = job.when.as_ref().is_some_and(|when| when.delay().is_none());
        let is_behind = status.failures > 0 || !status.overdue.is_zero();

        // Another node may have other settings, so only its record says that it has given a run up.
        let may_restart = rules.restarts || !leads;
        let lost = if has_times && is_behind { job.last_lost(may_restart, now) } else { None };

        match lost {
            Some(lost) => {
                Self::Trigger { at: lost.scheduled, had_started: lost.outcome != Some(RunOutcome::Missed) }
            }
            None if job.leader.is_none() => Self::NoLeader,
            None if !is_behind => Self::CaughtUp,
            None => Self::Unknown,
        }
    }
}
