//! Acquires and releases that come while others are under way go out together.

use crate::rig::*;
use simba_backend::{Acquired, Outcome, Released, Version, VersionStep};
use simba_core::{
    CallId, Instant, Reply, Request, StartOptions,
    batch::{Batches, Call},
};
use std::time::Duration;

/// Starts elections, one after the other, and returns the calls of the engine in their order.
fn acquires(rig: &mut EngineRig, names: &[&str]) -> Vec<Call> {
    for name in names {
        rig.engine.start(rig.now(), lease(name), StartOptions::default()).expect("free");
        rig.wake();
    }
    let calls = rig.calls.iter().map(|(id, request, patience)| (*id, request.clone(), *patience));
    calls.map(|(id, request, patience)| Call { id, request, patience }).collect()
}

fn names(call: &Call) -> Vec<&str> {
    match &call.request {
        Request::Acquire { names, .. } => names.iter().map(simba_backend::LeaseName::as_str).collect(),
        other => panic!("{other:?}"),
    }
}

fn at(ms: u64) -> Instant {
    Instant::from_nanos(ms * MS)
}

fn judged(step: (u64, u64), tokens: &[u64]) -> Reply {
    let step = VersionStep { before: Version(step.0), after: Version(step.1) };
    let outcomes = tokens.iter().map(|value| Outcome::Won { token: token(*value) }).collect();
    Reply::Acquired(Acquired::Judged { step, outcomes })
}

/// The first of these acquires is under way, the others wait.
fn one_under_way(rig: &mut EngineRig, wanted: &[&str]) -> (Batches, CallId) {
    let mut batches = Batches::default();
    let mut calls = acquires(rig, wanted).into_iter();
    batches.add(at(0), calls.next().expect("a call"));
    let first = batches.next_call(at(0)).expect("at once");
    assert_eq!(names(&first), wanted[..1]);
    calls.for_each(|call| batches.add(at(0), call));
    assert_eq!(batches.next_call(at(0)), None);
    (batches, first.id)
}

/// Two acquires are under way as one call.
fn two_under_way() -> (Batches, CallId) {
    let (mut batches, first) = one_under_way(&mut EngineRig::live(), &["a", "b", "c"]);
    batches.answer(at(1), first, Ok(judged((0, 1), &[1])));
    let joint = batches.next_call(at(1)).expect("the others").id;
    (batches, joint)
}

// Guarantee: Many short locks of one process share calls, and each gets its own outcome.
#[test]
fn requests_that_arrive_during_a_call_form_the_next_batch() {
    let (mut batches, first) = one_under_way(&mut EngineRig::live(), &["a", "b", "c", "d"]);
    let answers = batches.answer(at(1), first, Ok(judged((0, 1), &[1])));
    assert_eq!(answers, [(first, Ok(judged((0, 1), &[1])))], "as it came");
    let next = batches.next_call(at(1)).expect("the others");
    assert_eq!(names(&next), ["b", "c", "d"]);
    assert_eq!(batches.next_wakeup(), None, "nothing waits");
}

/// A keep-alive waits for no batch.
#[test]
fn other_calls_go_out_at_once() {
    let mut rig = EngineRig::live();
    let (mut batches, _) = one_under_way(&mut rig, &["a", "b"]);
    rig.advance(5_000);
    let (id, request, patience) = rig.calls.pop().expect("a renewal");
    std::assert_matches!(request, Request::KeepAlive { .. });
    let renewal = Call { id, request, patience };
    batches.add(at(5), renewal.clone());
    assert_eq!(batches.next_call(at(5)), Some(renewal));
}

#[test]
fn each_name_of_a_joint_call_gets_its_own_outcome() {
    let mut rig = EngineRig::live();
    let (mut batches, first) = one_under_way(&mut rig, &["a", "b", "c", "d"]);
    for (id, result) in batches.answer(at(1), first, Ok(judged((0, 1), &[7]))) {
        rig.answer(id, result);
    }

    let next = batches.next_call(at(1)).expect("the others");
    let answers = batches.answer(at(2), next.id, Ok(judged((1, 4), &[8, 9, 10])));
    assert_eq!(answers.len(), 3, "one for each call of the engine");
    for (id, result) in answers {
        rig.answer(id, result);
    }

    let won: Vec<_> = rig.terms.iter().map(|term| (term.name().as_str(), term.token().get())).collect();
    assert_eq!(won, [("a", 7), ("b", 8), ("c", 9), ("d", 10)]);
    assert!(rig.calls.is_empty(), "each has its reply: {:?}", rig.calls);
    rig.advance(5_000);
    assert!(
        rig.take().contains(&Event::KeepAlive(Some(4))),
        "the engine knows the version after all of them"
    );
}

