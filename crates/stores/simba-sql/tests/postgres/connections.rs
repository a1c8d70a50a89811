//! How many connections a client needs, and who waits for whom.

use std::{
    sync::{Arc, mpsc},
    thread,
    time::Duration,
};

use simba_backend::{DynBackend, FailureKind, Hint, HintSink, InspectQuery, PlannedInstant, Repeat};
use simba_services::{Postgres, wait_until};
use simba_tck::{
    Shortcuts,
    rig::{PLENTY, Watcher, again, grant, name, owner, wait},
};

use crate::{Database, as_user, connect, node, store};

/// Otherwise a slow call for one lease would cost the others.
#[test]
fn a_renewal_waits_for_no_other_call() {
    let database = Database::new();
    let node = node(&database.url());
    assert_eq!(node.take("a", PLENTY), Ok(1));
    let person = connect(&database.url());
    wait(person.batch_execute("begin; lock table simba_fire in access exclusive mode")).expect("a lock");
    let store = node.store.clone();
    let slow = thread::spawn(move || wait(store.last_claim(&name("a"), PLENTY * 10)));
    let blocked = "select count(*) from pg_stat_activity where datname = current_database() and wait_event_type = 'Lock'";
    wait_until("the call waits for the lock", || database.sql(blocked) == "1");
    node.keep_alive(PLENTY).expect("a renewal");
    let all = InspectQuery { prefix: String::new(), after: None, limit: 10 };
    assert_eq!(wait(node.store.inspect(&all, PLENTY)).expect("a page").leases.len(), 1);
    assert!(!slow.is_finished());
    wait(person.batch_execute("commit")).expect("a commit");
    assert_eq!(slow.join().expect("no panic"), Ok(None));
}

#[test]
fn a_renewal_names_the_table_whose_lock_it_waits_for() {
    let database = Database::new();
    let lease = Duration::from_secs(600);
    let store = store(&database.url());
    let session = wait(store.open(lease, &owner(), PLENTY)).expect("a session").session;
    let person = connect(&database.url());

    for (statement, table) in [
        ("lock table simba_lease", "simba_lease"),
        ("reindex table simba_lease", "simba_lease"),
        ("lock table simba_session, simba_lease", "simba_session"),
    ] {
        wait(person.batch_execute(&format!("begin; {statement}"))).expect("a lock");
        wait_until(&format!("the renewal names {table}"), || {
            let failure = wait(store.keep_alive(session, None, Duration::from_secs(3))).expect_err("a lock");
            failure.message.contains(&format!("a lock on {table},"))
        });
        wait(person.batch_execute("rollback")).expect("a rollback");
    }
}

#[test]
fn a_read_of_a_locked_table_fails_and_keeps_the_connection() {
    let database = Database::new();
    let node = node(&database.url());
    let before = processes(&database);
    let person = connect(&database.url());
    wait(person.batch_execute("begin; lock table simba_fire in access exclusive mode")).expect("a lock");

    let failure = wait(node.store.last_claim(&name("a"), Duration::from_secs(7))).unwrap_err();
    assert_eq!(failure.kind, FailureKind::Busy, "{failure}");

    assert_eq!(node.take("a", PLENTY), Ok(1));
    assert_eq!(processes(&database), before);
}

/// Some thirty processes stand by on a default server, and the application needs connections too.
#[test]
fn a_client_at_rest_keeps_one_connection() {
    let database = Database::new();
    let node = node(&database.url());
    let watcher = Watcher::start(node.store.clone());
    watcher.waits_for(&Hint::Missed, "at its beginning");
    assert_eq!(node.take("a", PLENTY), Ok(1));
    let open = || {
        let count = "select count(*) from pg_stat_activity where datname = current_database() and application_name = 'simba'";
        database.sql(count)
    };
    wait_until("one connection is left", || node.keep_alive(PLENTY).is_ok() && open() == "1");
    // The one that is left hears of releases.
    node.release("a", 1, PLENTY).expect("a release");
    watcher.waits_for(&Hint::Freed(name("a")), "on the connection that is left");
    assert_eq!((node.take("a", PLENTY), open()), (Ok(2), "1".to_owned()));
}

/// The server processes of all clients.
fn processes(database: &Database) -> String {
    database.sql(
        "select string_agg(pid::text, ' ' order by pid) from pg_stat_activity \
         where datname = current_database() and application_name = 'simba'",
    )
}

