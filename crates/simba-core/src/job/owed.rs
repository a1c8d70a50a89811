//! The times that lack a success, and that only an operator will start.

use core::{mem::take, ops::RangeInclusive};

use serde::{Deserialize, Serialize};
use simba_backend::PlannedInstant;

use super::{
    Entry, Job, Outcome, Span, Spans,
    time::{NEVER, Shift},
};
use crate::schedule::{
    self, Expression, RunOutcome,
    text::{MAX_TEXT, clipped},
};

/// Why a time is owed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Reason {
    /// No leader could run it, and the policy has not caught up on it.
    Missed,
    /// The same, because an earlier run was in progress. It does not make the job overdue.
    Blocked,
    /// It was waiting when a later time took its place.
    Displaced,
    /// The job was paused, or disabled everywhere.
    Paused,
    /// Its last attempt has failed.
    Failed,
    /// Its last attempt has reached the time limit.
    TimedOut,
    /// Its last attempt was interrupted.
    Interrupted,
    /// It was interrupted, and has reached the limit on restarts.
    Abandoned,
    /// An operator has cancelled its last attempt.
    Cancelled,
}

impl Reason {
    /// `None` for a success.
    pub(super) const fn of(outcome: Outcome) -> Option<Self> {
        match outcome {
            Outcome::Succeeded => None,
            Outcome::Failed => Some(Self::Failed),
            Outcome::TimedOut => Some(Self::TimedOut),
            Outcome::Interrupted | Outcome::Unstarted => Some(Self::Interrupted),
            Outcome::Cancelled => Some(Self::Cancelled),
        }
    }
}

impl From<Reason> for RunOutcome {
    fn from(reason: Reason) -> Self {
        match reason {
            Reason::Missed | Reason::Blocked | Reason::Displaced => Self::Missed,
            Reason::Paused => Self::Paused,
            Reason::Failed => Self::Failed,
            Reason::TimedOut => Self::TimedOut,
            Reason::Interrupted => Self::Interrupted,
            Reason::Abandoned => Self::Abandoned,
            Reason::Cancelled => Self::Cancelled,
        }
    }
}

/// What is known about an owed time.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "Row", into = "Row")]
pub struct Debt {
    /// Why it is owed.
    pub reason: Reason,
    /// Whether a trigger has succeeded since, and so may have done its work.
    pub is_cleared: bool,
    /// Whether its work may be done already.
    pub is_uncertain: bool,
    /// Whether it makes the job overdue. A repair that fails changes the reason, but not this.
    pub is_late: bool,
}

/// A debt as it is stored. A record can have 120 of them, so the flags are the bits of one digit.
type Row = (Reason, u8);

const CLEARED: u8 = 1;
const UNCERTAIN: u8 = 2;
const LATE: u8 = 4;

impl From<Row> for Debt {
    fn from((reason, flags): Row) -> Self {
        let has = |flag: u8| flags & flag != 0;
        Self { reason, is_cleared: has(CLEARED), is_uncertain: has(UNCERTAIN), is_late: has(LATE) }
    }
}

impl From<Debt> for Row {
    fn from(debt: Debt) -> Self {
        let flags = [(debt.is_cleared, CLEARED), (debt.is_uncertain, UNCERTAIN), (debt.is_late, LATE)];
        (debt.reason, flags.into_iter().filter_map(|(is_set, flag)| is_set.then_some(flag)).sum())
    }
}

impl From<Reason> for Debt {
    fn from(reason: Reason) -> Self {
        let is_late = matches!(reason, Reason::Missed | Reason::Displaced);
        Self { reason, is_cleared: false, is_uncertain: false, is_late }
    }
}

impl<E: Expression> Job<E> {
    /// The owed times that views list, and that a repair may start. `latest_only` only hides the others, so
    /// that removing the option brings them back.
    #[must_use]
    pub fn listed(&self, range: RangeInclusive<PlannedInstant>) -> Spans<E, Debt> {
        let owed = self.owed.within(range);
        if !self.plan.options.latest_only {
            return owed;
        }

        let is_wanted =
            |span: &Span<E, Debt>| span.label.reason != Reason::Displaced && !span.label.is_cleared;
        owed.within(self.superseded.just_after()..=NEVER).into_iter().filter(is_wanted).collect()
    }

    /// Owes times that have not started, unless an operator has settled them.
    pub(super) fn skip(&mut self, times: Spans<E>, debt: impl Into<Debt>) {
        let debt = debt.into();
        let times = self.unmarked(times);

        for span in times.iter() {
            let mut entry = Entry::of_skipped(span, debt, self.token);
            if debt.reason == Reason::Paused {
                entry.report.error = Some(clipped(self.reason_to_skip(span.first), MAX_TEXT));
                entry.report.error.take_if(|reason| reason.is_empty());
            } else {
                self.missed = schedule::Span::COUNTED.min(self.missed + entry.count);
                self.health.note_loss(span.first);
            }
            self.log.add_skipped(entry, &span.when);
        }
        self.owed.add(times.relabelled(|()| debt));
    }

    /// The reason of the pause that skips this time, which may be empty.
    fn reason_to_skip(&self, time: PlannedInstant) -> &str {
        let pause = self.pause.as_ref().filter(|pause| pause.end().is_none_or(|end| time <= end));
        pause.map_or("the job was switched off", |pause| pause.reason.as_deref().unwrap_or_default())
    }

    /// Owes the times that are due.
    pub(super) fn skip_open(&mut self, reason: Reason) {
        let open = take(&mut self.open);
        self.skip(open, reason);
    }

    /// These times, without those that were settled before they were entered.
    pub(super) fn unmarked(&self, mut times: Spans<E>) -> Spans<E> {
        for range in &self.marked {
            times.take(range.clone());
        }
        times
    }
}
