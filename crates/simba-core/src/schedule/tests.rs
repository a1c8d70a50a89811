use alloc::vec::Vec;

use super::*;

/// Whole minutes.
struct Minutes;

impl Calendar for Minutes {
    fn next_after(&self, instant: PlannedInstant) -> Option<PlannedInstant> {
        PlannedInstant::from_millis((instant.as_millis() / 60_000 + 1) * 60_000)
    }

    fn last_until(&self, instant: PlannedInstant) -> Option<PlannedInstant> {
        PlannedInstant::from_millis(instant.as_millis() / 60_000 * 60_000)
    }
}

/// Minutes that count how often they are asked.
#[derive(Default)]
struct Asked(core::cell::Cell<u32>);

impl Calendar for &Asked {
    fn next_after(&self, instant: PlannedInstant) -> Option<PlannedInstant> {
        self.0.set(self.0.get() + 1);
        Minutes.next_after(instant)
    }

    fn last_until(&self, instant: PlannedInstant) -> Option<PlannedInstant> {
        self.0.set(self.0.get() + 1);
        Minutes.last_until(instant)
    }
}

/// All missed runs follow in order, and each costs only a few questions to the calendar.
#[test]
fn what_is_made_up_for_is_counted_once() {
    const MISSED: u32 = 5_000;
    let minute = |n: u32| PlannedInstant::from_millis(u64::from(n) * 60_000).expect("an instant");
    for max in [1, 7, 4_999, 5_000, 5_001, 10_000] {
        let policy =
            Policy { missed: Missed::UpTo(NonZeroU32::new(max).expect("some")), repeat: Repeat::Never };
        let asked = Asked::default();
        let last = Claim { planned: minute(0), token: FencingToken::FIRST, finished: true };
        let mut agenda = Agenda::new(&asked, policy, FencingToken::FIRST, Some(last));
        let mut runs = Vec::new();
        // Every tenth run takes a minute, in which another one becomes due.
        loop {
            let now = minute(MISSED + u32::try_from(runs.len()).expect("few") / 10);
            match agenda.step(now) {
                Step::Claim { planned, .. } => {
                    assert_eq!(agenda.claimed(planned, Claimed::Granted, true), Verdict::Run);
                    agenda.finished(planned);
                    runs.push(planned);
                }
                Step::Wait(next) => {
                    assert!(next > now);
                    break;
                }
                other => panic!("{other:?}"),
            }
        }
        let first = MISSED - max.min(MISSED) + 1;
        let expected: Vec<_> = (first..).map(minute).take(runs.len()).collect();
        assert_eq!(runs, expected, "up to {max}");
        // Skipped instants are counted once besides.
        let max_asked = 2 * Agenda::<&Asked>::COUNTED + 12 * u32::try_from(runs.len()).expect("few");
        assert!(asked.0.get() < max_asked, "up to {max}: {} questions", asked.0.get());
    }
}

fn minute(n: u64) -> PlannedInstant {
    PlannedInstant::from_millis(n * 60_000).expect("an instant")
}

/// A schedule that has run at the first minute, and waits for the second.
fn waiting(missed: Missed) -> Agenda<Minutes> {
    let last = Claim { planned: minute(1), token: FencingToken::FIRST, finished: true };
    let policy = Policy { missed, repeat: Repeat::Never };
    let mut agenda = Agenda::new(Minutes, policy, FencingToken::FIRST, Some(last));
    assert_eq!(agenda.step(minute(1)), Step::Wait(minute(2)));
    agenda
}

/// The clock is weeks ahead for a moment. The instants that it passed over are planned again once it is
/// correct.
#[test]
fn what_a_clock_ahead_has_passed_over_is_not_lost() {
    for missed in [Missed::Skip, Missed::YoungerThan(Duration::from_secs(1))] {
        let mut agenda = waiting(missed);
        let ahead = PlannedInstant::from_millis(50_000 * 60_000 + 30_000).expect("an instant");
        assert_eq!(agenda.step(ahead), Step::Wait(minute(50_001)));
        assert_eq!(agenda.step(minute(1)), Step::Wait(minute(2)));
        assert_eq!(agenda.step(minute(2)), Step::Claim { planned: minute(2), missed: 0 });
    }

    // So is an instant that has really come meanwhile, if the policy still runs it.
    let mut agenda = waiting(Missed::YoungerThan(Duration::from_secs(1)));
    let ahead = PlannedInstant::from_millis(50_000 * 60_000 + 30_000).expect("an instant");
    assert_eq!(agenda.step(ahead), Step::Wait(minute(50_001)));
    assert_eq!(agenda.step(minute(2)), Step::Claim { planned: minute(2), missed: 0 });
}

