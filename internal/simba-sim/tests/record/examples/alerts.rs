//! When an alert is written, and which of them a route gets.

use AlertKind::{Failing, Hung, Overdue, Recovered};
use simba_core::{job::SenderId, schedule::Waiting};

use super::*;

impl Story {
    /// Returns the alerts that this sender gets, and their last number.
    fn take(&mut self, sender: u64, stalled: Option<u64>, in_summary: bool) -> (Vec<AlertKind>, u64) {
        let take = Event::Take {
            route: "hook".into(),
            sender: SenderId(sender),
            stalled: stalled.map(SenderId),
            in_summary,
        };
        let Reply::Alerts(Some(batch)) = self.step(self.job.cursor, &take) else { panic!("nothing to take") };
        (batch.alerts.iter().map(|alert| alert.kind).collect(), batch.until)
    }

    fn sent(&mut self, sender: u64, until: u64) {
        self.step(
            self.job.cursor,
            &Event::Sent { route: "hook".into(), sender: SenderId(sender), delivered: Some(until) },
        );
    }

    /// The alerts after a check at each of these times.
    fn alerts_at<const N: usize>(&mut self, times: [&str; N]) -> [Vec<AlertKind>; N] {
        times.map(|time| {
            self.watch(time);
            self.alerts()
        })
    }
}

fn failed() -> Story {
    let mut story = Story::nightly(defaults);
    story.fail("1 03:00");
    story
}

#[test]
fn a_run_is_overdue_after_a_minute_and_its_spread() {
    let mut story = Story::nightly(|options| options.spread = 10 * MINUTE);
    assert_eq!(story.alerts_at(["1 03:11", "1 03:11:01"]), [vec![], vec![Overdue]]);
}

#[test]
fn a_run_in_a_moving_queue_is_overdue_after_an_hour() {
    let mut story = Story::nightly(defaults);
    let mut waiting = Waiting::new(at("1 03:00"), None);
    waiting.is_moving = true;
    story.send("1 03:00", &Event::Wait { term: story.term.clone(), waiting: Some(waiting) });

    assert_eq!(story.alerts_at(["1 04:00", "1 04:00:01"]), [vec![], vec![Overdue]]);
}

#[test]
fn overdue_after_postpones_the_alert_only_while_a_run_can_start_in_time() {
    let patient =
        || Story::nightly(|options| (options.missed, options.overdue_after) = (Missed::Skip, Some(6 * HOUR)));
    assert_eq!(patient().alerts_at(["1 09:00", "1 09:00:01"]), [vec![], vec![Overdue]]);
    assert_eq!(patient().take_over("1 03:05").alerts_at(["1 03:05"]), [vec![Overdue]]);
}

#[test]
fn a_run_hangs_a_minute_after_its_time_limit() {
    let mut story = Story::nightly(|options| options.timeout = Some(HOUR));
    story.start("1 03:00");
    assert_eq!(story.alerts_at(["1 04:00:59", "1 04:01"]), [vec![], vec![Hung]]);
}

#[test]
fn a_run_without_a_limit_hangs_after_twice_the_longest_success() {
    let mut story = Story::nightly(defaults);
    story.start("1 03:00");
    story.end("1 05:00", Outcome::Succeeded);
    for day in 2..10 {
        story.run(&format!("{day} 03:00"));
    }

    story.start("10 03:00");
    assert_eq!(story.alerts_at(["10 07:00:59", "10 07:01"]), [vec![], vec![Hung]]);
}

#[test]
fn a_frequent_run_hangs_when_it_has_blocked_two_times() {
    let mut story = Story::new(cron("*/5 * * * *"), defaults);
    story.start("1 00:05");
    assert_eq!(story.alerts_at(["1 00:14:59", "1 00:15"]), [vec![], vec![Hung]]);
}

#[test]
fn three_long_runs_in_a_row_are_overrunning() {
    let mut story = Story::new(cron("*/5 * * * *"), defaults);
    let states =
        [("1 00:05", "1 00:11"), ("1 00:11", "1 00:17"), ("1 00:17", "1 00:23"), ("1 00:23", "1 00:24")].map(
            |(start, end)| {
                story.start(start);
                story.end(end, Outcome::Succeeded);
                story.job.health.is_overrunning()
            },
        );
    assert_eq!(states, [false, false, true, false]);
}

