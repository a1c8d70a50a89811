//! One server: it restarts, stands still, cuts connections, is replaced by its standby.

use std::{net::TcpListener, thread};

use simba_backend::{Acquired, Effect, Failure, FailureKind, Hint, KeepAlive, LeaseName, Owned};
use simba_services::{Postgres, wait_until};
use simba_sql::postgres::{schema, tokio_postgres::Client};
use simba_tck::{
    Shortcuts,
    rig::{Node, PLENTY, SHORT, Watcher, again, fails, give_up_acquires, grant, name, rush, wait},
    trouble,
};

use crate::{Database, connect, node, one_and_many::answer_the_same, store};

#[test]
fn a_restart_that_keeps_everything_ends_no_term() {
    let mut server = Postgres::start_with(&["fsync=off"]);
    let node = node(&server.url("postgres"));
    trouble::a_restart_ends_no_term(&node, &mut server, Postgres::kill, Postgres::start_again);
}

// Guarantee: PostgreSQL: a release that a crash undoes is repeated by its owner.
#[test]
fn a_release_that_a_crash_undoes_is_reported_to_its_owner() {
    // An asynchronous commit reaches the disk eventually, and on a slow machine perhaps before the crash. So
    // the test has several rounds.
    let mut server = Postgres::start_with(&["fsync=off", "wal_writer_delay=10s"]);
    let [node, other] = [(); 2].map(|()| node(&server.url("postgres")));

    let undone = (1..=5).any(|round| {
        let [undone, taken] = ["undone", "taken"].map(|lease| format!("{lease}-{round}"));
        assert_eq!(node.take(&undone, PLENTY), Ok(1));
        assert_eq!(node.take(&taken, PLENTY), Ok(1));
        node.release(&taken, 1, PLENTY).expect("a release");
        assert_eq!(other.take(&taken, PLENTY), Ok(2));
        let released = node.release(&undone, 1, PLENTY).expect("a release");
        let known = released.step.map(|step| step.after);

        server.kill();
        server.start_again();
        let held = again("a keep-alive", |limit| wait(node.store.keep_alive(node.session, known, limit)));
        let owned = again("a keep-alive", |limit| other.owned(limit)).expect("the session lives");
        assert!(owned.contains(&grant(&taken, 2)), "who took a lease has it: {owned:?}");

        let KeepAlive::Alive { owned: Owned::Listed { leases, .. }, .. } = held else { return false };
        assert_eq!(leases, [grant(&undone, 1)]);
        node.release(&undone, 1, PLENTY).expect("it is given back once more");
        assert_eq!(other.take(&undone, PLENTY), Ok(2));
        true
    });
    assert!(undone, "no crash has undone a release");
}

/// A person changes the row of a session, and takes a lease from it, in one transaction: its owner hears of
/// it.
fn owner_notices_a_manual_release(url: &str) -> bool {
    let node = node(url);
    let person = connect(url);
    for lease in ["a", "b", "c"] {
        assert_eq!(node.take(lease, PLENTY), Ok(1));
    }
    let keep_alive = |known| wait(node.store.keep_alive(node.session, known, PLENTY)).expect("an answer");
    let KeepAlive::Alive { owned: Owned::Listed { version, .. }, .. } = keep_alive(None) else {
        panic!("the session lives")
    };
    let manual = "begin; update simba_session set node = 'mine'; update simba_lease set session = null where name = 'a'; \
                   update simba_lease set session = null where name = 'b'; commit";
    wait(person.batch_execute(manual)).expect("a change");
    match keep_alive(Some(version)) {
        KeepAlive::Alive { owned: Owned::Listed { leases, .. }, .. } => leases == [grant("c", 1)],
        _ => false,
    }
}

// Guarantee: PostgreSQL: an owner notices a change of its lease by SQL.
#[test]
fn a_manual_release_is_reported_even_together_with_another_change() {
    assert!(owner_notices_a_manual_release(&Database::new().url()));
}

#[test]
fn connections_that_the_server_ends_are_replaced() {
    let database = Database::new();
    let node = node(&database.url());
    assert_eq!(node.take("a", PLENTY), Ok(1));
    for _ in 0..5 {
        let ended = database.sql(
            "select count(pg_terminate_backend(pid, 20000)) from pg_stat_activity \
             where datname = current_database() and application_name = 'simba'",
        );
        assert!(ended.parse::<u32>().expect("a number") > 0);
        let failed = [node.owned(PLENTY), node.owned(PLENTY)].into_iter().filter(Result::is_err).count();
        assert!(failed <= 1, "{failed} keep-alives in a row failed");
        let taken = [node.take("a", PLENTY), node.take("a", PLENTY)];
        assert_eq!(taken[1], Ok(1), "the same term: {taken:?}");
        assert_eq!(node.owned(PLENTY), Ok(Some(vec![grant("a", 1)])));
    }
}

