//! `simba jobs`, `simba trigger` and `simba health`, and hosts with different patterns.

use serde_json::Value;

use crate::sandbox::{CliSandbox, LONG_LEASE, NO_GRACE, OFTEN, until};

/// The only job of the sandbox.
fn job(sandbox: &CliSandbox) -> Value {
    sandbox.run(&["jobs", "--json"]).json()["jobs"][0].clone()
}

#[test]
fn a_job_can_be_triggered_manually_and_its_result_is_shown() {
    let sandbox = CliSandbox::new();
    assert_eq!(sandbox.run(&["health"]).code, Some(1), "nothing runs here");

    let line = format!("echo manual: $SIMBA_BY_HAND >> {}; exit 3", sandbox.path("log").display());
    let args =
        ["every", "job", "--cron", "0 3 1 1 *", LONG_LEASE, OFTEN, "--log-format", "json", "-c", &line];
    let host = sandbox.spawn(&args);
    sandbox.until_held("job");
    let triggered = sandbox.run(&["trigger", "job", "--wait", "--timeout", "60s"]);
    assert_eq!(triggered.code, Some(3), "the command's own code");
    assert!(triggered.err.contains("\"job\" failed with code 3"), "{triggered:?}");
    assert_eq!(sandbox.read("log"), "manual: 1\n");

    let job = job(&sandbox);
    assert_eq!(job["pattern"], "0 3 1 1 * in UTC", "{job}");
    assert_eq!((&job["last"]["result"], &job["last"]["exit_code"]), (&"failed".into(), &3.into()), "{job}");
    assert!(job["next"].as_str().is_some_and(|next| next.ends_with("-01-01T03:00:00Z")), "{job}");
    assert_eq!(job["leader"]["pid"], host.pid(), "{job}");
    let table = sandbox.run(&["jobs"]).out;
    assert!(table.contains("failed, code 3, manual"), "{table}");
    let status = sandbox.run(&["status", "--json"]).json();
    assert_eq!(status["leases"].as_array().map(Vec::len), Some(1), "{status}");

    let health = sandbox.run(&["health", "job", "--json"]);
    assert_eq!(
        (health.code, &health.json()["processes"][0]["state"]),
        (Some(0), &"leading".into()),
        "{health:?}"
    );
    assert_eq!(sandbox.run(&["health", "other"]).code, Some(1));

    let log = host.end().err;
    let messages = log.lines().map(|line| serde_json::from_str::<Value>(line).expect("JSON"));
    let failed = messages
        .filter(|message| message["level"] == "warning" && message["job"].is_string())
        .collect::<Vec<_>>();
    let [failed] = failed.as_slice() else { panic!("{log}") };
    assert_eq!((&failed["job"], &failed["exit_code"]), (&"job".into(), &3.into()), "{failed}");
    assert!(failed["duration_ms"].is_u64() && failed["time"].is_string(), "{failed}");
}

#[test]
fn hosts_with_different_patterns_are_named() {
    let sandbox = CliSandbox::new();
    let every = |node, period| {
        sandbox.spawn(&["every", "job", "--every", period, "--node", node, LONG_LEASE, OFTEN, "--", "true"])
    };
    let old = every("old", "30d");
    sandbox.until_held("job");

    let new = every("new", "1h");
    new.until_it_says("\"every 1h\" has no effect until this process leads");
    assert!(new.err().contains("the leader, old"), "{}", new.err());

    let other = until("the other pattern", || job(&sandbox)["other_patterns"].get(0).cloned());
    assert_eq!((&other["pattern"], &other["owner"]["node"]), (&"every 1h".into(), &"new".into()), "{other}");
    assert!(sandbox.run(&["jobs"]).err.contains("stands by with a different schedule"));
    assert_eq!(sandbox.run(&["health"]).code, Some(0), "one that stands by is healthy");
    let nodes = sandbox.run(&["nodes"]).out;
    assert!(nodes.contains("old/") && nodes.contains("new/"), "{nodes}");

    old.end();
    until("the new pattern", || (job(&sandbox)["pattern"] == "every 1h").then_some(()));
    new.end();

    let none = sandbox.run(&["trigger", "jbo"]);
    assert_eq!((none.code, none.err.contains("no process has ever led")), (Some(75), true), "{}", none.err);
    for none in [none, sandbox.run(&["history", "jbo"])] {
        let store = format!("the store is sqlite:{}", sandbox.directory().display());
        assert!(none.err.contains(&store), "{none:?}");
    }
    let none = sandbox.run(&["trigger", "job", "--timeout", "1s"]);
    assert_eq!((none.code, none.err.contains("no process leads")), (Some(75), true), "{}", none.err);
}

