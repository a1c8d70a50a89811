//! `simba every`: commands on a schedule, on one host at a time.

use std::{collections::BTreeMap, fs, os::unix::fs::PermissionsExt};

use rustix::process::Signal;

use crate::sandbox::{CliSandbox, LONG_LEASE, NO_GRACE, OFTEN, Running, SHORT_LEASE, like, send, until};

/// What was run: the planned instant, the token.
fn runs(sandbox: &CliSandbox) -> Vec<(u64, u64)> {
    let log = sandbox.read("log");
    let whole = log.lines().filter_map(|line| {
        let (id, token) = line.split_once(' ')?;
        Some((id.strip_prefix("job@")?.parse().ok()?, token.parse().ok()?))
    });
    whole.collect()
}

/// Three hosts, of which the leading one is killed again and again: no instant runs twice, and the next
/// leader goes on.
#[test]
fn each_instant_runs_once_whoever_leads() {
    let sandbox = CliSandbox::new();
    let line = format!("echo $SIMBA_RUN_ID $SIMBA_TOKEN >> {}", sandbox.path("log").display());
    let args = ["every", "job", "--every", "200ms", "--missed", "last=1000", "--lease", "2s", "-c", &line];
    let mut hosts: Vec<_> = (0..3).map(|_| sandbox.spawn(&args)).collect();
    let more_runs = || {
        let before = runs(&sandbox).len();
        until("more runs", || (runs(&sandbox).len() >= before + 6).then_some(()));
    };

    for _ in 0..3 {
        more_runs();
        let leader = until("a live leader", || {
            let who = sandbox.run(&["who", "job", "-o", "json"]).json();
            hosts.iter().position(|host| who["owner"]["pid"] == host.pid())
        });
        let leader = hosts.swap_remove(leader);
        leader.signal(Signal::KILL);
        leader.wait();
        hosts.push(sandbox.spawn(&args));
    }
    more_runs();

    for host in &hosts {
        host.signal(Signal::TERM);
    }
    hosts.into_iter().for_each(|host| drop(host.wait()));

    let mut seen = BTreeMap::new();
    for (planned, token) in runs(&sandbox) {
        assert_eq!(planned % 200, 0, "on the grid");
        let before = seen.insert(planned, token);
        assert_eq!(before, None, "{planned} was run with token {before:?} and {token}");
    }
    let tokens: Vec<_> = seen.values().copied().collect();
    assert!(tokens.is_sorted() && tokens.first() < tokens.last(), "leaders follow each other: {tokens:?}");
}

/// A command that is ended with its host was interrupted: at least once runs it again, at most once does not.
#[test]
fn an_interrupted_run_is_run_again_if_that_was_asked_for() {
    for again in [false, true] {
        let sandbox = CliSandbox::new();
        let line =
            format!("echo $SIMBA_RUN_ID $SIMBA_TOKEN >> {}; exec sleep 60", sandbox.path("log").display());
        let mut args = vec!["every", "job", "--every", "1s", NO_GRACE, "-c", &line];
        if again {
            args.insert(4, "--at-least-once");
        }

        let mut ends = Vec::new();
        for count in 1..=2 {
            let host = sandbox.spawn(&args);
            until("a run", || (runs(&sandbox).len() == count).then_some(()));
            host.signal(Signal::TERM);
            ends.push(host.wait().code);
        }

        assert_eq!(ends, [Some(143), Some(143)], "the command's own end by the signal");
        assert_eq!(sandbox.run(&["who", "job"]).code, Some(1), "released");
        let [(first, 1), (second, 2)] = runs(&sandbox)[..] else { panic!("{:?}", runs(&sandbox)) };
        assert_eq!(first == second, again, "{first} {second}");
    }
}

/// Waits for a second run, which is that of the same instant in the next term.
fn ran_the_first_instant_again(sandbox: &CliSandbox, host: Running) {
    until("another run", || (runs(sandbox).len() >= 2).then_some(()));
    host.end();
    let [(first, 1), (second, 2), ..] = runs(sandbox)[..] else { panic!("{:?}", runs(sandbox)) };
    assert_eq!(first, second);
}

