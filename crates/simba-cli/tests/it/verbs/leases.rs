//! The commands that show and change leases.

use std::{fs, process::Stdio};

use rustix::process::Signal;
use simba_services::Redis;

use super::UNTIL_GO;
use crate::sandbox::{CliSandbox, LONG_LEASE, OFTEN, SHORT_LEASE, until};

/// A question comes only if there is something to decide.
#[test]
fn a_confirmation_is_for_a_change() {
    let sandbox = CliSandbox::new();
    let holder = sandbox.spawn(&["run", "job", "--", "sleep", "60"]);
    sandbox.until_held("job");
    let session =
        sandbox.run(&["who", "job", "-o", "json"]).json()["owner"]["session"].as_str().map(str::to_owned);
    for (args, code, part) in [
        (&["force-release", "job", "--token", "1"][..], 64, "add --yes"),
        (&["force-release", "job", "--token", "7"], 1, "is held with token 1, not 7"),
        (&["force-release", "other", "--token", "1"], 1, "other is already free"),
        (&["evict", &session.expect("a session")], 64, "add --yes"),
        (&["evict", &"1".repeat(32)], 1, "no live session"),
        (&["schema", "apply", "--no-input"], 0, "already exist"),
    ] {
        let ran = sandbox.run(args);
        assert_eq!((ran.code, ran.err.contains(part)), (Some(code), true), "{args:?}: {ran:?}");
    }
    assert_eq!(sandbox.run(&["who", "job"]).code, Some(0), "nothing has changed");
    drop(holder);
}

/// A store that cannot forget says what to do instead.
#[cfg(feature = "server-tests")]
#[test]
fn names_that_are_used_once_are_forgotten_on_redis() {
    let server = Redis::start();
    let sandbox = CliSandbox::new();
    let url = server.url();
    let run = |args: &[&str]| sandbox.run(&[&["tokens"], args, &["--url", &url]].concat());
    let in_2020 = "1600000000000000";
    assert_eq!(run(&["raise", "order.1", "--above", in_2020]).code, Some(0));

    let asked = run(&["forget", "order."]);
    assert_eq!((asked.code, asked.err.contains("add --yes")), (Some(64), true), "{asked:?}");
    let forgotten = run(&["forget", "order.", "--yes", "--json"]);
    assert_eq!((forgotten.code, &forgotten.json()["names"]), (Some(0), &1.into()), "{forgotten:?}");
    let again = run(&["forget", "order."]);
    assert_eq!(
        (again.code, again.err.contains("deleted the tokens of 0 names")),
        (Some(0), true),
        "{again:?}"
    );

    let forget = ["tokens", "forget", "order.", "--yes"];
    let counts = sandbox.run(&[&forget[..], &["--url", &format!("{url}&tokens=counter")]].concat());
    assert_eq!((counts.code, counts.err.contains("remove it from the URL")), (Some(64), true), "{counts:?}");
    assert_eq!(sandbox.run(&["run", "job", "--", "true"]).code, Some(0));
    let sqlite = sandbox.run(&forget);
    assert_eq!((sqlite.code, sqlite.err.contains("order % 1000")), (Some(64), true), "{sqlite:?}");
}

/// Half an answer is not taken for a whole one.
#[test]
fn an_answer_that_cannot_be_written_is_an_error() {
    let sandbox = CliSandbox::new();
    for verb in [&["schema", "print"][..], &["config", "show"], &["man"], &["completions", "bash"]] {
        let full = fs::OpenOptions::new().write(true).open("/dev/full").expect("a device");
        let status = sandbox.simba(verb).stdout(full).stderr(Stdio::null()).status().expect("it runs");
        assert_eq!(status.code(), Some(74), "{verb:?}");
    }
}

/// A drain that is over when its last command is out has drained nothing.
#[test]
fn a_drain_that_ends_before_its_handovers_is_no_success() {
    let sandbox = CliSandbox::new();
    let line = "trap '' TERM; touch begun; while :; do sleep 0.1; done";
    let keeper = sandbox.spawn(&["lead", "slow", SHORT_LEASE, OFTEN, "-q", "-c", line]);
    sandbox.until_there("begun");
    let drained = sandbox.run(&["drain", "--for", "100ms"]);
    assert_eq!(drained.code, Some(75), "{drained:?}");
    assert!(drained.err.contains("may have resumed work"), "{drained:?}");
    drop(keeper);
}

