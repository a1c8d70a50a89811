//! Pgpool-II before a server. It starts a failover if a server process is terminated behind its back.

use std::thread;

use simba_backend::FailureKind;
use simba_proxy::Proxy;
use simba_services::{Pgpool, wait_until};
use simba_sql::postgres::{
    fence::{LeaseCheck, Written},
    tokio_postgres::Client,
};
use simba_tck::rig::{PLENTY, SHORT, again, fails};

use crate::{
    Database, connect, node,
    paused::{Connection, TABLES, keep_renewing, token},
};

fn start() -> (Database, Pgpool) {
    let database = Database::alone();
    let pool = Pgpool::start(&[&database.server]);
    (database, pool)
}

/// Leaves a transaction of an expired term of `job` open behind Pgpool-II.
fn paused_transaction(database: &Database, pool: &Pgpool) -> Client {
    assert_eq!(node(&database.url()).take("job", PLENTY), Ok(1));

    let mut paused = connect(&pool.url(&database.name));
    assert_eq!(paused.check_lease(token(1)), LeaseCheck::Owned);
    database.sql("update simba_session set expires_us = 1");
    paused
}

#[test]
fn a_call_that_times_out_causes_no_failover() {
    let (database, pool) = start();
    let proxy = Proxy::start(([127, 0, 0, 1], pool.port()).into()).expect("a proxy");
    let node = node(&format!("postgres://postgres@{}/{}", proxy.addr(), database.name));
    let stalled = database.sql("select min(pid) from pg_stat_activity where application_name = 'simba'");

    proxy.freeze();
    let failure = fails(SHORT * 4, |limit| node.take("job", limit));
    assert_eq!(failure.kind, FailureKind::TimedOut, "{failure}");

    // The cancellation runs in the background.
    let has_looked = "select count(*) > 0 from pg_stat_activity where query like '%starts_with(query%' and pid <> pg_backend_pid()";
    wait_until("the node has looked for its call", || database.sql(has_looked) == "t");
    again("a renewal", |limit| node.keep_alive(limit));
    keep_renewing(&node);

    assert_eq!(database.sql(&format!("select count(*) from pg_stat_activity where pid = {stalled}")), "1");
    assert!(pool.has_kept_its_primary());
}

#[test]
fn a_node_behind_it_terminates_the_blocker_of_a_lease_without_a_failover() {
    let (database, pool) = start();
    let mut paused = paused_transaction(&database, &pool);

    let next = node(&pool.url(&database.name));
    wait_until("the next term", || next.take("job", PLENTY) == Ok(2) || !pool.has_kept_its_primary());

    assert!(!paused.run("commit"));
    assert!(pool.has_kept_its_primary());
}

#[test]
fn a_node_behind_it_terminates_the_blocker_of_a_row_without_a_failover() {
    let (database, pool) = start();
    let url = pool.url(&database.name);
    let owner = node(&url);
    assert_eq!(owner.take("job", PLENTY), Ok(1));
    database.sql(TABLES);

    let mut paused = connect(&url);
    let mut next = connect(&url);
    assert_eq!(paused.admit("eu", token(3)), Some(Written::Accepted));

    thread::scope(|scope| {
        // It owns the transaction, so that a failure ends the wait of the thread.
        let mut paused = paused;
        let write = scope.spawn(|| next.write("eu", token(9)));

        wait_until("the write", || {
            owner.keep_alive(PLENTY).ok();
            write.is_finished()
        });
        assert_eq!(write.join().expect("no panic"), Some(Written::Accepted));
        assert!(!paused.run("commit"));
    });
    assert!(pool.has_kept_its_primary());
}

#[test]
fn a_node_that_bypasses_it_with_terminate_off_causes_no_failover() {
    let (database, pool) = start();
    let mut paused = paused_transaction(&database, &pool);

    let next = node(&format!("{}?terminate=off", database.url()));
    let blocked = next.take("job", PLENTY).expect_err("the transaction blocks it");
    assert!(blocked.message.contains("terminate=off"), "{blocked}");

    // An operator runs the statement of the message through Pgpool-II.
    let remedy = blocked.message.split('`').nth(1).expect("a statement");
    assert!(connect(&pool.url(&database.name)).run(remedy), "{remedy}");
    wait_until("the next term", || next.take("job", PLENTY) == Ok(2));

    assert!(!paused.run("commit"));
    assert!(pool.has_kept_its_primary());
}

/// This is why the manual asks for `terminate=off`. It also shows that the other tests would notice a
/// failover.
#[test]
fn a_node_that_bypasses_it_causes_a_failover_by_default() {
    let (database, pool) = start();
    let _paused = paused_transaction(&database, &pool);

    let next = node(&database.url());
    wait_until("the next term", || next.take("job", PLENTY) == Ok(2));
    wait_until("the failover", || !pool.has_kept_its_primary());
}
