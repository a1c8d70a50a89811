//! A run from its first attempt to its last, and what a node reports about an attempt.

use alloc::{string::String, vec::Vec};
use core::time::Duration;

use serde::{Deserialize, Serialize};
use simba_backend::{FencingToken, NodeLabel, PlannedInstant};

use super::{Span, Term, time::NEVER};
use crate::{
    data::millis,
    schedule::{
        Expression, RunOutcome,
        text::{MAX_TEXT, clipped},
    },
};

/// A random number that the leader chooses for each attempt.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct AttemptId(pub u64);

/// Why a run has started.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Kind {
    /// Its time has come.
    Scheduled,
    /// An operator wants an extra run for the present.
    Trigger,
    /// An operator wants a run for a time that is owed.
    Repair,
    /// An operator wants a run for any past time.
    Backfill,
    /// Only in the log: an operator has settled times without a run.
    Mark,
}

/// A run, and its latest attempt.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Run<E> {
    /// The scheduled time. For a trigger it is the start.
    pub scheduled: PlannedInstant,
    /// The expression that has this time. The job may have been edited since.
    pub when: E,
    /// Why it has started.
    pub kind: Kind,
    /// Who has asked for it.
    pub by: Option<String>,
    /// How many times were missed just before it, up to 1,000.
    pub missed: u32,
    /// The start of its first attempt, or of its last restart.
    pub began: PlannedInstant,
    /// No retry starts from this time on, unless the run catches up under `last=N`.
    pub deadline: PlannedInstant,
    /// How many retries have started since then.
    pub retries: u32,
    /// How many restarts have started.
    pub restarts: u32,

    /// The latest attempt.
    pub attempt: AttemptId,
    /// 1 for the first attempt, 2 for the first retry or restart, and so on.
    pub number: u32,
    /// The term of that attempt.
    pub token: FencingToken,
    /// Its node.
    pub node: NodeLabel,
    /// Its start.
    pub started: PlannedInstant,
    /// What is known about its end.
    pub report: Report,
    /// Set once it is over, while the next attempt waits.
    pub retry: Option<Retry>,

    /// Whether an operator has cancelled the run.
    pub is_cancelled: bool,
    /// Whether its work has declared its success.
    pub is_completed: bool,
    /// Whether an attempt may have done the work, although it has not succeeded.
    pub is_uncertain: bool,
    /// Whether its time has been settled meanwhile, so that its result changes nothing.
    pub is_moot: bool,
}

/// An attempt that waits.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Retry {
    /// How the attempt before it has ended. The run ends in that way if this one does not start.
    pub after: Outcome,
    /// The end of its delay.
    pub due: PlannedInstant,
    /// It does not start from this time on.
    pub deadline: PlannedInstant,
}

impl<E: Expression> Run<E> {
    /// The first attempt of a scheduled run.
    #[must_use]
    pub fn new(time: Span<E>, attempt: AttemptId, term: &Term<E>, now: PlannedInstant) -> Self {
        Self {
            scheduled: time.first,
            when: time.when,
            kind: Kind::Scheduled,
            by: None,
            missed: 0,
            began: now,
            deadline: NEVER,
            retries: 0,
            restarts: 0,
            attempt,
            number: 1,
            token: term.token,
            node: term.node.clone(),
            started: now,
            report: Report::default(),
            retry: None,
            is_cancelled: false,
            is_completed: false,
            is_uncertain: false,
            is_moot: false,
        }
    }

    /// Its time as a span.
    #[must_use]
    pub fn time(&self) -> Span<E> {
        Span::single(self.scheduled, &self.when)
    }

    /// The run with another attempt.
    pub(super) fn continued(self, attempt: AttemptId, term: &Term<E>, now: PlannedInstant) -> Self {
        let has_begun = self.retry.is_none_or(|retry| retry.after != Outcome::Unstarted);
        Self {
            attempt,
            number: self.number.saturating_add(has_begun.into()),
            token: term.token,
            node: term.node.clone(),
            started: now,
            report: Report::default(),
            retry: None,
            ..self
        }
    }
}

/// How an attempt has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Outcome {
    /// It has succeeded.
    Succeeded,
    /// It has returned an error.
    Failed,
    /// It has reached its time limit.
    TimedOut,
    /// Its term has ended first, or its end was not recorded.
    Interrupted,
    /// An operator has cancelled it.
    Cancelled,
    /// Its term was over when `Start` returned, so its work has certainly not begun.
    Unstarted,
}

impl From<Outcome> for RunOutcome {
    fn from(outcome: Outcome) -> Self {
        match outcome {
            Outcome::Succeeded => Self::Succeeded,
            Outcome::Failed => Self::Failed,
            Outcome::TimedOut => Self::TimedOut,
            Outcome::Interrupted | Outcome::Unstarted => Self::Interrupted,
            Outcome::Cancelled => Self::Cancelled,
        }
    }
}

/// What the node of an attempt says about its end.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Ending {
    /// The result of the table of outcomes.
    pub outcome: Outcome,
    /// Whether the work may be done, although the outcome is not a success.
    pub is_uncertain: bool,
    /// When the attempt ended. An outage may delay the event, and later times were not blocked by the run.
    pub at: PlannedInstant,
    /// The details.
    pub report: Report,
    /// The exit code for an operator who waits. Unlike the log, it has that of a command that was stopped.
    pub exit_code: Option<u8>,
}

impl From<Outcome> for Ending {
    fn from(outcome: Outcome) -> Self {
        Self { outcome, is_uncertain: false, at: NEVER, report: Report::default(), exit_code: None }
    }
}

/// The details of an attempt's end.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Report {
    /// How long it took, by its node's monotonic clock.
    #[serde(with = "millis", skip_serializing_if = "Option::is_none")]
    pub duration: Option<Duration>,
    /// The exit code of a command that has failed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub exit_code: Option<u8>,
    /// The beginning of the error text.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
    /// What else an operator should know.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub note: Option<String>,
    /// The end of a command's standard error.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub output: Option<String>,
}

impl Report {
    /// Appends to the note.
    pub fn add_note(&mut self, note: &str) {
        let notes = self.note.iter().map(String::as_str).chain([note]);
        self.note = Some(clipped(&Vec::from_iter(notes).join("; "), MAX_TEXT));
    }

    /// Removes the text that is missed least, and returns whether there was one.
    pub(super) fn shorten(&mut self) -> bool {
        self.output.take().or_else(|| self.note.take()).or_else(|| self.error.take()).is_some()
    }
}
