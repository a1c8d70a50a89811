//! `simba jobs --check`, and the lines of `simba jobs --owed`.

use std::fs;

use crate::sandbox::{CliSandbox, LONG_LEASE, OFTEN, Running, until};

/// Starts a job whose first, second, third and fifth runs fail, and waits for its seventh.
fn start(sandbox: &CliSandbox, name: &str, flags: &[&str]) -> Running {
    let line = format!("echo $SIMBA_SCHEDULED_AT >>{name}; case $(wc -l <{name}) in 1|2|3|5) exit 3; esac");
    let args = ["every", name, "--every=1s", "--missed=last=100", LONG_LEASE, OFTEN, "-c", &line];
    sandbox.spawn(&[&args, flags].concat()).until("seven runs", || sandbox.read(name).lines().count() >= 7)
}

#[track_caller]
fn fails(sandbox: &CliSandbox, args: &[&str], why: &str) {
    let ran = sandbox.run(&[&["jobs", "--check"], args].concat());
    assert!(ran.code == Some(1) && ran.err.contains(why), "{ran:?}");
}

#[test]
fn consecutive_owed_runs_share_a_line_and_fail_the_check_until_they_are_marked() {
    let sandbox = CliSandbox::new();
    let payroll = start(&sandbox, "payroll", &[]);
    let times: Vec<_> = sandbox.read("payroll").lines().map(String::from).collect();

    let table = sandbox.run(&["jobs", "--owed"]).out;
    let lines: Vec<_> = table.lines().filter(|line| line.contains("failed")).collect();
    assert_eq!(lines.len(), 2, "{table}");
    assert!(lines[0].contains(&format!("{} to {}  failed, 3 runs", times[0], times[2])), "{table}");
    assert!(lines[1].contains(&times[4]), "{table}");
    for args in [&["history", "payroll", "--owed"][..], &["jobs", "--owed", "--check", "--json"]] {
        assert_eq!(sandbox.run(args).out.matches("failed").count(), 4, "{args:?}");
    }

    assert_eq!(sandbox.run(&["jobs", "--check"]).code, Some(0));
    fails(&sandbox, &["--owed"], "has 4 runs");
    for time in [0, 1, 2, 4].map(|index| &times[index]) {
        fails(&sandbox, &["--owed"], "to repair or mark");
        assert_eq!(sandbox.run(&["mark-done", "payroll", "--at", time, "--reason=paid"]).code, Some(0));
    }
    assert_eq!(sandbox.run(&["jobs", "--check", "--owed"]).code, Some(0));
    payroll.end();
}

#[test]
fn with_latest_only_the_same_failures_pass_the_check() {
    let sandbox = CliSandbox::new();
    let poller = start(&sandbox, "poller", &["--latest-only"]);
    until("a check that passes", || {
        (sandbox.run(&["jobs", "--check", "--owed"]).code == Some(0)).then_some(())
    });
    poller.end();
}

#[test]
fn a_failure_no_leader_an_unreadable_record_and_no_job_each_fail_the_check() {
    let sandbox = CliSandbox::new();
    assert_eq!(sandbox.run(&["schema", "apply", "--yes"]).code, Some(0));
    fails(&sandbox, &[], "the store has no job");

    let host =
        sandbox.spawn(&["every", "job", "--cron=0 3 29 2 *", LONG_LEASE, OFTEN, "-c", "test ! -e broken"]);
    sandbox.until_held("job");
    let trigger = || sandbox.run(&["trigger", "job", "--wait", "--timeout=60s"]).code;

    assert_eq!(trigger(), Some(0));
    let passed = sandbox.run(&["jobs", "--check", "--owed"]);
    assert_eq!((passed.code, passed.out + &passed.err), (Some(0), String::new()));
    fails(&sandbox, &["jbo"], "no job's name starts with \"jbo\"");

    fs::write(sandbox.path("broken"), "").unwrap();
    assert_eq!(trigger(), Some(1));
    until("the failure", || sandbox.run(&["jobs"]).out.contains("failing").then_some(()));
    fails(&sandbox, &[], "is failing");

    host.end();
    fails(&sandbox, &[], "has no leader");

    assert_eq!(sandbox.run(&["pause", "job"]).code, Some(0));
    assert_eq!(sandbox.run(&["jobs", "--check"]).code, Some(0));
    let file = sandbox.open_database();
    assert_eq!(file.execute("update simba_record set content = 'edited' where kind = 'job'", []), Ok(1));
    fails(&sandbox, &[], "cannot read the record of the job \"job\": it is damaged");
    assert_eq!(sandbox.run(&["history", "job"]).code, Some(69));
}

