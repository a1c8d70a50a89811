//! What happens to a single run: it waits for a lock, is cancelled, or is for a past time.

use std::fs;

use crate::sandbox::{CliSandbox, LONG_LEASE, NO_GRACE, OFTEN, Running, until};

fn start(sandbox: &CliSandbox, flags: &[&str]) -> Running {
    let job = sandbox.spawn(&[&["every", "job", LONG_LEASE, OFTEN], flags].concat());
    sandbox.until_held("job");
    job
}

fn until_shown(sandbox: &CliSandbox, args: &[&str], part: &str) {
    until(part, || sandbox.run(args).out.contains(part).then_some(()));
}

#[test]
fn a_job_waits_for_simba_run_and_stops_when_its_lock_is_lost() {
    let sandbox = CliSandbox::new();
    let holder = sandbox.spawn(&["run", "db", LONG_LEASE, "-c", "until [ -e go ]; do sleep 0.05; done"]);
    sandbox.until_held("db");
    let job = start(&sandbox, &["--every=1s", "--lock=db", NO_GRACE, "-c", "touch ran; exec sleep 600"]);

    until_shown(&sandbox, &["jobs"], "waiting for the lock \"db\"");
    assert_eq!(sandbox.run(&["jobs", "--json"]).json()["jobs"][0]["waiting"]["lock"], "db");
    assert!(!sandbox.path("ran").exists());

    fs::write(sandbox.path("go"), "").unwrap();
    holder.wait();
    sandbox.until_there("ran");
    assert_eq!(sandbox.run(&["run", "db", "--", "true"]).code, Some(75));

    sandbox.force_release("db");
    until_shown(&sandbox, &["history", "job"], "interrupted");
    job.end();
}

#[test]
fn cancel_terminates_the_command_without_a_retry_or_a_hook() {
    let sandbox = CliSandbox::new();
    let command = "trap 'echo term >>ran; exit 0' TERM; echo start >>ran; while :; do sleep 0.05; done";
    let flags =
        ["--cron=@yearly", "--retries=3", "--retry-delay=1ms", "--on-failure=touch hook", "-c", command];
    let job = start(&sandbox, &flags);
    assert_eq!(sandbox.run(&["trigger", "job"]).code, Some(0));
    sandbox.until_there("ran");

    let other = sandbox.run(&["cancel", "job", "--at=2020-01-01T00:00:00Z"]);
    assert!(other.code == Some(1) && other.err.contains("for another scheduled time"), "{other:?}");

    let history = sandbox.run(&["history", "job", "--json"]).json();
    let at = history["runs"][0]["scheduled"].as_str().unwrap();
    let cancelled = sandbox.run(&["cancel", "job", "--at", at, "--json"]);
    assert_eq!(cancelled.code, Some(0), "{cancelled:?}");
    assert_eq!(cancelled.json()["outcome"], "cancelled");
    assert!(sandbox.run(&["history", "job"]).out.contains("cancelled by"));
    assert_eq!(sandbox.run(&["cancel", "job"]).code, Some(1));
    assert_eq!(sandbox.run(&["cancel", "other"]).code, Some(64));

    job.end();
    assert_eq!(sandbox.read("ran"), "start\nterm\n");
    assert!(!sandbox.path("hook").exists());
}

#[test]
fn a_run_that_is_cancelled_before_its_retry_shows_its_exit_code() {
    let sandbox = CliSandbox::new();
    let job = start(&sandbox, &["--cron=@yearly", "--retries=1", "--retry-delay=10m", "-c", "exit 3"]);
    assert_eq!(sandbox.run(&["trigger", "job"]).code, Some(0));
    until_shown(&sandbox, &["history", "job"], "waiting to retry");

    assert_eq!(sandbox.run(&["cancel", "job"]).code, Some(0));
    until_shown(&sandbox, &["history", "job"], "cancelled before its retry, code 3");
    job.end();
}

#[test]
fn a_command_does_not_wait_for_a_run_of_its_own_job() {
    let sandbox = CliSandbox::new();
    let command = format!("'{}' trigger job --timeout=1h 2>said", env!("CARGO_BIN_EXE_simba"));
    let job = start(&sandbox, &["--cron=@yearly", "--keep-url", "-c", &command]);

    assert_eq!(sandbox.run(&["trigger", "job", "--wait"]).code, Some(75));
    assert!(sandbox.read("said").contains("cannot trigger its own job"));
    job.end();
}

#[test]
fn a_run_for_a_past_time_gets_that_time() {
    let sandbox = CliSandbox::new();
    let job =
        start(&sandbox, &["--cron=@yearly", "-c", "echo $SIMBA_SCHEDULED_AT $SIMBA_RUN_ID >>ran; exit 7"]);
    let trigger = |time| sandbox.run(&["trigger", "job", "--wait", "--at", time]).code;

    assert_eq!(trigger("2020-01-01T01:00:00+01:00"), Some(7));
    for wrong in ["2999-01-01T00:00Z", "2020-01-01T00:00", "1960-01-01T00:00Z", "yesterday"] {
        assert_eq!(trigger(wrong), Some(64), "{wrong}");
    }

    job.end();
    assert_eq!(sandbox.read("ran"), "2020-01-01T00:00:00Z job@1577836800000\n");
}
