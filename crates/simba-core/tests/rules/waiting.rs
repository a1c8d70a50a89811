//! The waiting policy: polls, queues and the turnstile.

use crate::rig::*;
use simba_backend::{Acquired, FailureKind, Held, Hint, Outcome, Profile, VersionStep};
use simba_core::{ElectionId, Instant, Reply, Request, StartOptions, Visit, Wait, WaitAction, WatchEvent};

fn notifying() -> EngineRig {
    let mut profile = Profile::default();
    profile.broadcast = true;
    EngineRig::on(&profile, false)
}

fn queueing() -> EngineRig {
    let mut profile = Profile::default();
    profile.broadcast = true;
    profile.keeps_queues = true;
    EngineRig::on(&profile, false)
}

fn polling() -> EngineRig {
    EngineRig::on(&Profile::default(), false)
}

fn start(rig: &mut EngineRig, wait: Wait) -> ElectionId {
    let election = rig.engine.start(rig.now(), lease("job"), StartOptions::default()).expect("free");
    rig.engine.set_wait(election, wait);
    rig.wake();
    election
}

/// Refuses all acquires in flight. Returns how many there were.
fn refuse_with(rig: &mut EngineRig, held: &Held) -> usize {
    let mut calls = 0;
    while let Some((id, Request::Acquire { names, .. }, _)) =
        rig.calls.iter().find(|(_, request, _)| matches!(request, Request::Acquire { .. })).cloned()
    {
        let outcomes = vec![Outcome::Held(held.clone()); names.len()];
        rig.answer(id, Ok(Reply::Acquired(Acquired::Judged { step: VersionStep::default(), outcomes })));
        calls += 1;
    }
    calls
}

fn refuse(rig: &mut EngineRig, term: u64) -> usize {
    refuse_with(rig, &Held { token: Some(token(term)), ..Held::default() })
}

/// A refusal with an owner. That of [`refuse`] has none, so on a store with queues it means a reservation.
fn owned(term: u64) -> Held {
    Held { token: Some(token(term)), remaining: Some(millis(15_000)), holder: None }
}

/// The milliseconds until the first candidate's retry.
fn pause(rig: &EngineRig) -> u64 {
    let at = rig.engine.snapshot().elections[0].next_at.expect("it waits");
    u64::try_from(at.saturating_since(rig.now()).as_millis()).expect("small")
}

/// The spread is 4 ms.
#[track_caller]
fn assert_retries_after(rig: &EngineRig, ms: u64) {
    assert!((ms..ms + 4).contains(&pause(rig)), "{}", pause(rig));
}

fn retry(rig: &mut EngineRig) {
    rig.advance_renewing(pause(rig) + 1);
}

/// The calls within ten seconds, if the owner changes after each `term_ms`.
fn polls(rig: &mut EngineRig, term_ms: u64) -> usize {
    let mut tick = |ms: u64| {
        rig.advance_renewing(1);
        refuse(rig, 1 + ms / term_ms)
    };
    (0..10_000).map(&mut tick).sum()
}

#[test]
fn a_candidate_polls_often_while_terms_are_short_and_soon_stops_in_a_long_one() {
    for (term_ms, expected) in [(20, 330..=400), (u64::MAX, 20..=30)] {
        let mut rig = polling();
        rig.start("job");
        let calls = polls(&mut rig, term_ms);
        assert!(expected.contains(&calls), "{calls}");
    }
}

#[test]
fn extra_attempts_start_no_further_chains_of_polls() {
    let mut rig = polling();
    rig.start("job");
    for _ in 0..80 {
        refuse(&mut rig, 1);
        rig.engine.handle_hint(rig.now(), &Hint::Freed(lease("job")));
        rig.advance(10);
    }
    let calls = polls(&mut rig, u64::MAX);
    assert!(calls <= 14, "{calls}");
}

#[test]
fn a_slow_store_is_polled_less_often_until_it_is_quick_again() {
    let mut rig = polling();
    rig.start("job");
    for (term, (took, min)) in (1..).zip([(0, 25), (40, 40), (150, 800), (1, 25), (900, 2_500)]) {
        rig.advance_renewing(took);
        refuse(&mut rig, term);
        let max = if min == 2_500 { 5_000 } else { min + min / 5 };
        assert!((min..max).contains(&pause(&rig)), "{} ms after {took} ms", pause(&rig));
        retry(&mut rig);
    }
}

#[test]
fn many_leases_are_polled_less_often_and_together() {
    let mut rig = polling();
    for number in 0..2_000 {
        rig.engine.start(rig.now(), lease(&format!("job-{number}")), StartOptions::default()).expect("free");
    }
    rig.wake();
    let calls = polls(&mut rig, 20);
    assert!((15..=60).contains(&calls), "{calls}");
}