#[test]
fn a_restart_opens_no_later_time_that_was_given_up() {
    let mut history = History::default();
    history.runs.push(Run::new(minute(2), FencingToken::FIRST, RunOutcome::Missed));

    let policy = Policy { missed: Missed::Once, repeat: Repeat::Unfinished };
    let last = Claim { planned: minute(1), token: FencingToken::FIRST, finished: false };
    let mut agenda = Agenda::new(Minutes, policy, FencingToken::new(2).expect("a token"), Some(last));
    agenda.account_mut().read_history(&history, minute(2));

    assert_eq!(agenda.step(minute(2)), Step::Claim { planned: minute(1), missed: 0 });
    assert_eq!(agenda.claimed(minute(1), Claimed::Granted, true), Verdict::Run);
    agenda.finished(minute(1));
    assert_eq!(agenda.step(minute(2)), Step::Wait(minute(3)));
}

#[test]
fn the_report_of_a_hang_covers_no_time_after_its_end() {
    let mut history = History::default();
    history.block(minute(2), minute(4));

    let mut missed = Run::new(minute(2), FencingToken::FIRST, RunOutcome::Missed);
    missed.until = Some(minute(4));
    assert!(history.was_blocked(&missed));

    missed.until = Some(minute(5));
    assert!(!history.was_blocked(&missed));
}

/// A busy machine ends a wait a bit late. After days the instant counts as missed.
#[test]
fn what_was_waited_for_too_long_was_missed() {
    let soon = PlannedInstant::from_millis(2 * 60_000 + 5_000).expect("an instant");
    for missed in [Missed::Skip, Missed::YoungerThan(Duration::from_secs(1))] {
        assert_eq!(waiting(missed).step(soon), Step::Claim { planned: minute(2), missed: 0 });
        let days = PlannedInstant::from_millis(4_000 * 60_000 + 30_000).expect("an instant");
        let mut agenda = waiting(missed);
        assert_eq!(agenda.step(days), Step::Wait(minute(4_001)));
        // The next run reports the skipped instants.
        let max = Agenda::<Minutes>::COUNTED;
        assert_eq!(agenda.step(minute(4_001)), Step::Claim { planned: minute(4_001), missed: max });
    }
}

// Guarantee: The next leader reports an interrupted run that it does not repeat.
/// At most once: an interrupted run is lost, and the next leader reports it.
#[test]
fn a_run_that_was_cut_off_is_known_to_the_next_term() {
    let second = FencingToken::new(2).expect("a token");
    let left = Claim { planned: minute(2), token: FencingToken::FIRST, finished: false };
    let cut_off = |repeat, last| {
        let policy = Policy { missed: Missed::Once, repeat };
        Agenda::new(Minutes, policy, second, Some(last)).cut_off(last)
    };
    assert_eq!(cut_off(Repeat::Never, left), Some(minute(2)));
    assert_eq!(cut_off(Repeat::Never, Claim { finished: true, ..left }), None);
    assert_eq!(cut_off(Repeat::Never, Claim { token: second, ..left }), None, "it is this term's");
    assert_eq!(cut_off(Repeat::Unfinished, left), None, "it runs again");
    let mark = PlannedInstant::from_millis(61_001).expect("an instant");
    assert_eq!(cut_off(Repeat::Never, Claim { planned: mark, ..left }), None, "nothing was to run");
    let manual = PlannedInstant::from_millis(61_400).expect("an instant");
    for repeat in [Repeat::Never, Repeat::Unfinished] {
        assert_eq!(cut_off(repeat, Claim { planned: manual, ..left }), Some(manual));
    }
}

