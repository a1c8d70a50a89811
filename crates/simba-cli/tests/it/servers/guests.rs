//! A command leaves no broken connection behind, and a waiting one leaves the server's last connections.

use simba_services::{Certificates, MariaDb, Postgres, Redis};

use super::Console;
use crate::sandbox::{LONG_LEASE, until};

fn run_commands(console: &mut Console) {
    let holder = console.holder("held");
    console.expect(&["run", "held", "--wait=1s", "--", "true"], 75, "");
    holder.signal(rustix::process::Signal::TERM);
    console.ends(holder);

    for command in [
        &["run", "job", "--", "true"][..],
        &["status"],
        &["doctor"],
        &["schema", "apply", "--yes"],
        &["tokens", "raise", "job", "--above=9"],
    ] {
        console.expect(command, 0, "");
    }
}

#[test]
fn on_postgres_with_tls_no_command_leaves_a_line_in_the_log() {
    let certificates = Certificates::new();
    let server = Postgres::start_with_tls(&certificates);
    run_commands(&mut Console::at(server.url("postgres")));

    let open = "select count(*) from pg_stat_activity where application_name = 'simba'";
    until("the connections to end", || (server.sql("postgres", open) == "0").then_some(()));
    let log = server.process().log();
    assert!(!log.contains("could not receive") && !log.contains("SSL error"), "{log}");
}

#[test]
fn on_mariadb_no_command_counts_as_aborted() {
    let server = MariaDb::start();
    server.create_database("app");
    let aborted = || server.sql("app", "show global status like 'Aborted_c%'");
    let before = aborted();
    run_commands(&mut Console::at(server.url("app")));

    let open = "select count(*) from information_schema.processlist where user = 'simba'";
    until("the connections to end", || (server.sql("app", open) == "0").then_some(()));
    assert_eq!(aborted(), before);
}

const WAITERS: usize = 10;

/// The server has room for all waiters, but for little more. `connections` counts those of the commands.
fn waiters_leave_connections(url: String, most: usize, connections: impl Fn() -> usize) {
    let mut console = Console::at(url);
    let holder = console.holder("migrate");

    let wait = |_| {
        let waiter = console.spawn(&["run", "migrate", "--wait", LONG_LEASE, "--renew=2s", "--", "true"]);
        waiter.until_it_says("waiting");
        waiter
    };
    let waiters: Vec<_> = (0..WAITERS).map(wait).collect();
    until("the waiters to disconnect", || (connections() <= most).then_some(()));

    holder.signal(rustix::process::Signal::TERM);
    assert_eq!(console.ends(holder).code, Some(0));
    for waiter in waiters {
        assert_eq!(console.ends(waiter).code, Some(0));
    }
}

// Guarantee: A command that waits disconnects between its attempts while the server's connections are scarce.
#[test]
fn on_postgres_waiting_commands_leave_the_last_connections() {
    let server = Postgres::start();
    assert_eq!(
        server
            .sql("postgres", "create role app login connection limit 12; grant all on schema public to app"),
        ""
    );

    let count = "select count(*) from pg_stat_activity where usename = 'app'";
    let url = server.url("postgres").replace("postgres@", "app@");
    waiters_leave_connections(url, 6, || server.sql("postgres", count).parse().expect("a count"));
}

#[test]
fn on_mariadb_waiting_commands_leave_the_last_connections() {
    let server = MariaDb::start_with(&["--max-connections=12"]);
    server.create_database("app");

    let count = "select count(*) from information_schema.processlist where user = 'simba'";
    waiters_leave_connections(server.url("app"), 6, || server.sql("app", count).parse().expect("a count"));
}

#[test]
fn on_redis_waiting_commands_leave_the_last_connections() {
    let server = Redis::start_with(&["--save", "", "--maxclients", "22"]);
    waiters_leave_connections(server.url(), 18, || server.cli(&["client", "list"]).lines().count() - 1);
}
