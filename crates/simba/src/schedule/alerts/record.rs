//! The alert record of a job, and what is news beside it.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use simba_backend::{PlannedInstant, Record};
use simba_core::schedule::{Calendar, Run, RunOutcome};

use crate::{
    clock::millis,
    job_status::{GRACE, Status, between, earlier, end},
    schedule::{ScheduleRecord, stored::history},
};

/// What an alert says about a job.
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

/// The settings of a job that its alerts depend on.
#[derive(Clone, Copy, Debug, Default)]
pub struct Rules {
    /// Whether an interrupted run restarts.
    pub restarts: bool,
    /// After how long the same trouble is reported again.
    pub remind_after: Option<Duration>,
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
    position: Position,
    /// The latest scheduled time that it covers.
    #[serde(rename = "covers_ms")]
    covers: PlannedInstant,
}

impl Change {
    /// Whether it is among these changes. The store rounds the duration of its run.
    pub(super) fn is_among(&self, changes: &[Self]) -> bool {
        let key = |change: &Self| (change.condition, change.position, change.since);
        changes.iter().any(|other| key(other) == key(self))
    }

    /// Whether an outage of the store can cause it.
    pub(super) fn may_follow_outage(&self) -> bool {
        let is_interrupted = self.run.as_ref().is_some_and(|run| run.outcome == RunOutcome::Interrupted);
        is_interrupted || self.condition == Condition::Overdue
    }
}

/// Orders the runs of a job by their terms, so that it compares no clocks of different hosts.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
struct Position {
    token: u64,
    started_ms: u64,
    /// One run can hang, count as interrupted, and then turn out to have succeeded.
    stage: u8,
}

