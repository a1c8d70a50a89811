//! An alert of the outbox, with the details that the rest of the record has about it.

use std::time::Duration;

use simba_backend::PlannedInstant;
use simba_core::{
    job::{Alert, AlertKind, Entry, Kind},
    schedule::{Run, RunOutcome},
};

use crate::schedule::{
    job_status::{GRACE, earlier, end},
    record::Job,
};

const CLOCK_TOLERANCE: Duration = Duration::from_secs(10);

/// The kind of an alert about a job.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Condition {
    /// The trouble is over.
    Healthy,
    /// A run has failed, timed out or was interrupted.
    Failing,
    /// A successful run is late.
    Overdue,
    /// A run takes unusually long.
    Hung,
}

/// A change of a job's condition, which needs an alert.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Change {
    /// Counts the alerts of the job. A repeated delivery has the same number.
    pub number: u64,
    /// The new condition.
    pub condition: Condition,
    /// The run that shows it, if the record still has that. An overdue job has one only if it was missed.
    pub run: Option<Run>,
    /// Since when the job is overdue. For the other conditions, the time of the previous alert.
    pub since: PlannedInstant,
    /// Whether a scheduled run has failed for good.
    pub is_final_failure: bool,
    /// Whether it repeats the alert about such a failure.
    pub is_reminder: bool,
}

impl Change {
    pub(super) fn of(job: &Job, alert: &Alert) -> Self {
        let previous = alert.previous.unwrap_or(alert.at);
        let (condition, entry, since) = match alert.kind {
            AlertKind::Failing => (Condition::Failing, failure(job, alert), previous),
            AlertKind::Overdue => {
                (Condition::Overdue, missed(job, alert), alert.scheduled.unwrap_or(alert.at))
            }
            AlertKind::Hung => (Condition::Hung, hung_attempt(job, alert), previous),
            AlertKind::Recovered => (Condition::Healthy, success(job, alert), previous),
        };

        let run = entry.map(Run::from);
        let is_failure = condition == Condition::Failing;
        Self {
            number: alert.number,
            condition,
            since,
            is_final_failure: is_failure && run.as_ref().is_none_or(|run| !run.manual && !restarts(job, run)),
            is_reminder: is_failure && alert.attempt.is_none(),
            run,
        }
    }

    pub(super) fn is_problem(&self) -> bool {
        self.condition != Condition::Healthy
    }

    pub(super) fn is_manual(&self) -> bool {
        self.run.as_ref().is_some_and(|run| run.manual)
    }

    /// Whether it is about a scheduled run that will not start by itself.
    pub(super) fn is_lost(&self) -> bool {
        self.is_final_failure || (self.condition == Condition::Overdue && self.run.is_some())
    }

    /// Whether an outage of the store that `began` then can have caused it.
    pub(super) fn may_follow_outage(&self, began: PlannedInstant) -> bool {
        let is_interrupted = self.run.as_ref().is_some_and(|run| run.outcome == RunOutcome::Interrupted);
        match self.condition {
            Condition::Failing => is_interrupted && !self.is_reminder,
            Condition::Overdue => self.since >= earlier(began, GRACE),
            Condition::Hung | Condition::Healthy => false,
        }
    }
}

/// Whether a restart follows this attempt, or has followed it.
fn restarts(job: &Job, run: &Run) -> bool {
    let options = &job.plan.options;
    let is_allowed = options.max_restarts.is_some() && job.plan.when.delay().is_none();
    let is_given_up = job
        .owed
        .within(run.scheduled..=run.scheduled)
        .iter()
        .any(|time| RunOutcome::from(time.label.reason) == RunOutcome::Interrupted);
    run.outcome == RunOutcome::Interrupted && is_allowed && !is_given_up
}

/// The log has the output that the outbox lacks, and the last failure for a reminder.
fn failure(job: &Job, alert: &Alert) -> Option<Entry> {
    let mut failures = job.log.0.iter().filter(|entry| entry.outcome.is_failure());
    let Some(attempt) = &alert.attempt else {
        return failures
            .find(|entry| entry.kind == Kind::Scheduled && Some(entry.scheduled) == alert.scheduled)
            .cloned();
    };

    let mut attempt = attempt.clone();
    attempt.report.output =
        failures.find(|entry| entry.is_same_attempt(&attempt)).and_then(|entry| entry.report.output.clone());
    Some(attempt)
}

fn missed(job: &Job, alert: &Alert) -> Option<Entry> {
    let time = alert.scheduled?;
    let covers = |entry: &&Entry| (entry.scheduled..=entry.until.unwrap_or(entry.scheduled)).contains(&time);
    job.log.0.iter().filter(covers).find(|entry| entry.outcome == RunOutcome::Missed).cloned()
}

fn hung_attempt(job: &Job, alert: &Alert) -> Option<Entry> {
    let running = job.live_attempt(None).map(|run| Entry::of(run, RunOutcome::Running));
    let is_meant = |entry: &&Entry| {
        Some(entry.scheduled) == alert.scheduled && entry.started.is_some_and(|started| started <= alert.at)
    };
    running.iter().chain(&job.log.0).find(is_meant).cloned()
}

/// A cancellation or a pause can end a trouble without a success.
fn success(job: &Job, alert: &Alert) -> Option<Entry> {
    let mut attempts =
        job.log.0.iter().filter(|entry| entry.started.is_some_and(|started| started <= alert.at));
    let last = attempts.next().filter(|entry| entry.outcome == RunOutcome::Succeeded)?;

    // Another node may have written the previous alert, by a clock that is a little ahead.
    let has_followed =
        Some(end(&last.clone().into())) >= alert.previous.map(|time| earlier(time, CLOCK_TOLERANCE));
    has_followed.then(|| last.clone())
}