/// Many new candidates would otherwise log in again, and each would wake all listeners.
#[test]
fn a_watch_begins_without_another_connection() {
    let database = Database::new();
    let node = node(&database.url());
    let before: String = processes(&database);
    let watcher = Watcher::start(node.store.clone());
    watcher.waits_for(&Hint::Missed, "at its beginning");
    let after: String = processes(&database);
    assert!(after.split(' ').all(|pid| before.split(' ').any(|old| old == pid)), "{before}, then {after}");
    assert_eq!(node.take("a", PLENTY), Ok(1));
    node.release("a", 1, PLENTY).expect("a release");
    watcher.waits_for(&Hint::Freed(name("a")), "on the connection of the session");
}

#[test]
fn a_watch_needs_no_right_to_the_settings() {
    let database = Database::new();
    node(&database.url());
    let user: String = format!("user_{}", database.name);
    let privileges: String = format!(
        "create role {user} login; grant all on all tables in schema public to {user}; revoke all on pg_settings from public"
    );
    assert_eq!(database.sql(&privileges), "");
    let node = node(&as_user(&database, &user));
    Watcher::start(node.store.clone()).waits_for(&Hint::Missed, "at its beginning");
}

/// The claim holds the row of the session while it waits, and the server has no connection for a hedge.
#[test]
fn a_blocked_call_costs_no_renewal_on_a_full_server() {
    let database = Database::new();
    node(&database.url());
    let user: String = format!("user_{}", database.name);
    assert_eq!(database.sql(&format!("create role {user} login connection limit 1 in role postgres")), "");
    let node = node(&as_user(&database, &user));
    let person = connect(&database.url());
    assert_eq!(node.take("a", PLENTY), Ok(1));
    wait(person.batch_execute("begin; lock table simba_fire in access exclusive mode")).expect("a lock");
    let planned = PlannedInstant::from_millis(1).expect("a time");
    let limit = Duration::from_secs(8);
    thread::scope(|scope| {
        let claim = scope.spawn(|| {
            wait(node.store.claim_time(node.session, &grant("a", 1), planned, Repeat::Never, limit))
        });
        let blocked = "select count(*) from pg_stat_activity where datname = current_database() and wait_event_type = 'Lock'";
        wait_until("the claim waits", || database.sql(blocked) == "1" || claim.is_finished());
        node.keep_alive(limit).expect("a renewal");
        assert_eq!(claim.join().expect("no panic").map_err(|failure| failure.kind), Err(FailureKind::Busy));
    });
}

/// Servers and poolers do so after a quiet time, which the test waits for. No call and no watch may report
/// that as an outage.
#[test]
fn a_server_that_ends_quiet_connections_fails_nothing() {
    let database = Database::new();
    let node = node(&database.url());
    let (heard, hints) = mpsc::channel();
    let sink = HintSink::new(move |hint| drop(heard.send(hint)));
    let store = node.store.clone();
    let watch = thread::spawn(move || wait(store.watch(sink)));
    let quiet = || thread::sleep(Duration::from_millis(1_200));
    for _ in 0..2 {
        assert_eq!(hints.recv_timeout(PLENTY), Ok(Hint::Missed), "it listens");
        quiet();
        let ended = "select count(pg_terminate_backend(pid, 20000)) > 0 from pg_stat_activity \
                     where datname = current_database() and application_name = 'simba'";
        assert_eq!(database.sql(ended), "t");
        quiet();
        assert_eq!(node.take("a", PLENTY), Ok(1));
        node.keep_alive(PLENTY).expect("a renewal");
    }
    assert!(!watch.is_finished());
}

/// As when hundreds of clients log in at once. The server delays each login by real seconds.
#[test]
fn a_login_that_takes_longer_than_a_call_serves_the_next_one() {
    let server: Postgres = Postgres::start_with(&["fsync=off"]);
    drop(node(&server.url("postgres")));
    assert_eq!(server.sql("postgres", "alter system set pre_auth_delay = 2"), "");
    assert_eq!(server.sql("postgres", "select pg_reload_conf()"), "t");
    wait_until("logins are slow", || server.sql("postgres", "show pre_auth_delay") == "2s");
    let store: Arc<dyn DynBackend> = store(&server.url("postgres"));
    let open = |limit: Duration| wait(store.open(PLENTY, &owner(), limit.min(Duration::from_millis(1_800))));

    assert!(open(PLENTY).is_err());
    again("a session", open);
}