// Guarantee: In `simba every`, a command that was asked to stop counts as interrupted, even if it exits
// with 0. So does one that stops because `simba check` said no.
/// The term may outlive a run that was cut off: the run is not taken for done.
#[test]
fn a_run_that_was_cut_off_in_a_living_term_is_run_again() {
    let sandbox = CliSandbox::new();
    let line = format!(
        "echo $SIMBA_RUN_ID $SIMBA_TOKEN >> {0}; test $(wc -l < {0}) -gt 1 || exec sleep 60",
        sandbox.path("log").display()
    );
    let host = sandbox.spawn(&["every", "job", "--every", "1s", "--at-least-once", "-c", &line]);
    until("a run", || (runs(&sandbox).len() == 1).then_some(()));
    send(sandbox.guard_of("job"), Signal::KILL);
    ran_the_first_instant_again(&sandbox, host);
}

/// The first run asks `simba check`, which tells it to stop. Its exit code says so, and the run was cut off
/// too, however long the term lives on.
#[test]
fn a_run_that_has_stopped_itself_for_its_term_is_run_again() {
    let sandbox = CliSandbox::new();
    let line = format!(
        "echo $SIMBA_RUN_ID $SIMBA_TOKEN >> {0}; test $(wc -l < {0}) -gt 1 || {1} check --min 1h",
        sandbox.path("log").display(),
        env!("CARGO_BIN_EXE_simba")
    );
    let host = sandbox.spawn(&["every", "job", "--every", "1s", "--at-least-once", "-c", &line]);
    ran_the_first_instant_again(&sandbox, host);
}

/// One that always stops itself does not keep the later instants from running.
#[test]
fn a_run_that_stops_itself_for_ever_is_given_up() {
    let sandbox = CliSandbox::new();
    let line = format!("echo $SIMBA_RUN_ID $SIMBA_TOKEN >> {}; exit 79", sandbox.path("log").display());
    let host =
        sandbox.spawn(&["every", "job", "--every", "1s", LONG_LEASE, OFTEN, "--at-least-once", "-c", &line]);
    until("a later instant", || (runs(&sandbox).len() >= 4).then_some(()));
    host.end();
    let instants: Vec<_> = runs(&sandbox).iter().map(|(instant, _)| *instant).collect();
    assert!(
        instants[..3].iter().all(|instant| *instant == instants[0]) && instants[3] > instants[0],
        "{instants:?}"
    );
}

/// At most once loses such a run. Whoever comes next says which one.
#[test]
fn an_interrupted_run_that_is_not_repeated_is_reported() {
    let sandbox = CliSandbox::new();
    let line = format!("echo $SIMBA_RUN_ID $SIMBA_TOKEN >> {}; exec sleep 60", sandbox.path("log").display());
    let every = ["every", "job", "--every", "1s", SHORT_LEASE, OFTEN, NO_GRACE, "-c", &line];
    let host = sandbox.spawn(&every);
    until("a run", || (runs(&sandbox).len() == 1).then_some(()));
    host.signal(Signal::KILL);
    host.wait();
    let next = sandbox.spawn(&every);
    until("another run", || (runs(&sandbox).len() == 2).then_some(()));
    let err = next.end().err;
    let told = err.lines().filter(|line| line.contains("will not be restarted")).count();
    assert_eq!(told, 1, "{err}");
    assert_ne!(runs(&sandbox)[0].0, runs(&sandbox)[1].0, "another instant");
}

// Guarantee: A blocked reader of standard error stops neither a renewal nor a schedule.
/// A reader that stands still, such as a stopped logger, stops no schedule and no end of this process.
#[test]
fn an_unread_standard_error_blocks_nothing() {
    let sandbox = CliSandbox::new();
    let line = format!("echo $SIMBA_RUN_ID $SIMBA_TOKEN >> {}", sandbox.path("log").display());
    let host = Running::unread(&mut sandbox.simba(&["every", "job", "--every", "10ms", "-c", &line]));
    until("runs", || (runs(&sandbox).len() >= 5).then_some(()));
    host.end();
}

