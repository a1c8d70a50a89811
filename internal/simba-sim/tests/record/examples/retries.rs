//! What follows an attempt that has not succeeded.

use super::*;

/// Its first attempt has failed at 03:00.
fn awaiting_retry() -> Story {
    let mut story = Story::nightly(|options| options.retries = 1);
    story.fail("1 03:00");
    story
}

/// Its first attempt is in progress.
fn at_least_once() -> Story {
    let mut story = Story::nightly(|options| options.max_restarts = Some(1));
    story.start("1 03:00");
    story
}

#[test]
fn a_retry_waits_for_its_delay_and_survives_a_crash() {
    let mut story = awaiting_retry();
    assert_eq!(story.start("1 03:00:59"), None);
    assert_eq!(story.take_over("1 03:05").run("1 03:05"), Some(at("1 03:00")));

    let log = story.job.log.0.iter().map(|entry| (entry.count, entry.outcome.as_str(), entry.is_retried));
    assert_eq!(Vec::from_iter(log), [(2, "succeeded", false), (1, "failed", true)]);
    assert_eq!((story.alerts(), story.job.health.last_failure), (vec![], None));
}

#[test]
fn retries_stop_at_the_next_scheduled_time() {
    for missed in [Missed::Once, Missed::Skip] {
        let mut story = Story::nightly(|options| (options.retries, options.missed) = (1, missed));
        story.start("1 03:00");
        story.end("2 02:59:30", Outcome::Failed);
        assert_eq!(story.owed_as(Reason::Failed), all(["1 03:00"]));
    }

    let mut story = awaiting_retry();
    assert_eq!(story.run_all("2 03:00"), all(["2 03:00"]));
}

#[test]
fn a_run_that_catches_up_gets_time_for_its_retries() {
    let mut story = Story::nightly(|options| (options.retries, options.missed) = (1, last(5)));
    assert_eq!(story.take_over("3 12:00").fail("3 12:00"), Some(at("1 03:00")));
    assert_eq!(story.run_all("3 12:01"), all(["1 03:00", "2 03:00", "3 03:00"]));
}

#[test]
fn an_uncertain_attempt_is_neither_retried_nor_repaired_in_bulk() {
    let mut story = Story::nightly(|options| options.retries = 1);
    story.start("1 03:00");
    story.send(
        "1 03:01",
        &Event::End(story.attempt(), Ending { is_uncertain: true, ..Outcome::Failed.into() }),
    );
    story.ask("1 04:00", REPAIR_ALL);

    assert_eq!((story.run("1 04:00"), story.owed()), (None, all(["1 03:00"])));
}

#[test]
fn a_pause_fails_a_retry_even_if_no_leader_has_seen_it() {
    for is_resumed in [false, true] {
        let mut story = awaiting_retry();
        story.pause("1 03:00", None);
        if is_resumed {
            story.send("1 09:00", &Event::Resume);
        }
        assert_eq!((story.run("1 09:00"), story.alerts()), (None, vec![AlertKind::Failing]));
    }
}

#[test]
fn a_mark_ends_the_wait_for_a_retry() {
    let mut story = awaiting_retry();
    assert_eq!(story.mark("1 03:00:30", only("1 03:00"), true), Reply::Done);
    assert_eq!((story.run("1 03:01"), story.owed(), story.alerts()), (None, vec![], vec![]));
}

#[test]
fn an_attempt_that_has_not_begun_starts_on_the_next_leader() {
    let mut story = Story::nightly(defaults);
    story.play(at("1 03:00"), Outcome::Unstarted);

    assert_eq!(story.take_over("1 03:05").run("1 03:05"), Some(at("1 03:00")));
    assert_eq!((story.attempt().number, story.job.log.0.len()), (1, 1));
}

#[test]
fn a_pause_holds_a_restart_and_the_limit_abandons_it() {
    let mut story = at_least_once();
    story.pause("1 03:00", None);
    assert_eq!(story.take_over("1 05:00").run("1 05:00"), None);

    story.send("2 06:00", &Event::Resume);
    story.watch("2 06:00");
    assert_eq!((story.start("2 06:00"), story.alerts()), (Some(at("1 03:00")), vec![]));

    assert_eq!(story.take_over("2 07:00").owed_as(Reason::Abandoned), all(["1 03:00"]));
    assert_eq!(story.alerts(), [AlertKind::Failing]);
}

#[test]
fn a_completed_run_does_not_restart() {
    let mut story = at_least_once();
    story.send("1 03:01", &Event::Complete(story.attempt()));
    assert_eq!((story.take_over("1 05:00").run("1 05:00"), story.owed()), (None, vec![]));
}

#[test]
fn a_cancelled_run_does_not_restart_after_a_crash() {
    let mut story = at_least_once();
    story.cancel("1 04:00");

    assert_eq!(story.take_over("1 05:00").run("1 05:00"), None);
    assert_eq!(story.owed_as(Reason::Cancelled), all(["1 03:00"]));
}

#[test]
fn a_late_success_prevents_the_restart() {
    let mut story = at_least_once();
    story.take_over("1 05:00").end("1 05:00", Outcome::Succeeded);

    assert_eq!(story.run("1 05:00"), None);
    assert_eq!(Vec::from_iter(story.job.log.0.iter().map(|entry| entry.outcome.as_str())), ["succeeded"]);
}

#[test]
fn a_late_success_makes_the_failure_of_its_restart_moot() {
    let mut story = at_least_once();
    let first = story.attempt();
    story.take_over("1 05:00").start("1 05:00");
    story.send("1 05:01", &Event::End(first, Outcome::Succeeded.into()));
    story.end("1 05:02", Outcome::Failed);

    assert_eq!((story.owed(), story.alerts()), (vec![], vec![]));
}

#[test]
fn a_leader_interrupts_an_attempt_whose_end_the_store_has_lost() {
    let mut story = Story::nightly(defaults);
    story.start("1 03:00");
    story.wait("1 04:00");
    assert_eq!(story.owed_as(Reason::Interrupted), all(["1 03:00"]));
}