/// Also if it takes longer than the time to the next one, and that is close.
#[test]
fn a_manual_run_uses_up_no_scheduled_time() {
    let at = |millis| PlannedInstant::from_millis(millis).expect("an instant");
    for missed in [Missed::Once, Missed::Skip] {
        let mut agenda = waiting(missed);
        let manual = agenda.by_hand(at(119_100)).expect("nothing is due");
        assert_eq!(manual, at(119_400));
        assert_eq!(agenda.claimed(manual, Claimed::Granted, true), Verdict::Run);
        agenda.starts_by_hand();
        // It has taken half a minute.
        assert_eq!(agenda.step(at(149_000)), Step::Claim { planned: minute(2), missed: 0 }, "{missed:?}");
    }
    let mut agenda = waiting(Missed::Once);
    assert_eq!(agenda.by_hand(at(119_401)), Some(at(119_400)), "the clock is not exact");
    assert_eq!(agenda.claimed(at(119_400), Claimed::Granted, true), Verdict::Run);
    assert_eq!(agenda.by_hand(at(119_401)), Some(at(119_402)), "the next second has a planned run");
    assert_eq!(agenda.claimed(at(119_999), Claimed::Granted, true), Verdict::Run);
    assert_eq!(agenda.by_hand(at(119_999)), None);
}

/// Chance decides whether the first leader's clock shows a planned instant, or a moment more.
#[test]
fn nothing_runs_for_the_very_moment_of_the_beginning() {
    for now in [60_000, 60_001, 119_999].map(|now| PlannedInstant::from_millis(now).expect("an instant")) {
        let mut agenda = Agenda::new(Minutes, Policy::default(), FencingToken::FIRST, None);
        let Step::Begin(mark) = agenda.step(now) else { panic!("there is no record") };
        assert_eq!(agenda.claimed(mark, Claimed::Granted, true), Verdict::Run);
        agenda.finished(mark);
        assert_eq!(agenda.step(now), Step::Wait(minute(2)), "no clock was ahead");
        assert_eq!(agenda.step(minute(2)), Step::Claim { planned: minute(2), missed: 0 }, "{now:?}");
    }
}

// Guarantee: The moment at which a schedule begins is never run.
/// The first leader dies before it has finished the mark of the beginning. Nobody runs at an instant that
/// was never planned.
#[test]
fn the_mark_of_a_beginning_is_never_run() {
    let policy = Policy { missed: Missed::Once, repeat: Repeat::Unfinished };
    let second = FencingToken::new(2).expect("a token");
    for now in [0, 7, 61_000, 61_234, 120_000] {
        let now = PlannedInstant::from_millis(now).expect("an instant");
        let Step::Begin(planned) = Agenda::new(Minutes, policy, FencingToken::FIRST, None).step(now) else {
            panic!("there is no record")
        };
        let left = Claim { planned, token: FencingToken::FIRST, finished: false };
        let step = Agenda::new(Minutes, policy, second, Some(left)).step(now);
        let due = matches!(step, Step::Claim { planned, .. } if !planned.as_millis().is_multiple_of(60_000));
        assert!(!due, "{now:?}: {step:?}");
    }
    // A planned instant runs again, even if the pattern has changed since.
    let planned = PlannedInstant::from_millis(61_000).expect("an instant");
    let left = Claim { planned, token: FencingToken::FIRST, finished: false };
    let step = Agenda::new(Minutes, policy, second, Some(left)).step(planned);
    assert_eq!(step, Step::Claim { planned, missed: 0 });
}

#[test]
fn times_after_a_takeover_follow_the_policy() {
    let at = |second: u64| PlannedInstant::from_millis(second * 1_000).expect("an instant");
    let mut agenda = waiting(Missed::Skip);
    agenda.continue_after(Moved::new(at(119), minute(2)), at(123));
    assert_eq!(agenda.step(at(123)), Step::Claim { planned: minute(2), missed: 0 });

    agenda.claimed(minute(2), Claimed::Granted, true);
    assert_eq!(agenda.step(at(190)), Step::Wait(minute(4)));
}
