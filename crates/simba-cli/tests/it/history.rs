//! `simba history`, `mark-done`, `cron --plan`, `pause`, `resume` and `retire`.

use serde_json::Value;

use crate::sandbox::{CliSandbox, LONG_LEASE, OFTEN, until};

fn last_run(sandbox: &CliSandbox, outcome: &str) -> Value {
    let newest = || sandbox.run(&["history", "job", "--json"]).json()["runs"][0].clone();
    until(outcome, || Some(newest()).filter(|run| run["outcome"] == outcome))
}

#[test]
fn the_history_has_standard_error_only_with_the_flag() {
    let sandbox = CliSandbox::new();
    let trigger = |flags: &[&str], line: &str| {
        let every = ["every", "job", "--cron", "0 3 1 1 *", LONG_LEASE, OFTEN, "-c", line];
        let host = sandbox.spawn(&[&every[..], flags].concat());
        sandbox.until_held("job");
        sandbox.run(&["trigger", "job", "--wait", "--timeout", "60s"]);
        host.end().err
    };
    let fails = r"printf 'secret\033[2J\n' >&2; exit 3";
    trigger(&[], fails);
    let run = last_run(&sandbox, "failed");
    assert_eq!(
        (&run["exit_code"], &run["manual"], &run["stderr"]),
        (&3.into(), &true.into(), &Value::Null),
        "{run}"
    );

    assert_eq!((&run["kind"], &run["by"]), (&"trigger".into(), &run["node"]), "{run}");

    assert!(trigger(&["--history-stderr"], fails).contains("secret"), "the output is passed on");
    assert_eq!(last_run(&sandbox, "failed")["stderr"], "secret\u{1b}[2J");
    let table = sandbox.run(&["history", "job"]).out;
    assert!(
        table.contains("failed, code 3 (triggered manually); requested by ") && table.contains("  secret\n"),
        "{table}"
    );

    trigger(&["--history-stderr"], "echo 'no https://app:pw@rates.example/v1?key=k' >&2; exit 3");
    assert_eq!(last_run(&sandbox, "failed")["stderr"], "no https://***@rates.example/v1?***");

    trigger(&["--max-run", "50ms"], "exec sleep 600");
    last_run(&sandbox, "timed_out");
}

#[test]
fn a_job_is_paused_resumed_and_retired() {
    let sandbox = CliSandbox::new();
    let line = format!("echo $SIMBA_RUN_ID >> {}", sandbox.path("log").display());
    let every = || sandbox.spawn(&["every", "job", "--every", "100ms", LONG_LEASE, OFTEN, "-c", &line]);
    let host = every();
    sandbox.until_there("log");
    assert_eq!(sandbox.run(&["pause", "jbo"]).code, Some(64));
    let paused = sandbox.run(&["pause", "job", "--for", "2h", "--reason", "migration", "--json"]);
    assert_eq!(paused.json()["ignored_by"], Value::Array(Vec::new()), "{paused:?}");
    assert_eq!(sandbox.run(&["retire", "job"]).code, Some(75));
    assert!(sandbox.run(&["run", "job", "--", "true"]).err.contains("simba trigger job"));
    host.end();

    let before = sandbox.read("log").lines().count();
    let host = every();
    assert_eq!(sandbox.run(&["trigger", "job", "--wait", "--timeout", "60s"]).code, Some(0));
    assert_eq!(sandbox.read("log").lines().count(), before + 1, "only the manual run");
    assert_eq!(sandbox.run(&["pause", "job", "--reason", "audit"]).code, Some(0));
    let resumed = sandbox.run(&["resume", "job"]);
    assert_eq!(resumed.out, "job: resumed\n");
    assert!(resumed.err.contains("migration") && resumed.err.contains("audit"), "{resumed:?}");
    assert_eq!(sandbox.run(&["resume", "job"]).err, "", "nothing is left to lift");
    until("the next run", || (sandbox.read("log").lines().count() > before + 1).then_some(()));
    host.end();

    assert_eq!(sandbox.run(&["retire", "job"]).code, Some(0));
    assert_eq!(sandbox.run(&["jobs", "--json"]).json()["jobs"], Value::Array(Vec::new()));
}

