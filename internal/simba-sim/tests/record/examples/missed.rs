//! Which times are caught up, and which are owed.

use AlertKind::{Overdue, Recovered};

use super::*;

#[test]
fn the_policy_decides_after_four_nights_without_a_host() {
    let nights = all(["2 03:00", "3 03:00", "4 03:00", "5 03:00"]);
    for (policy, caught_up) in
        [(Missed::Once, 1), (last(3), 3), (Missed::Skip, 0), (Missed::YoungerThan(2 * HOUR), 0)]
    {
        let mut story = Story::nightly(|options| options.missed = policy).having_run("1 03:00");
        let (owed, runs) = nights.split_at(4 - caught_up);

        assert_eq!(story.take_over("5 14:00").run_all("5 14:00"), runs, "{policy:?}");
        assert_eq!(story.owed_as(Reason::Missed), owed);
        assert_eq!(story.alerts(), [Overdue, Recovered][..1 + caught_up.min(1)]);
    }
}

#[test]
fn a_run_learns_how_many_were_missed_before_it() {
    let mut story = Story::nightly(defaults).having_run("1 03:00");
    story.take_over("5 14:00").run("5 14:00");
    assert_eq!(story.attempt().missed, 3);

    story.run("6 03:00");
    assert_eq!(story.attempt().missed, 0);
}

#[test]
fn a_mark_prevents_the_catch_up() {
    let mut story = Story::nightly(defaults).having_run("1 03:00");
    story.mark("5 14:00", only("5 03:00"), false);

    assert_eq!(story.take_over("5 14:00").run("5 14:00"), None);
    assert_eq!(story.owed(), all(["2 03:00", "3 03:00", "4 03:00"]));
}

fn skipping() -> Story {
    Story::nightly(|options| options.missed = Missed::Skip).having_run("1 03:00")
}

#[test]
fn a_handover_passes_a_waiting_run_on_however_late() {
    let mut story = skipping();
    story.hand_over("2 04:00");
    assert_eq!(story.take_over("2 21:00").run("2 21:00"), Some(at("2 03:00")));
}

#[test]
fn a_run_between_two_leaders_starts_within_a_minute_of_the_stop() {
    for (elected, runs) in [("2 03:00:30", true), ("2 03:00:31", false)] {
        let mut story = skipping();
        story.hand_over("2 02:59:30");
        assert_eq!(story.take_over(elected).run(elected).is_some(), runs);
    }
}

#[test]
fn a_crash_leaves_a_waiting_run_to_the_policy() {
    let mut story = skipping();
    story.wait("2 04:00");

    assert_eq!(story.take_over("2 21:00").run("2 21:00"), None);
    assert_eq!(story.owed_as(Reason::Missed), all(["2 03:00"]));
}

#[test]
fn a_time_behind_a_long_success_is_owed_without_an_alert() {
    let mut story = skipping();
    story.start("2 03:00");
    story.end("3 09:00", Outcome::Succeeded);
    story.watch("3 21:00");

    assert_eq!(story.run("3 21:00"), None);
    assert_eq!((story.owed(), story.alerts()), (all(["3 03:00"]), vec![]));
}

#[test]
fn a_time_that_is_displaced_during_a_wait_is_owed_and_overdue() {
    for (latest_only, owed) in [(false, all(["2 03:00", "3 03:00", "4 03:00"])), (true, vec![])] {
        let mut story = Story::nightly(|options| options.latest_only = latest_only).having_run("1 03:00");
        story.wait("5 03:00");
        story.watch("5 03:00");

        assert_eq!(story.alerts(), [Overdue]);
        assert_eq!(story.run("5 03:00"), Some(at("5 03:00")));
        assert_eq!(story.owed(), owed);
    }
}

#[test]
fn a_deposed_leader_changes_nothing() {
    let mut story = Story::nightly(defaults);
    let deposed = story.term.clone();
    story.take_over("1 02:00");

    let before = story.job.clone();
    let start = Event::Start { term: deposed, attempt: AttemptId(9), spread_is_over: true };
    assert_eq!(story.send("1 03:00", &start), Reply::Deposed);
    assert_eq!(story.job, before);
}

