//! The recent runs of a job. They are written for people, and no decision reads them.

use alloc::{string::String, vec::Vec};

use serde::{Deserialize, Serialize};
use simba_backend::{FencingToken, NodeLabel, PlannedInstant};

use super::{Debt, Ending, Kind, Outcome, Report, Run, Span, Spans};
use crate::schedule::{self, Expression, History, RunOutcome, has_time};

const UNCERTAIN: &str = "uncertain, and not caught up, because the store has restarted without an append-only \
                         file, and may have lost the record of this run";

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
    /// Whether the leader has yet to run the hooks for it.
    #[serde(default, skip_serializing_if = "core::ops::Not::not")]
    pub is_news: bool,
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
            is_news: false,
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
        let mut entry = Self::new(run.scheduled, run.kind, RunOutcome::Abandoned, run.token);
        entry.count = run.number;
        entry.report.note =
            run.report.error.as_ref().map(|error| alloc::format!("its last attempt: {error}"));
        entry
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
            report: Report { note: debt.is_uncertain.then(|| UNCERTAIN.into()), ..Report::default() },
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

    /// Adds the `next` skipped times, if they follow directly and have the same reason. Returns whether it
    /// did.
    fn absorb(&mut self, next: &Self, when: &impl Expression) -> bool {
        let key = |entry: &Self| (entry.outcome, entry.is_uncertain);
        let last = self.until.unwrap_or(self.scheduled);
        let follows = match when.delay() {
            Some(_) => last < next.scheduled,
            None => when.next_after(last) == Some(next.scheduled) && has_time(when, last),
        };

        let is_continued = self.outcome.is_skipped() && key(self) == key(next) && follows;
        if is_continued {
            self.until = next.until.or(Some(next.scheduled));
            self.count = schedule::Span::COUNTED.min(self.count + next.count);
        }
        is_continued
    }

    /// Whether both are about one attempt.
    #[must_use]
    pub fn is_same_attempt(&self, other: &Self) -> bool {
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
            None => {
                // The times that an attempt has blocked are entered before its end, but come after it.
                let is_attempt = !entry.outcome.is_skipped() && entry.kind != Kind::Mark;
                let began = entry.started.unwrap_or(entry.scheduled);
                let is_later =
                    |known: &&Entry| known.outcome.is_skipped() && is_attempt && known.scheduled > began;
                let at = self.0.iter().take_while(is_later).count();
                self.0.insert(at, entry);
            }
        }
    }

    pub(super) fn add_retried<E>(&mut self, run: &Run<E>, outcome: Outcome) {
        self.add(Entry { is_retried: true, ..Entry::of(run, outcome.into()) });
    }

    /// Adds what its node knows to an attempt that a later leader has found interrupted.
    pub(super) fn add_details<E>(&mut self, attempt: &Run<E>, ending: &Ending) {
        let attempt = Entry::of(attempt, RunOutcome::Running);
        let lacks_details =
            |entry: &&mut Entry| entry.is_same_attempt(&attempt) && entry.report.duration.is_none();
        for entry in self.0.iter_mut().filter(lacks_details) {
            let note = entry.report.note.take().filter(|_| entry.outcome == RunOutcome::Cancelled);
            entry.report = Report { note: note.or(ending.report.note.clone()), ..ending.report.clone() };
            entry.is_uncertain |= ending.is_uncertain && entry.outcome != RunOutcome::Succeeded;
        }
    }

    /// Adds an entry for which the leader runs the hooks.
    pub(super) fn add_news(&mut self, entry: Entry) {
        self.add(Entry { is_news: true, ..entry });
    }

    /// The node that reports the end of an attempt runs its hooks, unless that end is an interruption.
    pub(super) fn leave_to_its_node<E>(&mut self, attempt: &Run<E>) {
        let attempt = Entry::of(attempt, RunOutcome::Running);
        for entry in self.0.iter_mut().filter(|entry| entry.is_same_attempt(&attempt)) {
            entry.is_news = false;
        }
    }

    /// A long pause is one entry, however many writes have entered its times. It is news only once.
    pub(super) fn add_skipped(&mut self, entry: Entry, when: &impl Expression) {
        let latest =
            self.0.first_mut().filter(|latest| latest.is_news || entry.outcome == RunOutcome::Paused);
        if !latest.is_some_and(|latest| latest.absorb(&entry, when)) {
            self.add_news(entry);
        }
    }

    /// Returns the news, oldest first, and joins missed times with those that were reported before them.
    pub(super) fn take_news(&mut self, when: &impl Expression) -> Vec<Entry> {
        let mut news = Vec::new();
        for at in (0..self.0.len()).rev() {
            if core::mem::take(&mut self.0[at].is_news) {
                let entry = self.0[at].clone();
                if self.0.get_mut(at + 1).is_some_and(|earlier| earlier.absorb(&entry, when)) {
                    self.0.remove(at);
                }
                news.push(entry);
            }
        }
        news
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