#[test]
fn a_plan_and_the_owed_times_follow_a_time_that_is_marked_as_done() {
    let sandbox = CliSandbox::new();
    let file = sandbox.path("jobs.toml");
    let file = file.to_str().unwrap();
    let jobs = |when: &str| {
        let text = format!("[jobs.job]\n{when}\nmissed = \"last=1000\"\ncommand = \"true\"\n");
        std::fs::write(file, text).unwrap();
    };
    let plan = || sandbox.run(&["cron", "--plan", file, "--json"]).json()["jobs"][0].clone();
    let owed = || sandbox.run(&["history", "job", "--owed", "--json"]).json()["owed"].clone();

    jobs("every = \"1s\"");
    assert_eq!(sandbox.run(&["run", "other", "--", "true"]).code, Some(0));
    assert_eq!(plan()["change"], "new");

    let host = sandbox.spawn(&["cron", file, LONG_LEASE, OFTEN]);
    sandbox.until_held("job");
    last_run(&sandbox, "succeeded");
    host.end();

    let first = until("an owed time", || owed().get(0).cloned());
    assert_eq!((&first["outcome"], &first["final"]), (&"due".into(), &false.into()));
    assert_eq!(plan()["change"], "unchanged");
    assert_eq!(plan()["runs_now"][0]["scheduled"], first["scheduled"]);

    let mark =
        |time: &str| sandbox.run(&["mark-done", "job", "--at", time, "--reason", "paid by phone", "--json"]);
    assert_eq!(mark("2999-01-01T00:00:00Z").code, Some(64));
    assert_eq!(mark(first["scheduled"].as_str().unwrap()).json()["was_owed"], true);

    assert_ne!(owed()[0]["scheduled"], first["scheduled"]);
    assert_ne!(plan()["runs_now"][0]["scheduled"], first["scheduled"]);
    assert!(sandbox.run(&["history", "job"]).out.contains("paid by phone"));

    // If the last run was slow, the stop has handed over a waiting one, which would survive the edit.
    for run in owed().as_array().unwrap() {
        assert_eq!(mark(run["scheduled"].as_str().unwrap()).code, Some(0));
    }

    jobs("cron = \"0 3 1 1 *\"");
    assert_eq!((&plan()["change"], &plan()["runs_now"]), (&"changed".into(), &Value::Array(Vec::new())));
    assert_eq!(plan()["changes"].as_array().unwrap().len(), 1);
    assert!(
        sandbox.run(&["cron", "--plan", file]).out.contains("job: changes schedule from \"every 1s\" to")
    );
}

#[test]
fn a_time_that_a_trigger_has_cleared_is_still_shown_with_its_latest_attempt() {
    let sandbox = CliSandbox::new();
    let fixed = sandbox.path("fixed");
    let command = format!("test -e {}", fixed.display());
    let host = sandbox.spawn(&["every", "job", "--every", "2s", LONG_LEASE, OFTEN, "-c", &command]);
    sandbox.until_held("job");
    last_run(&sandbox, "failed");

    let list = || sandbox.run(&["history", "job", "--owed", "--json"]).json();
    let time = list()["owed"][0]["scheduled"].clone();
    assert_eq!(sandbox.run(&["trigger", "job", "--at", time.as_str().unwrap(), "--wait"]).code, Some(1));

    std::fs::write(fixed, "").unwrap();
    assert_eq!(sandbox.run(&["trigger", "job", "--wait"]).code, Some(0));
    let cleared = until("a cleared time", || list()["cleared"].get(0).cloned());
    host.end();

    assert_eq!((&cleared["scheduled"], &cleared["manual"]), (&time, &true.into()));
    assert_ne!(list()["owed"][0]["scheduled"], time);
    assert_eq!(list()["cut"], false);
    let table = sandbox.run(&["history", "job", "--owed"]).out;
    assert!(table.contains("failed (repair)  cleared by a manual run"), "{table}");
}

