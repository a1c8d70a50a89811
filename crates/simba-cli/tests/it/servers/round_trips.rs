//! The round trips of a short command, and the checks that share them.

use std::{net::Ipv4Addr, time::Duration};

use simba_proxy::{Direction, Proxy};
use simba_services::{MariaDb, Postgres, Redis};

use super::{Console, Server};
use crate::sandbox::{LONG_CALL_TIMEOUT, LONG_LEASE};

const RUN: [&str; 6] = ["run", "job", LONG_LEASE, LONG_CALL_TIMEOUT, "--", "true"];

/// `expected` includes the TCP handshake.
fn assert_round_trips(port: u16, url: impl Fn(u16) -> String, expected: u64) {
    let proxy = Proxy::start((Ipv4Addr::LOCALHOST, port).into()).unwrap();
    let mut console = Console::at(url(proxy.addr().port()));
    // The first run creates the store.
    console.expect(&RUN, 0, "");

    // Requests that travel together then reach the server before it replies to the first.
    proxy.delay(Direction::ToServer, Duration::from_millis(50));

    // A stall of this machine can separate them or add a renewal, but nothing can save a round trip.
    let mut counts = Vec::new();
    while counts.len() < 50 && counts.last().is_none_or(|last| *last > expected) {
        let before = proxy.counts();
        console.expect(&RUN, 0, "");
        let passed = proxy.counts().since(&before);
        counts.push(passed.connections + passed.calls);
    }
    assert_eq!(counts.last(), Some(&expected), "{counts:?}");
}

/// TCP, the request for TLS, the login, the server's role, the tables with the store ID, the session, the
/// acquire with the check for slots, the release, and the close.
#[test]
fn a_run_on_postgres_takes_nine_round_trips() {
    let server = Postgres::start();
    assert_round_trips(server.port(), |port| format!("postgres://postgres@127.0.0.1:{port}/postgres"), 9);
}

/// TCP, the probe, the store ID, the session, the acquire with the check for slots, the release, and the
/// close.
#[test]
fn a_run_on_redis_takes_seven_round_trips() {
    let server = Redis::start();
    assert_round_trips(server.port(), |port| format!("redis://127.0.0.1:{port}?restart_wait=off"), 7);
}

fn the_acquire_finds_the_slots_of_its_name<S: Server>() {
    let server = S::start();
    let mut console = Console::new(&server, 1);
    console.expect(&RUN, 0, "");

    let work = "touch held; exec sleep 600";
    let holder = console.spawn(&["run", "job", "--slots=2", LONG_LEASE, LONG_CALL_TIMEOUT, "-c", work]);
    let holder = holder.until("the slot to be held", || console.sandbox.path("held").exists());
    console.expect(&RUN, 78, "held both with and without slots");

    holder.end();
    console.expect(&RUN, 0, "");
}

#[test]
fn on_postgres_the_acquire_finds_the_slots_of_its_name() {
    the_acquire_finds_the_slots_of_its_name::<Postgres>();
}

#[test]
fn on_mariadb_the_acquire_finds_the_slots_of_its_name() {
    the_acquire_finds_the_slots_of_its_name::<MariaDb>();
}

#[test]
fn on_redis_the_acquire_finds_the_slots_of_its_name() {
    the_acquire_finds_the_slots_of_its_name::<Redis>();
}
