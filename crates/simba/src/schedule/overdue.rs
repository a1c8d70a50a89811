//! Since when a schedule owes a successful run, for its metrics.
//!
//! That is the first planned instant after the last success: the run may have failed, been interrupted or missed, or still be at work. The
//! leader remembers it. A new leader reads the last run in the schedule's record, so that a restart does not hide a failure.
//!
//! # Limits
//! The record has the last run alone. If several have failed, a new leader counts from the last of them.

use simba_backend::{Claim, PlannedInstant};
use simba_core::schedule::{Calendar, LastRun, RunEnd};
use simba_schedule::When;
use std::time::Duration;

use crate::counters::RunCounters;

/// A new leader of a schedule with planned instants begins, with what the record says.
pub(super) fn begin(counters: &RunCounters, when: &When, last: Option<Claim>, now: PlannedInstant) {
    let Some(claim) = last else { return counters.owes_since(next(when, now)) };
    // Without a run, the schedule has only begun.
    let Some(run) = LastRun::read(claim, Some(when)) else {
        return counters.owes_since(next(when, claim.planned));
    };
    let has_failed = !run.is_over || run.end.is_some_and(|end| !end.is_success());
    // A run by hand was not planned, so it is not owed.
    counters.owes_since(if has_failed && !run.by_hand { run.at } else { next(when, run.at) });
    if run.end == Some(RunEnd::Succeeded) {
        counters.succeeded(run.at);
    }
}

/// A run has succeeded. It counts for the instants that it has missed by taking long.
pub(super) fn succeeded(counters: &RunCounters, when: &When, now: PlannedInstant) {
    counters.succeeded(now);
    counters.owes_since(next(when, now));
}

/// The next instant at which a run is due.
pub(super) fn next(when: &When, after: PlannedInstant) -> PlannedInstant {
    let next = match when.delay() {
        Some(delay) => later(after, delay),
        None => when.next_after(after),
    };
    next.unwrap_or(PlannedInstant::MAX)
}

fn later(instant: PlannedInstant, by: Duration) -> Option<PlannedInstant> {
    PlannedInstant::from_millis(instant.as_millis().checked_add(u64::try_from(by.as_millis()).ok()?)?)
}

#[cfg(test)]
mod tests {
    use super::*;
    use simba_backend::FencingToken;

    fn at(second: u64) -> PlannedInstant {
        PlannedInstant::from_millis(second * 1_000).expect("in this age")
    }

    #[test]
    fn a_new_leader_owes_what_the_last_one_did_not_finish() {
        let when = When::every(Duration::from_secs(60)).expect("a schedule");
        let claim = |planned, finished| Some(Claim { planned, token: FencingToken::FIRST, finished });
        let ended = |end| claim(LastRun::mark(&when, at(120), end).expect("a mark"), false);
        let now = at(1_000);
        for (last, owed, success) in [
            (None, 1_020, 0),
            (claim(at(120), false), 120, 0),
            (claim(at(120), true), 180, 0),
            (ended(RunEnd::of_result(true)), 120, 0),
            (ended(RunEnd::Succeeded), 180, 120),
        ] {
            let counters = RunCounters::default();
            begin(&counters, &when, last, now);
            assert_eq!(
                (counters.owed(), counters.last_success()),
                (owed * 1_000, success * 1_000),
                "{last:?}"
            );
        }
    }
}