#[test]
fn a_catch_up_does_not_flap() {
    let mut story = Story::nightly(|options| options.missed = last(3));
    story.take_over("3 12:00").run("3 12:00");
    assert_eq!(story.alerts_at(["3 12:00"]), [vec![]]);
}

#[test]
fn a_failure_alerts_once_until_a_reminder_is_due() {
    let mut story = failed();
    story.fail("2 03:00");
    story.watch_reminding("2 08:59", Some(30 * HOUR));
    assert_eq!((story.alerts(), story.job.health.failures), (vec![Failing], 2));

    story.watch_reminding("2 09:00", Some(30 * HOUR));
    assert_eq!(story.alerts(), [Failing, Failing]);
}

#[test]
fn a_repair_leaves_the_job_failing_if_a_later_run_has_failed() {
    let mut story = failed();
    story.fail("2 03:00");
    story.ask("2 04:00", repair(at("1 03:00")));
    story.run("2 04:00");
    assert_eq!((story.alerts(), story.job.health.failing_since), (vec![Failing], Some(at("1 03:00"))));

    story.mark("2 05:00", only("2 03:00"), true);
    assert_eq!((story.alerts(), story.job.health.failing_since), (vec![Failing, Recovered], None));
}

#[test]
fn a_mark_begins_the_delay_of_an_after_job_again() {
    let mut story = Story::new(after_an_hour(), defaults);
    story.mark("1 01:30", only("1 01:00"), false);
    assert_eq!(story.alerts_at(["1 01:35"]), [vec![]]);
}

#[test]
fn a_summary_needs_no_recovery() {
    let mut story = failed();
    let (_, until) = story.take(7, None, true);
    story.sent(7, until);
    story.run("2 03:00");

    assert_eq!(story.take(8, None, false).0, []);
}

#[test]
fn a_route_that_was_down_gets_the_last_failure_and_the_latest_alerts() {
    let mut story = failed();
    story.run("2 03:00");
    for day in 3..=5 {
        story.watch(&format!("{day} 12:00"));
        story.run(&format!("{day} 12:00"));
    }
    assert_eq!(story.take(7, None, false).0, [Failing, Recovered, Overdue, Recovered]);
}

#[test]
fn a_stalled_sender_makes_the_latest_alert_repeat() {
    let mut story = failed();
    story.take(7, None, false);
    story.run("2 03:00");
    assert_eq!(story.take(8, Some(7), false), (vec![Failing, Recovered], 2));

    story.sent(8, 2);
    story.sent(7, 1);
    assert_eq!(story.take(9, None, false).0, [Recovered]);
}

#[test]
fn a_new_route_gets_a_problem_that_lasts_and_none_that_is_over() {
    let mut story = failed();
    let take = |route: &str| Event::Take {
        route: route.into(),
        sender: SenderId(7),
        stalled: None,
        in_summary: false,
    };
    assert!(
        matches!(story.send("1 04:00", &take("mail")), Reply::Alerts(Some(batch)) if batch.alerts.len() == 1)
    );

    story.run("2 03:00");
    assert_eq!(story.send("2 04:00", &take("callback")), Reply::Alerts(None));
}

#[test]
fn a_missed_run_stays_late_after_its_repair_has_failed() {
    let mut story = Story::nightly(|options| options.missed = Missed::Skip);
    story.take_over("1 03:30").watch("1 03:30");
    story.ask("1 04:00", repair(at("1 03:00")));
    assert_eq!(story.fail("1 04:00"), Some(at("1 03:00")));

    let problem = story.job.problem(at("1 05:00"), story.ended(true));
    assert_eq!(problem.map(|problem| (problem.kind, problem.scheduled)), Some((Overdue, at("1 03:00"))));
    assert_eq!(story.alerts_at(["1 05:00"]), [vec![Overdue, Failing]], "it is not reported again");
}