#[test]
fn a_record_that_was_edited_manually_hides_no_job_and_can_be_retired() {
    let sandbox = CliSandbox::new();
    for name in ["broken", "sound"] {
        let host = sandbox.spawn(&["every", name, "--cron", "0 3 1 1 *", LONG_LEASE, OFTEN, "--", "true"]);
        sandbox.until_held(name);
        assert_eq!(sandbox.run(&["trigger", name, "--wait", "--timeout", "60s"]).code, Some(0));
        host.end();
    }

    let file = sandbox.open_database();
    let edit = |sql: &str| assert_eq!(file.execute(sql, []), Ok(1), "{sql}");
    let listed = || sandbox.run(&["jobs", "--json"]).json()["jobs"].as_array().map(Vec::len);

    for content in ["''", "'edited'", "x'ff'"] {
        edit(&format!("update simba_record set content = {content} where kind = 'job' and name = 'broken'"));
        assert_eq!(listed(), Some(2), "{content}");

        let one = sandbox.run(&["history", "broken", "--owed"]);
        assert_eq!(one.code, Some(69), "{one:?}");
        for ran in [one, sandbox.run(&["jobs", "--owed"])] {
            assert!(ran.err.contains("cannot tell") && !ran.err.contains("no owed run"), "{ran:?}");
        }
        let all = sandbox.run(&["jobs", "--owed", "--json"]).json();
        assert_eq!([&all["jobs"][0]["known"], &all["jobs"][1]["known"]], [false, true]);
    }

    let retired = sandbox.run(&["retire", "broken"]);
    assert_eq!(retired.code, Some(0), "{retired:?}");
    assert!(retired.err.contains("was unreadable"), "{retired:?}");
    assert_eq!(listed(), Some(1));
}

/// Leaves a job without a leader, and returns the scheduled time of a run that has failed.
fn failed_time(sandbox: &CliSandbox) -> String {
    let host = sandbox.spawn(&[
        "every",
        "job",
        "--every",
        "1s",
        LONG_LEASE,
        OFTEN,
        "-c",
        "echo $SIMBA_SCHEDULED_AT >>times; exit 3",
    ]);
    until("a later run", || (sandbox.read("times").lines().count() > 1).then_some(()));
    host.end();
    sandbox.read("times").lines().next().expect("a run").to_owned()
}

#[test]
fn a_mark_leaves_an_unreadable_record_to_the_next_leader() {
    let sandbox = CliSandbox::new();
    let time = failed_time(&sandbox);
    let cut = "update simba_record set content = substr(content, 1, length(content) - 1) where kind = 'job'";
    assert_eq!(sandbox.open_database().execute(cut, []), Ok(1));

    let marked = sandbox.run(&["mark-done", "job", "--at", &time, "--reason", "paid"]);
    assert!(marked.code == Some(69) && marked.err.contains("start a node with this job"), "{marked:?}");
    assert!(sandbox.run(&["jobs", "--check"]).err.contains("unreadable"));

    assert_eq!(sandbox.run(&["retire", "job"]).code, Some(0));
    let copies =
        "select count(*) from simba_record where kind = 'damaged' and content like '%\"exit_code\":3%'";
    assert_eq!(sandbox.open_database().query_row(copies, [], |row| row.get(0)), Ok(1));
}

#[test]
fn a_repair_that_did_not_finish_advises_the_repair_and_never_a_trigger() {
    let sandbox = CliSandbox::new();
    let time = failed_time(&sandbox);
    let repair = |timeout| ["repair", "job", "--at", time.as_str(), "--timeout", timeout];
    let unled = sandbox.run(&repair("1s"));

    // The new leader may first catch up on a time of the former schedule.
    let command = r#"[ "$SIMBA_BY_HAND" = 1 ] || exit 0; touch began; exec sleep 600"#;
    let host =
        sandbox.spawn(&["every", "job", "--cron", "0 3 1 1 *", LONG_LEASE, OFTEN, NO_GRACE, "-c", command]);
    let lost = sandbox.spawn(&repair("60s"));
    sandbox.until_there("began");
    host.end();

    for (ran, code) in [(unled, 75), (lost.wait(), 79)] {
        assert_eq!(ran.code, Some(code), "{ran:?}");
        assert!(ran.err.contains(&format!("simba repair job --at {time}")), "{ran:?}");
        assert!(!ran.err.contains("trigger"), "{ran:?}");
    }
}