#[test]
fn a_frozen_server_outlives_no_limit_and_loses_nothing() {
    let server = Postgres::start_with(&["fsync=off"]);
    let node = node(&server.url("postgres"));
    assert_eq!(node.take("a", PLENTY), Ok(1));
    server.process().freeze();
    for _ in 0..3 {
        let failure = fails(SHORT, |limit| node.keep_alive(limit));
        assert_eq!(failure.kind, FailureKind::TimedOut, "{failure:?}");
        let failure = fails(SHORT, |limit| node.take("b", limit));
        assert_eq!(failure.kind, FailureKind::TimedOut, "{failure:?}");
    }
    server.process().thaw();
    let owned = again("a keep-alive", |limit| node.owned(limit)).expect("the session lives");
    assert!(owned.contains(&grant("a", 1)), "{owned:?}");
}

/// The database is put back to its beginning: nothing that is known of the session remains.
#[test]
fn a_server_that_lost_everything_ends_the_sessions_and_serves_new_ones() {
    let database = Database::new();
    let node = node(&database.url());
    assert_eq!(node.take("a", PLENTY), Ok(1));
    let emptied = "drop schema public cascade; create schema public";
    assert_eq!(database.sql(emptied), "");
    let failure = fails(PLENTY, |limit| node.keep_alive(limit));
    assert_eq!(failure.kind, FailureKind::Unsuitable, "{failure:?}");
    assert!(failure.message.contains("simba schema apply"), "{failure}");
    let next = Node::open(node.store.clone()).expect("a session in new tables");
    assert_eq!(next.take("a", PLENTY), Ok(1));
    assert_eq!(node.owned(PLENTY), Ok(None), "the old session is over");
    assert_eq!(node.take("b", PLENTY), Ok(0));
}

#[test]
fn a_promoted_standby_serves_the_same_session() {
    let primary = Postgres::start_with(&["fsync=off"]);
    let standby = primary.standby();
    let url = format!(
        "postgres://postgres@127.0.0.1:{},127.0.0.1:{}/postgres",
        primary.port(),
        standby.server().port()
    );
    let node = node(&url);
    assert_eq!(node.take("a", PLENTY), Ok(1));
    standby.catches_up_with(&primary);

    // A standby alone takes no writes, and that passes.
    let failure = Node::open(store(&standby.server().url("postgres"))).expect_err("a standby");
    assert_eq!(failure.kind, FailureKind::Busy, "{failure:?}");

    primary.kill();
    let failure = fails(PLENTY, |limit| node.keep_alive(limit));
    std::assert_matches!(failure.kind, FailureKind::Unreachable | FailureKind::Busy, "{failure:?}");

    let _promoted = standby.promote();
    assert_eq!(again("a keep-alive", |limit| node.owned(limit)), Some(vec![grant("a", 1)]));
    node.release("a", 1, PLENTY).or_else(|_| node.release("a", 1, PLENTY)).expect("a release");
    assert_eq!(again("a take", |limit| node.take("a", limit)), 1_000_001);
}

/// Somebody keeps a transaction open on the rows. Nobody waits for a lease, and a wait for the own session
/// ends in time.
#[test]
fn locked_rows_block_no_other_session() {
    let database = Database::new();
    let url = database.url();
    let a = node(&url);
    let b = node(&url);
    assert_eq!(a.take("a", PLENTY), Ok(1));
    a.release("a", 1, PLENTY).expect("a release");

    let person = connect(&url);
    wait(person.batch_execute("begin; select from simba_lease where name = 'a' for update")).expect("a lock");
    assert_eq!(b.take("a", PLENTY), Ok(0), "it counts as held");
    assert_eq!(b.take("b", PLENTY), Ok(1));

    let lock = format!("select from simba_session where id = '{}' for update", a.session);
    wait(person.batch_execute(&lock)).expect("a lock");
    let failure = fails(SHORT, |limit| a.keep_alive(limit));
    std::assert_matches!(failure.kind, FailureKind::Busy | FailureKind::TimedOut, "{failure:?}");
    assert_eq!(b.owned(PLENTY), Ok(Some(vec![grant("b", 1)])), "others go on");

    // The lost call waits no longer than its limit was.
    wait_until("the lost call is over", || {
        let waiting = "select count(*) from pg_stat_activity \
                       where datname = current_database() and wait_event_type = 'Lock'";
        database.sql(waiting) == "0"
    });
    wait(person.batch_execute("commit")).expect("a commit");
    assert_eq!(b.take("a", PLENTY), Ok(2));
    assert_eq!(a.owned(PLENTY), Ok(Some(Vec::new())));
}