#[test]
fn times_before_a_loss_of_writes_are_uncertain_unless_the_record_shows_that_none_has_run() {
    for (hands_over, max_restarts, runs) in [(false, None, false), (true, None, true), (false, Some(3), true)]
    {
        let mut story = Story::nightly(|options| options.max_restarts = max_restarts).having_run("1 03:00");
        if hands_over {
            story.hand_over("1 18:00");
        }
        story.elect("2 08:00").writes_lost_until = Some(at("2 07:59"));

        assert_eq!(story.run("2 08:00").is_some(), runs);
        assert_eq!(story.job.owed.iter().any(|span| span.label.is_uncertain), !runs);
        assert_eq!(story.alerts(), [Overdue][..usize::from(!runs)]);
        assert_eq!(story.run("3 03:00"), Some(at("3 03:00")));
    }
}

#[test]
fn a_time_that_daylight_saving_skips_or_repeats_runs_once() {
    let mut story =
        Story::new(When::cron("30 2 * * *", "Europe/Berlin").unwrap(), |options| options.missed = last(400));
    let runs = story.take_over("366 00:00").run_all("366 00:00");

    assert_eq!(runs.len(), 365);
    assert!(
        runs.contains(&at("87 01:00")) && runs.contains(&at("304 00:30")) && !runs.contains(&at("304 01:30"))
    );
}

#[test]
fn a_fast_clock_holds_the_job_up_and_repeats_nothing() {
    let mut story = Story::nightly(defaults);
    story.run("5 03:00");
    story.take_over("1 04:00");
    assert_eq!(story.run("2 03:00"), None);
    story.watch("2 06:00");

    assert_eq!(story.run("2 06:00"), None);
    assert_eq!(story.alerts(), [Overdue]);
    assert_eq!(story.run("5 03:00"), None);
    assert_eq!(story.run("6 03:00"), Some(at("6 03:00")));
}

#[test]
fn a_fast_clock_lets_no_trigger_hide_a_later_failure() {
    let mut story = Story::nightly(|options| options.latest_only = true).having_run("1 03:00");
    story.ask("2 02:59", Wanted::Trigger);
    story.run("2 02:59");
    story.ask("2 09:00", Wanted::Trigger);
    story.run("2 09:00");

    story.take_over("2 02:00").fail("2 03:00");
    assert_eq!(story.owed(), all(["2 03:00"]));
}

#[test]
fn times_are_skipped_while_all_hosts_have_disabled_the_job() {
    let mut story = Story::nightly(defaults).having_run("1 03:00");
    story.switch("1 09:00", "a", false);
    story.switch("1 09:00", "b", false);
    story.elect("3 12:00").enabled_since = at("3 12:00");

    assert_eq!(story.run("3 12:00"), None);
    assert_eq!(story.owed_as(Reason::Paused), all(["2 03:00", "3 03:00"]));
}

#[test]
fn a_job_that_is_enabled_elsewhere_first_skips_nothing() {
    let mut story = Story::nightly(defaults).having_run("1 03:00");
    story.switch("1 09:00", "b", false);
    story.switch("2 02:00", "b", true);
    story.switch("2 04:00", "a", false);
    story.elect("2 05:00").enabled_since = at("2 02:00");

    assert_eq!(story.run("2 05:00"), Some(at("2 03:00")));
}

#[test]
fn a_last_leader_that_was_merely_down_skips_nothing() {
    let mut story = Story::nightly(defaults).having_run("1 03:00");
    story.switch("1 09:00", "b", false);
    story.elect("3 12:00").enabled_since = at("3 12:00");

    assert_eq!(story.run("3 12:00"), Some(at("3 03:00")));
}

#[test]
fn a_delay_outlasts_a_takeover_and_begins_again_in_a_pause() {
    let mut story = Story::new(after_an_hour(), defaults);
    story.start("1 01:00");
    story.end("1 01:05", Outcome::Succeeded);
    assert_eq!(story.take_over("1 02:04").run("1 02:04"), None);
    assert_eq!(story.run("1 02:05"), Some(at("1 02:05")));

    story.pause("1 02:30", Some("1 03:30"));
    assert_eq!([story.run("1 03:05"), story.run("1 03:45")], [None, None]);
    assert_eq!(story.run("1 04:05"), Some(at("1 04:05")));
}

#[test]
fn the_initial_delay_replaces_the_first_delay() {
    let mut story = Story::new(after_an_hour(), |options| options.initial_delay = Some(3 * HOUR));
    story.watch("1 02:59");

    assert_eq!((story.run("1 02:59"), story.alerts()), (None, vec![]));
    assert_eq!(story.run("1 03:00"), Some(at("1 03:00")));
}
