//! The log, the run in progress, and the retry or restart that waits for the next leader.

use serde::Deserialize;
use simba_backend::PlannedInstant;
use simba_core::{
    job::{self, AttemptId, Entry, Event, Job, Kind, Outcome, Report, Retry},
    schedule::{Calendar, Restart, Run, RunOutcome},
};
use simba_parse::When;

use super::Old;

impl Old<'_> {
    pub(super) fn fill_runs(&self, job: &mut Job<When>) {
        let runs = &self.history.runs;
        let is_needless = |run: &Run| self.history.is_no_longer_owed(run);
        let running = runs.iter().position(|run| run.outcome == RunOutcome::Running);

        job.run = running.map(|at| self.run(job, &runs[at], self.retry(&runs[at])));
        job.restart = self.restart().map(|run| self.run(job, run, None));
        job.log.0 = (0..runs.len())
            .filter(|at| Some(*at) != running && !is_needless(&runs[*at]))
            .map(|at| Entry { is_news: self.is_unreported(&runs[at]), ..entry(&runs[at]) })
            .collect();
    }

    /// The interrupted attempt that the next leader must restart, or give up with an alert.
    fn restart(&self) -> Option<&Run> {
        let time = self.account.unfinished().filter(|time| !self.account.has_succeeded(*time))?;
        let run = self.history.runs.iter().find(|run| run.scheduled == time && run.is_scheduled_attempt())?;

        let restarts =
            run.outcome == RunOutcome::Interrupted && self.history.restart_of(run, true) != Restart::Never;
        restarts.then_some(run)
    }

    /// The retry that follows this attempt. One that a later term has claimed may have started, so its run
    /// is treated as in progress, and the next leader interrupts it.
    fn retry(&self, run: &Run) -> Option<Retry> {
        let is_unclaimed =
            self.account.calendar().delay().is_some() || self.history.unclaimed_retry(self.claim).is_some();
        let (due, after) = match run.pending_retry {
            Some(retry) if is_unclaimed => (retry.due, retry.after),
            // Only its leader knows the end of this delay.
            None if run.awaits_retry() => (self.now, RunOutcome::Failed),
            _ => return None,
        };

        let after = if after == RunOutcome::TimedOut { Outcome::TimedOut } else { Outcome::Failed };
        Some(Retry {
            after,
            due,
            deadline: self.deadline(run).max(self.late_deadline(run).unwrap_or_default()),
        })
    }

    fn deadline(&self, run: &Run) -> PlannedInstant {
        let from = if run.manual { start(run) } else { run.scheduled };
        self.account.calendar().next_after(from).unwrap_or(PlannedInstant::MAX)
    }

    fn late_deadline(&self, run: &Run) -> Option<PlannedInstant> {
        let missed = super::plan::options(self.history.plan.as_ref()?).missed;
        missed.retry_deadline(
            self.account.calendar(),
            run.scheduled,
            start(run),
            run.duration.unwrap_or_default(),
        )
    }

    /// Each old term reports the interruptions before it, and then records its plan. It reports no run that
    /// restarts, and no attempt whose end is only missing because a retry has followed.
    fn is_unreported(&self, run: &Run) -> bool {
        let identity = |run: &Run| (run.token, run.scheduled, run.manual, run.backfill);
        let is_retry = |next: &Run| identity(next) == identity(run) && next.attempt > run.attempt;

        run.outcome == RunOutcome::Interrupted
            && self.history.plan.as_ref().is_none_or(|plan| run.token >= plan.token)
            && self.restart() != Some(run)
            && (run.backfill || !self.history.runs.iter().any(is_retry))
    }

    fn run(&self, job: &Job<When>, run: &Run, retry: Option<Retry>) -> job::Run<When> {
        let Entry { kind, report, .. } = entry(run);
        let retries = run.pending_retry.map_or(run.retries(), |retry| retry.done);
        let is_settled = !run.manual && self.account.has_succeeded(run.scheduled);

        let started = run.started.unwrap_or_else(|| self.assumed_start());

        job::Run {
            scheduled: run.scheduled,
            when: self.expression_of(run.scheduled).clone(),
            kind,
            by: None,
            missed: 0,
            began: started,
            deadline: self.deadline(run),
            retries,
            restarts: run.attempt.saturating_sub(run.retries()).saturating_sub(1),
            // Each conversion of the same records must give the same ID.
            attempt: AttemptId(run.scheduled.as_millis()),
            number: run.attempt,
            token: run.token,
            node: run.node.clone().unwrap_or_else(|| job.leader.clone()),
            started,
            report,
            retry,
            is_cancelled: false,
            is_completed: run.completed,
            is_uncertain: run.uncertain,
            is_moot: run.completed || is_settled,
        }
    }
}

fn start(run: &Run) -> PlannedInstant {
    run.started.unwrap_or(run.scheduled)
}

/// The old history does not tell a repair from a backfill.
pub(super) fn entry(run: &Run) -> Entry {
    let kind = match () {
        () if run.is_mark() => Kind::Mark,
        () if run.backfill => Kind::Backfill,
        () if run.manual => Kind::Trigger,
        () => Kind::Scheduled,
    };
    let report = Report {
        duration: run.duration,
        exit_code: run.exit_code,
        error: run.error.clone(),
        note: run.note.clone(),
        output: run.stderr.clone(),
    };

    Entry {
        until: Some(run.last_time()).filter(|last| *last > run.scheduled),
        count: if run.outcome.is_skipped() { run.missed } else { run.attempt },
        node: run.node.clone(),
        started: run.started,
        is_retried: run.retried,
        is_uncertain: run.uncertain,
        report,
        ..Entry::new(run.scheduled, kind, run.outcome, run.token)
    }
}

/// The record of the kind `cancel`. It stays after its run, whose time does not come again.
#[derive(Deserialize)]
struct Cancellation {
    scheduled_ms: PlannedInstant,
    by: String,
    #[serde(default)]
    manual: bool,
}

/// An operator may have cancelled the run of a leader that was dead already.
pub(super) fn cancellation(job: &Job<When>, text: Option<&str>) -> Option<Event<When>> {
    let request = serde_json::from_str::<Cancellation>(text?).ok().filter(|request| !request.manual)?;
    let mut runs = job.run.iter().chain(&job.restart);

    let run = runs.find(|run| run.kind == Kind::Scheduled && run.scheduled == request.scheduled_ms)?;
    Some(Event::Cancel { attempt: run.attempt, note: format!("cancelled by {}", request.by) })
}
