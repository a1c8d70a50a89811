//! The status of a job as a projection of its [record](simba_core::job).

use std::time::Duration;

use simba_backend::{FencingToken, PlannedInstant};
use simba_core::{
    job::{AlertKind, Job},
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
        let failures = if is_failing { job.health.failures } else { 0 };

        let state = match () {
            () if is_paused => State::Paused,
            () if leader.is_none() => State::NoLeader,
            () if failures > 0 => State::Failing,
            () if problem.is_some() => State::Overdue,
            () if job.health.is_overrunning() => State::Overrunning,
            () if job.run.is_some() => State::Running,
            () if is_waiting => State::Waiting,
            () => State::Ok,
        };

        Self {
            state,
            is_running: job.run.is_some() && leader.is_some(),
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
            due,
        }
    }
}

/// From when a success is overdue, if the oldest run that should start has this time. Unlike the lateness of
/// that run, this includes a failure, and only a success or a pause postpones it.
fn due(job: &Job<When>, oldest: Option<PlannedInstant>) -> Option<PlannedInstant> {
    let failed = job.health.failed.and(job.health.failing_since).map(|since| since.max(job.health.served));
    let first = oldest.into_iter().chain(failed).min()?;
    let resumed = job.pause.as_ref().and_then(Pause::end);

    // No random delay is to come for a time that was missed.
    if job.owed.within(first..=first).iter().any(|span| RunOutcome::from(span.label.reason).is_skipped()) {
        return resumed.max(Some(first));
    }

    // A time that has passed during a success is late from its end, unless the job works through a backlog.
    let has_backlog = matches!(job.plan.options.missed, Missed::UpTo(_)) || failed.is_some();
    let served = job.health.last_success.filter(|_| !has_backlog);
    let first_start = later(job.since, job.plan.options.initial_delay.unwrap_or_default());
    let since = served.max(first_start.filter(|_| first > job.since)).map_or(first, |time| time.max(first));
    later(since, job.spread(first)).max(resumed)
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
