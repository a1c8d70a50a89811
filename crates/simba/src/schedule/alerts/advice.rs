//! What an operator can do about a job without making it run twice.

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
    /// Only a manual run has failed, which Simba never repeats.
    Repeat {
        /// Its past time, if it was for one.
        at: Option<PlannedInstant>,
        /// Whether that time lacks a success.
        is_owed: bool,
    },
    /// New leaders keep restarting its fixed delay. The present one runs it at this time.
    Postponed(PlannedInstant),
    /// Simba may still run it.
    Unknown,
}

impl Advice {
    /// The advice for an alert `about` a change. `leads` says whether this node leads the job.
    pub(super) fn of(view: &View<'_>, about: Option<&Change>, rules: Rules, leads: bool) -> Self {
        let Some((job, status)) = view.stored else { return Self::Unknown };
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

        // If later times were lost too, the advice is still about the run that the alert names.
        let named =
            about.and_then(|change| change.run.as_ref()).filter(|run| run.has_failed() && !run.manual);
        let is_named =
            |time: &OwedTime| time.is_final && named.is_some_and(|run| run.scheduled == time.scheduled);
        let lost = lost.map(|latest| job.owed(view.at).into_iter().find(is_named).unwrap_or(latest));

        let first_run = view.plan.and_then(|plan| plan.first_run);
        let postponed = first_run.filter(|time| *time > view.at && status.failures == 0);

        match lost {
            Some(lost) => Self::Trigger { at: lost.scheduled, had_started: lost.had_started() },
            None if job.leader.is_none() => Self::NoLeader,
            None if !is_behind => Self::CaughtUp,
            None => match about.and_then(|change| change.run.as_ref()) {
                Some(run) if run.manual && run.has_failed() && status.failures > 0 => {
                    let is_owed = run.backfill && job.owed_list(view.at).get(run.scheduled).is_some();
                    Self::Repeat { at: run.backfill.then_some(run.scheduled), is_owed }
                }
                _ => postponed.map_or(Self::Unknown, Self::Postponed),
            },
        }
    }
}
