//! `--grace` of `simba every`, and what it and `simba cron` leave to the next leader.

use std::{fs, time::UNIX_EPOCH};

use rustix::process::Signal;

use crate::{
    cron::{until_in, write},
    sandbox::{CliSandbox, LONG_LEASE, NO_GRACE, OFTEN, Running, side_by_side, until},
};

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
        job.until_it_says("a run in progress has 1m to finish");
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

/// No other leader continues a manual run.
#[test]
fn a_stop_does_not_wait_for_the_retry_of_a_manual_run_after_the_grace_period() {
    const EVERY: &str = "every job --every=365d --retries=1 --retry-delay=1h -c false";
    const FILE: &str = "[jobs.job]\nevery = '365d'\nretries = 1\nretry_delay = '1h'\ncommand = 'false'\n";

    let cases = [
        (EVERY, ""),
        (&format!("{EVERY} --at-least-once"), ""),
        ("cron jobs.toml", ""),
        ("cron jobs.toml", "at_least_once = true"),
    ];
    side_by_side(cases, |(command, key)| {
        let sandbox = CliSandbox::new();
        fs::write(sandbox.path("jobs.toml"), format!("{FILE}{key}")).unwrap();
        let job =
            sandbox.spawn(&Vec::from_iter(command.split(' ').chain(["--grace=10m", LONG_LEASE, OFTEN])));
        let job = job.until("the job", || sandbox.run(&["history", "job"]).code == Some(0));
        sandbox.run(&["trigger", "job"]);
        job.until_it_says("retry 1 of 1");

        assert_eq!(job.end().code, Some(143));
        assert_eq!(outcomes(&sandbox), ["failed"], "{command} {key}");
    });
}

/// Starts a node with one job that has these keys, as `simba every` or `simba cron`.
fn node(sandbox: &CliSandbox, verb: &str, keys: &[(&str, &str)], flags: &[&str]) -> Running {
    let mut args = Vec::from_iter([verb, LONG_LEASE, OFTEN].iter().chain(flags).map(|arg| (*arg).to_owned()));
    let mut file = vec!["[jobs.job]".to_owned()];
    for (key, value) in keys {
        let is_number = value.parse::<u32>().is_ok();
        file.push(if is_number { format!("{key} = {value}") } else { format!("{key} = '{value}'") });
        if verb == "every" {
            let flag =
                if *key == "command" { "-c".to_owned() } else { format!("--{}", key.replace('_', "-")) };
            args.extend([flag, (*value).to_owned()]);
        }
    }

    write(sandbox, &file.join("\n"));
    args.push(if verb == "every" { "job" } else { "jobs.toml" }.to_owned());
    sandbox.spawn(&Vec::from_iter(args.iter().map(String::as_str)))
}

#[test]
fn a_pending_retry_goes_through_two_deploys_with_its_count() {
    let soon = format!("{}s", (UNIX_EPOCH.elapsed().unwrap().as_secs() + 10) % 86_400);
    let daily = [("every", "1d"), ("offset", soon.as_str())];
    let delayed = [("after", "1d"), ("initial_delay", "1ms")];
    let cases = [
        ("every", daily, "--grace=10m"),
        ("every", daily, NO_GRACE),
        ("every", delayed, "--grace=10m"),
        ("cron", daily, "--grace=10m"),
        ("cron", daily, NO_GRACE),
    ];

    side_by_side(cases, |(verb, when, grace)| {
        let sandbox = CliSandbox::new();
        let start = |name: &str, retry_delay| {
            let keys = [
                ("retries", "1"),
                ("retry_delay", retry_delay),
                ("command", "echo $SIMBA_NODE $SIMBA_RETRY $SIMBA_RUN_ID >>runs; false"),
                ("on_failure", "echo $SIMBA_NODE $SIMBA_OUTCOME $SIMBA_ATTEMPT >>told"),
            ];
            node(&sandbox, verb, &[&when[..], &keys].concat(), &[grace, "--node", name])
        };

        // The second one does not start the delay over.
        for (name, wait) in [("first", "retry 1 of 1 in 1h"), ("second", "retry 1 of 1 in 5")] {
            let leader = start(name, "1h");
            leader.until_it_says(wait);
            until("a part of the delay", || (age(&sandbox, "runs") >= 3).then_some(()));
            assert_eq!(leader.end().code, Some(143));
        }

        // A leader waits no longer than its own delay.
        let last = start("third", "1ms");
        until_in(&sandbox, "told", "third");
        last.end();

        let runs = sandbox.read("runs");
        let id = runs.split_whitespace().last().unwrap();
        assert_eq!(runs, format!("first 0 {id}\nthird 1 {id}\n"), "{verb} {when:?} {grace}");
        assert_eq!(sandbox.read("told"), "third failed 2\n", "{verb} {when:?} {grace}");
    });
}

