//! The last success and the failures since then, which outlast their entries.

use simba_backend::PlannedInstant;

use super::{History, Restart};
use crate::schedule::run::{Run, RunOutcome};

impl History {
    /// The time up to which successful runs have served the schedule: the end of the last one, or the
    /// scheduled time of a [backfill](Run::backfill).
    #[must_use]
    pub fn served_until(&self) -> Option<PlannedInstant> {
        self.served.or(self.last_success)
    }

    /// The last manual run that has succeeded for the present, and so for all past times.
    #[must_use]
    pub fn last_trigger(&self) -> Option<&Run> {
        self.triggers().next()
    }

    pub(super) fn triggers(&self) -> impl Iterator<Item = &Run> {
        self.runs.iter().filter(|run| run.manual && !run.backfill && run.outcome == RunOutcome::Succeeded)
    }

    /// The [failures](Self::failures) that make the schedule failing. There are none if all of them are first
    /// interruptions that need no operator.
    #[doc(hidden)]
    #[must_use]
    pub fn open_failures(&self) -> u32 {
        let Some(since) = self.failing_since else { return self.failures };
        let recent = self.runs.iter().take_while(|run| run.outcome != RunOutcome::Succeeded || run.backfill);
        let mut failed = recent.filter(|run| run.has_failed() && run.scheduled >= since);

        // A failure whose entry is gone is not excused.
        let has_entries = failed.clone().count() >= self.failures as usize;
        if has_entries && failed.all(|run| self.is_excused(run)) { 0 } else { self.failures }
    }

    /// Whether the restart of this first interruption was cancelled, has an unknown result, waits for its
    /// turn, or is needless after a mark. No alert reports such an interruption, and no success may be about
    /// to follow it.
    fn is_excused(&self, run: &Run) -> bool {
        if run.outcome != RunOutcome::Interrupted || run.manual || run.attempt > 1 {
            return false;
        }

        let is_attempt = |other: &Run| other.scheduled == run.scheduled && other.is_scheduled_attempt();
        match self.entries().into_iter().rfind(is_attempt).map(|last| last.outcome) {
            Some(RunOutcome::Cancelled | RunOutcome::Ended) => true,
            Some(RunOutcome::Interrupted) if self.repairs().any(|time| time == run.scheduled) => {
                self.restart_of(run, false) != Restart::Never
            }
            // The run that waits may also be a manual one, which goes first.
            Some(RunOutcome::Interrupted) => self.waiting().is_some_and(|waiting| {
                self.restart_of(run, waiting.scheduled == Some(run.scheduled)) != Restart::Never
            }),
            _ => false,
        }
    }

    /// Counts the outcome of the entry at this index.
    pub(super) fn summarize(&mut self, run: &Run, at: usize) {
        if run.is_repair() {
            return self.summarize_backfill(run);
        }

        let later = || self.runs[..at].iter();
        let is_latest =
            later().all(|later| matches!(later.outcome, RunOutcome::Running | RunOutcome::Paused));
        let is_last_result = !later().any(|later| replaces_result(later, run));

        // An operator may have marked a time as done before any leader found the earlier ones missed.
        let serves_it =
            |time| time == run.last_time() || (time > run.last_time() && Some(time) <= self.served_until());
        let is_missed = run.outcome == RunOutcome::Missed && !self.repairs().any(serves_it);

        if run.outcome == RunOutcome::Succeeded && is_latest {
            self.served = None;
            self.last_success = Some(run.ended());
            self.failing_since = None;
            self.failures = 0;
        } else if run.outcome == RunOutcome::Succeeded {
            self.served = self.served.map(|served| served.max(run.ended()));
            self.last_success = self.last_success.max(Some(run.ended()));
        } else if is_last_result && (run.has_failed() || is_missed) {
            self.failures = match run.outcome {
                // It is no attempt of its own, and the interruption before it has been counted.
                RunOutcome::Abandoned => self.failures.max(1),
                outcome => self.failures.saturating_add(u32::from(outcome.is_failure())),
            };
            let owed = (!run.manual).then_some(run.scheduled);
            self.failing_since = self.failing_since.into_iter().chain(owed).min();
        }
    }

    /// A success for last week says nothing about today.
    fn summarize_backfill(&mut self, run: &Run) {
        self.served = self.served_until().max(Some(run.scheduled));
        self.last_success = self.last_success.max(Some(run.ended()));

        let failed =
            self.runs.iter().filter(|other| other.has_failed() && !other.manual).map(|other| other.scheduled);
        let last_owed = self.failing_since.and(failed.max()).max(self.failing_since);
        if last_owed <= Some(run.scheduled) {
            self.failing_since = None;
            self.failures = 0;
        }
    }
}

/// Whether a `later` entry decides the job's state in the place of a run whose failure is recorded after it.
/// Missed times make up for nothing, and a manual run only for the times for which it has succeeded.
fn replaces_result(later: &Run, run: &Run) -> bool {
    if later.manual && !run.manual {
        let has_succeeded = matches!(later.outcome, RunOutcome::Succeeded | RunOutcome::Ended);
        return has_succeeded && (!later.backfill || later.scheduled >= run.last_time());
    }
    later.outcome != RunOutcome::Running && !later.outcome.is_skipped()
}
