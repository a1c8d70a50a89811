//! What an operator can do about a job without making it run twice.

use std::iter::successors;

use simba_backend::PlannedInstant;
use simba_core::schedule::{Calendar, RunOutcome, Waiting};

use super::record::{Rules, missed_times};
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
    pub(super) fn of(job: &ScheduleRecord, rules: Rules, now: PlannedInstant) -> Self {
        let status = job.status(now);
        if status.is_running {
            return Self::Running;
        }
        if let Some(waiting) = job.history.waiting() {
            return Self::Waits(waiting.clone());
        }

        match lost_time(job, rules, now) {
            Some(trigger) => trigger,
            None if job.leader.is_none() => Self::NoLeader,
            None if status.failures == 0 && status.overdue.is_zero() => Self::CaughtUp,
            None => Self::Unknown,
        }
    }
}

fn lost_time(job: &ScheduleRecord, rules: Rules, now: PlannedInstant) -> Option<Advice> {
    // A fixed delay has no scheduled times to repeat.
    let when = job.when.as_ref().filter(|when| when.delay().is_none())?;
    job.history.failing_since?;

    if let Some(missed) = missed_times(job, now) {
        // Times that were missed under an earlier expression cannot be counted with this one.
        let in_use_since = job.history.plan.as_ref().and_then(|plan| plan.installed.max(Some(plan.since)));
        let count = if Some(missed.scheduled) > in_use_since { missed.missed } else { 1 };

        let times = successors(Some(missed.scheduled), |time| when.next_after(*time));
        let (_, at) = (0..count).zip(times).last()?;
        return Some(Advice::Trigger { at, had_started: false });
    }

    let run = job.history.runs.iter().find(|run| !run.manual && run.outcome != RunOutcome::Paused)?;
    let is_finished = job.last.is_some_and(|last| last.at > run.scheduled || last.is_over);
    let is_final = run.has_failed() && (is_finished || !rules.restarts);
    is_final.then_some(Advice::Trigger { at: run.scheduled, had_started: true })
}