/// Otherwise it would hold the row of the session, and the owner could not renew it.
#[test]
fn a_call_that_was_given_up_ends_on_the_server() {
    let database = Database::new();
    let node = node(&database.url());
    assert_eq!(node.take("a", PLENTY), Ok(1));
    let slow = "create function slow() returns trigger language plpgsql as \
                $$ begin perform pg_sleep(600); return new; end $$; \
                create trigger slow before update on simba_lease for each row execute function slow()";
    assert_eq!(database.sql(slow), "");
    let failure = fails(SHORT, |limit| node.release("a", 1, limit));
    assert_eq!(failure.kind, FailureKind::TimedOut, "{failure:?}");
    assert_eq!(node.owned(PLENTY), Ok(Some(vec![grant("a", 1)])));
}

/// A server that waits for a standby, which is away.
fn without_its_standby(schema: &str) -> (Postgres, Node) {
    let server = Postgres::start_with(&["fsync=off"]);
    assert_eq!(server.sql("postgres", schema), "");
    let node = node(&server.url("postgres"));
    let absent = "alter system set synchronous_standby_names = 'absent'";
    assert_eq!(server.sql("postgres", absent), "");
    assert_eq!(server.sql("postgres", "select pg_reload_conf()"), "t");
    wait_until("the server waits for the standby", || cancel_waits(&server, || node.keep_alive(PLENTY)).1);
    (server, node)
}

/// Makes a call, and cancels each of its waits for a standby. Returns its result, and whether it has waited.
fn cancel_waits<T: Send>(server: &Postgres, call: impl FnOnce() -> T + Send) -> (T, bool) {
    let cancel = "select count(pg_cancel_backend(pid)) from pg_stat_activity where wait_event = 'SyncRep'";
    thread::scope(|scope| {
        let call = scope.spawn(call);
        let mut has_waited = false;
        wait_until("the call has ended", || {
            has_waited |= server.sql("postgres", cancel) != "0";
            call.is_finished()
        });
        (call.join().expect("no panic"), has_waited)
    })
}

/// The server then reports a success, although a failover would lose it.
#[test]
fn a_call_whose_wait_for_a_standby_is_cancelled_fails() {
    let (server, node) = without_its_standby(schema::sql());
    let (taken, has_waited) = cancel_waits(&server, || node.take("a", PLENTY));
    assert!(has_waited, "{taken:?}");
    let failure = taken.expect_err("the standby does not have the lease");
    assert_eq!(failure.effect, Effect::Unknown, "{failure:?}");
}

/// The first call has got the token, and waits. The second one finds it, and must not answer sooner.
fn repeated_acquires_wait(schema: &str) {
    let (server, node) = without_its_standby(schema);
    for _ in 0..2 {
        let (taken, has_waited) = cancel_waits(&server, || node.take("a", PLENTY));
        assert!(has_waited && taken.is_err(), "{taken:?}");
    }
}

#[test]
fn a_repeated_acquire_waits_for_the_standby_too() {
    repeated_acquires_wait(schema::sql());
}

/// The server waits for a standby without a limit, also for a client that has gone.
#[test]
fn calls_that_were_given_up_do_not_wait_for_a_standby() {
    let (server, node) = without_its_standby(schema::sql());
    for _ in 0..3 {
        let failure = fails(SHORT, |limit| node.keep_alive(limit));
        assert_eq!(failure.kind, FailureKind::TimedOut, "{failure:?}");
    }
    wait_until("no connection waits for the standby", || {
        server.sql("postgres", "select count(*) from pg_stat_activity where wait_event = 'SyncRep'") == "0"
    });
}

/// Their clients have ended, so nobody else would cancel them.
#[test]
fn a_new_connection_cancels_calls_whose_limits_have_passed() {
    let database = Database::new();
    let url = database.url();
    drop(node(&url));

    let call_within = |millis: u32| {
        let client = connect(&url);
        let sql = format!("/* simba 0{millis} {millis} ms */ select pg_sleep(600)");
        thread::spawn(move || wait(client.batch_execute(&sql)))
    };
    let late = call_within(100);
    let in_time = call_within(600_000);

    wait_until("the late call has ended", || {
        drop(node(&url));
        late.is_finished()
    });

    let sleeping =
        "select count(*) from pg_stat_activity where datname = current_database() and wait_event = 'PgSleep'";
    wait_until("the other call runs", || database.sql(sleeping) == "1");
    drop(node(&url));
    assert!(!in_time.is_finished());

    let others = "select count(pg_terminate_backend(pid)) from pg_stat_activity \
                  where datname = current_database() and wait_event = 'PgSleep' and pid <> pg_backend_pid()";
    assert_eq!(database.sql(others), "1");
    assert!(in_time.join().expect("no panic").is_err());
}