/// What a node knows about a job at one time.
pub(super) struct View<'a> {
    /// Oldest first, without skipped times.
    runs: Vec<(Position, &'a Run)>,
    /// `None` if the runs are from this node's memory.
    stored: Option<(&'a ScheduleRecord, Status)>,
    at: PlannedInstant,
}

impl<'a> View<'a> {
    /// The history up to a run that has just ended on this node.
    pub(super) fn of_outcome(history: &'a [Run], outcome: &'a Run, at: PlannedInstant) -> Self {
        let key = |run: &Run| (run.token, run.scheduled, run.started);
        let before = history.iter().rev().take_while(|run| key(run) != key(outcome));
        Self { runs: in_order(before.chain([outcome])), stored: None, at }
    }

    pub(super) fn of_store(job: &'a ScheduleRecord, renew: Duration, at: PlannedInstant) -> Self {
        let mut status = job.status(at);
        // The run of a dead leader is listed until its lease expires.
        status.is_hung &= job.leader.as_ref().is_some_and(|leader| leader.renewed_ago <= renew * 2);

        Self { runs: in_order(job.history.runs.iter().rev()), stored: Some((job, status)), at }
    }

    /// The order of the history counts while it has that run, because a leader's clock may have been set
    /// back.
    fn runs_after(&self, known: Position) -> impl Iterator<Item = &(Position, &'a Run)> {
        let is_same_run = |position: Position| Position { stage: known.stage, ..position } == known;
        let found = self.runs.iter().rposition(|(position, _)| is_same_run(*position));
        let was_ahead = known.started_ms > self.at.as_millis() + millis(GRACE);

        let runs = self.runs.iter().enumerate().filter(move |(index, (position, _))| match found {
            Some(found) if found != *index => *index > found,
            None if was_ahead => position.token >= known.token,
            _ => *position > known,
        });
        runs.map(|(_, run)| run)
    }

    fn last_position(&self, is_meant: impl Fn(&Run) -> bool) -> Position {
        let runs = self.runs.iter().filter(|(_, run)| is_meant(run));
        runs.map(|(position, _)| *position).next_back().unwrap_or_default()
    }

    /// A deploy interrupts runs, so a first restart needs no alert. If none follows, the job gets overdue.
    fn is_restarted(&self, run: &Run, rules: Rules) -> bool {
        let is_restart = |later: &Run| later.scheduled == run.scheduled && later.attempt > run.attempt;
        let restarts = rules.restarts || self.runs.iter().any(|(_, later)| is_restart(later));
        restarts && run.outcome == RunOutcome::Interrupted && !run.manual && run.attempt == 1
    }

    /// A run for a past time is a recovery only if it leaves nothing owed.
    fn is_recovery(&self, run: &Run) -> bool {
        let is_clear =
            self.stored.is_some_and(|(_, status)| status.failures == 0 && status.overdue.is_zero());
        run.outcome == RunOutcome::Succeeded && (!run.backfill || is_clear)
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

/// The latest scheduled times, if they were missed and no run has made up for them.
pub(super) fn missed_times(job: &ScheduleRecord, now: PlannedInstant) -> Option<&Run> {
    let latest = job.history.runs.iter().find(|run| !run.manual && run.outcome != RunOutcome::Paused)?;
    let is_owed = job.history.failing_since.is_some() && !job.status(now).overdue.is_zero();
    (latest.outcome == RunOutcome::Missed && is_owed).then_some(latest)
}

/// What has been reported about a job. Version 0.1.3 reads and writes only the first two fields.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct AlertRecord {
    pub(super) condition: Condition,
    #[serde(rename = "since_ms")]
    pub(super) since: PlannedInstant,
    /// No run up to here is news.
    position: Option<Position>,
    #[serde(rename = "covers_ms")]
    covers: PlannedInstant,
    /// Whether the last alert was about a run that failed or was missed, and not only late.
    pub(super) is_lost: bool,
    /// Whether that alert was only a line in the summary of an outage.
    pub(super) is_summarized: bool,
    /// The last trouble and the recovery from it, until they have reached somebody.
    pub(super) undelivered: Vec<Change>,
    /// The process that is sending them, and since when.
    pub(super) sender: Option<(u64, PlannedInstant)>,
}

impl AlertRecord {
    /// A record that cannot be read starts again.
    pub(super) fn parse(record: Option<&Record>) -> Self {
        record.and_then(|record| serde_json::from_str(&record.text).ok()).unwrap_or_default()
    }

    pub(super) const fn has_begun(&self) -> bool {
        self.position.is_some()
    }

    /// People who have not heard of the last recovery still wait for one.
    fn is_known_healthy(&self) -> bool {
        self.condition == Condition::Healthy && self.undelivered.is_empty()
    }

    pub(super) fn is_behind(&self, other: &Self) -> bool {
        (self.position, self.since) < (other.position, other.since)
    }

    /// Reconciles this record, which the store may lack, with the stored one. The one that is further ahead
    /// wins, but an alert that another node has sent meanwhile still gets its recovery.
    pub(super) fn merged_with(&self, stored: &Self, now: PlannedInstant) -> Self {
        let awaits_recovery = stored.condition != Condition::Healthy && !stored.is_summarized;

        // An alert from a clock that is ahead would still be later than its recovery, and repeat that.
        let is_later = self.since < stored.since && stored.since <= now;
        if self.is_behind(stored) || (awaits_recovery && is_later && self.is_known_healthy()) {
            return stored.clone();
        }

        Self { is_summarized: self.is_summarized && !awaits_recovery, ..self.clone() }
    }

    /// Gives a position to a new record, or to one of an older version. Trouble that was over before this
    /// node `started` is no news then.
    pub(super) fn begin(&mut self, view: &View<'_>, started: PlannedInstant) {
        if self.has_begun() {
            return;
        }

        let was_over =
            |run: &Run| self.condition == Condition::Healthy && view.is_recovery(run) && end(run) < started;
        self.position = Some(view.last_position(|run| end(run) <= self.since || was_over(run)));
        self.covers = self.since;
    }

    /// The oldest change that no alert covers. A run may be late by `grace`.
    pub(super) fn next_change(&self, view: &View<'_>, rules: Rules, grace: Duration) -> Option<Change> {
        let mut unreported = view.runs_after(self.position.unwrap_or_default());
        let by_run = unreported.find_map(|(position, run)| self.change_by(run, *position, view, rules));
        by_run.or_else(|| self.overdue(view, rules, grace))
    }

    fn change_by(&self, run: &Run, position: Position, view: &View<'_>, rules: Rules) -> Option<Change> {
        let covers = run.started.filter(|_| run.manual).unwrap_or(run.scheduled);
        let is_known_to_fail = self.condition == Condition::Failing
            && !self.is_summarized
            && !self.needs_reminder(covers, rules);
        let is_hung = view.stored.is_some_and(|(_, status)| status.is_hung);

        let condition = if view.is_recovery(run) && self.condition != Condition::Healthy {
            Condition::Healthy
        } else if run.has_failed() && !is_known_to_fail && !view.is_restarted(run, rules) {
            Condition::Failing
        } else if run.outcome == RunOutcome::Running && is_hung {
            Condition::Hung
        } else {
            return None;
        };

        // The record has no room for long texts.
        let mut run = run.clone();
        run.stderr = None;
        run.error = run.error.as_deref().map(history::head);
        Some(Change { condition, run: Some(run), since: self.since, position, covers })
    }

    fn overdue(&self, view: &View<'_>, rules: Rules, grace: Duration) -> Option<Change> {
        let (job, status) = view.stored.filter(|(_, status)| status.overdue > grace && !status.is_running)?;
        let since = earlier(view.at, status.overdue);
        let missed = missed_times(job, view.at).filter(|_| job.history.waiting_time().is_none());

        let spread = job.history.plan.as_ref().and_then(|plan| plan.spread).unwrap_or_default();
        let late_until = earlier(view.at, grace.saturating_add(spread));
        let covers = job.when.as_ref().and_then(|when| when.last_until(late_until)).unwrap_or(late_until);

        let is_news = match self.condition {
            Condition::Healthy => true,
            // The last alert has promised that the run would still happen.
            Condition::Overdue | Condition::Hung if missed.is_some() && !self.is_lost => true,
            // A cancellation or a pause ends a spell of trouble without a success.
            _ => status.failures == 0 && since > self.since,
        };

        (is_news || self.needs_reminder(covers, rules)).then(|| Change {
            condition: Condition::Overdue,
            run: missed.cloned(),
            since,
            position: view.last_position(|_| true).max(self.position.unwrap_or_default()),
            covers,
        })
    }

    /// It compares scheduled times, so that a daily job with a daily reminder never misses one by a second.
    fn needs_reminder(&self, time: PlannedInstant, rules: Rules) -> bool {
        rules.remind_after.is_some_and(|after| time > self.covers && between(self.covers, time) >= after)
    }

    /// Moves on to this change. Returns whether it needs an alert: a job that catches up after an outage
    /// needs none.
    pub(super) fn apply(&mut self, change: Change, is_summary: bool, now: PlannedInstant) -> bool {
        let is_trouble = change.condition != Condition::Healthy;
        let needs_alert = is_trouble || !self.is_summarized;

        self.is_summarized = if is_trouble {
            is_summary && (self.is_summarized || self.is_known_healthy())
        } else {
            self.is_summarized && !self.undelivered.is_empty()
        };

        self.is_lost = change.run.as_ref().is_some_and(|run| run.has_failed() || run.outcome.is_skipped());
        self.condition = change.condition;
        self.since = now;
        self.position = Some(change.position);
        self.covers = change.covers;

        if is_trouble {
            self.undelivered.clear();
        }
        if needs_alert || self.is_summarized {
            self.undelivered.push(change);
        }
        needs_alert
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOW: PlannedInstant = PlannedInstant::from_millis(100).unwrap();

    fn record(condition: Condition, run_started_ms: u64, since_ms: u64) -> AlertRecord {
        AlertRecord {
            condition,
            since: PlannedInstant::from_millis(since_ms).unwrap(),
            position: Some(Position { token: 1, started_ms: run_started_ms, stage: 1 }),
            ..AlertRecord::default()
        }
    }

    #[test]
    fn an_unsaved_summary_hides_no_recovery() {
        let summary = AlertRecord { is_summarized: true, ..record(Condition::Overdue, 20, 60) };

        assert!(!summary.merged_with(&record(Condition::Failing, 10, 50), NOW).is_summarized);
        assert!(summary.merged_with(&record(Condition::Healthy, 10, 50), NOW).is_summarized);
    }

    #[test]
    fn an_unsaved_recovery_yields_only_to_an_alert_that_was_sent_since() {
        let recovery = record(Condition::Healthy, 20, 60);
        let merged = |sent_ms| recovery.merged_with(&record(Condition::Failing, 10, sent_ms), NOW).condition;

        assert_eq!(merged(50), Condition::Healthy);
        assert_eq!(merged(70), Condition::Failing);
        assert_eq!(merged(110), Condition::Healthy, "the sender's clock is ahead");
    }
}
