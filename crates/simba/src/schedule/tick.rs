//! The argument of a scheduled run.

use simba_backend::{FencingToken, PlannedInstant};
use simba_core::schedule::{Run, RunEnd, RunOutcome};
use std::{
    sync::{Arc, OnceLock},
    time::{Duration, SystemTime, UNIX_EPOCH},
};

use super::stored;
use crate::election::Term;

/// The argument passed to a scheduled run: its term and its scheduled time.
#[derive(Clone, Debug)]
pub struct Tick {
    term: Term,
    planned: PlannedInstant,
    missed: u32,
    by_hand: bool,
    pub(super) retry: u32,
    details: Arc<Details>,
}

/// What the work says about its run.
#[derive(Debug, Default)]
struct Details {
    exit_code: OnceLock<u8>,
    timed_out: OnceLock<()>,
    stderr: OnceLock<String>,
}

impl Tick {
    pub(crate) fn new(term: Term, planned: PlannedInstant, missed: u32, by_hand: bool) -> Self {
        Self { term, planned, missed, by_hand, retry: 0, details: Arc::default() }
    }

    /// How the run ended that had this tick.
    pub(super) fn end(&self, failed: bool) -> RunEnd {
        match self.details.exit_code.get() {
            Some(code) if failed => RunEnd::of_code(*code),
            Some(_) | None => RunEnd::of_result(failed),
        }
    }

    /// Completes the history's entry of the run that had this tick. A run that is not over was interrupted.
    pub(super) fn describe(&self, run: &mut Run, result: &Result<(), String>, is_over: bool) {
        run.outcome = match result {
            Ok(()) => RunOutcome::Succeeded,
            Err(_) if !is_over => RunOutcome::Interrupted,
            Err(_) if self.details.timed_out.get().is_some() => RunOutcome::TimedOut,
            Err(_) => RunOutcome::Failed,
        };
        run.exit_code = self.details.exit_code.get().copied().filter(|_| run.outcome == RunOutcome::Failed);
        run.error = result.as_ref().err().map(|error| stored::head(error));
        run.stderr = self.details.stderr.get().filter(|text| !text.is_empty()).cloned();
    }

    /// Makes the [history](crate::Inspector::history) show this run as timed out, if it returns an error.
    pub fn set_timed_out(&self) {
        self.details.timed_out.get_or_init(|| ());
    }

    /// Adds the last lines of a command's standard error to the [history](crate::Inspector::history), about
    /// 2,000 bytes at most. Anyone who can read the store can read them. Only the first call counts.
    pub fn set_stderr(&self, output: &str) {
        self.details.stderr.get_or_init(|| stored::tail(output).to_owned());
    }

    /// Whether this run was [triggered manually](crate::Simba::trigger). Then [`planned`](Self::planned) is
    /// its start time.
    #[must_use]
    pub const fn is_by_hand(&self) -> bool {
        self.by_hand
    }

    /// Adds an exit code to a run that fails, if it was a command.
    /// [`Inspector::schedules`](crate::Inspector::schedules) shows it, and so does
    /// [`TriggeredRun::end`](crate::schedule::TriggeredRun::end). Only the first code counts.
    pub fn set_exit_code(&self, code: u8) {
        self.details.exit_code.get_or_init(|| code);
    }

    /// Returns the leader's term. All runs of one leadership share it.
    #[must_use]
    pub const fn term(&self) -> &Term {
        &self.term
    }

    /// Returns the fencing token of the term. Pass it with every write to the protected resource.
    #[must_use]
    pub fn token(&self) -> FencingToken {
        self.term.token()
    }

    /// Returns the scheduled time, not the current time. It is the same on whichever node the run happens, so
    /// you can use it as an idempotency key for the run's results.
    #[must_use]
    pub fn planned(&self) -> SystemTime {
        UNIX_EPOCH + Duration::from_millis(self.planned_millis())
    }

    /// Returns the scheduled time as the store records it.
    #[must_use]
    pub const fn planned_instant(&self) -> PlannedInstant {
        self.planned
    }

    /// Returns the scheduled time in milliseconds since the Unix epoch.
    #[must_use]
    pub const fn planned_millis(&self) -> u64 {
        self.planned.as_millis()
    }

    /// Returns 0 in a term's first attempt at this run, 1 in its first [retry](super::Schedule::retries), and
    /// so on.
    #[must_use]
    pub const fn retry(&self) -> u32 {
        self.retry
    }

    /// Returns how many scheduled times were skipped since the last claim. It counts up to 1,000.
    #[must_use]
    pub const fn missed(&self) -> u32 {
        self.missed
    }
}
