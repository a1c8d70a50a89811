//! `simba jobs --check`, and the lines of `simba jobs --owed`.

use std::fs;

use crate::stage::{LONG_LEASE, OFTEN, Running, Stage, until};

/// Starts a job whose first, second, third and fifth runs fail, and waits for its seventh.
fn start(stage: &Stage, name: &str, flags: &[&str]) -> Running {
    let line = format!("echo $SIMBA_SCHEDULED_AT >>{name}; case $(wc -l <{name}) in 1|2|3|5) exit 3; esac");
    let args = ["every", name, "--every=1s", "--missed=last=100", LONG_LEASE, OFTEN, "-c", &line];
    stage.spawn(&[&args, flags].concat()).until("seven runs", || stage.read(name).lines().count() >= 7)
}

#[track_caller]
fn fails(stage: &Stage, args: &[&str], why: &str) {
    let ran = stage.run(&[&["jobs", "--check"], args].concat());
    assert!(ran.code == Some(1) && ran.err.contains(why), "{ran:?}");
}

#[test]
fn consecutive_owed_runs_share_a_line_and_fail_the_check_until_they_are_marked() {
    let stage = Stage::new();
    let payroll = start(&stage, "payroll", &[]);
    let times: Vec<_> = stage.read("payroll").lines().map(String::from).collect();

    let table = stage.run(&["jobs", "--owed"]).out;
    let lines: Vec<_> = table.lines().filter(|line| line.contains("failed")).collect();
    assert_eq!(lines.len(), 2, "{table}");
    assert!(lines[0].contains(&format!("{} to {}  failed, 3 runs", times[0], times[2])), "{table}");
    assert!(lines[1].contains(&times[4]), "{table}");
    for args in [&["history", "payroll", "--owed"][..], &["jobs", "--owed", "--check", "--json"]] {
        assert_eq!(stage.run(args).out.matches("failed").count(), 4, "{args:?}");
    }

    assert_eq!(stage.run(&["jobs", "--check"]).code, Some(0));
    fails(&stage, &["--owed"], "has 4 runs");
    for time in [0, 1, 2, 4].map(|index| &times[index]) {
        fails(&stage, &["--owed"], "to repair or mark");
        assert_eq!(stage.run(&["mark-done", "payroll", "--at", time, "--reason=paid"]).code, Some(0));
    }
    assert_eq!(stage.run(&["jobs", "--check", "--owed"]).code, Some(0));
    payroll.end();
}

#[test]
fn with_latest_only_the_same_failures_pass_the_check() {
    let stage = Stage::new();
    let poller = start(&stage, "poller", &["--latest-only"]);
    until("a check that passes", || {
        (stage.run(&["jobs", "--check", "--owed"]).code == Some(0)).then_some(())
    });
    poller.end();
}

#[test]
fn a_failure_no_leader_an_unreadable_history_and_no_job_each_fail_the_check() {
    let stage = Stage::new();
    let host =
        stage.spawn(&["every", "job", "--cron=0 3 29 2 *", LONG_LEASE, OFTEN, "-c", "test ! -e broken"]);
    stage.until_held("job");
    let trigger = || stage.run(&["trigger", "job", "--wait", "--timeout=60s"]).code;

    assert_eq!(trigger(), Some(0));
    let passed = stage.run(&["jobs", "--check", "--owed"]);
    assert_eq!((passed.code, passed.out + &passed.err), (Some(0), String::new()));
    fails(&stage, &["jbo"], "no job's name starts with \"jbo\"");

    fs::write(stage.path("broken"), "").unwrap();
    assert_eq!(trigger(), Some(1));
    until("the failure", || stage.run(&["jobs"]).out.contains("failing").then_some(()));
    fails(&stage, &[], "is failing");

    host.end();
    fails(&stage, &[], "has no leader");

    assert_eq!(stage.run(&["pause", "job"]).code, Some(0));
    assert_eq!(stage.run(&["jobs", "--check"]).code, Some(0));
    let file = stage.open_database();
    assert_eq!(file.execute("update simba_record set content = 'edited' where kind = 'history'", []), Ok(1));
    fails(&stage, &[], "unreadable");
}

#[test]
fn an_overdue_job_fails_the_check() {
    let stage = Stage::new();
    let flags = ["--every=1s", "--overdue-after=1s", "--lock=db", LONG_LEASE, OFTEN, "--", "true"];
    let holder = stage.spawn(&["run", "db", LONG_LEASE, "--", "sleep", "600"]);
    stage.until_held("db");

    let host = stage.spawn(&[&["every", "job"][..], &flags].concat());
    until("the lateness", || stage.run(&["jobs"]).out.contains("overdue").then_some(()));
    fails(&stage, &[], "is overdue");
    host.end();
    holder.end();
}

#[test]
fn the_list_counts_the_runs_of_a_backlog_that_will_start() {
    let stage = Stage::new();
    for (name, missed) in [("payouts", "--missed=last=3"), ("poller", "--missed=skip")] {
        let host = stage.spawn(&["every", name, "--every=1s", missed, LONG_LEASE, OFTEN, "--", "true"]);
        until("a run", || stage.run(&["history", name]).out.contains("succeeded").then_some(()));
        host.end();
    }
    until("a backlog", || {
        (stage.run(&["history", "poller", "--owed"]).out.matches("due").count() > 4).then_some(())
    });

    let [payouts, poller] = ["payouts", "poller"].map(|name| stage.run(&["jobs", name]).out);
    assert!(payouts.contains("3 runs waiting"), "{payouts}");
    assert!(!poller.contains("runs waiting"), "{poller}");
}