fn start_many(rig: &mut EngineRig, count: usize) -> Vec<ElectionId> {
    let start =
        |number| rig.engine.start(rig.now(), lease(&format!("other-{number}")), StartOptions::default());
    (0..count).map(start).collect::<Result<_, _>>().expect("free")
}

#[test]
fn standbys_do_not_slow_down_the_polls_of_a_lock() {
    let mut rig = polling();
    start_many(&mut rig, 10_000);
    let lock = start(&mut rig, Wait::Lock { until: Instant::MAX });
    rig.engine.set_urgent(lock);

    // The first refusal comes in one reply with those of the standbys.
    for _ in 0..2 {
        refuse(&mut rig, 1);
        assert_retries_after(&rig, 25);
        retry(&mut rig);
    }
}

#[test]
fn locks_slow_down_each_others_polls_only_while_they_wait() {
    let mut rig = polling();
    let others = start_many(&mut rig, 1_999);
    let lock = start(&mut rig, Wait::Lock { until: Instant::MAX });
    others.iter().chain([&lock]).for_each(|election| rig.engine.set_urgent(*election));

    refuse(&mut rig, 1);
    assert!((500..600).contains(&pause(&rig)), "{}", pause(&rig));

    for election in others {
        rig.stop(election);
    }
    retry(&mut rig);
    refuse(&mut rig, 2);
    assert_retries_after(&rig, 25);
}

#[test]
fn only_a_notification_is_faster_than_the_stores_poll_interval() {
    for seconds in [1, 8] {
        let mut profile = Profile::default();
        profile.min_poll_interval = millis(seconds * 1_000);
        let mut rig = EngineRig::on(&profile, false);
        rig.start("job");
        refuse_with(&mut rig, &Held { remaining: Some(millis(0)), ..Held::default() });
        assert_eq!(pause(&rig) / 1_000, seconds);
        retry(&mut rig);
        rig.answer(rig.acquire(), Err(failed()));
        assert!(pause(&rig) / 1_000 >= seconds);
        rig.engine.handle_hint(rig.now(), &Hint::Freed(lease("job")));
        assert!(pause(&rig) <= 4);
    }
}

#[test]
fn timeouts_and_a_moving_queue_do_not_delay_the_normal_retry() {
    let mut rig = notifying();
    rig.start("job");
    for _ in 0..3 {
        rig.advance_renewing(5_000);
        assert!((2_500..=5_000).contains(&(pause(&rig) + 1)), "{}", pause(&rig));
        rig.calls.clear();
        retry(&mut rig);
    }
    refuse(&mut rig, 1);
    rig.engine.handle_hint(rig.now(), &Hint::Missed);
    for term in 2..6 {
        retry(&mut rig);
        refuse(&mut rig, term);
        assert!((2_500..5_000).contains(&pause(&rig)), "{}", pause(&rig));
    }
    assert_eq!(rig.actions, [WaitAction::Watch]);
}

#[test]
fn only_a_candidate_that_may_have_a_place_leaves_the_queue() {
    for (wait, wins, leaves) in
        [(Wait::Standby, false, true), (Wait::Standby, true, false), (Wait::Once, false, false)]
    {
        let mut rig = notifying();
        let election = start(&mut rig, wait);
        assert_eq!(rig.engine.once_in(&rig.calls[0].1).len(), usize::from(wait == Wait::Once));
        refuse(&mut rig, 1);
        if wins {
            retry(&mut rig);
            rig.win(2);
        }
        rig.step_down(election, 1_000);
        rig.stop(election);
        let left = rig.actions.iter().filter(|action| matches!(action, WaitAction::LeaveQueue { .. }));
        assert_eq!(left.count(), usize::from(leaves), "{wait:?}");
    }
}

/// A lock that has seen two terms of others.
fn overtaken(until: Instant) -> (EngineRig, ElectionId) {
    let mut rig = EngineRig::on(&Profile::default(), true);
    let election = start(&mut rig, Wait::Lock { until });
    refuse(&mut rig, 1);
    assert_eq!(rig.actions, []);
    retry(&mut rig);
    refuse(&mut rig, 2);
    (rig, election)
}

/// The seconds of the visit that has just begun.
fn entered(rig: &mut EngineRig) -> u64 {
    let Some(WaitAction::EnterTurnstile { wait, .. }) = rig.actions.pop() else { panic!("no visit") };
    wait.as_secs()
}

fn visited(rig: &mut EngineRig, election: ElectionId, visit: Visit) {
    rig.engine.handle_admission(rig.now(), election, visit);
    rig.wake();
}

