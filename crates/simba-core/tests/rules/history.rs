//! What a history of version 0.2.0 means.

use simba_backend::{FencingToken, PlannedInstant};
use simba_core::schedule::{
    Account, Calendar, History, OwedList, RecordedPlan, Restart, Run, RunOutcome, Span,
};

struct Minutes;

impl Calendar for Minutes {
    fn next_after(&self, at: PlannedInstant) -> Option<PlannedInstant> {
        PlannedInstant::from_millis((at.as_millis() / 60_000 + 1) * 60_000)
    }

    fn last_until(&self, at: PlannedInstant) -> Option<PlannedInstant> {
        PlannedInstant::from_millis(at.as_millis() / 60_000 * 60_000)
    }
}

fn at(second: u64) -> PlannedInstant {
    PlannedInstant::from_millis(second * 1_000).unwrap()
}

fn token(number: u64) -> FencingToken {
    FencingToken::new(number).unwrap()
}

fn run(second: u64, term: u64, outcome: RunOutcome) -> Run {
    let mut run = Run::new(at(second), token(term), outcome);
    run.started = Some(at(second + term));
    run
}

#[test]
fn a_change_of_the_history_may_be_repeated() {
    let mut history = History::default();
    for minute in 1..=30 {
        for outcome in [RunOutcome::Running, RunOutcome::Failed].repeat(2) {
            history.record(run(minute * 60, 1, outcome));
        }
    }
    assert_eq!((history.runs.len(), history.failures, history.failing_since), (20, 30, Some(at(60))));
    assert!(history.runs.iter().all(|run| run.outcome == RunOutcome::Failed && run.attempt == 1));
}

#[test]
fn a_late_report_corrects_an_interruption() {
    let mut history = History::default();
    history.record(run(60, 1, RunOutcome::Running));
    history.settle(None, |term| term == token(2));
    assert_eq!((history.runs[0].outcome, history.failures), (RunOutcome::Interrupted, 1));
    history.record(run(60, 1, RunOutcome::Succeeded));
    assert_eq!((history.runs.len(), history.failing_since, history.last_success), (1, None, Some(at(61))));
}

#[test]
fn the_last_claim_completes_the_history() {
    let claimed = |outcome| Some(Run::new(at(60), token(1), outcome));
    for (written, claim, settled) in [
        (false, RunOutcome::Running, RunOutcome::Interrupted),
        (false, RunOutcome::Failed, RunOutcome::Failed),
        (true, RunOutcome::Running, RunOutcome::Interrupted),
        (true, RunOutcome::Succeeded, RunOutcome::Succeeded),
        (true, RunOutcome::Ended, RunOutcome::Ended),
    ] {
        let mut history = History::default();
        if written {
            history.record(run(60, 1, RunOutcome::Running));
        }
        for _ in 0..2 {
            history.settle(claimed(claim), |_| false);
        }
        let outcomes: Vec<_> = history.runs.iter().map(|run| run.outcome).collect();
        assert_eq!((outcomes, history.failures), (vec![settled], u32::from(settled.is_failure())));
    }
    let mut retired = History::retired_after(token(1));
    retired.settle(claimed(RunOutcome::Failed), |_| false);
    assert_eq!(retired.runs, []);
}

#[test]
fn restarts_are_counted_beyond_the_entries_that_are_kept() {
    let mut history = History::default();
    assert!(!history.may_restart(at(60), 0), "the claim proves a first attempt");
    for term in 1..=30 {
        assert!(history.may_restart(at(60), 29));
        history.record(run(60, term, RunOutcome::Interrupted));
    }
    assert!(!history.may_restart(at(60), 29) && history.may_restart(at(120), 29));
}

#[test]
fn a_late_report_of_an_old_interruption_keeps_its_place() {
    for (is_known, later) in [(true, 3), (false, 3), (true, 30), (false, 30)] {
        let mut history = History::default();
        if is_known {
            history.record(run(60, 1, RunOutcome::Interrupted));
        }
        (2..later).for_each(|minute| history.record(run(minute * 60, 2, RunOutcome::Succeeded)));
        history.record(run(60, 1, RunOutcome::Interrupted));
        assert!(history.runs.is_sorted_by(|one, next| one.scheduled > next.scheduled));
        assert_eq!((history.failures, history.failing_since), (0, None));
    }
}

#[test]
fn a_long_backfill_does_not_turn_a_cancelled_run_into_a_failure() {
    let mut history = History::default();
    history.record(run(6_000, 1, RunOutcome::Cancelled));
    for minute in 1..30 {
        let mut backfill = run(minute * 60, 1, RunOutcome::Succeeded);
        backfill.manual = true;
        backfill.backfill = true;
        backfill.started = Some(at(7_000 + minute));
        history.record(backfill);
    }

    // The ledger knows only the exit code.
    history.settle(Some(run(6_000, 1, RunOutcome::Failed)), |_| true);

    assert_eq!(history.failures, 0);
    assert_eq!(history.runs[History::KEPT..], [run(6_000, 1, RunOutcome::Cancelled)]);
}

