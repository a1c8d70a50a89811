//! Marks, cancellations, pauses and requests.

use simba_core::job::{Kind, Progress, Refusal};

use super::*;

#[test]
fn a_cancellation_stops_the_catch_up_and_the_lateness() {
    let mut story = Story::nightly(defaults);
    story.start("1 03:00");
    story.cancel("2 06:00");
    story.end("2 06:00", Outcome::Interrupted);
    story.watch("2 16:00");

    assert_eq!(story.run("2 16:00"), None);
    assert_eq!((story.owed(), story.alerts()), (all(["1 03:00", "2 03:00"]), vec![]));
}

#[test]
fn a_mark_is_refused_while_the_term_of_its_attempt_lasts() {
    let mut story = Story::nightly(defaults);
    story.start("1 03:00");
    assert_eq!(story.mark("1 09:00", only("1 03:00"), true), Reply::Refused(Refusal::Running));
    assert_eq!(story.mark("1 09:00", only("1 03:00"), false), Reply::Done);

    assert_eq!((story.take_over("1 09:00").owed(), story.alerts()), (vec![], vec![]));
}

#[test]
fn a_range_of_a_million_times_is_one_span_and_one_mark() {
    let mut story = Story::new(When::every(Duration::from_secs(1)).unwrap(), defaults);
    story.elect("13 00:00");

    // The checker would list them all.
    let led = step(Some(&story.job), at("13 00:00"), &Event::Lead(story.term.clone())).0.unwrap();
    assert_eq!((led.owed.iter().len(), led.owed.last()), (1, Some(at("12 23:59:59"))));

    let mark = Event::Mark {
        times: EPOCH..=at("13 00:00"),
        by: None,
        note: None,
        is_failed_manual_run: false,
        ended: None,
    };
    let marked = step(Some(&led), at("13 00:00"), &mark).0.unwrap();
    assert!(marked.owed.is_empty() && marked.open.is_empty());
}

#[test]
fn a_bulk_repair_lets_a_due_run_go_between_its_steps() {
    let mut story = Story::nightly(defaults).having_run("1 03:00");
    story.take_over("5 14:00").run("5 14:00");
    story.ask("5 14:00", REPAIR_ALL);
    story.run("5 14:00");

    let entry = &story.job.log.0[0];
    assert_eq!(
        (entry.scheduled, entry.kind, entry.by.as_deref()),
        (at("2 03:00"), Kind::Repair, Some("ann"))
    );
    assert_eq!(story.run_all("6 03:00"), all(["6 03:00", "3 03:00", "4 03:00"]));

    let queued = &story.job.requests.list[0];
    assert_eq!((queued.progress, queued.repaired), (Progress::Finished(Outcome::Succeeded, None), 3));
}

#[test]
fn a_bulk_repair_takes_paused_runs_only_on_request_and_stops_at_a_new_pause() {
    let mut story = Story::nightly(defaults);
    story.pause("1 01:00", Some("3 12:00"));
    story.ask("3 13:00", REPAIR_ALL);
    assert_eq!(story.run("3 13:00"), None);

    story.ask("3 13:00", Wanted::RepairAll { first: EPOCH, last: Time::MAX, with_paused: true });
    assert_eq!(story.run("3 13:00"), Some(at("1 03:00")));

    story.pause("3 13:01", None);
    assert_eq!(story.run("3 13:01"), None);
    assert_eq!(story.job.requests.list[1].progress, Progress::Stopped);
}

#[test]
fn triggers_share_a_run_whose_success_clears_what_is_owed() {
    let mut story = Story::nightly(defaults);
    story.fail("1 03:00");
    story.ask("1 04:00", Wanted::Trigger);
    story.ask("1 04:00", Wanted::Trigger);
    assert_eq!((story.run_all("1 04:00").len(), story.owed()), (1, all(["1 03:00"])));

    story.ask("1 05:00", repair(at("1 03:00")));
    assert_eq!(story.run("1 05:00"), None);

    story.ask("1 05:00", Wanted::Repair { time: at("1 03:00"), if_cleared: true });
    assert_eq!(story.run("1 05:00"), Some(at("1 03:00")));
}

#[test]
fn latest_only_is_reversible() {
    let mut story = Story::nightly(|options| options.latest_only = true);
    story.fail("1 03:00");
    story.run("2 03:00");
    assert_eq!(story.owed(), []);

    story.term.plan.options.latest_only = false;
    assert_eq!(story.lead("2 04:00").owed(), all(["1 03:00"]));
}

#[test]
fn a_request_that_has_run_and_lost_its_place_does_not_run_again() {
    let mut story = Story::nightly(defaults);
    for _ in 0..13 {
        story.ask("1 01:00", Wanted::Trigger);
        story.run("1 01:00");
    }

    let first = Event::Ask { request: request(1, Wanted::Trigger, at("1 01:05")), asked: 0 };
    assert_eq!(story.send("1 01:01", &first), Reply::Refused(Refusal::Forgotten));
}

#[test]
fn a_second_pause_keeps_the_later_end_and_appends_its_reason() {
    let mut story = Story::nightly(defaults);
    for (until, reason) in [("3 00:00", "migration"), ("2 00:00", "audit"), ("2 00:00", "audit")] {
        let mut pause = Pause::new(at("1 01:00"));
        (pause.until, pause.reason) = (Some(at(until)), Some(reason.into()));
        story.send("1 01:00", &Event::Pause(pause));
    }

    let pause = story.job.pause.unwrap();
    assert_eq!((pause.until, pause.reason.as_deref()), (Some(at("3 00:00")), Some("migration; audit")));
}

#[test]
fn a_long_pause_is_one_entry() {
    let mut story = Story::nightly(defaults);
    story.pause("1 01:00", None);
    (1..=30).for_each(|day| story.wait(&format!("{day} 03:00")));

    let log = story.job.log.0.iter().map(|entry| (entry.scheduled, entry.until, entry.count));
    assert_eq!(Vec::from_iter(log), [(at("1 03:00"), Some(at("30 03:00")), 30)]);
}

#[test]
fn a_retirement_deletes_the_history_and_keeps_the_pause() {
    let mut story = Story::nightly(defaults);
    story.fail("1 03:00");
    story.pause("1 04:00", None);
    story.send("1 05:00", &Event::Retire { ended: FencingToken::FIRST });

    assert_eq!(story.send("1 05:00", &Event::Lead(story.term.clone())), Reply::Deposed);
    assert_eq!(story.ask("1 05:00", Wanted::Trigger), Reply::NoJob);
    assert_eq!((story.take_over("3 12:00").owed(), story.alerts()), (vec![], vec![]));
    assert!(story.job.log.0.is_empty() && story.job.is_paused(at("3 12:00")));
}