#[test]
fn an_overtaken_lock_waits_at_the_turnstile_and_leaves_after_its_release() {
    let (mut rig, election) = overtaken(Instant::MAX);
    assert_eq!(entered(&mut rig), 10);
    rig.advance_renewing(9_000);
    assert_eq!(refuse(&mut rig, 3), 0, "it does not poll");
    visited(&mut rig, election, Visit::Admitted { has_waited: true });
    assert_eq!(refuse(&mut rig, 3), 1);
    assert!((10..14).contains(&pause(&rig)));
    retry(&mut rig);
    rig.win(4);
    rig.stop(election);
    assert_eq!(rig.actions, []);
    rig.released(rig.release());
    assert_eq!(rig.actions, [WaitAction::LeaveTurnstile { election }]);

    start(&mut rig, Wait::Lock { until: Instant::MAX });
    assert_eq!((entered(&mut rig), refuse(&mut rig, 5)), (18, 0), "the next one knows the line");
}

#[test]
fn a_missed_visit_doubles_the_wait_and_a_failed_one_leaves_polling() {
    let (mut rig, election) = overtaken(Instant::MAX);
    for (term, seconds) in (3..).zip([10, 20, 40, 40]) {
        assert_eq!(entered(&mut rig), seconds);
        rig.advance_renewing(1_000);
        visited(&mut rig, election, if term < 6 { Visit::Missed } else { Visit::Failed });
        refuse(&mut rig, term);
    }
    assert_eq!(rig.actions, []);
    assert!(pause(&rig) < 30);
}

#[test]
fn a_silent_turnstile_leaves_a_lock_time_for_an_attempt() {
    let (mut rig, _) = overtaken(Instant::from_nanos(5_100 * MS));
    assert_eq!(entered(&mut rig), 2);
    assert!(pause(&rig) < 3_000);
}

/// The lease may be reserved for a dead waiter.
#[test]
fn a_single_attempt_outlasts_a_reservation_before_it_reports_a_refusal() {
    let mut rig = queueing();
    start(&mut rig, Wait::Once);
    for pause in [10, 140] {
        rig.take();
        assert_eq!(refuse(&mut rig, 1), 1);
        rig.engine.handle_hint(rig.now(), &Hint::Missed);
        rig.advance(pause - 1);
        assert_eq!(rig.take(), []);
        rig.advance(1);
    }
    assert_eq!(rig.take(), [Event::Acquire(vec!["job".into()])]);
    let refusals = |rig: &EngineRig| {
        rig.notices.iter().filter(|notice| matches!(notice, simba_core::Notice::Refused { .. })).count()
    };
    assert_eq!(refusals(&rig), 0);
    refuse(&mut rig, 1);
    assert_eq!(refusals(&rig), 1);
}

/// A waiter may miss the notification that a silent one is ahead: it has just come, or its watch has just
/// started.
#[test]
fn a_waiter_retries_after_a_reservation_and_ever_less_often_if_it_lasts() {
    for wait in [Wait::Standby, Wait::Lock { until: Instant::MAX }] {
        let mut rig = queueing();
        start(&mut rig, wait);
        refuse_with(&mut rig, &owned(1));
        assert!(pause(&rig) >= 2_500);
        // An early attempt neither cancels the retry nor counts as one.
        for _ in 0..2 {
            rig.engine.handle_hint(rig.now(), &Hint::Missed);
            retry(&mut rig);
            assert_eq!(refuse(&mut rig, 1), 1);
            assert_retries_after(&rig, 110);
        }
        let calls = polls(&mut rig, u64::MAX);
        assert!((6..=8).contains(&calls), "{calls}");
    }
}

/// The store has told the second in the queue, unless this candidate is new there or has not listened.
#[test]
fn reservations_cause_no_retries_while_the_queue_moves() {
    let mut rig = queueing();
    let election = rig.start("job");
    refuse_with(&mut rig, &owned(1));
    for term in 2..6 {
        retry(&mut rig);
        refuse(&mut rig, term);
        assert!(pause(&rig) >= 2_500, "{}", pause(&rig));
    }
    rig.engine.handle_hint(rig.now(), &Hint::Missed);
    retry(&mut rig);
    refuse(&mut rig, 6);
    assert_retries_after(&rig, 110);
    rig.stop(election);
    rig.start("job");
    refuse(&mut rig, 7);
    assert_retries_after(&rig, 110);
}

#[test]
fn a_candidate_that_stops_during_its_first_attempt_leaves_the_queue_unless_another_inherits_its_place() {
    for inherits in [false, true] {
        let mut rig = queueing();
        let election = rig.start("job");
        rig.stop(election);
        if inherits {
            rig.start("job");
        }
        refuse_with(&mut rig, &owned(1));
        let leaves = rig.actions.iter().any(|action| matches!(action, WaitAction::LeaveQueue { .. }));
        assert_eq!(leaves, !inherits);
    }
}