#[test]
fn a_replaced_record_fails_the_check_until_it_is_marked_and_no_view_prints_its_copy() {
    let sandbox = CliSandbox::new();
    let start = || sandbox.spawn(&["every", "job", "--cron=0 3 29 2 *", LONG_LEASE, OFTEN, "--", "true"]);
    let owed = || sandbox.run(&["history", "job", "--owed", "--json"]);
    start().until("the plan", || owed().code == Some(0)).end();

    // It fits into no single record.
    let damaged = format!("s3cret\0{}", "é".repeat(9_000));
    let file = sandbox.open_database();
    let edit = "update simba_record set content = '1 ' || ?1 where kind = 'job'";
    assert_eq!(file.execute(edit, [&damaged]), Ok(1));
    let host = start().until("the new history", || owed().code == Some(0));

    let copy =
        "select group_concat(substr(content, 3), '' order by name) from simba_record where kind = 'damaged'";
    assert_eq!(file.query_row(copy, [], |row| row.get(0)), Ok(damaged.replace('\0', "\\0")));
    for view in [&["jobs"][..], &["jobs", "--owed"], &["history", "job"], &["status", "--all"], &["doctor"]] {
        for ran in [sandbox.run(view), sandbox.run(&[view, &["--json"]].concat())] {
            assert!(!(ran.out + &ran.err).contains("s3cret"), "{view:?}");
        }
    }

    assert_eq!(sandbox.run(&["trigger", "job", "--wait", "--timeout=60s"]).code, Some(0));
    fails(&sandbox, &[], "its record was unreadable");
    fails(&sandbox, &["--owed"], "its record was unreadable");

    let cut = owed().json()["cut_until"].as_str().unwrap().to_owned();
    assert_eq!(sandbox.run(&["mark-done", "job", "--until", &cut, "--reason=paid", "--yes"]).code, Some(0));
    assert_eq!(sandbox.run(&["jobs", "--check", "--owed"]).code, Some(0));
    host.end();
}

#[test]
fn an_overdue_job_fails_the_check() {
    let sandbox = CliSandbox::new();
    let flags = ["--every=1s", "--overdue-after=1s", "--lock=db", LONG_LEASE, OFTEN, "--", "true"];
    let holder = sandbox.spawn(&["run", "db", LONG_LEASE, "--", "sleep", "600"]);
    sandbox.until_held("db");

    let host = sandbox.spawn(&[&["every", "job"][..], &flags].concat());
    until("the lateness", || sandbox.run(&["jobs"]).out.contains("overdue").then_some(()));
    fails(&sandbox, &[], "is overdue");
    host.end();
    holder.end();
}

#[test]
fn the_list_counts_the_runs_of_a_backlog_that_will_start() {
    let sandbox = CliSandbox::new();
    for (name, missed) in [("payouts", "--missed=last=3"), ("poller", "--missed=skip")] {
        let host = sandbox.spawn(&["every", name, "--every=1s", missed, LONG_LEASE, OFTEN, "--", "true"]);
        until("a run", || sandbox.run(&["history", name]).out.contains("succeeded").then_some(()));
        host.end();
    }
    until("a backlog", || {
        (sandbox.run(&["history", "poller", "--owed"]).out.matches("due").count() > 4).then_some(())
    });

    let [payouts, poller] = ["payouts", "poller"].map(|name| sandbox.run(&["jobs", name]).out);
    assert!(payouts.contains("3 runs waiting"), "{payouts}");
    assert!(!poller.contains("runs waiting"), "{poller}");
}
