//! The entries that lacked a success when later ones pushed them out of the history, in a compact form.

use alloc::vec::Vec;

use simba_backend::{FencingToken, PlannedInstant};

use super::{
    calendar::{Span, just_before},
    run::{Run, RunOutcome},
};

/// The number of entries that are kept. They take under a third of a record.
const ARCHIVED: usize = 100;

/// How many of them version 0.1.5 keeps, in a field of its own.
const UNPAID: usize = 10;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize), serde(default))]
pub(super) struct Archive {
    /// Newest first.
    entries: Vec<Entry>,
    /// The latest time whose entry may have been dropped.
    #[cfg_attr(feature = "serde", serde(rename = "cut_ms"))]
    pub(super) cut_until: Option<PlannedInstant>,
    /// The start of the last manual run that has succeeded for the present.
    #[cfg_attr(feature = "serde", serde(rename = "cleared_ms"))]
    pub(super) cleared_until: Option<PlannedInstant>,
    /// The scheduled time of the last scheduled success or repair that has left the history.
    #[cfg_attr(feature = "serde", serde(rename = "succeeded_ms", skip_serializing_if = "Option::is_none"))]
    pub(super) succeeded: Option<PlannedInstant>,
}

/// It is stored as an array, because the names of its fields would double its size.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize), serde(untagged))]
enum Entry {
    /// The scheduled time, the start, and whether it was manual.
    Attempt(RunOutcome, PlannedInstant, Option<PlannedInstant>, bool),
    /// The first and the last time, their number, and whether they are uncertain.
    Skipped(RunOutcome, PlannedInstant, PlannedInstant, u32, bool),
}

impl Entry {
    fn of(run: &Run) -> Self {
        if run.outcome.is_skipped() {
            Self::Skipped(run.outcome, run.scheduled, run.last_time(), run.missed, run.uncertain)
        } else {
            Self::Attempt(run.outcome, run.scheduled, run.started, run.manual)
        }
    }

    fn to_run(self) -> Run {
        let token = FencingToken::FIRST;
        match self {
            Self::Attempt(outcome, scheduled, started, manual) => {
                Run { started, manual, backfill: manual, ..Run::new(scheduled, token, outcome) }
            }
            Self::Skipped(outcome, first, last, count, uncertain) => {
                Run { uncertain, ..Run::skipped(Span { first, last, count }, token, outcome) }
            }
        }
    }
}

impl Archive {
    /// What version 0.1.5 has kept. It does not say whether it has dropped anything from a full list.
    pub(super) fn of_unpaid(unpaid: &[Run]) -> Self {
        Self {
            entries: unpaid.iter().map(Entry::of).collect(),
            cut_until: unpaid.get(UNPAID - 1).and_then(|oldest| just_before(oldest.scheduled)),
            cleared_until: None,
            succeeded: None,
        }
    }

    /// What that version reads.
    pub(super) fn to_unpaid(&self) -> Vec<Run> {
        let unpaid = self.runs().filter(|run| !run.manual && Some(run.last_time()) > self.cleared_until);
        unpaid.take(UNPAID).collect()
    }

    pub(super) const fn is_empty(&self) -> bool {
        self.entries.is_empty() && self.cut_until.is_none()
    }

    /// Newest first.
    pub(super) fn runs(&self) -> impl DoubleEndedIterator<Item = Run> {
        self.entries.iter().map(|entry| entry.to_run())
    }

    /// Takes an entry that leaves the history. It replaces an earlier one of its kind for the same time.
    pub(super) fn add(&mut self, run: &Run) {
        if run.retried || (run.manual && !run.backfill) {
            return;
        }

        if run.is_scheduled_success() {
            self.succeeded = Some(run.scheduled);
        } else if run.is_repair() && !run.is_mark() {
            self.succeeded = self.succeeded.max(Some(run.scheduled));
        }

        let key = |run: &Run| (run.scheduled, run.manual, run.outcome.is_skipped());
        self.retain(|known| key(known) != key(run) || known.last_time() > run.last_time());
        if run.has_failed() || run.outcome.is_skipped() || run.outcome == RunOutcome::Cancelled {
            self.entries.insert(0, Entry::of(run));
        }
    }

    pub(super) fn retain(&mut self, is_needed: impl Fn(&Run) -> bool) {
        self.entries.retain(|entry| is_needed(&entry.to_run()));
    }

    pub(super) fn truncate(&mut self) {
        while self.entries.len() > ARCHIVED {
            self.drop_oldest();
        }
    }

    /// Returns whether there was an entry.
    pub(super) fn drop_oldest(&mut self) -> bool {
        let Some(oldest) = self.entries.pop() else { return false };
        self.cut_until = self.cut_until.max(Some(oldest.to_run().last_time()));
        true
    }
}
