//! `--grace` of `simba every`, and the retries that it and `simba cron` do not wait for.

use std::fs;

use rustix::process::Signal;

use crate::stage::{LONG_LEASE, OFTEN, Running, Stage, side_by_side};

/// Waits for the file `code`, and exits with that if its term is still valid.
const WORK: &str = concat!(
    "trap 'touch reloaded' USR1; touch started; until [ -s code ]; do sleep 0.05; done; '",
    env!("CARGO_BIN_EXE_simba"),
    "' check && exit $(cat code)"
);

fn running_job(stage: &Stage, flags: &[&str]) -> Running {
    let job = ["every", "job", "--every=1s", "--at-least-once", LONG_LEASE, OFTEN, "-c", WORK];
    stage.spawn(&[&job, flags].concat()).until("the run", || stage.path("started").exists())
}

/// Of the runs that have started.
fn outcomes(stage: &Stage) -> Vec<String> {
    let history = stage.run(&["history", "job", "--json"]).json();
    let all = history["runs"].as_array().unwrap().iter().map(|run| run["outcome"].as_str().unwrap());
    all.filter(|outcome| *outcome != "missed").map(String::from).collect()
}

#[test]
fn a_run_keeps_its_term_its_signals_and_its_outcome_in_the_grace_period() {
    side_by_side([("0", "succeeded"), ("3", "failed")], |(code, outcome)| {
        let stage = Stage::new();
        let job = running_job(&stage, &["--grace=10m"]);
        job.signal(Signal::TERM);
        job.until_it_says("has 10m to finish");
        job.signal(Signal::USR1);
        stage.until_there("reloaded");

        fs::write(stage.path("code"), code).unwrap();
        assert_eq!(job.wait().code, Some(143));
        assert_eq!(outcomes(&stage), [outcome]);
    });
}

#[test]
fn a_run_is_interrupted_by_default_after_the_grace_period_and_by_a_second_signal() {
    side_by_side([None, Some("--grace=100ms"), Some("--grace=10m")], |grace| {
        let stage = Stage::new();
        let job = running_job(&stage, grace.as_slice());
        job.signal(Signal::TERM);
        if grace == Some("--grace=10m") {
            job.until_it_says("to finish");
            job.signal(Signal::HUP);
        }

        let stopped = job.wait();
        assert_eq!(stopped.err.contains("increase --grace"), grace == Some("--grace=100ms"), "{stopped:?}");
        assert_eq!(outcomes(&stage), ["interrupted"]);
    });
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
        let stage = Stage::new();
        fs::write(stage.path("jobs.toml"), format!("{FILE}{key}")).unwrap();
        let job = stage.spawn(&Vec::from_iter(command.split(' ').chain(["--grace=10m", LONG_LEASE, OFTEN])));
        let job = job.until("the job", || stage.run(&["history", "job"]).code == Some(0));
        stage.run(&["trigger", "job"]);
        job.until_it_says("retry 1 of 1");

        assert_eq!(job.end().code, Some(143));
        assert_eq!(outcomes(&stage), [outcome], "{command} {key}");
    });
}
