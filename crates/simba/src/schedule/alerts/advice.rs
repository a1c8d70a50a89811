//! What an operator can do about a job without making it run twice.
//!
//! An alert may be read days later, and by several people. So it offers only a repair, which the leader
//! checks again, and only that of its own run. `docs/contributing/adr/0058-alerts.md` lists the commands.

use std::time::Duration;

use simba_backend::PlannedInstant;
use simba_core::schedule::{OwedTime, Waiting};

use super::{change::Change, view::View};

/// What will happen to the run that a job owes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Advice {
    /// No run is owed any more.
    CaughtUp,
    /// A run is in progress.
    Running,
    /// A run waits for its turn, and will start by itself. With the leader's `overdue_after`, if that is set.
    Waits(Waiting, Option<Duration>),
    /// No node leads the job. The next leader may catch up.
    NoLeader,
    /// Simba will never run this scheduled time, so `trigger --at` repeats nothing that is still to come.
    Trigger {
        /// The scheduled time.
        at: PlannedInstant,
        /// Whether its run may have done some or all of its work.
        had_started: bool,
    },
    /// The work of a scheduled time may be done: for example by an attempt whose term has ended.
    Uncertain {
        /// The scheduled time.
        at: PlannedInstant,
        /// When the job has last succeeded.
        last_success: Option<PlannedInstant>,
    },
    /// A manual run has failed that was no repair. No command can repeat it only once.
    ManualRun,
    /// The job has lost a run, but not the one that the alert is about.
    OtherRunLost,
    /// New leaders keep restarting its fixed delay. The current one runs it at this time.
    Postponed(PlannedInstant),
    /// The last claim lies ahead of the leader's clock.
    ClaimAhead,
    /// Simba may still run it.
    Unknown,
}

impl Advice {
    /// The advice for an alert `about` a change, or for the job as a whole.
    pub(super) fn of(view: &View, about: Option<&Change>) -> Self {
        let View { ended, at, .. } = *view;
        let job = view.job.viewed(at, ended);
        let run = about.and_then(|change| change.run.as_ref());
        let uncertain = |at| Self::Uncertain { at, last_success: job.health.last_success };

        if let Some(run) = run.filter(|run| run.uncertain && (run.backfill || !run.manual)) {
            return uncertain(run.last_time());
        }
        if job.run.is_some() && view.leader.is_some() {
            return Self::Running;
        }
        if let Some(waiting) = job.waiting.clone().filter(|_| Some(job.token) > ended) {
            return Self::Waits(waiting, job.plan.options.overdue_after);
        }

        let is_failing = job.health.is_failing();
        let is_behind = is_failing || job.lateness(at, ended).is_some_and(|late| late.since < at);
        let has_failed_manually = is_failing && run.is_some_and(|run| run.manual && run.has_failed());

        // A run that is still to come may make a repair needless. If later times were lost too, the advice is
        // about the run that the alert names.
        let is_idle = job.open.is_empty() && !job.is_busy();
        let lost = if (is_behind && is_idle) || has_failed_manually { view.lost_times() } else { Vec::new() };
        let own = lost.iter().rfind(|time| about.is_none_or(|change| is_about(change, time)));

        let postponed = job.health.delayed_until.filter(|until| *until > at && !is_failing);

        match own {
            Some(time) if time.is_uncertain => uncertain(time.scheduled),
            Some(time) => Self::Trigger { at: time.scheduled, had_started: time.had_started() },
            None if view.leader.is_none() => Self::NoLeader,
            None if job.health.held_since.is_some() => Self::ClaimAhead,
            None if !is_behind => Self::CaughtUp,
            None if has_failed_manually => Self::ManualRun,
            None if !lost.is_empty() => Self::OtherRunLost,
            None => postponed.map_or(Self::Unknown, Self::Postponed),
        }
    }
}

fn is_about(change: &Change, time: &OwedTime) -> bool {
    change.run.as_ref().map_or(time.scheduled == change.since, |run| run.covers(time.scheduled))
}