#[test]
fn a_frozen_first_host_is_passed_over() {
    // The system accepts its connections, and nobody answers.
    let frozen = TcpListener::bind("127.0.0.1:0").expect("a port");
    let port = frozen.local_addr().expect("an address").port();
    let database = Database::new();
    let hosts = format!("@127.0.0.1:{port},127.0.0.1:");
    let node = node(&format!("{}?connect_timeout=1", database.url().replace("@127.0.0.1:", &hosts)));
    assert_eq!(node.take("a", PLENTY), Ok(1));
}

/// Renewals wait for the row of the session, and come between two transactions.
#[test]
fn many_leases_are_acquired_and_released_in_several_transactions() {
    let database = Database::new();
    let node = node(&database.url());
    let names: Vec<_> = (0..1_200).map(|n| name(&format!("many-{n}"))).collect();
    let largest = || {
        let rows = "select max(rows) from (select count(*) as rows from simba_lease group by xmin::text) t";
        database.sql(rows).parse::<u32>().expect("a number")
    };
    let Ok(Acquired::Judged { step, outcomes }) = wait(node.store.try_acquire(node.session, &names, PLENTY))
    else {
        panic!("the session lives")
    };
    assert_eq!((step.after.0 - step.before.0, outcomes.len()), (1_200, 1_200));
    assert!(largest() <= 500, "{} leases in a transaction", largest());
    let grants: Vec<_> = names.iter().map(|name| grant(name.as_str(), 1)).collect();
    wait(node.store.free(node.session, &grants, PLENTY)).expect("a release");
    assert!(largest() <= 500, "{} leases in a transaction", largest());
    assert_eq!(node.owned(PLENTY), Ok(Some(Vec::new())));
}

#[test]
fn dropped_calls_leave_no_lock_and_no_transaction() {
    let database = Database::new();
    let a = node(&database.url());
    let b = node(&database.url());
    give_up_acquires(&a, 300);
    let theirs = "select count(*) from pg_stat_activity where datname = current_database() and pid <> pg_backend_pid()";
    let busy = format!("{theirs} and state <> 'idle'");
    wait_until("no transaction is left", || database.sql(&busy) == "0");
    let locks = "select count(*) from pg_locks where locktype = 'advisory' \
                 and database = (select oid from pg_database where datname = current_database())";
    assert_eq!(database.sql(locks), "0");
    wait_until("the connections of dropped calls are closed", || {
        database.sql(theirs).parse::<u32>().is_ok_and(|count| count <= 4)
    });
    for held in again("a keep-alive", |limit| a.owned(limit)).expect("the session lives") {
        again("a release", |limit| a.release(held.name.as_str(), held.token.get(), limit));
    }
    assert!(b.take("given-up-1", PLENTY).expect("a take") > 0, "nobody is in the way");
}

#[test]
fn contending_sessions_never_deadlock() {
    let database = Database::new();
    let url = database.url();
    // The first one makes the tables.
    drop(node(&url));
    let failures = rush(|| store(&url), 12, 40);
    assert_eq!(failures, [], "nobody was in the way");
    let met = "select deadlocks from pg_stat_database where datname = current_database()";
    assert_eq!(database.sql(met), "0");
}

