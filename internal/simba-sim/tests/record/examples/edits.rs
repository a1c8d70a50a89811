//! A new expression neither repeats a period nor loses one.

use super::*;

/// Payroll at midnight on this day of each month.
fn monthly(day: u32) -> When {
    cron(&format!("0 0 {day} * *"))
}

/// It has run in January.
fn payroll(day: u32) -> Story {
    Story::new(monthly(day), defaults).having_run(&format!("{day} 00:00"))
}

#[test]
fn a_future_time_of_a_new_expression_runs() {
    let mut story = Story::nightly(defaults).having_run("1 03:00");
    assert_eq!(story.edit("1 03:30", cron("0 4 * * *")).run("1 04:00"), Some(at("1 04:00")));
}

#[test]
fn a_past_time_is_skipped_even_if_its_counterpart_has_failed() {
    for outcome in [Outcome::Succeeded, Outcome::Failed] {
        let mut story = Story::nightly(defaults);
        story.play(at("1 03:00"), outcome);
        assert_eq!(story.edit("1 12:00", cron("0 4 * * *")).run("1 12:00"), None);
    }
}

#[test]
fn a_past_time_runs_in_place_of_one_that_was_still_to_come() {
    assert_eq!(payroll(25).edit("51 00:00", monthly(15)).run("51 00:00"), Some(at("46 00:00")));
}

#[test]
fn a_job_without_a_scheduled_run_skips_the_past_time() {
    let mut story = Story::new(monthly(25), defaults);
    assert_eq!(story.edit("20 00:00", monthly(15)).run("20 00:00"), None);
    assert_eq!(story.owed(), []);
}

#[test]
fn two_edits_lose_no_month() {
    let mut story = payroll(25);
    story.edit("51 00:00", monthly(28)).edit("57 00:00", monthly(25));
    assert_eq!(story.run("57 00:00"), Some(at("56 00:00")));
}

#[test]
fn two_edits_repeat_no_month() {
    let mut story = payroll(15);
    story.edit("16 00:00", monthly(28)).edit("26 00:00", monthly(20));
    assert_eq!(story.run("26 00:00"), None);
}

#[test]
fn a_return_from_another_frequency_runs_no_past_time() {
    let mut story = payroll(25);
    story.edit("26 00:00", cron("0 0 1 1 *")).edit("200 00:00", monthly(25));
    assert_eq!(story.run("200 00:00"), None);
}

#[test]
fn a_mark_covers_its_time_under_a_later_expression() {
    let mut story = payroll(25);
    story.mark("51 00:00", only("46 00:00"), true);
    assert_eq!(story.edit("51 00:00", monthly(15)).run("51 00:00"), None);
}

#[test]
fn a_run_that_is_caught_up_across_an_edit_keeps_its_time_and_its_retries() {
    let mut story = Story::nightly(|options| options.retries = 1).having_run("1 03:00");
    story.elect("2 06:00");

    assert_eq!(story.edit("2 06:00", cron("0 4 * * *")).fail("2 06:00"), Some(at("2 03:00")));
    assert_eq!(story.run_all("2 06:01"), all(["2 03:00"]));
    assert_eq!(story.owed(), []);
}

#[test]
fn a_pending_retry_survives_an_edit() {
    let mut story = Story::nightly(|options| options.retries = 1);
    story.fail("1 03:00");
    assert_eq!(story.edit("1 03:00:30", cron("0 5 * * *")).run("1 03:01"), Some(at("1 03:00")));
}

#[test]
fn a_new_delay_counts_from_the_end_of_the_last_run() {
    let mut story = Story::new(after_an_hour(), defaults).having_run("1 01:00");
    story.edit("1 01:50", When::after(2 * HOUR).unwrap());
    assert_eq!([story.run("1 02:59"), story.run("1 03:00")], [None, Some(at("1 03:00"))]);
}

#[test]
fn a_success_of_an_after_job_supersedes_its_earlier_runs_and_no_period() {
    let mut story = Story::nightly(defaults);
    story.wait("1 03:00");
    story.edit("1 04:00", after_an_hour()).fail("1 04:00");
    story.fail("1 05:00");
    assert_eq!(story.owed(), all(["1 03:00", "1 05:00"]));

    story.run("1 06:00");
    assert_eq!(story.owed(), all(["1 03:00"]));
}
