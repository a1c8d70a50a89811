//! `--grace` of `simba every`, and the retries that it and `simba cron` do not wait for.

use std::fs;

use rustix::process::Signal;

use crate::sandbox::{CliSandbox, LONG_LEASE, OFTEN, Running, side_by_side};

/// Waits for the file `code`, and exits with that if its term is still valid.
const WORK: &str = concat!(
    "trap 'touch reloaded' USR1; touch started; until [ -s code ]; do sleep 0.05; done; '",
    env!("CARGO_BIN_EXE_simba"),
    "' check && exit $(cat code)"
);

fn running_job(sandbox: &CliSandbox, flags: &[&str]) -> Running {
    let job = ["every", "job", "--every=1s", "--at-least-once", LONG_LEASE, OFTEN, "-c", WORK];
    sandbox.spawn(&[&job, flags].concat()).until("the run", || sandbox.path("started").exists())
}

/// Of the runs that have started.
fn outcomes(sandbox: &CliSandbox) -> Vec<String> {
    let history = sandbox.run(&["history", "job", "--json"]).json();
    let all = history["runs"].as_array().unwrap().iter().map(|run| run["outcome"].as_str().unwrap());
    all.filter(|outcome| *outcome != "missed").map(String::from).collect()
}

#[test]
fn a_run_keeps_its_term_its_signals_and_its_outcome_in_the_grace_period() {
    side_by_side([("0", "succeeded"), ("3", "failed")], |(code, outcome)| {
        let sandbox = CliSandbox::new();
        let job = running_job(&sandbox, &[]);
        job.signal(Signal::TERM);
        job.until_it_says("a run in progress has 60s to finish");
        job.signal(Signal::USR1);
        sandbox.until_there("reloaded");

        fs::write(sandbox.path("code"), code).unwrap();
        assert_eq!(job.wait().code, Some(143));
        assert_eq!(outcomes(&sandbox), [outcome]);
    });
}

#[test]
fn a_run_is_interrupted_after_the_grace_period_and_by_a_second_signal() {
    side_by_side(["--grace=0s", "--grace=100ms", "--grace=10m"], |grace| {
        let sandbox = CliSandbox::new();
        let job = running_job(&sandbox, &[grace]);
        job.signal(Signal::TERM);
        if grace == "--grace=10m" {
            job.until_it_says("to finish");
            job.signal(Signal::HUP);
        }

        let stopped = job.wait();
        assert_eq!(stopped.err.contains("increase --grace"), grace == "--grace=100ms", "{stopped:?}");
        assert!(!stopped.err.contains("the client's grace period"), "{stopped:?}");
        assert_eq!(outcomes(&sandbox), ["interrupted"]);
    });
}

#[test]
fn a_command_that_exits_with_0_after_the_grace_period_is_uncertain() {
    let sandbox = CliSandbox::new();
    let work = "trap 'exit 0' TERM; touch started; while :; do sleep 0.05; done";
    let job = sandbox.spawn(&["every", "job", "--every=1s", "--grace=100ms", LONG_LEASE, OFTEN, "-c", work]);
    job.until("the run", || sandbox.path("started").exists()).end();

    let history = sandbox.run(&["history", "job", "--json"]).json();
    let run = history["runs"].as_array().unwrap().iter().find(|run| run["outcome"] == "interrupted");
    assert_eq!(run.unwrap()["uncertain"], true, "{history}");
}

#[test]
fn a_stop_does_not_wait_for_a_retry_after_the_grace_period() {
    const EVERY: &str = "every job --every=365d --retries=1 --retry-delay=1h -c false";
    const FILE: &str = "[jobs.job]\nevery = '365d'\nretries = 1\nretry_delay = '1h'\ncommand = 'false'\n";

    let cases = [
        (EVERY, "", "failed"),
        (&format!("{EVERY} --at-least-once"), "", "interrupted"),
        ("cron jobs.toml", "", "failed"),
        ("cron jobs.toml", "at_least_once = true", "interrupted"),
    ];
    side_by_side(cases, |(command, key, outcome)| {
        let sandbox = CliSandbox::new();
        fs::write(sandbox.path("jobs.toml"), format!("{FILE}{key}")).unwrap();
        let job =
            sandbox.spawn(&Vec::from_iter(command.split(' ').chain(["--grace=10m", LONG_LEASE, OFTEN])));
        let job = job.until("the job", || sandbox.run(&["history", "job"]).code == Some(0));
        sandbox.run(&["trigger", "job"]);
        job.until_it_says("retry 1 of 1");

        assert_eq!(job.end().code, Some(143));
        assert_eq!(outcomes(&sandbox), [outcome], "{command} {key}");
    });
}
