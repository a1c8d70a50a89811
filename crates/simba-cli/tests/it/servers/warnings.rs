//! The warnings of the library and the stores in the log: each once, and with its level.

use serde_json::Value;
use simba::{
    FencingToken,
    postgres::{
        fence::{LeaseCheck, check_lease},
        tokio_postgres::{NoTls, connect},
    },
};
use simba_services::{Postgres, Redis};

use super::{Console, Server};
use crate::sandbox::{LONG_LEASE, until};

/// The levels of the messages with this part.
fn levels(log: &str, part: &str) -> Vec<String> {
    let lines = log.lines().map(|line| serde_json::from_str::<Value>(line).expect(line));
    let found = lines.filter(|line| line["message"].as_str().is_some_and(|text| text.contains(part)));
    found.map(|line| line["level"].as_str().expect("a level").to_owned()).collect()
}

#[test]
fn on_redis_an_outage_and_a_lost_lease_are_one_warning_each() {
    let server = <Redis as Server>::start();
    let mut console = Console::new(&server, 1);
    let leader = console.spawn(&["lead", "job", "--lease=3s", "--log-format=json", "--", "sleep", "600"]);
    leader.until_it_says("with token");

    server.process().freeze();
    leader.until_it_says("no longer leading");
    leader.until_it_says("opening a new session");
    server.process().thaw();
    leader.until_it_says("reachable again");

    let log = leader.end().err;
    // On a busy machine there may be further outages.
    let first = &log[..log.find("reachable again").and_then(|at| log[..at].rfind('\n')).expect("lines")];
    assert_eq!(levels(first, "cannot renew the session"), ["warning"], "{log}");
    for part in ["lost", "opening a new session"] {
        assert_eq!(levels(&log, part)[0], "warning", "{log}");
    }
    for part in ["with token", "reachable again", "created a new store"] {
        assert_eq!(levels(&log, part)[0], "info", "{log}");
    }
    for duplicate in ["a keep-alive failed", "cannot open a session; retrying"] {
        assert!(!log.contains(duplicate), "{log}");
    }
    assert!(!log.contains("canary"), "{log}");
    console.expect(&["status"], 0, "");
}

#[test]
fn on_redis_a_standby_warns_that_it_was_evicted() {
    let server = <Redis as Server>::start();
    let mut console = Console::new(&server, 1);
    let _holder = console.holder("job");
    let args = ["lead", "job", LONG_LEASE, "--renew=2s", "--node=standby", "--quiet", "--log-format=json"];
    let standby = console.spawn(&[&args[..], &["--", "true"]].concat());
    let session = until("its session", || {
        let nodes = console.run(&["nodes", "--json"]).json();
        let node = nodes["nodes"].as_array()?.iter().find(|node| node["node"] == "standby")?;
        Some(node["session"].as_str()?.to_owned())
    });
    console.expect(&["evict", &session, "--yes"], 0, "");
    standby.until_it_says("the store ended the session");
    assert_eq!(levels(&standby.end().err, "the store ended the session"), ["warning"]);
}

#[test]
fn on_postgres_each_command_that_terminates_a_connection_says_so_once() {
    let server = Postgres::start();
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().expect("a runtime");

    for (name, line) in [
        ("forced", "force-release forced --token 1 --yes --json --log-format=json"),
        ("taken", "run taken --wait=80s --quiet --log-format=json -- echo {}"),
    ] {
        let mut console = Console::at(server.url("postgres"));
        let owner = console.holder(name);

        let (mut client, wire) = runtime.block_on(connect(&console.url, NoTls)).expect("the server");
        runtime.spawn(wire);
        let paused = runtime.block_on(client.transaction()).expect("a transaction");
        let lease = name.parse().expect("a name");
        let checked = runtime.block_on(check_lease(&paused, None, &lease, FencingToken::FIRST));
        assert_eq!(checked.expect("an answer"), LeaseCheck::Owned);

        assert_eq!(server.sql("postgres", "delete from simba_session"), "");
        let ran = console.run(&line.split(' ').collect::<Vec<_>>());
        assert!(ran.code == Some(0) && ran.json().is_object(), "{ran:?}");
        assert_eq!(levels(&ran.err, "terminated the connection"), ["warning"], "{ran:?}");

        let lost = console.ends(owner).err;
        assert_eq!(
            ["lost a lease: ", "lost the lease: "].map(|part| lost.matches(part).count()),
            [1, 0],
            "{lost}"
        );
    }
}

#[test]
fn on_a_redis_that_has_just_started_a_run_waits_and_says_why() {
    let server = Redis::start();
    let mut console = Console::at(server.default_url());
    let ran = console.run(&["run", "job", "--lease=10s", "--log-format=json", "--", "true"]);
    assert_eq!(
        (ran.code, levels(&ran.err, "restart_wait=off")),
        (Some(0), vec!["warning".into()]),
        "{ran:?}"
    );
}
