//! What a node knows about a job at one time.
//!
//! A standby may have other settings than the leader, and another clock. So a view takes both from the
//! leader's records wherever it can.

use std::time::Duration;

use simba_backend::{LeaseName, PlannedInstant};
use simba_core::schedule::{Calendar, History, RecordedPlan, Restart, Run, RunOutcome};
use simba_parse::When;

use super::{change::Position, rules::Rules};
use crate::{
    clock::millis,
    schedule::{
        ScheduleRecord,
        job_status::{GRACE, State, Status, end, later},
    },
};

pub(super) struct View<'a> {
    name: &'a LeaseName,
    /// Oldest first, without skipped times.
    runs: Vec<(Position, &'a Run)>,
    pub(super) plan: Option<&'a RecordedPlan>,
    pub(super) when: Option<&'a When>,
    pub(super) history: &'a History,
    /// `None` if the runs are from this node's memory.
    pub(super) stored: Option<(&'a ScheduleRecord, Status)>,
    pub(super) at: PlannedInstant,
}

impl<'a> View<'a> {
    /// The history up to a run that has just ended on this node.
    pub(super) fn of_outcome(
        name: &'a LeaseName,
        history: &'a History,
        when: Option<&'a When>,
        outcome: &'a Run,
        at: PlannedInstant,
    ) -> Self {
        let key = |run: &Run| (run.token, run.scheduled, run.started);
        let before = history.runs.iter().rev().take_while(|run| key(run) != key(outcome));
        Self {
            name,
            runs: in_order(before.chain([outcome])),
            plan: history.plan.as_ref(),
            when,
            history,
            stored: None,
            at,
        }
    }

    /// `wall` is this node's clock, and `leads` says whether it leads the job.
    pub(super) fn of_store(
        job: &'a ScheduleRecord,
        renew: Duration,
        leads: bool,
        wall: PlannedInstant,
    ) -> Self {
        let plan = job.history.plan.as_ref();
        // The run of a dead leader is listed until its lease expires.
        let leader = job.leader.as_ref().filter(|leader| leader.renewed_ago <= renew * 2);

        // The store measures the term, which tells a standby what the leader's clock shows.
        let mut at = wall;
        if !leads
            && job.is_recorded_by_leader()
            && let Some((leader, elected)) = leader.zip(plan.and_then(|plan| plan.elected))
        {
            at = later(elected, leader.held_for).map_or(wall, |leader_time| leader_time.min(wall));
        }

        let mut status = job.status(at);
        status.is_hung &= leader.is_some();

        let runs = in_order(job.history.runs.iter().rev());
        let ScheduleRecord { name, when, history, .. } = job;
        Self { name, runs, plan, when: when.as_ref(), history, stored: Some((job, status)), at }
    }

    /// Logs why the problem of this scheduled time sends no alert now.
    pub(super) fn withhold(&self, time: PlannedInstant, why: &str) {
        let scheduled_ms = time.as_millis();
        tracing::debug!(name: "AlertWithheld", scheduled_ms, "no alert about \"{}\" now: {why}", self.name);
    }

    /// The order of the history counts while it has that run, because a leader's clock may have been set
    /// back. Without that run the order within its term is unknown, so the term counts from its last success.
    pub(super) fn runs_after(&self, known: Position) -> impl Iterator<Item = &(Position, &'a Run)> {
        let found = self.runs.iter().rposition(|(position, _)| position.is_same_run(known));
        let was_ahead = known.started_ms > self.at.as_millis() + millis(GRACE);
        let last_success = self.runs.iter().rposition(|(position, run)| {
            position.token == known.token && run.outcome == RunOutcome::Succeeded && !run.backfill
        });

        // That success may be the recovery, unless a later leader can supply one.
        let is_over = self.plan.is_some_and(|plan| plan.token.get() > known.token);
        let first_news = last_success.map_or(0, |index| index + usize::from(is_over));

        let runs = self.runs.iter().enumerate().filter(move |(index, (position, _))| match found {
            Some(found) if found != *index => *index > found,
            None if was_ahead && *index >= first_news => position.token >= known.token,
            _ => *position > known,
        });
        runs.map(|(_, run)| run)
    }

    /// The last scheduled run before the manual run at this position, unless a success has made up for it.
    pub(super) fn overtaken_by(&self, known: Position) -> Option<&'a Run> {
        // Among older entries, that success may be gone.
        let runs = in_order(self.history.runs.iter().take(History::KEPT).rev());
        let found = runs.iter().position(|(position, run)| run.manual && position.is_same_run(known))?;

        let is_cleared_by = |run: &Run| run.outcome == RunOutcome::Succeeded && !run.backfill;
        let (_, run) = *runs[..=found].iter().rfind(|(_, run)| !run.manual || is_cleared_by(run))?;
        (!run.manual && self.history.repairs().all(|time| time < run.scheduled)).then_some(run)
    }

    pub(super) fn last_position(&self, is_meant: impl Fn(&Run) -> bool) -> Position {
        let runs = self.runs.iter().filter(|(_, run)| is_meant(run));
        runs.map(|(position, _)| *position).next_back().unwrap_or_default()
    }

    /// The run that seems to hang.
    pub(super) fn hung_run(&self) -> Option<&(Position, &'a Run)> {
        let (_, status) = self.stored?;
        self.runs.iter().rfind(|(_, run)| status.is_hung && run.outcome == RunOutcome::Running)
    }

    /// Whether another entry follows an interrupted run, or is expected to: its restart or its abandonment.
    pub(super) fn restarts(&self, run: &Run, rules: Rules) -> bool {
        run.outcome == RunOutcome::Interrupted
            && self.history.restart_of(run, rules.restarts) != Restart::Never
    }

    /// A run for a past time is a recovery only if it leaves nothing overdue.
    pub(super) fn is_recovery(&self, run: &Run) -> bool {
        let is_clear = self.stored.is_some_and(|(job, status)| {
            // A paused job is never overdue.
            let hides_lost_time = status.state == State::Paused && job.history.failing_since.is_some();
            status.failures == 0 && status.overdue.is_zero() && !hides_lost_time
        });
        run.outcome == RunOutcome::Succeeded && (!run.backfill || is_clear)
    }

    /// The entry of the latest scheduled time that no pause has skipped.
    pub(super) fn latest(&self) -> Option<&'a Run> {
        self.history.latest_unpaused()
    }

    /// The latest scheduled times, if they were missed and no run has made up for them.
    pub(super) fn missed_times(&self) -> Option<&'a Run> {
        let (job, status) = self.stored?;
        let latest = self.latest()?;

        let is_missed = latest.outcome == RunOutcome::Missed && !status.overdue.is_zero();
        (is_missed && job.last_lost(true, self.at).is_some()).then_some(latest)
    }

    /// Whether the latest scheduled time was interrupted or missed since then, and will not run by itself.
    pub(super) fn has_lost_run_since(&self, time: PlannedInstant, rules: Rules) -> bool {
        let Some(run) = self.history.runs.iter().find(|run| !run.manual) else { return false };

        let is_lost =
            matches!(run.outcome, RunOutcome::Interrupted | RunOutcome::Missed) && !self.restarts(run, rules);
        is_lost && self.history.failing_since.is_some() && end(run).max(run.last_time()) >= time
    }

    /// Whether any scheduled time lacks a success, and will not run by itself. A fixed delay has none.
    pub(super) fn has_lost_times(&self) -> bool {
        let Some((job, _)) = self.stored else { return false };
        let has_times = self.when.is_some_and(|when| when.delay().is_none());
        has_times && job.owed(self.at).iter().any(|time| time.is_final)
    }

    /// The latest scheduled time up to this one. Under a fixed delay, any time counts.
    pub(super) fn last_time_until(&self, time: PlannedInstant) -> PlannedInstant {
        self.when.and_then(|when| when.last_until(time)).unwrap_or(time)
    }

    /// Whether an operator has switched the job off on the node that has led it last.
    pub(super) fn is_switched_off(&self) -> bool {
        let Some((job, _)) = self.stored else { return false };
        let last_leader = self.plan.and_then(|plan| plan.node.as_ref());
        last_leader.is_some_and(|node| job.history.is_switched_off(node))
    }
}

fn in_order<'a>(runs: impl Iterator<Item = &'a Run>) -> Vec<(Position, &'a Run)> {
    let mut ordered: Vec<(Position, &Run)> = Vec::new();
    for run in runs.filter(|run| !run.outcome.is_skipped()) {
        // The ledger knows no start, and a late run starts long after its scheduled time.
        let earliest = ordered.last().map_or(0, |(previous, _)| previous.started_ms + 1);
        let assumed_start = run.scheduled.as_millis().max(earliest);

        let position = Position {
            token: run.token.get(),
            started_ms: run.started.map_or(assumed_start, PlannedInstant::as_millis),
            stage: match run.outcome {
                RunOutcome::Running => 0,
                RunOutcome::Succeeded => 2,
                _ => 1,
            },
        };
        ordered.push((position, run));
    }
    ordered
}