// Guarantee: A running service survives the replacement of its own program file.
/// An upgrade replaces the program's file while its services run.
#[test]
fn a_service_outlives_its_own_file() {
    let sandbox = CliSandbox::new();
    let program = sandbox.copy_of_simba();
    let line = format!("echo $SIMBA_RUN_ID $SIMBA_TOKEN >> {}", sandbox.path("log").display());
    let simba = sandbox.simba(&["every", "job", "--every", "1s", "-c", &line]);
    let host = Running::of(like(&simba, &program).args(simba.get_args().skip(2)));
    until("a run", || (!runs(&sandbox).is_empty()).then_some(()));
    fs::remove_file(&program).expect("it is there");
    let before = runs(&sandbox).len();
    until("more runs", || (runs(&sandbox).len() >= before + 2).then_some(()));
    assert!(!host.end().err.contains("cannot start"));
}

/// Whether it had done its work nobody can tell.
#[test]
fn a_stopped_command_counts_as_interrupted_even_if_it_exits_with_zero() {
    let sandbox = CliSandbox::new();
    let line = format!(
        "trap 'exit 0' TERM; echo $SIMBA_RUN_ID $SIMBA_TOKEN >> {}; while :; do sleep 0.05; done",
        sandbox.path("log").display()
    );
    for count in 1..=2 {
        let host =
            sandbox.spawn(&["every", "job", "--every", "1s", "--at-least-once", NO_GRACE, "-c", &line]);
        until("a run", || (runs(&sandbox).len() == count).then_some(()));
        assert_eq!(host.end().code, Some(0));
    }
    let [(first, 1), (second, 2)] = runs(&sandbox)[..] else { panic!("{:?}", runs(&sandbox)) };
    assert_eq!(first, second);
}

#[test]
fn a_command_that_fails_or_takes_too_long_ends_nothing() {
    let sandbox = CliSandbox::new();
    let line = format!(
        "echo $SIMBA_RUN_ID $SIMBA_TOKEN >> {0}; test $(wc -l < {0}) -eq 1 && exit 3; exec sleep 60",
        sandbox.path("log").display()
    );
    let args = ["every", "job", "--after", "100ms", "--max-run", "2s", "-c", &line];
    let host = sandbox.spawn(&args);
    until("runs", || (runs(&sandbox).len() >= 3).then_some(()));
    let ended = host.end();
    assert!(ended.err.contains("ended with code 3"), "{}", ended.err);
    assert!(ended.err.contains("ran longer than --max-run"), "{}", ended.err);
    assert!(runs(&sandbox).iter().all(|(_, token)| *token == 1), "one term: {:?}", runs(&sandbox));
}

#[test]
fn planned_instants_are_shown_and_bad_ones_refused() {
    let sandbox = CliSandbox::new();
    let next = sandbox.run(&["every", "job", "--cron", "30 2 * * *", "--tz", "UTC", "--next", "2"]);
    assert_eq!(next.code, Some(0), "{}", next.err);
    assert_eq!(next.out.lines().filter(|line| line.ends_with("T02:30:00Z")).count(), 2, "{}", next.out);

    let json =
        sandbox.run(&["every", "job", "--every", "1h", "--offset", "10m", "--next", "1", "-o", "json"]);
    let json = json.json();
    assert_eq!(json["planned_ms"].as_u64().expect("a number") % 3_600_000, 600_000);

    for (args, says) in [
        (&["--cron", "0 3 31 2 *"][..], "never runs"),
        (&["--cron", "61 * * * *"], "not a valid cron expression"),
        (&["--cron", "0 3 * * *", "--tz", "Europe/Berln"], "Europe/Berlin"),
        (&["--every", "0s"], "at least 1ms"),
        (&["--every", "5m", "--offset", "5m"], "less than the interval of 5m"),
        (&["--every", "5m", "--missed", "last=0"], "last=3"),
        (&["--every", "5m", "--missed", "some"], "once, skip"),
        (&["--every", "5m", "--cron", "* * * * *"], "cannot be used with"),
        (&["--every=-5m"], "negative"),
        (&["--after", "1s", "--next", "1"], "no fixed scheduled times"),
        (&[], "--cron"),
    ] {
        let mut all = vec!["every", "job"];
        all.extend(args);
        all.extend(["--", "true"]);
        let refused = sandbox.run(&all);
        assert_eq!(refused.code, Some(64), "{args:?}: {}", refused.err);
        assert!(refused.err.contains(says), "{args:?}: {}", refused.err);
    }
    assert!(!sandbox.path("simba.db").exists(), "nothing was started");
}