#[test]
fn a_failure_concerns_every_part_and_so_does_an_end() {
    // A faulty store that forgets one name must not shift the outcomes of the others.
    for result in [Err(failed()), Ok(Reply::Acquired(Acquired::Expired)), Ok(judged((1, 2), &[8]))] {
        let (mut batches, joint) = two_under_way();
        let answers = batches.answer(at(2), joint, result.clone());
        let is_judged =
            |answer: &Result<Reply, _>| matches!(answer, Ok(Reply::Acquired(Acquired::Judged { .. })));
        assert_eq!(answers.len(), 2);
        assert!(answers.iter().all(|(_, answer)| !is_judged(answer)), "{result:?} became {answers:?}");
        assert_eq!(answers[0].1, answers[1].1);
    }
}

#[test]
fn a_slow_call_holds_the_next_one_back_only_for_a_moment() {
    let (mut batches, slow) = one_under_way(&mut EngineRig::live(), &["slow", "b"]);
    assert_eq!(batches.next_wakeup(), Some(at(10)));
    assert_eq!(batches.next_call(at(9)), None);
    let next = batches.next_call(at(10)).expect("after 10 ms");
    assert_eq!(names(&next), ["b"]);
    // Both replies find their calls, in any order.
    assert_eq!(batches.answer(at(11), next.id, Ok(judged((0, 1), &[1])))[0].0, next.id);
    assert_eq!(batches.answer(at(3_000), slow, Ok(judged((1, 2), &[1])))[0].0, slow);
    // A store that always takes long gets larger batches. But on a nearby store nothing waits for more than
    // 100 ms.
    for (call, goes) in acquires(&mut EngineRig::live(), &["c", "d"]).into_iter().zip([true, false]) {
        batches.add(at(4_000), call);
        assert_eq!(batches.next_call(at(4_000)).is_some(), goes);
    }
    assert_eq!(batches.next_wakeup(), Some(at(4_100)));
}

/// Otherwise calls would pile up before the one connection.
#[test]
fn a_call_to_a_distant_store_is_late_only_after_three_round_trips() {
    let mut rig = EngineRig::live();
    let mut batches = Batches::default();
    rig.advance(5_000);
    let (id, request, patience) = rig.calls.pop().expect("a keep-alive");
    batches.add(at(0), Call { id, request, patience });
    batches.next_call(at(0)).expect("at once");
    batches.answer(at(300), id, Ok(alive(15_000, simba_backend::Owned::Unchanged)));
    for call in acquires(&mut rig, &["a", "b"]) {
        batches.add(at(1_000), call);
        batches.next_call(at(1_000));
    }
    assert_eq!(batches.next_wakeup(), Some(at(1_900)));
}

#[test]
fn few_calls_pile_up_before_a_silent_store_and_expired_ones_are_never_sent() {
    let wanted: Vec<String> = (0..200).map(|number| format!("job-{number}")).collect();
    let calls = acquires(&mut EngineRig::live(), &wanted.iter().map(String::as_str).collect::<Vec<_>>());
    let mut batches = Batches::default();
    let mut sent = Vec::new();
    for (call, now) in calls.into_iter().zip((0..).step_by(10)) {
        batches.add(at(now), call);
        sent.extend(batches.next_call(at(now)).map(|call| (now, call.id)));
    }
    assert_eq!(sent.iter().map(|(now, _)| *now).collect::<Vec<_>>(), [0, 10, 50, 210, 850]);
    let answers = batches.answer(at(7_000), sent[0].1, Err(failed()));
    assert_eq!(answers.len(), 1 + 114, "those that came after 850 ms");
    assert_eq!(batches.next_wakeup(), None);
}

#[test]
fn a_joint_call_keeps_to_the_stores_batch_size() {
    let mut profile = simba_backend::Profile::default();
    profile.max_batch = Some(2);
    let mut batches = Batches::new(&profile);
    acquires(&mut EngineRig::live(), &["a", "b", "c"]).into_iter().for_each(|call| batches.add(at(0), call));
    assert_eq!(names(&batches.next_call(at(0)).expect("at once")), ["a", "b"]);
}

