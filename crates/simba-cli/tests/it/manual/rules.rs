//! The examples in the pages on schedules, repairs and alerts. Each test sets up what a section describes.

use rustix::process::Signal;

use super::{pages::blocks_of, transcript::Transcript};
use crate::sandbox::{OFTEN, SHORT_LEASE};

const SCHEDULES: &str = "docs/reference/schedules.md";
const ALERTS: &str = "docs/reference/alerts.md";
const GUIDE: &str = "docs/guides/schedules.md";
const ALERTS_GUIDE: &str = "docs/guides/job-alerts.md";
const REPAIRS: &str = "docs/guides/repairs.md";
pub(super) const PAGES: [&str; 3] = [SCHEDULES, ALERTS, REPAIRS];

/// `prefix.rs` and `skipped.rs` run these sections.
const MANY_JOBS: [&str; 2] = ["Repair many jobs", "Pause them meanwhile"];

/// A command that never finishes on the first host.
const STUCK: &str = "touch started; [ $SIMBA_NODE = web-2 ] || exec sleep 600";

#[test]
fn each_section_with_commands_has_a_test() {
    for block in PAGES.into_iter().flat_map(blocks_of).filter(|block| !block.script().is_empty()) {
        let is_here = include_str!("rules.rs").contains(&format!("{:?}", block.section));
        assert!(MANY_JOBS.contains(&block.section.as_str()) || is_here, "{block}: add a test");
    }
}

#[test]
fn the_commands_without_a_store_print_what_the_page_shows() {
    let page = Transcript::of(SCHEDULES);
    page.check("A host that cannot run the job");
    page.turn_to(GUIDE).check("Choose the schedule");
}

#[test]
fn one_night_ends_as_the_pages_show() {
    for (page, section) in [
        (GUIDE, "Run history"),
        (GUIDE, "Retry a run that fails or hangs"),
        (ALERTS_GUIDE, "When alerts fail"),
    ] {
        let page = Transcript::of(page).after_downtime(1);
        let leader = page.start(section, "web-1");
        page.check(section);
        leader.end();
    }
}

#[test]
fn missed_nights_are_listed_repaired_and_marked() {
    let page = Transcript::of(GUIDE).after_downtime(4);
    let leader = page.start("Missed runs", "web-1");
    page.check("Missed runs");

    let page = page.turn_to(REPAIRS);
    for section in ["Owed runs", "Repair a run", "Mark a run as done"] {
        page.check(section);
    }
    let missed = || page.sandbox.run(&["history", "billing", "--owed"]).out.matches("missed").count();
    assert_eq!(missed(), 1);

    page.check("Repair many runs");
    assert_eq!(missed(), 0);
    page.check("Backfill a past date");
    leader.end();
}

#[test]
fn an_operator_edits_triggers_pauses_and_moves_a_job() {
    let page = Transcript::of(GUIDE).after_downtime(1);
    let leader = page.start("Missed runs", "web-1");
    let page = page.turn_to(SCHEDULES);
    page.check("Changing a job");

    let page = page.turn_to(GUIDE);
    page.check("Run it now");
    page.check("Pause and retire a job");

    let page = page.turn_to(SCHEDULES);
    page.check("Handovers");
    leader.end();
}

#[test]
fn the_next_leader_restarts_an_interrupted_run() {
    let page = Transcript::of(GUIDE).after_downtime(1).with_command(STUCK);
    let first = page.start("Interrupted runs", "web-1");
    page.sandbox.until_there("started");
    first.signal(Signal::TERM);
    first.until_it_says("to finish");
    first.signal(Signal::HUP);
    first.wait();

    let second = page.start("Interrupted runs", "web-2");
    page.check("Interrupted runs");
    second.end();
}

#[test]
fn a_run_in_progress_is_cancelled() {
    let page = Transcript::of(GUIDE).after_downtime(1).with_command(STUCK);
    let leader = page.start("Missed runs", "web-1");
    page.sandbox.until_there("started");
    page.check("Cancel a run");
    leader.end();
}

#[test]
fn lost_days_alert_and_fail_the_check() {
    let page = Transcript::of(ALERTS).after_downtime(4);
    let leader = page.start("Missed days", "web-1");
    page.check("Missed days");

    let checked = page.sandbox.run(&["jobs", "billing", "--check", "--owed"]);
    assert_eq!(checked.code, Some(1), "{checked:?}");
    assert!(
        checked.out.contains("missed, 3 runs") && checked.err.contains("3 runs to repair"),
        "{checked:?}"
    );
    leader.end();
}

#[test]
fn each_team_gets_one_alert_about_the_node() {
    let page = Transcript::of(ALERTS);
    page.check("Routes");

    let node = page.sandbox.spawn(&["cron", "jobs.toml", SHORT_LEASE, OFTEN]);
    page.sandbox.until_held("billing");
    let blocker = page.sandbox.open_database();
    blocker.execute_batch("pragma busy_timeout = 60000; begin exclusive").unwrap();
    page.check("Alerts about a node");

    drop(blocker);
    node.end();
}
