//! The examples in the rules of schedules and of alerts. Each test sets up what a section's text describes.

use simba::sqlite::rusqlite::Connection;

use super::{pages::blocks_of, transcript::Transcript};
use crate::stage::{LONG_LEASE, OFTEN, SHORT_LEASE};

const SCHEDULES: &str = "docs/reference/schedules.md";
const ALERTS: &str = "docs/reference/alerts.md";
pub(super) const PAGES: [&str; 2] = [SCHEDULES, ALERTS];

/// A command that never finishes on the first host.
const STUCK: &str = "touch started; [ $SIMBA_NODE = web-2 ] || exec sleep 600";

#[test]
fn each_section_with_commands_has_a_test() {
    for block in PAGES.into_iter().flat_map(blocks_of).filter(|block| !block.script().is_empty()) {
        assert!(include_str!("rules.rs").contains(&format!("{:?}", block.section)), "{block}: add a test");
    }
}

#[test]
fn the_commands_without_a_store_print_what_the_page_shows() {
    let page = Transcript::of(SCHEDULES);
    page.check("Cron expressions");
    page.check("Daylight saving time (DST)");
    page.check("A host that cannot run the job");
}

#[test]
fn one_night_ends_as_the_pages_show() {
    for (page, section) in [
        (SCHEDULES, "What the command gets"),
        (SCHEDULES, "Run history"),
        (SCHEDULES, "Retries"),
        (ALERTS, "The state of a job"),
        (ALERTS, "Late runs"),
        (ALERTS, "Delivery"),
    ] {
        let page = Transcript::of(page).after_downtime(1);
        let leader = page.start(section, "web-1");
        page.check(section);
        leader.end();
    }
}

#[test]
fn missed_nights_are_listed_repaired_and_marked() {
    let page = Transcript::of(SCHEDULES).after_downtime(4);
    let leader = page.start("Missed runs", "web-1");
    for section in ["Missed runs", "Owed runs", "Repairs", "Marks"] {
        page.check(section);
    }
    leader.end();
}

#[test]
fn an_operator_edits_triggers_pauses_and_moves_a_job() {
    let page = Transcript::of(SCHEDULES).after_downtime(1);
    let leader = page.start("Missed runs", "web-1");
    for section in ["Changing a job", "Manual runs", "Pauses", "Handovers"] {
        page.check(section);
    }
    leader.end();
}

#[test]
fn the_next_leader_restarts_an_interrupted_run() {
    let page = Transcript::of(SCHEDULES).after_downtime(1).with_command(STUCK);
    let first = page.start("Interrupted runs", "web-1");
    page.stage.until_there("started");
    first.end();

    let second = page.start("Interrupted runs", "web-2");
    page.check("Interrupted runs");
    second.end();
}

#[test]
fn a_run_waits_for_its_lock_and_is_cancelled() {
    let page = Transcript::of(SCHEDULES).after_downtime(1).with_command(STUCK);
    let holder = page.stage.spawn(&["run", "db", LONG_LEASE, "--", "sleep", "600"]);
    page.stage.until_held("db");
    let leader = page.start("Runs that wait", "web-1");
    page.check("Runs that wait");

    holder.end();
    page.stage.until_there("started");
    page.check("Cancelled runs");
    leader.end();
}

#[test]
fn new_hosts_are_not_ready() {
    let page = Transcript::of(SCHEDULES);
    let leader = page.start("Placement", "web-1");
    let standby = page.start("Placement", "web-2");
    page.check("Placement");
    standby.end();
    leader.end();
}

#[test]
fn lost_days_alert_and_fail_the_check() {
    let page = Transcript::of(ALERTS).after_downtime(4);
    let leader = page.start("Lost days", "web-1");
    page.check("Lost days");
    page.check("Checks from outside");
    leader.end();
}

#[test]
fn each_team_gets_one_alert_about_the_node() {
    let page = Transcript::of(ALERTS);
    page.check("Routes");

    let node = page.stage.spawn(&["cron", "jobs.toml", SHORT_LEASE, OFTEN]);
    page.stage.until_held("billing");
    let blocker = Connection::open(page.stage.path("simba.db")).unwrap();
    blocker.execute_batch("pragma busy_timeout = 60000; begin exclusive").unwrap();
    page.check("Alerts about a node");

    drop(blocker);
    node.end();
}