/// The first node creates "a", and will create "c". Meanwhile "c" appears, and the second node wants both.
#[test]
fn a_batch_that_waits_for_a_new_name_has_locked_no_released_lease() {
    let database: Database = Database::new();
    let [first, second]: [Node; 2] = [(); 2].map(|()| node(&database.url()));
    let acquire = |node: &Node, names: &[&str]| -> Option<Failure> {
        let names: Vec<LeaseName> = names.iter().copied().map(name).collect();
        wait(node.store.try_acquire(node.session, &names, PLENTY)).err()
    };
    let blocked: &str = "select count(*) from pg_stat_activity where datname = current_database() and wait_event = 'transactionid'";
    let person: Client = connect(&database.url());
    wait(person.batch_execute("begin; insert into simba_lease values ('b', 1)")).expect("a new name");

    let failures: [Option<Failure>; 2] = thread::scope(|scope| {
        let creating = scope.spawn(|| acquire(&first, &["a", "b", "c"]));
        wait_until("the first node waits for b", || database.sql(blocked) == "1");
        assert_eq!(second.take("c", PLENTY), Ok(1));
        second.release("c", 1, PLENTY).expect("a release");
        let taking = scope.spawn(|| acquire(&second, &["a", "c"]));
        wait_until("the second node waits for a", || database.sql(blocked) == "2");
        wait(person.batch_execute("rollback")).expect("a rollback");
        [creating, taking].map(|call| call.join().expect("no panic"))
    });

    assert_eq!(failures, [None, None]);
    assert_eq!(first.take("c", PLENTY), Ok(2));
    assert_eq!(second.owned(PLENTY), Ok(Some(Vec::new())));
}

#[test]
fn a_call_for_one_lease_answers_what_one_for_many_does() {
    let database = Database::new();
    let [own, other, dead] = [(); 3].map(|()| node(&database.url()));
    answer_the_same(&own, &other, &dead);
}

#[test]
fn the_watch_reports_releases_and_reconnects() {
    let database = Database::new();
    let node = node(&database.url());
    let watcher = Watcher::start(node.store.clone());
    watcher.waits_for(&Hint::Missed, "at its beginning");
    assert_eq!(node.take("a", PLENTY), Ok(1));
    node.release("a", 1, PLENTY).expect("a release");
    watcher.waits_for(&Hint::Freed(name("a")), "after a release");
    watcher.forget();
    let cut = "select pg_terminate_backend(pid) from pg_stat_activity \
               where datname = current_database() and application_name = 'simba'";
    assert_eq!(database.sql(cut), "t");
    watcher.waits_for(&Hint::Missed, "after its connection was cut");
    let token = again("a take", |limit| node.take("a", limit));
    node.release("a", token, PLENTY).expect("a release");
    watcher.waits_for(&Hint::Freed(name("a")), "on its new connection");
}

mod thorough {
    use super::*;

    #[test]
    fn an_acquire_that_finds_its_token_and_does_not_wait_is_caught() {
        let right = "if array_position(holders, 0) is null then";
        assert!(schema::sql().contains(right));
        let bent = schema::sql().replace(right, "if after = before then");
        assert!(std::panic::catch_unwind(|| repeated_acquires_wait(&bent)).is_err());
    }

    #[test]
    fn a_version_that_counts_transactions_is_caught() {
        // Any change of the session's row in that transaction is taken for a count.
        let right = "if current_setting(mark, true) is distinct from 'yes' then";
        let wrong = "if exists (select from simba_session where id = owner and xmin <> pg_current_xact_id()::xid) then";
        assert!(schema::sql().contains(right));
        let bent = Database::made_of(&schema::sql().replace(right, wrong));
        assert!(!owner_notices_a_manual_release(&bent.url()));
    }

    #[test]
    fn locks_in_any_order_are_caught() {
        let edits = [
            (
                r#"from (select distinct unnest(p_names) collate "C" as name order by name) g, lateral ("#,
                "from (select name from unnest(p_names) as name order by random()) g, lateral (",
            ),
            ("        for update skip locked\n    ) f;", "        for update\n    ) f;"),
        ];
        let bent = edits.into_iter().fold(schema::sql().to_owned(), |sql, (right, wrong)| {
            assert!(sql.contains(right));
            sql.replacen(right, wrong, 1)
        });
        let bent = Database::made_of(&bent);
        assert_eq!(bent.sql(&format!("alter database {} set deadlock_timeout = '10ms'", bent.name)), "");
        let failures = rush(|| store(&bent.url()), 12, 40);
        assert!(failures.iter().any(|failure| failure.message.contains("deadlock")), "{failures:?}");
    }
}

/// One of them has replaced the other, which came back.
#[test]
fn two_primaries_in_one_url_are_two_stores() {
    let one = Database::new();
    let other = Postgres::start_with(&["fsync=off"]);
    other.create_database(&one.name);
    let [at, other_at] = [one.url(), other.url(&one.name)].map(|url| host_of(&url));
    let stores = [(&at, &other_at), (&other_at, &at)]
        .map(|(first, second)| store(&one.url().replace(&at, &format!("{first},{second}"))));
    trouble::separate_servers_in_one_url_are_found(stores, [&at, &other_at]);
}

fn host_of(url: &str) -> String {
    let (_, rest) = url.split_once('@').expect("a user");
    rest.split('/').next().unwrap_or_default().to_owned()
}
