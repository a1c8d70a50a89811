//! Missed runs that need an alert, although the job has caught up before any node saw it overdue.
//!
//! # Wrong answers
//! * *Report each owed run.* Pauses and overruns are owed too, and after an hour's downtime every frequent
//!   job would page.
//! * *Add a condition to the alert record.* An older node resets a record that it cannot read.
//!
//! # The idea
//! The leader that gives the runs up flags their entry in the history, and writes it before it catches up.
//! Any node then reports the entry as an ordinary `overdue`, just before the success that follows it. That
//! success is the recovery, and moves the alert record past the entry.
//!
//! # Limits
//! The history's archive drops the flag.

use std::time::Duration;

use simba_backend::PlannedInstant;
use simba_core::schedule::{Run, RunOutcome, is_at_most_daily};
use simba_parse::{ScheduleOptions, When};

use super::{
    change::{Change, Condition, Position},
    view::View,
};
use crate::schedule::job_status::{Facts, between};

const HOUR: Duration = Duration::from_secs(3_600);

/// Whether a leader that `began` then flags this entry.
pub(in crate::schedule) fn are_lost_days(
    entry: &Run,
    when: &When,
    options: &ScheduleOptions,
    began: PlannedInstant,
) -> bool {
    if entry.outcome != RunOutcome::Missed || options.latest_only {
        return false;
    }

    let allowed = options.overdue_after.unwrap_or_default().max(HOUR);
    let was_unattended = between(entry.scheduled, began) > allowed;
    (was_unattended || entry.uncertain) && is_at_most_daily(when, entry.scheduled)
}

/// A flagged entry that no alert has covered.
pub(super) struct LostDays<'a> {
    entry: &'a Run,
    first_owed: PlannedInstant,
}

impl<'a> LostDays<'a> {
    /// The oldest that is still owed, for an alert record at the position `known` that `covers` this time.
    pub(super) fn find(view: &View<'a>, known: Position, covers: PlannedInstant) -> Option<Self> {
        let history = view.history;
        let facts = Facts { when: view.when, history, last_claim: None, pause: None, led_for: None };

        for (index, entry) in history.runs.iter().enumerate().rev() {
            if !entry.lost_days || entry.scheduled <= covers || !is_after(view, index, known) {
                continue;
            }
            if let Some(owed) = facts.owed_list(view.at).given_up().find(|owed| entry.covers(owed.scheduled))
            {
                return Some(Self { entry, first_owed: owed.scheduled });
            }
        }
        None
    }

    /// Whether the job is no longer overdue for them after this run.
    pub(super) fn are_hidden_by(&self, run: &Run) -> bool {
        run.is_scheduled_success() && run.scheduled > self.entry.last_time()
    }

    /// Their alert. Its position must be before that run, which is to be the recovery.
    pub(super) fn change(&self, position: Position) -> Change {
        Change {
            condition: Condition::Overdue,
            run: Some(self.entry.clone()),
            since: self.first_owed,
            position,
            covers: self.entry.last_time(),
            is_final_failure: false,
        }
    }
}

/// Whether the skipped entry at this index of the history was added or extended after that position.
fn is_after(view: &View<'_>, index: usize, known: Position) -> bool {
    let runs = &view.history.runs;
    let key = |run: &Run| (run.token, run.scheduled, run.started);
    let next = runs[..index].iter().rfind(|run| !run.outcome.is_skipped()).map(key);

    let was_added = view.runs_after(known).any(|(_, run)| Some(key(run)) == next);
    was_added || runs[index].last_time().as_millis() > known.started_ms
}