#[test]
fn a_repair_does_not_get_the_result_of_a_manual_run_from_the_second_of_its_time() {
    for outcome in [RunOutcome::Succeeded, RunOutcome::Failed] {
        let mut claimed = run(60, 1, outcome);
        claimed.manual = true;
        claimed.started = None;
        let mut triggered = claimed.clone();
        triggered.started = Some(at(60));
        let mut repair = run(60, 1, RunOutcome::Running);
        repair.manual = true;
        repair.backfill = true;
        repair.started = Some(at(100));

        let mut history = History::default();
        history.record(triggered);
        history.record(repair);
        history.settle(Some(claimed), |_| true);

        let outcomes: Vec<_> = history.runs.iter().map(|run| run.outcome).collect();
        assert_eq!(outcomes, [RunOutcome::Running, outcome]);
    }
}

#[test]
fn the_last_failure_and_the_last_success_stay() {
    for (rare, usual) in
        [(RunOutcome::Failed, RunOutcome::Succeeded), (RunOutcome::Succeeded, RunOutcome::Failed)]
    {
        let mut history = History::default();
        for minute in 1..100 {
            history.record(run(minute * 60, 1, RunOutcome::Running));
            history.record(run(minute * 60, 1, if minute < 3 { rare } else { usual }));
        }
        assert_eq!(history.runs[History::KEPT..], [run(120, 1, rare)]);
    }
}

#[test]
fn a_failure_counts_although_later_missed_times_were_recorded_first() {
    let mut history = History::default();
    history.record(Run::new(at(60), token(1), RunOutcome::Running));
    history.record(Run::new(at(120), token(2), RunOutcome::Missed));

    history.record(Run::new(at(60), token(1), RunOutcome::Failed));
    assert_eq!(history.failures, 1);
    assert_eq!(history.failing_since, Some(at(60)));
}

fn owed_at(history: &History, minute: u64) -> OwedList {
    let now = at(minute * 60);
    Account::of_records(Minutes, None, history, None, now).owed_list(history, &[], true, now)
}

#[test]
fn each_failed_time_is_listed_unless_the_list_says_that_it_is_cut_there() {
    let mut history = History::default();
    for minute in 1..=150 {
        history.record(Run::new(at(minute * 60), token(1), RunOutcome::Failed));

        let list = owed_at(&history, minute);
        let dropped = minute.saturating_sub(120);
        let listed: Vec<_> = list.times.iter().map(|time| time.scheduled).collect();
        assert_eq!(listed, Vec::from_iter((dropped + 1..=minute).map(|minute| at(minute * 60))));
        assert_eq!(list.cut_until, (dropped > 0).then(|| at(dropped * 60)));
    }
}

#[test]
fn a_long_outage_and_a_long_backfill_say_that_they_cut_the_list() {
    let mut history = History::default();
    history.record(Run::new(at(0), token(1), RunOutcome::Succeeded));
    assert_eq!(owed_at(&history, 1_000).cut_until, None);
    assert_eq!(owed_at(&history, 1_005).cut_until, Some(at(300)));

    let missed = Span::of(&Minutes, at(60), at(1_005 * 60)).unwrap();
    history.record(Run::skipped(missed, token(1), RunOutcome::Missed));
    assert_eq!(owed_at(&history, 1_005).cut_until, Some(at(300)));

    (10..270).for_each(|minute| history.add_repair(at(minute * 60)));
    let list = owed_at(&history, 1_005);
    assert_eq!((list.cut_until, list.times[0].scheduled), (Some(at(19 * 60)), at(270 * 60)));
}

#[test]
fn a_mark_counts_for_a_time_that_is_recorded_after_later_ones() {
    for later in [1, 10 * History::KEPT as u64] {
        let mut history = History::default();
        history.add_repair(at(120));
        for minute in 4..4 + later {
            history.record(Run::new(at(minute * 60), token(1), RunOutcome::Succeeded));
        }

        let missed = Span::of(&Minutes, at(60), at(180)).unwrap();
        history.record(Run::skipped(missed, token(2), RunOutcome::Missed));

        let owed: Vec<_> = owed_at(&history, 3 + later).times.iter().map(|time| time.scheduled).collect();
        assert_eq!(owed, [at(60), at(180)], "after {later} runs");
    }
}

