//! The recent runs of a job. They are written for people, and no decision reads them.

use alloc::{string::String, vec::Vec};

use serde::{Deserialize, Serialize};
use simba_backend::{FencingToken, NodeLabel, PlannedInstant};

use super::{Debt, Kind, Outcome, Report, Run, Span, Spans};
use crate::schedule::{self, Expression, History, RunOutcome};

/// An attempt that is over, scheduled times that did not run, or a mark.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Entry {
    /// The scheduled time, or the first of them.
    pub scheduled: PlannedInstant,
    /// The last of them, if there are several.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub until: Option<PlannedInstant>,
    /// The number of times, up to 1,000, or the [number](Run::number) of the attempt.
    pub count: u32,
    /// Why the run has started.
    pub kind: Kind,
    /// Who has asked for it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub by: Option<String>,
    /// How it has ended.
    pub outcome: RunOutcome,
    /// The term.
    pub token: FencingToken,
    /// The node of an attempt.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub node: Option<NodeLabel>,
    /// The start of an attempt, or the time of a mark.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub started: Option<PlannedInstant>,
    /// Whether a retry has followed.
    #[serde(default, skip_serializing_if = "core::ops::Not::not")]
    pub is_retried: bool,
    /// Whether the work may be done, although the outcome is not a success.
    #[serde(default, skip_serializing_if = "core::ops::Not::not")]
    pub is_uncertain: bool,
    /// The details.
    #[serde(flatten)]
    pub report: Report,
}

impl Entry {
    /// An entry for one time, without details.
    #[must_use]
    pub fn new(scheduled: PlannedInstant, kind: Kind, outcome: RunOutcome, token: FencingToken) -> Self {
        Self {
            scheduled,
            until: None,
            count: 1,
            kind,
            by: None,
            outcome,
            token,
            node: None,
            started: None,
            is_retried: false,
            is_uncertain: false,
            report: Report::default(),
        }
    }

    /// The latest attempt of a run.
    #[must_use]
    pub fn of<E>(run: &Run<E>, outcome: RunOutcome) -> Self {
        Self {
            count: run.number,
            by: run.by.clone(),
            node: Some(run.node.clone()),
            started: Some(run.started),
            is_uncertain: run.is_uncertain && outcome != RunOutcome::Succeeded,
            report: run.report.clone(),
            ..Self::new(run.scheduled, run.kind, outcome, run.token)
        }
    }

    pub(super) fn of_abandoned<E>(run: &Run<E>) -> Self {
        Self { count: run.number, ..Self::new(run.scheduled, run.kind, RunOutcome::Abandoned, run.token) }
    }

    pub(super) fn of_cancelled_restart<E>(run: &Run<E>, note: &str) -> Self {
        let mut entry = Self::new(run.scheduled, run.kind, RunOutcome::Cancelled, run.token);
        entry.count = run.number.saturating_add(1);
        entry.report.add_note(note);
        entry
    }

    pub(super) fn of_skipped<E: Expression>(times: &Span<E>, debt: Debt, token: FencingToken) -> Self {
        Self {
            until: (times.last > times.first).then_some(times.last),
            count: times.count(),
            is_uncertain: debt.is_uncertain,
            ..Self::new(times.first, Kind::Scheduled, debt.reason.into(), token)
        }
    }

    pub(super) fn of_mark<E: Expression>(
        times: &Spans<E>,
        by: Option<String>,
        token: FencingToken,
        now: PlannedInstant,
    ) -> Self {
        let first = times.first().unwrap_or(now);
        Self {
            until: times.last().filter(|last| *last > first),
            count: times.iter().map(Span::count).sum::<u32>().min(schedule::Span::COUNTED),
            by,
            started: Some(now),
            ..Self::new(first, Kind::Mark, RunOutcome::Succeeded, token)
        }
    }

    fn is_failure(&self) -> bool {
        self.outcome.is_failure() && !self.is_retried
    }

    fn is_same_attempt(&self, other: &Self) -> bool {
        let key = |entry: &Self| (entry.scheduled, entry.kind, entry.token, entry.started, entry.count);
        self.node.is_some() && key(self) == key(other)
    }
}

/// The last 20 entries, newest first. The last failure and the last success follow if they are older.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Log(pub Vec<Entry>);

impl Log {
    /// A success that is reported late replaces the interruption of its attempt.
    pub(super) fn add(&mut self, entry: Entry) {
        match self.0.iter_mut().find(|known| known.is_same_attempt(&entry)) {
            Some(known) => *known = entry,
            None => self.0.insert(0, entry),
        }
    }

    pub(super) fn add_retried<E>(&mut self, run: &Run<E>, outcome: Outcome) {
        self.add(Entry { is_retried: true, ..Entry::of(run, outcome.into()) });
    }

    /// A long pause is one entry, however many writes have entered its times.
    pub(super) fn add_skipped(&mut self, entry: Entry) {
        let is_continued = |latest: &&mut Entry| {
            (latest.outcome, latest.is_uncertain) == (entry.outcome, entry.is_uncertain)
                && latest.until.unwrap_or(latest.scheduled) < entry.scheduled
        };
        let Some(latest) = self.0.first_mut().filter(is_continued) else { return self.add(entry) };

        latest.until = entry.until.or(Some(entry.scheduled));
        latest.count = schedule::Span::COUNTED.min(latest.count + entry.count);
    }

    pub(super) fn trim(&mut self) {
        let failure = self.0.iter().position(Entry::is_failure);
        let success = self.0.iter().position(|entry| entry.outcome == RunOutcome::Succeeded);

        for at in (History::KEPT..self.0.len()).rev().filter(|at| ![failure, success].contains(&Some(*at))) {
            self.0.remove(at);
        }
    }

    /// Removes the oldest text, or else the oldest entry, and returns whether there was one. The last failure
    /// keeps its texts longest.
    pub(super) fn shorten(&mut self) -> bool {
        let failure = self.0.iter().position(Entry::is_failure);
        let mut order = (0..self.0.len()).rev().filter(|at| Some(*at) != failure).chain(failure);
        order.any(|at| self.0[at].report.shorten()) || self.0.pop().is_some()
    }
}
