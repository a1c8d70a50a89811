//! The status of a job as a projection of its [record](simba_core::job).

use std::time::Duration;

use simba_backend::{FencingToken, PlannedInstant};
use simba_core::{
    job::{AlertKind, Entry, Job, Kind},
    schedule::{Calendar, Missed, Pause, RunOutcome},
};
use simba_parse::When;

use super::{GRACE, State, Status, between, later};

impl Status {
    /// `job` is the [viewed](Job::viewed) copy, and `leader` the token of the term that lasts.
    #[doc(hidden)]
    #[must_use]
    pub fn of_record(job: &Job<When>, leader: Option<FencingToken>, now: PlannedInstant) -> Self {
        let ended = job.ended(leader);
        let is_paused = job.is_paused(now);
        let problem = job.problem(now, ended);
        let lateness = job.lateness(now, ended);
        let due = if is_paused { None } else { due(job, lateness.map(|late| late.scheduled)) };

        // A first interruption sends no alert, but is shown unless its restart waits for its turn.
        let is_waiting = job.waiting.is_some() && Some(job.token) > ended;
        let is_restarted = job.run.as_ref().is_some_and(|run| run.restarts > 0);
        let is_failing = job.health.is_failing() || is_restarted || (job.restart.is_some() && !is_waiting);
        let failures = if is_failing { job.health.failures.max(job.health.is_failing().into()) } else { 0 };
        let is_running = job.run.as_ref().is_some_and(|run| run.retry.is_none() || leader.is_some());

        let state = match () {
            () if is_paused => State::Paused,
            () if leader.is_none() && !is_moving(job, now) => State::NoLeader,
            () if failures > 0 => State::Failing,
            () if problem.is_some() => State::Overdue,
            () if job.health.is_overrunning() => State::Overrunning,
            () if is_running => State::Running,
            () if is_waiting => State::Waiting,
            () => State::Ok,
        };

        Self {
            state,
            is_running,
            is_hung: problem.is_some_and(|problem| problem.kind == AlertKind::Hung),
            failures,
            overdue: due.map_or(Duration::ZERO, |due| between(due, now)),
            overdue_after: lateness
                .map(|late| late.allowed)
                .or(job.plan.options.overdue_after)
                .unwrap_or(GRACE),
            next: leader.and_then(|_| next(job, now)),
            last_success: job.health.last_success,
            last_failure: job.health.last_failure,
        }
    }

    /// The status of a job whose record is unreadable.
    pub(crate) const fn unknown(has_leader: bool) -> Self {
        Self {
            state: if has_leader { State::Failing } else { State::NoLeader },
            is_running: false,
            is_hung: false,
            failures: 0,
            overdue: Duration::ZERO,
            overdue_after: GRACE,
            next: None,
            last_success: None,
            last_failure: None,
        }
    }
}

/// Whether the last leader has made way for a better node, which may still be about to take over.
pub(crate) fn is_moving(job: &Job<When>, now: PlannedInstant) -> bool {
    job.has_moved && job.handed_over.is_some_and(|left| between(left, now).max(between(now, left)) <= GRACE)
}

/// From when a success is overdue, if the oldest run that should start has this time. Unlike the lateness of
/// that run, this includes a failure, and only a success or a pause postpones it.
fn due(job: &Job<When>, oldest: Option<PlannedInstant>) -> Option<PlannedInstant> {
    let first = oldest.into_iter().chain(first_failure(job)).min()?;
    let resumed = job.pause.as_ref().and_then(Pause::end);

    if job.health.held_since == Some(first) {
        return Some(first);
    }

    // No random delay is to come for a time that was missed.
    if job.owed.within(first..=first).iter().any(|span| RunOutcome::from(span.label.reason).is_skipped()) {
        return resumed.max(Some(first));
    }

    // A time that has passed during a success is late from its end, unless the job works through a backlog.
    let has_backlog = matches!(job.plan.options.missed, Missed::UpTo(_));
    let served = last_regular_success(job).filter(|_| !has_backlog);
    let first_start = later(job.since, job.plan.options.initial_delay.unwrap_or_default());
    let since = served.max(first_start.filter(|_| first > job.since)).map_or(first, |time| time.max(first));
    later(since, job.spread(since)).max(resumed)
}

/// The end of the last success that was not a repair or a mark, which say nothing about other times.
fn last_regular_success(job: &Job<When>) -> Option<PlannedInstant> {
    let is_regular = |entry: &&Entry| matches!(entry.kind, Kind::Scheduled | Kind::Trigger);
    let success = job.log.0.iter().filter(is_regular).find(|entry| entry.outcome == RunOutcome::Succeeded)?;
    later(success.started?, success.report.duration.unwrap_or_default())
}

/// The oldest time of the current failure that still lacks a success.
fn first_failure(job: &Job<When>) -> Option<PlannedInstant> {
    let last = job.health.failed?;
    let owed = job.owed.within(job.health.failing_since.unwrap_or(last)..=last);
    let failed = owed.iter().find(|span| RunOutcome::from(span.label.reason).is_failure());
    Some(failed.map_or(last, |span| span.first))
}

/// The scheduled time of the next run. It is in the past while that run waits for its random delay.
fn next(job: &Job<When>, now: PlannedInstant) -> Option<PlannedInstant> {
    let resumed = match &job.pause {
        Some(pause) => Some(pause.end()?),
        None => None,
    };

    let Some(delay) = job.plan.when.delay() else {
        let waiting = job.open.last().filter(|time| between(*time, now) < job.spread(*time));
        return waiting.or_else(|| job.plan.when.next_after(now.max(job.cursor).max(resumed.unwrap_or(now))));
    };

    // The leader counts delays during a pause too.
    let next = job.next_at.or(job.open.first())?;
    let paused = between(next, resumed.unwrap_or(next));
    later(next, delay.checked_mul(paused.as_millis().div_ceil(delay.as_millis()).try_into().ok()?)?)
}
