//! PgBouncer before a server.

use simba_backend::{Effect, FailureKind, Hint};
use simba_services::{PgBouncer, Postgres};
use simba_sql::postgres::tokio_postgres::{NoTls, connect};
use simba_tck::rig::{Node, PLENTY, Watcher, again, grant, name, wait};

use crate::{Database, node, store};

// Guarantee: PostgreSQL: leases work behind PgBouncer, and a restart of the pooler ends no term.
#[test]
fn behind_a_pooler_a_watch_says_that_it_hears_nothing() {
    let database = Database::new();
    for start in [PgBouncer::start, PgBouncer::start_dropping_options] {
        let pooler: PgBouncer = start(&database.server);
        let node = node(&pooler.url(&database.name));
        let (request, requests) = std::sync::mpsc::channel();
        let sink = simba_backend::HintSink::new(drop).with_polling(move || request.send(()).unwrap());
        let failure = wait(node.store.watch(sink));
        assert_eq!(requests.try_recv(), Ok(()), "the waiters poll");
        assert_eq!(failure.kind, FailureKind::Unsuitable, "{failure:?}");
        assert!(failure.message.contains("waiters poll"), "{failure}");
        let examined = format!("{:?}", wait(node.store.examine(PLENTY)));
        assert!(examined.contains("goes through a pooler"), "{examined}");
        assert!(
            !examined.contains("check time synchronization"),
            "the wait is no offset of a clock: {examined}"
        );
    }
}

#[test]
fn a_pooler_in_session_mode_passes_releases_on() {
    let database: Database = Database::new();
    let pooler: PgBouncer = PgBouncer::start_in_session_mode(&database.server);
    let node: Node = node(&pooler.url(&database.name));
    let examined: String = format!("{:?}", wait(node.store.examine(PLENTY)));
    assert!(examined.contains("notified of releases immediately"), "{examined}");
    let hears: Watcher = Watcher::start(node.store.clone());
    hears.waits_for(&Hint::Missed, "at its beginning");
    let token: u64 = node.take("job", PLENTY).expect("the lease");
    node.release("job", token, PLENTY).expect("a release");
    hears.waits_for(&Hint::Freed(name("job")), "through the pooler");
}

/// They may name the schema of the tables, so no others may be used instead.
#[test]
fn options_of_the_url_that_a_pooler_refuses_are_not_left_out() {
    let database = Database::new();
    let pooler = PgBouncer::start(&database.server);
    let url = format!("{}?broadcast=off&options=-csearch_path%3Dops", pooler.url(&database.name));
    let failure = Node::open(store(&url)).expect_err("the options are refused");
    assert_eq!(failure.kind, FailureKind::Unsuitable, "{failure}");
    assert!(failure.message.contains("alter role"), "{failure}");
}

#[test]
fn a_pooler_that_is_restarted_ends_no_term() {
    let database = Database::new();
    let pooler = PgBouncer::start(&database.server);
    let node = node(&format!("{}?broadcast=off", pooler.url(&database.name)));
    assert_eq!(node.take("a", PLENTY), Ok(1));
    let cut = "select count(pg_terminate_backend(pid)) from pg_stat_activity \
               where datname = current_database() and pid <> pg_backend_pid()";
    assert_ne!(database.sql(cut), "0");
    assert_eq!(again("a keep-alive", |limit| node.owned(limit)), Some(vec![grant("a", 1)]));
}

/// PgBouncer has one code for all errors. A wrong password must not look like an outage, for which nodes
/// wait.
#[test]
fn a_password_that_a_pooler_refuses_is_a_wrong_password() {
    let server = Postgres::start_with(&["fsync=off"]);
    let pooler = PgBouncer::start_for(&server, "ada", "hunter1");
    let url = |password: &str| {
        pooler.url("postgres").replace("postgres@", &format!("ada:{password}@")) + "?broadcast=off"
    };
    node(&url("hunter1"));
    let failure = Node::open(store(&url("hunter2"))).expect_err("a wrong password");
    assert_eq!((failure.kind, failure.effect), (FailureKind::Denied, Effect::None), "{failure}");
    assert!(!failure.message.contains("hunter"), "{failure}");
}

#[test]
fn other_isolation_is_refused_behind_a_pooler() {
    let server = Postgres::start_with(&["fsync=off", "default_transaction_isolation=serializable"]);
    // A pooler takes no settings of a connection.
    let pooler = PgBouncer::start(&server);
    let url = format!("{}?broadcast=off", pooler.url("postgres"));
    let failure = Node::open(store(&url)).expect_err("serializable");
    assert_eq!(failure.kind, FailureKind::Unsuitable, "{failure}");
    assert!(failure.message.contains("default_transaction_isolation"), "{failure}");
    assert_eq!(
        server.sql("postgres", "alter role postgres set default_transaction_isolation = 'read committed'"),
        ""
    );
    pooler.process().kill();
    let pooler = PgBouncer::start(&server);
    assert_eq!(node(&format!("{}?broadcast=off", pooler.url("postgres"))).take("b", PLENTY), Ok(1));
}

#[test]
fn a_search_path_that_pgbouncer_drops_is_refused() {
    let database = Database::new();
    assert_eq!(database.server.sql(&database.name, "create schema ops"), "");
    let pooler = PgBouncer::start_dropping_options(&database.server);
    let url = format!("{}?options=-csearch_path%3Dops", pooler.url(&database.name));
    let refused = Node::open(store(&url)).map(drop).unwrap_err();
    assert_eq!(refused.kind, FailureKind::Unsuitable, "{refused}");
    assert!(refused.message.contains("alter role ROLE set search_path = ops"), "{refused}");
    assert_eq!(
        database.server.sql(&database.name, "select count(*) from pg_class where relname = 'simba_meta'"),
        "0"
    );
}

// Guarantee: PostgreSQL: Simba leaves no `LISTEN` on the server connections of a pooler.
#[test]
fn no_listen_stays_on_a_pooled_connection() {
    let server = Postgres::start_with(&["fsync=off"]);
    let pooler = PgBouncer::start(&server);
    let node = node(&pooler.url("postgres"));

    let failure = wait(node.store.watch(simba_backend::HintSink::new(drop)));
    assert_eq!(failure.kind, FailureKind::Unsuitable, "{failure}");
    wait(node.store.examine(PLENTY));

    // Four open transactions occupy all server connections of the pool.
    wait(async {
        let mut clients = Vec::new();
        for _ in 0..4 {
            let (client, wire) = connect(&pooler.url("postgres"), NoTls).await.unwrap();
            tokio::spawn(wire);
            client.batch_execute("begin").await.unwrap();

            assert_eq!(client.query("select pg_listening_channels()", &[]).await.unwrap().len(), 0);
            clients.push(client);
        }
    });
}