/// A sandbox on which `backup` is a program that only some hosts can start.
fn with_a_program(sandbox: &CliSandbox, directory: &str, text: &str) {
    fs::create_dir(sandbox.path(directory)).expect("a directory");
    let path = sandbox.path(directory).join("backup");
    fs::write(&path, text).expect("a file");
    fs::set_permissions(&path, fs::Permissions::from_mode(0o755)).expect("its mode");
}

/// A host that finds its programs in this directory first.
fn host(sandbox: &CliSandbox, directory: &str, args: &[&str]) -> Running {
    let mut command = sandbox.simba(args);
    let path = std::env::var("PATH").expect("a path");
    command.env("PATH", format!("{}:{path}", sandbox.path(directory).display()));
    Running::of(&mut command)
}

/// The first host lacks the program, and then its interpreter. It loses no planned time: the other host runs
/// all of them.
#[test]
fn a_host_without_the_command_leaves_each_run_to_another() {
    for text in ["", "#!/no/such/interpreter\n"] {
        let sandbox = CliSandbox::new();
        let log = sandbox.path("log");
        if !text.is_empty() {
            with_a_program(&sandbox, "sick", text);
        }
        with_a_program(
            &sandbox,
            "well",
            &format!("#!/bin/sh\necho $SIMBA_RUN_ID $SIMBA_TOKEN >> {}\n", log.display()),
        );

        let args = ["every", "job", "--every", "1s", "--missed", "last=1000", "--", "backup"];
        let sick = host(&sandbox, "sick", &args);
        sick.until_it_says("stepping down so that another node can run it");
        let well = host(&sandbox, "well", &args);
        until("three runs", || (runs(&sandbox).len() >= 3).then_some(()));
        let sick = sick.end();
        well.end();

        let seconds: Vec<u64> = runs(&sandbox).iter().map(|(planned, _)| planned / 1_000).collect();
        assert!(seconds.windows(2).all(|two| two[1] == two[0] + 1), "none is lost: {seconds:?}");
        assert_eq!(sick.err.matches("cannot run").count(), 1, "one line says why: {}", sick.err);
    }
}

#[test]
fn a_missing_program_is_reported_long_before_the_first_run() {
    let sandbox = CliSandbox::new();
    let sick = sandbox.spawn(&["every", "job", "--cron", "0 3 29 2 *", "--", "no-such-backup"]);
    sick.until_it_says("cannot find the program \"no-such-backup\" in PATH; until that is fixed");
    sick.end();
}

/// Only the kernel finds that the interpreter of the interpreter is missing. The planned time was claimed by
/// then.
#[test]
fn a_command_that_did_not_start_hands_the_lead_over_at_once() {
    let sandbox = CliSandbox::new();
    with_a_program(&sandbox, "inner", "#!/no/such/interpreter\n");
    with_a_program(&sandbox, "sick", &format!("#!{}\n", sandbox.path("inner/backup").display()));
    with_a_program(&sandbox, "well", &format!("#!/bin/sh\ntouch {}\n", sandbox.path("done").display()));
    let args = ["every", "job", "--every", "1s", "--", "backup"];
    let sick = host(&sandbox, "sick", &args);
    sick.until_it_says("could not be started");
    let well = host(&sandbox, "well", &args);
    sandbox.until_there("done");
    well.end();
    let sick = sick.end();
    assert!(
        sick.err.matches("could not be started").count() < 3,
        "it does not use up every run: {}",
        sick.err
    );
}
