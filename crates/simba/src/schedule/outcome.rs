//! How an attempt and a run ended. This module alone decides that for Rust, Python and the CLI.
//!
//! The result of the work is not enough. Work that is told to stop usually returns early without an error,
//! and a false success means that nobody repeats or reports the run. But work that has finished in its grace
//! period has succeeded, although its term has ended. So what counts is whether the work *knew*.
//!
//! Simba cannot see what the work did with that knowledge. A run that checks its term, and finishes all the
//! same, counts as interrupted too.

use std::time::Duration;

use simba_core::{Instant, schedule::RunOutcome};

const CUT_SHORT: &str = "returned after it was told to stop, so its work may be incomplete";

/// Why a run must stop although its term may be valid; see [`Tick::stopped`](super::Tick::stopped).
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

/// Whether an attempt could have continued.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Standing {
    Undisturbed,
    /// Its term or its lock has ended, or a replacement has interrupted it. This node still has the lease.
    Interrupted,
    /// Another node may lead, and may have reported or restarted the run.
    Lost,
}

/// The first request to stop an attempt.
#[derive(Clone, Copy, Debug)]
pub(super) struct Stop {
    pub(super) reason: StopReason,
    /// At the time of the request.
    pub(super) standing: Standing,
}

/// What is known when the work of an attempt and its subtasks have ended.
#[derive(Debug)]
pub(super) struct Ending {
    pub(super) result: Result<(), String>,
    pub(super) stop: Option<Stop>,
    pub(super) standing: Standing,
    /// The work was told that its term had ended, or Simba dropped or refused one of its subtasks.
    pub(super) is_cut_short: bool,
    /// The work says that it has reached a time limit of its own.
    pub(super) reports_timeout: bool,
    pub(super) timeout: Option<Duration>,
}

/// Returns the outcome of an attempt, and its error.
pub(super) fn decide(ending: Ending) -> (RunOutcome, Option<String>) {
    let Ending { result, stop, standing, is_cut_short, reports_timeout, timeout } = ending;
    let reason = stop.map(|stop| stop.reason);
    let was_stopped_first = stop.is_some_and(|stop| stop.standing == Standing::Undisturbed);

    let outcome = match reason {
        Some(StopReason::Cancelled) => RunOutcome::Cancelled,
        Some(StopReason::TimedOut) if was_stopped_first && standing != Standing::Lost => RunOutcome::TimedOut,
        Some(StopReason::TimedOut | StopReason::LockLost) => RunOutcome::Interrupted,
        None if result.is_ok() && is_cut_short => RunOutcome::Interrupted,
        None if result.is_ok() => return (RunOutcome::Succeeded, None),
        None if standing != Standing::Undisturbed => RunOutcome::Interrupted,
        None if reports_timeout => RunOutcome::TimedOut,
        None => RunOutcome::Failed,
    };

    let error = result.err().unwrap_or_else(|| match (reason, timeout) {
        (Some(reason @ StopReason::TimedOut), Some(limit)) => {
            format!("{} of {}s", reason.error(), limit.as_secs_f64())
        }
        (Some(reason), _) => reason.error().to_owned(),
        (None, _) => CUT_SHORT.to_owned(),
    });
    (outcome, Some(error))
}

/// Returns the outcome of a run that would restart after an interruption, from that of its `last` attempt.
///
/// A program that stops closes its clients and loses its child processes, so the stop itself can make a run
/// fail. Without a grace period that run would have been interrupted, and a grace period must not lose it.
pub(super) fn of_restartable_run(
    last: RunOutcome,
    ended_at: Instant,
    stopped_at: Option<Instant>,
) -> RunOutcome {
    let is_after_stop = stopped_at.is_some_and(|stop| stop <= ended_at);

    match last {
        RunOutcome::Failed | RunOutcome::TimedOut if is_after_stop => RunOutcome::Interrupted,
        _ => last,
    }
}