#[test]
fn an_old_failure_whose_repair_has_left_the_history_says_that_it_is_not_owed() {
    let sandbox = CliSandbox::new();
    let flags =
        ["--every=1s", "--missed=last=100", LONG_LEASE, OFTEN, "-c", "test -e failed || ! touch failed"];
    let host = sandbox.spawn(&[&["every", "job"][..], &flags].concat());
    sandbox.until_held("job");
    let time = until("the failure", || {
        let owed = sandbox.run(&["jobs", "--owed", "--json"]).json()["jobs"][0]["owed"][0].clone();
        (owed["final"] == true).then(|| owed["scheduled"].as_str().unwrap().to_owned())
    });
    assert_eq!(sandbox.run(&["mark-done", "job", "--at", &time, "--reason=paid"]).code, Some(0));

    let table = until("twenty later runs", || {
        Some(sandbox.run(&["history", "job"]).out).filter(|table| !table.contains("paid"))
    });
    host.end();
    assert!(table.trim_end().ends_with("failed, code 1; no longer owed"), "{table}");
}

#[test]
fn the_owed_times_and_the_plan_agree_on_what_is_skipped() {
    let sandbox = CliSandbox::new();
    let file = sandbox.path("jobs.toml");
    let file = file.to_str().unwrap();
    std::fs::write(file, "[jobs.job]\nevery = \"1s\"\ncommand = \"true\"\n").unwrap();

    let host = sandbox.spawn(&["cron", file, LONG_LEASE, OFTEN]);
    sandbox.until_held("job");
    last_run(&sandbox, "succeeded");
    host.end();

    let due = until("three times that are due", || {
        let mut owed =
            sandbox.run(&["history", "job", "--owed", "--json"]).json()["owed"].as_array()?.clone();
        owed.retain(|time| time["outcome"] == "due");
        (owed.len() >= 3).then_some(owed)
    });
    let (latest, earlier) = due.split_last().unwrap();
    assert!(
        earlier.iter().all(|time| time["passed_over"] == true) && latest["passed_over"] == false,
        "{due:?}"
    );

    let plan = sandbox.run(&["cron", "--plan", file, "--json"]).json();
    let skipped = plan["jobs"][0]["skipped"].as_array().unwrap().last().unwrap();
    assert!(skipped["scheduled_ms"].as_u64() <= due[0]["scheduled_ms"].as_u64(), "{plan}");
    assert!(skipped["until_ms"].as_u64() >= earlier.last().unwrap()["scheduled_ms"].as_u64(), "{plan}");
}

#[test]
fn retire_and_the_plan_say_that_a_job_would_return_paused() {
    let sandbox = CliSandbox::new();
    let file = sandbox.path("jobs.toml");
    let file = file.to_str().unwrap();
    std::fs::write(file, "[jobs.job]\nevery = \"1s\"\ncommand = \"true\"\n").unwrap();

    let host = sandbox.spawn(&["cron", file, LONG_LEASE, OFTEN]);
    sandbox.until_held("job");
    last_run(&sandbox, "succeeded");
    assert_eq!(sandbox.run(&["pause", "job"]).code, Some(0));
    host.end();

    let retired = sandbox.run(&["retire", "job"]);
    assert!(retired.code == Some(0) && retired.err.contains("simba resume job"), "{retired:?}");

    let plan = &sandbox.run(&["cron", "--plan", file, "--json"]).json()["jobs"][0];
    assert!(plan["change"] == "new" && plan["paused"] == true && plan["next"].is_null(), "{plan}");
}