// Guarantee: `simba wait` reports when a lease is free or held, and creates no store by looking.
/// Waits for a lease to be held and to be free, with a limit.
#[test]
fn wait_returns_when_the_lease_is_in_the_wanted_state() {
    let sandbox = CliSandbox::new();
    let misnamed = sandbox.run(&["wait", "job", "--free"]);
    assert_eq!(misnamed.code, Some(69), "a store that is named and not there is a mistake: {misnamed:?}");
    assert!(!sandbox.path("simba.db").exists(), "looking makes nothing");

    assert_eq!(sandbox.run(&["run", "job", "--", "true"]).code, Some(0));
    let late = sandbox.run(&["wait", "job", "--held", "--timeout", "300ms"]);
    assert_eq!(late.code, Some(124), "{late:?}");
    assert!(late.err.contains("\"job\" was not held within 300ms"), "{late:?}");

    let waiting = sandbox.spawn(&["wait", "job", "--held", "--every", "20ms"]);
    let holder = sandbox.spawn(&["run", "job", "-c", UNTIL_GO]);
    let seen = waiting.wait();
    assert_eq!((seen.code, seen.out.as_str()), (Some(0), ""), "{seen:?}");
    assert!(seen.err.contains("held by"), "{seen:?}");
    assert_eq!(sandbox.run(&["wait", "job", "--free", "--timeout", "100ms"]).code, Some(124));
    fs::write(sandbox.path("go"), "").expect("a file");
    let free = sandbox.run(&["wait", "job", "--free", "-q", "-o", "json"]);
    assert_eq!((free.code, &free.out), (Some(0), &sandbox.run(&["who", "job", "-o", "json"]).out));
    let never = sandbox.run(&["who", "never", "-o", "json"]);
    assert!(never.out.contains("\"token\":null,\"owner\":null"), "it has what others have: {never:?}");
    assert_eq!(holder.wait().code, Some(0));

    for wrong in [&["wait", "job"][..], &["wait", "job", "--free", "--held"], &["wait", "a b", "--free"]] {
        assert_eq!(sandbox.run(wrong).code, Some(64), "{wrong:?}");
    }
    let endless = sandbox.spawn(&["wait", "job", "--held"]);
    endless.signal(Signal::TERM);
    // If it comes before anybody listens, the system itself ends the command; a shell says 143 for both.
    std::assert_matches!(endless.wait().code, None | Some(143));
}

/// What happens is printed a line each, and the end of the reader is no error.
#[test]
fn watch_prints_what_happens() {
    use std::io::{BufRead, BufReader};
    let sandbox = CliSandbox::new();
    assert_eq!(sandbox.run(&["schema", "apply", "--yes"]).code, Some(0));
    let mut watch = sandbox
        .simba(&["watch", "--every", "20ms", "-o", "json"])
        .stdout(Stdio::piped())
        .spawn()
        .expect("it starts");
    let mut lines = BufReader::new(watch.stdout.take().expect("a pipe")).lines();

    let holder = sandbox.spawn(&["run", "job", "-c", UNTIL_GO]);
    let mut next = || -> serde_json::Value {
        serde_json::from_str(&lines.next().expect("a line").expect("text")).expect("JSON")
    };
    let held = next();
    assert_eq!(
        (held["event"].as_str(), held["lease"].as_str(), held["token"].as_str()),
        (Some("held"), Some("job"), Some("1"))
    );
    assert_eq!(held["pid"], holder.pid());

    fs::write(sandbox.path("go"), "").expect("a file");
    assert_eq!(next()["event"], "released");
    holder.wait();
    crate::sandbox::send(watch.id(), Signal::TERM);
    assert_eq!(watch.wait().expect("it ends").code(), Some(0));
}

#[test]
fn a_lock_is_listed_even_if_its_name_looks_like_bookkeeping() {
    let sandbox = CliSandbox::new();
    let names = ["shard.d:1", "shard.p:every_5s", "shard.t:", "shard.s:", "shard.m:", "zone.m:4.1"];
    let _owners = names.map(|name| sandbox.spawn(&["run", name, LONG_LEASE, "--", "sleep", "600"]));
    names.into_iter().for_each(|name| sandbox.until_held(name));

    let status = sandbox.run(&["status"]).out;
    let watch = sandbox.spawn(&["watch"]);
    for name in names {
        assert!(status.contains(&format!("\n{name} ")), "{name}: {status}");
        until(name, || watch.out().contains(&format!("{name}: held")).then_some(()));
    }

    let nodes = sandbox.run(&["nodes", "--json"]).json();
    let counts = nodes["nodes"].as_array().expect("a list").iter().map(|node| node["leases"].as_u64());
    assert_eq!(counts.collect::<Vec<_>>(), names.map(|_| Some(1)));
}

#[test]
fn the_bookkeeping_of_a_job_is_listed_only_with_all() {
    let sandbox = CliSandbox::new();
    let host = |period: &str, command: &str| {
        crate::cron::write(&sandbox, &format!("[jobs.job]\nevery = '{period}'\ncommand = '{command}'\n"));
        sandbox.spawn(&["cron", "jobs.toml", LONG_LEASE, OFTEN])
    };
    let _leader = host("1000h", "true");
    sandbox.until_held("job");
    let _standby = host("2000h", "false");
    sandbox.until_held("job.d:0");
    sandbox.until_held("job.p:every_7200000s");

    assert!(sandbox.run(&["status", "--all"]).out.contains("job.d:0"));
    let status = sandbox.run(&["status"]).out;
    assert!(status.contains("\njob ") && !status.contains("job."), "{status}");
}