/// The seconds since a file was written.
fn age(sandbox: &CliSandbox, file: &str) -> u64 {
    let written = fs::metadata(sandbox.path(file)).and_then(|file| file.modified()).unwrap();
    written.elapsed().unwrap_or_default().as_secs()
}

#[test]
fn a_deploy_does_not_start_a_fixed_delay_over() {
    side_by_side(["every", "cron"], |verb| {
        let sandbox = CliSandbox::new();
        let keys = [("after", "1d"), ("command", "echo ran >>runs"), ("initial_delay", "1ms")];
        let first = node(&sandbox, verb, &keys, &[]);
        first.until_it_says("succeeded");
        first.end();

        let run = &sandbox.run(&["history", "job", "--json"]).json()["runs"][0];
        let due = run["started_ms"].as_u64().unwrap() + run["duration_ms"].as_u64().unwrap() + 86_400_000;
        until("a part of the delay", || (age(&sandbox, "runs") >= 3).then_some(()));

        for token in ["2", "3"] {
            let leader = node(&sandbox, verb, &keys[..2], &[]);
            let plan =
                format!("select 1 from simba_record where kind = 'history' and content like '{token} %'");
            until("its plan", || sandbox.open_database().query_row(&plan, [], |_| Ok(())).ok());

            let next = sandbox.run(&["jobs", "--json"]).json()["jobs"][0]["next_ms"].as_u64().unwrap();
            assert!(next.abs_diff(due) < 1_000, "{verb}: the next run is at {next}, instead of {due}");
            leader.end();
        }
        assert_eq!(sandbox.read("runs"), "ran\n");
    });
}

#[test]
fn thorough_every_run_starts_once_and_succeeds_through_ten_rolling_deploys_with_default_settings() {
    const WORK: &str = "echo ${SIMBA_RUN_ID#*@} >>started; sleep 10; echo ${SIMBA_RUN_ID#*@} >>finished";

    side_by_side([&["every", "job", "--every=15s", "-c", WORK][..], &["cron", "jobs.toml"]], |args| {
        let sandbox = CliSandbox::new();
        write(&sandbox, &format!("[jobs.job]\nevery = '15s'\ncommand = '{WORK}'"));
        let start = || {
            let node = sandbox.spawn(args);
            node.until_it_says("\"job\"");
            node
        };

        let mut nodes = Vec::from_iter([(); 3].map(|()| start()));
        for _ in 0..10 {
            until("a run", || (sandbox.read("started") != sandbox.read("finished")).then_some(()));
            for _ in 0..3 {
                assert_eq!(nodes.remove(0).end().code, Some(143));
                nodes.push(start());
            }
        }
        side_by_side(nodes, |node| drop(node.end()));

        let started = sandbox.read("started");
        let times = Vec::from_iter(started.lines().map(|time| time.parse::<u64>().unwrap()));
        assert!(times.len() >= 10 && times.windows(2).all(|pair| pair[1] == pair[0] + 15_000), "{times:?}");
        assert_eq!(sandbox.read("finished"), started);

        let history = sandbox.run(&["history", "job", "--json"]).json();
        assert!(
            history["runs"].as_array().unwrap().iter().all(|run| run["outcome"] == "succeeded"),
            "{history}"
        );
        assert_eq!(sandbox.run(&["jobs", "--json"]).json()["jobs"][0]["owed"], 0);
    });
}