/// Both attempts get the same token, which the engine releases for the first.
#[test]
fn a_candidate_tries_again_after_the_release_of_a_cancelled_attempt() {
    let mut rig = polling();
    let cancelled = rig.start("job");
    rig.stop(cancelled);
    rig.start("job");
    for _ in 0..2 {
        rig.win_call(rig.calls[0].0, 1);
    }
    rig.released(rig.release());
    assert!(pause(&rig) <= 4, "{}", pause(&rig));
}

#[test]
fn a_slow_store_gets_a_later_retry_after_a_reservation() {
    let mut rig = queueing();
    rig.start("job");
    rig.advance_renewing(150);
    refuse(&mut rig, 1);
    assert_retries_after(&rig, 800);
}

/// Starts a watch that fails after this time. Returns the milliseconds until the next one.
fn watch_fails(rig: &mut EngineRig, after_ms: u64, kind: FailureKind) -> u128 {
    rig.engine.handle_watch(rig.now(), WatchEvent::Started);
    rig.advance_renewing(after_ms);

    rig.engine.handle_watch_failure(rig.now(), kind).as_millis()
}

#[test]
fn the_pause_doubles_until_a_watch_lasts() {
    let mut rig = notifying();
    let lasted = [0, 0, 0, 0, 0, 0, 0, 0, 6_000, 0];

    let pauses = lasted.map(|ms| watch_fails(&mut rig, ms, FailureKind::Unreachable));
    assert_eq!(pauses, [100, 200, 400, 800, 1_600, 3_200, 5_000, 5_000, 100, 200]);
}

#[test]
fn a_refused_watch_backs_off_for_minutes_however_long_the_refusal_takes() {
    let mut rig = notifying();

    let pauses = [6_000; 14].map(|ms| watch_fails(&mut rig, ms, FailureKind::Unsuitable));
    assert_eq!(pauses[..2], [100, 200]);
    assert_eq!(pauses[12..], [300_000; 2]);
}

#[test]
fn the_clients_of_an_overloaded_store_return_at_different_times() {
    let mut rig = notifying();
    assert_eq!(watch_fails(&mut rig, 6_000, FailureKind::TimedOut), 100, "its other calls are quick");

    let mut pauses = [(); 100].map(|()| {
        rig.engine.handle_watch(rig.now(), WatchEvent::Started);
        rig.advance_renewing(9_600);

        let slow = rig.start("job");
        rig.pause(400);
        refuse(&mut rig, 1);
        rig.stop(slow);

        rig.engine.handle_watch_failure(rig.now(), FailureKind::TimedOut).as_millis()
    });
    pauses.sort_unstable();
    assert!((5_000..10_000).contains(&pauses[0]) && (50_000..55_000).contains(&pauses[99]), "{pauses:?}");
}

#[test]
fn a_failed_poll_wakes_nobody_and_the_next_one_comes_seconds_later_at_random() {
    let mut profile = Profile::default();
    profile.polls_awaited = true;
    let mut rig = EngineRig::on(&profile, false);
    rig.start("job");
    refuse(&mut rig, 1);
    let planned = pause(&rig);

    let mut pauses = [0; 100].map(|ms| watch_fails(&mut rig, ms, FailureKind::TimedOut));
    pauses.sort_unstable();
    assert!((5_000..7_000).contains(&pauses[0]) && (18_000..20_000).contains(&pauses[99]), "{pauses:?}");
    assert_eq!(pause(&rig), planned);
}

#[test]
fn a_new_watch_wakes_nobody_at_the_turnstile() {
    let (mut rig, _) = overtaken(Instant::MAX);
    let planned = pause(&rig);

    rig.engine.handle_hint(rig.now(), &Hint::Missed);
    assert_eq!(pause(&rig), planned);
}

#[test]
fn candidates_poll_while_the_watch_is_unreliable_or_refused() {
    for is_refused in [false, true] {
        let mut rig = notifying();
        rig.start("job");
        refuse(&mut rig, 1);

        if is_refused {
            watch_fails(&mut rig, 0, FailureKind::Denied);
        } else {
            rig.engine.handle_watch(rig.now(), WatchEvent::Unreliable);
            rig.engine.handle_watch(rig.now(), WatchEvent::Listening);
        }
        let calls = polls(&mut rig, 20);
        assert!((330..=400).contains(&calls), "{calls}");

        rig.engine.handle_watch(rig.now(), WatchEvent::Started);
        rig.engine.handle_watch(rig.now(), WatchEvent::Listening);
        let calls = polls(&mut rig, 20);
        assert!(calls <= 4, "{calls}");
    }
}
