//! What an operator can do about a job without making it run twice.
//!
//! An alert may be read days later, and by several people. So it offers only a repair, which the leader
//! checks again, and only that of its own run. `docs/contributing/adr/0058-alerts.md` lists the commands.

use std::time::Duration;

use simba_backend::PlannedInstant;
use simba_core::schedule::{OwedTime, Waiting};

use super::{change::Change, rules::Rules, view::View};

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
    /// The work of a scheduled time may be done: by its own run, or after an edit by that for another one.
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
    /// The advice for an alert `about` a change. `leads` says whether this node leads the job.
    pub(super) fn of(view: &View<'_>, about: Option<&Change>, rules: Rules, leads: bool) -> Self {
        let Some((job, status)) = view.stored else { return Self::Unknown };
        let run = about.and_then(|change| change.run.as_ref());
        let uncertain = |at| Self::Uncertain { at, last_success: status.last_success };

        if let Some(run) = run.filter(|run| run.uncertain && (run.backfill || !run.manual)) {
            return uncertain(run.last_time());
        }
        if status.is_running {
            return Self::Running;
        }
        if let Some(waiting) = job.history.waiting() {
            return Self::Waits(waiting.clone(), view.plan.and_then(|plan| plan.overdue_after));
        }

        // A fixed delay has no scheduled times to repeat.
        let has_times = job.when.as_ref().is_some_and(|when| when.delay().is_none());
        let is_behind = status.failures > 0 || !status.overdue.is_zero();

        // Another node may have other settings, so only its record says that it has given a run up.
        let may_restart = rules.restarts || !leads;
        let lost = if has_times && is_behind { job.last_lost(may_restart, view.at) } else { None };

        let has_failed_manually =
            status.failures > 0 && run.is_some_and(|run| run.manual && run.has_failed());

        // If later times were lost too, the advice is still about the run that the alert names.
        let mut own = None;
        if lost.is_some() || (has_times && has_failed_manually) {
            let given_up = job.owed(view.at).into_iter().filter(|time| time.is_final);
            own = given_up.chain(lost).rfind(|time| about.is_none_or(|change| is_about(change, time, view)));
        }

        let first_run = view.plan.and_then(|plan| plan.first_run);
        let postponed = first_run.filter(|time| *time > view.at && status.failures == 0);

        match own {
            Some(time) if time.is_uncertain => uncertain(time.scheduled),
            Some(time) => Self::Trigger { at: time.scheduled, had_started: time.had_started() },
            None if job.leader.is_none() => Self::NoLeader,
            None if job.history.held_up_since().is_some() => Self::ClaimAhead,
            None if !is_behind => Self::CaughtUp,
            None if has_failed_manually => Self::ManualRun,
            None if lost.is_some() => Self::OtherRunLost,
            None => postponed.map_or(Self::Unknown, Self::Postponed),
        }
    }
}

fn is_about(change: &Change, time: &OwedTime, view: &View<'_>) -> bool {
    match &change.run {
        Some(run) => run.covers(time.scheduled),
        None => (view.last_time_until(change.since)..=change.covers).contains(&time.scheduled),
    }
}