#[test]
fn a_time_whose_restart_has_ended_does_not_return_to_the_list() {
    for outcome in [RunOutcome::Succeeded, RunOutcome::Ended] {
        let mut history = History::default();
        history.record(Run::new(at(60), token(1), RunOutcome::Interrupted));
        history.record(Run::new(at(60), token(2), outcome));

        for minute in 2..30 {
            history.record(Run::new(at(minute * 60), token(2), RunOutcome::Succeeded));
            assert_eq!(owed_at(&history, minute), OwedList::default(), "{outcome:?}, {minute}");
        }
    }
}

#[test]
fn a_run_that_was_given_up_stays_so_under_other_settings() {
    let interrupted = Run::new(at(60), token(1), RunOutcome::Interrupted);
    for (is_given_up, expected) in [(true, Restart::Never), (false, Restart::Expected)] {
        let mut history = History::default();
        history.record(interrupted.clone());
        history.runs[0].given_up = is_given_up;

        // Its own leader reports it late.
        history.record(interrupted.clone());
        assert_eq!(history.restart_of(&history.runs[0], true), expected);
    }
}

/// An interrupted run, the outcome of its restart, and so many successes that only the interruption remains.
fn long_after_an_interruption(restart: Option<RunOutcome>) -> (History, Run) {
    let mut history = History::default();
    history.record(Run::new(at(60), token(1), RunOutcome::Interrupted));
    if let Some(outcome) = restart {
        history.record(Run::new(at(60), token(2), outcome));
    }
    for minute in 2..30 {
        history.record(Run::new(at(minute * 60), token(2), RunOutcome::Succeeded));
    }

    history.runs[History::KEPT].given_up = restart.is_none();
    let [interruption] = history.runs[History::KEPT..].to_vec().try_into().unwrap();
    (history, interruption)
}

#[test]
fn a_restarted_run_is_not_given_up_after_its_restart_has_left_the_history() {
    for outcome in [RunOutcome::Succeeded, RunOutcome::Ended, RunOutcome::Cancelled] {
        let (mut history, interruption) = long_after_an_interruption(Some(outcome));
        assert_eq!(history.is_no_longer_owed(&interruption), outcome != RunOutcome::Cancelled);

        // As a leader of version 0.1.8 has left it.
        history.runs[History::KEPT].given_up = true;
        assert_eq!(history.restart_of(&history.runs[History::KEPT], true), Restart::Expected, "{outcome:?}");
    }
}

#[test]
fn an_old_interruption_without_a_restart_is_still_given_up() {
    let (history, interruption) = long_after_an_interruption(None);
    assert_eq!(history.restart_of(&interruption, true), Restart::Never);
    assert!(!history.is_no_longer_owed(&interruption));
}

fn latest_only() -> History {
    let mut plan = RecordedPlan::new("every 60s".into(), at(0), token(1));
    plan.latest_only = true;

    let mut history = History::default();
    history.plan = Some(plan);
    history
}

fn attempt(scheduled: u64, started: Option<u64>, outcome: RunOutcome) -> Run {
    let mut run = Run::new(at(scheduled), token(1), outcome);
    run.started = started.map(at);
    run.manual = outcome == RunOutcome::Succeeded;
    run
}

/// Version 0.1.8 could store a future scheduled time, and a wrong clock also stores a future start.
#[test]
fn a_manual_run_with_a_future_date_hides_no_later_failure() {
    for started in [Some(90), Some(6_030), None] {
        let mut history = latest_only();
        history.record(attempt(6_030, started, RunOutcome::Succeeded));
        history.record(attempt(120, Some(120), RunOutcome::Failed));
        for minute in [3, 200] {
            assert!(owed_at(&history, minute).get(at(120)).is_some(), "{started:?}, {minute}");
        }

        history.record(attempt(190, Some(190), RunOutcome::Succeeded));
        assert_eq!(owed_at(&history, 4).get(at(120)), None, "a manual run with the right date");
    }
}

#[test]
fn a_manual_run_with_a_future_date_hides_no_missed_run() {
    let mut history = latest_only();
    history.record(attempt(6_030, Some(6_030), RunOutcome::Succeeded));
    history.record(Run::skipped(Span::single(at(120)), token(1), RunOutcome::Missed));
    assert!(owed_at(&history, 3).get(at(120)).is_some());
}

#[test]
fn abandoning_a_run_is_no_further_failure() {
    let mut history = History::default();
    for term in 1..=6 {
        history.record(Run::new(at(60), token(term), RunOutcome::Interrupted));
    }
    let mut recovered = history.clone();
    let mut manual = Run::new(at(90), token(6), RunOutcome::Succeeded);
    manual.manual = true;
    recovered.record(manual);

    for (mut history, failures) in [(history, 6), (recovered, 1)] {
        history.record(Run::new(at(60), token(7), RunOutcome::Abandoned));
        assert_eq!(history.failures, failures);
    }
}
