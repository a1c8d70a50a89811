//! The argument of a scheduled run.

use simba_backend::{FencingToken, PlannedInstant};
use simba_core::{
    Instant,
    schedule::{Run, RunEnd, RunOutcome},
};
use std::{
    sync::{Arc, Mutex, OnceLock},
    time::{Duration, SystemTime, UNIX_EPOCH},
};
use tokio_util::sync::CancellationToken;

use super::stored::{
    history,
    journal::{Change, Journal},
};
use crate::{election::Term, wait::lock};

/// Why a run must stop although its term may be valid; see [`Tick::stopped`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum StopReason {
    /// It has reached its [time limit](super::Schedule::timeout).
    TimedOut,
    /// An operator has [cancelled](crate::Inspector::cancel_run) it.
    Cancelled,
    /// Its [lock](super::Schedule::lock) was lost, so another job may hold that already.
    LockLost,
}

impl StopReason {
    /// The reason's name: `timed_out`, `cancelled` or `lock_lost`.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::TimedOut => "timed_out",
            Self::Cancelled => "cancelled",
            Self::LockLost => "lock_lost",
        }
    }

    /// The error of a run that was stopped for this reason.
    pub(super) const fn error(self) -> &'static str {
        match self {
            Self::TimedOut => "ran longer than its time limit",
            Self::Cancelled => "was cancelled",
            Self::LockLost => "lost its lock",
        }
    }
}

/// The argument passed to a scheduled run: its term and its scheduled time.
#[derive(Clone, Debug)]
pub struct Tick {
    term: Term,
    planned: PlannedInstant,
    pub(super) missed: u32,
    pub(super) manual: bool,
    pub(crate) retry: u32,
    pub(super) time_limit: Option<Instant>,
    pub(super) lock: Option<Term>,
    details: Arc<Details>,
}

/// What the work and the runner tell each other about a run.
#[derive(Debug, Default)]
struct Details {
    exit_code: OnceLock<u8>,
    timed_out: OnceLock<()>,
    stderr: OnceLock<String>,
    notes: Mutex<Vec<String>>,
    /// The attempt's entry in the history, while it is in progress.
    entry: Mutex<Option<(Arc<Journal>, Run)>>,
    stop_reason: OnceLock<StopReason>,
    stopped: CancellationToken,
}

impl Tick {
    pub(crate) fn new(term: Term, planned: PlannedInstant) -> Self {
        Self {
            term,
            planned,
            missed: 0,
            manual: false,
            retry: 0,
            time_limit: None,
            lock: None,
            details: Arc::default(),
        }
    }

    /// Names the entry that [`set_status`](Self::set_status) updates.
    pub(super) fn attach(&self, journal: &Arc<Journal>, run: &Run) {
        *lock(&self.details.entry) = Some((Arc::clone(journal), run.clone()));
    }

    /// Asks the work to stop. The first reason counts.
    pub(super) fn stop(&self, reason: StopReason) {
        self.details.stop_reason.get_or_init(|| reason);
        self.details.stopped.cancel();
    }

    /// How the run ended that had this tick.
    pub(super) fn end(&self, failed: bool) -> RunEnd {
        match self.details.exit_code.get() {
            Some(code) if failed && *code != 0 => RunEnd::of_code(*code),
            Some(_) | None => RunEnd::of_result(failed),
        }
    }

    /// Completes the history's entry of the run that had this tick.
    pub(super) fn describe(&self, run: &mut Run, result: &Result<(), String>) {
        *lock(&self.details.entry) = None;

        let is_cut_off = !self.term.is_valid() || self.lock.as_ref().is_some_and(|lock| !lock.is_valid());
        run.outcome = match self.stop_reason() {
            _ if result.is_ok() => RunOutcome::Succeeded,
            Some(StopReason::Cancelled) => RunOutcome::Cancelled,
            _ if is_cut_off => RunOutcome::Interrupted,
            Some(StopReason::TimedOut) => RunOutcome::TimedOut,
            _ if self.details.timed_out.get().is_some() => RunOutcome::TimedOut,
            _ => RunOutcome::Failed,
        };

        let notes = lock(&self.details.notes).join("; ");
        run.note = (!notes.is_empty()).then(|| history::head(&notes));
        run.exit_code = self.details.exit_code.get().copied().filter(|_| run.outcome == RunOutcome::Failed);
        run.error = result.as_ref().err().map(|error| history::head(error));
        run.stderr = self.details.stderr.get().filter(|text| !text.is_empty()).cloned();
    }

    /// Waits until this run must stop. It does not resolve at the end of the [term](Self::term).
    ///
    /// Simba then drops async work, unless it is [cooperative](crate::Interrupt::Cooperative). Cooperative
    /// and blocking work must return an error. If it has not returned after a lease duration, the node steps
    /// down. Tasks from [`Term::spawn`] belong to the term, so they continue.
    ///
    /// # Cancel safety
    /// You may drop the future at any time.
    pub async fn stopped(&self) -> StopReason {
        loop {
            if let Some(reason) = self.stop_reason() {
                return reason;
            }
            self.details.stopped.cancelled().await;
        }
    }

    /// Returns why this run must [stop](Self::stopped), if it must. Check it before each step of blocking
    /// work.
    #[must_use]
    pub fn stop_reason(&self) -> Option<StopReason> {
        if self.time_left() == Some(Duration::ZERO) {
            self.stop(StopReason::TimedOut);
        }
        self.details.stop_reason.get().copied()
    }

    /// Returns the time until the [time limit](super::Schedule::timeout), or `None` without one.
    #[must_use]
    pub fn time_left(&self) -> Option<Duration> {
        Some(self.time_limit?.saturating_since(self.term.shared().clock.now()))
    }

    /// Returns the term of the schedule's [lock](super::Schedule::lock). A resource that several jobs share
    /// needs this term's token, because the tokens of different schedules are not comparable.
    #[must_use]
    pub const fn lock(&self) -> Option<&Term> {
        self.lock.as_ref()
    }

    /// Adds a remark to this run's entry in the [history](crate::Inspector::history). The first 500 bytes of
    /// all remarks are kept.
    pub fn add_note(&self, note: &str) {
        lock(&self.details.notes).push(history::head(note));
    }

    /// Shows what this run is doing, as its note in the [history](crate::Inspector::history), until it
    /// returns. Each call writes to the store in the background, so use it for rare changes.
    pub fn set_status(&self, status: &str) {
        if let Some((journal, run)) = &mut *lock(&self.details.entry) {
            run.note = Some(history::head(status));
            journal.change(Change::Run(run.clone()));
        }
    }

    /// Makes the [history](crate::Inspector::history) show this run as timed out, if it returns an error.
    pub fn set_timed_out(&self) {
        self.details.timed_out.get_or_init(|| ());
    }

    /// Adds the last lines of a command's standard error to the [history](crate::Inspector::history), about
    /// 2,000 bytes at most. Anyone who can read the store can read them. Only the first call counts.
    pub fn set_stderr(&self, output: &str) {
        self.details.stderr.get_or_init(|| history::tail(output).to_owned());
    }

    /// Whether this run was [triggered manually](crate::Simba::trigger). Then [`planned`](Self::planned) is
    /// its start time, or the [past time](super::Trigger::at) that was asked for.
    #[must_use]
    pub const fn is_by_hand(&self) -> bool {
        self.manual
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