/// The limit of a joint call is the longest of its parts, counted from the instant at which the engine sent
/// each.
#[test]
fn waiting_does_not_prolong_a_calls_limit() {
    let (mut batches, first) = one_under_way(&mut EngineRig::live(), &["a", "b"]);
    batches.answer(at(6), first, Err(failed()));
    assert_eq!(batches.next_call(at(6)).expect("the other").patience, Duration::from_millis(4_994));
}

#[test]
fn releases_go_out_together_too() {
    let mut rig = EngineRig::live();
    let elections = ["a", "b", "c"].map(|name| {
        let election = rig.start(name);
        rig.win(1);
        election
    });

    let mut batches = Batches::default();
    let mut sent = Vec::new();
    for election in elections {
        rig.stop(election);
        let (id, request, patience) = rig.calls.last().cloned().expect("a release");
        batches.add(at(0), Call { id, request, patience });
        sent.extend(batches.next_call(at(0)));
    }

    let [Call { id: first, .. }] = sent[..] else { panic!("one at once, the others wait: {sent:?}") };
    let step = |before, after| Some(VersionStep { before: Version(before), after: Version(after) });
    let mut answers = batches.answer(at(1), first, Ok(Reply::Released(Released { step: step(3, 4) })));
    let next = batches.next_call(at(1)).expect("the others");
    let Request::Release(release) = &next.request else { panic!("{next:?}") };
    assert_eq!(release.grants(), [grant("b", 1), grant("c", 1)]);
    answers.extend(batches.answer(at(2), next.id, Ok(Reply::Released(Released { step: step(4, 6) }))));

    for (id, result) in answers {
        rig.answer(id, result);
    }
    assert_eq!(rig.engine.election_count(), 0, "each stop is complete");
    rig.take();
    rig.advance(5_000);
    assert_eq!(rig.take(), [Event::KeepAlive(Some(6))]);
}

/// The release of a lease that was just won.
fn release(rig: &mut EngineRig, name: &str) -> Call {
    let election = rig.start(name);
    rig.win(1);
    rig.stop(election);
    let (id, request, patience) = rig.calls.pop().expect("a release");
    Call { id, request, patience }
}

#[test]
fn a_batch_holds_back_the_other_kind_and_a_single_call_does_not() {
    let release: Call = release(&mut EngineRig::live(), "x");
    let (mut batches, _) = one_under_way(&mut EngineRig::live(), &["a"]);
    batches.add(at(1), release.clone());
    assert_eq!(batches.next_call(at(1)), Some(release.clone()));

    let (mut batches, joint) = two_under_way();
    batches.add(at(2), release.clone());
    assert_eq!((batches.next_call(at(2)), batches.next_wakeup()), (None, Some(at(11))));
    batches.answer(at(3), joint, Ok(judged((1, 3), &[1, 1])));
    assert_eq!(batches.next_call(at(3)).map(|call| call.request), Some(release.request));
}

#[test]
fn a_stream_of_releases_starves_no_acquire() {
    let mut rig = EngineRig::live();
    let mut batches = Batches::default();
    let releases: Vec<Call> = (0..22).map(|number| release(&mut rig, &format!("x{number}"))).collect();
    batches.add(at(0), acquires(&mut rig, &["a"]).remove(0));
    for (pair, now) in releases.chunks(2).zip(0..) {
        pair.iter().for_each(|call| batches.add(at(now), call.clone()));
        let joint: Call = batches.next_call(at(now)).expect("the releases go first");
        assert_eq!(batches.next_call(at(now)).is_some(), now == 10, "the acquire, after {now} ms");
        batches.answer(at(now + 1), joint.id, Err(failed()));
    }
}

#[test]
fn a_large_batch_overlaps_one_call_and_no_more() {
    let mut batches: Batches = Batches::overlapping(2);
    let send = |call: Call| {
        batches.add(at(0), call);
        batches.next_call(at(0)).map_or_default(|call| names(&call).concat())
    };
    let sent: Vec<String> =
        acquires(&mut EngineRig::live(), &["a", "b", "c", "d", "e"]).into_iter().map(send).collect();
    assert_eq!(sent, ["a", "", "bc", "", ""]);
}
