//! Whether the job is failing, and what counts for its lateness.

use simba_backend::PlannedInstant;
use simba_core::{
    job::{Job, Kind},
    schedule::{Pause, Run, RunOutcome},
};
use simba_parse::When;

use super::Old;
use crate::{clock::millis, schedule::job_status::end};

impl Old<'_> {
    /// Call this after `fill_times`.
    pub(super) fn fill_health(&self, job: &mut Job<When>) {
        let history = &self.history;
        let health = &mut job.health;
        health.last_success = history.last_success;
        health.last_failure = history.runs.iter().find(|run| run.has_failed()).map(end);
        health.failing_since = history.failing_since;
        health.failures = history.failures;
        health.held_since = history.held_up_since();
        health.overruns = self.overruns().try_into().unwrap_or(u8::MAX);

        let successes = history.runs.iter().rev().filter(|run| run.outcome == RunOutcome::Succeeded);
        health.durations = successes.filter_map(|run| run.duration).map(millis).collect();

        // What was missed before a success, a cancellation or a pause does not make the job overdue.
        let is_excuse = |run: &&Run| {
            run.outcome == RunOutcome::Ended || (run.outcome == RunOutcome::Cancelled && !run.manual)
        };
        let excused = history.runs.iter().find(is_excuse).map(end);
        let served = self.served_until().max(excused);
        health.served = served.unwrap_or_default().min(job.cursor);

        let last_end =
            history.runs.iter().filter(|run| run.duration.is_some() && !run.is_mark()).map(end).max();
        let resumed = self.pause.and_then(Pause::end);
        health.idle_since = last_end.max(resumed).unwrap_or_default().min(self.now);

        if history.open_failures() > 0 {
            job.health.failed = self.failed_time(job);
            // A mark or a wrong clock can put the end of a manual failure before the last success.
            job.health.has_failed_manually =
                history.failing_since.is_none() || self.failures().any(|run| run.manual);
        }
    }

    /// The failures since the last success, newest first.
    pub(super) fn failures(&self) -> impl Iterator<Item = &Run> {
        let recent =
            self.history.runs.iter().take_while(|run| run.outcome != RunOutcome::Succeeded || run.backfill);
        let is_open = |run: &&Run| match run.manual {
            true => Some(end(run)) >= self.history.last_success,
            false => self.history.failing_since.is_some_and(|since| run.scheduled >= since),
        };
        recent.filter(|run| run.has_failed()).filter(is_open)
    }

    /// The latest scheduled time that makes the job failing. A first interruption does not, while its run
    /// goes on.
    fn failed_time(&self, job: &Job<When>) -> Option<PlannedInstant> {
        let goes_on = |time| {
            let mut runs = job.run.iter().chain(&job.restart);
            runs.any(|run| run.kind == Kind::Scheduled && run.scheduled == time)
        };
        let is_excused = |run: &&Run| run.attempt == 1 && goes_on(run.scheduled);
        let latest =
            self.failures().filter(|run| !run.manual && !is_excused(run)).map(|run| run.scheduled).max();

        // The entries of the failures may be gone.
        let has_lost_entries = self.failures().count() < self.history.failures as usize;
        latest.or(self.history.failing_since.filter(|since| has_lost_entries && !goes_on(*since)))
    }
}
