//! One server: it restarts, stands still, cuts connections, loses everything.

use std::{
    net::{Ipv4Addr, SocketAddr},
    thread,
    time::Duration,
};

use simba_backend::{Claimed, Effect, FailureKind, InspectQuery, PlannedInstant, Repeat};
use simba_proxy::Proxy;
use simba_services::{Brand, Mysqld, beside, wait_until};
use simba_sql::mysql::{mysql_async::prelude::Queryable, schema};
use simba_tck::{
    Shortcuts,
    rig::{LEASE, Node, PLENTY, SHORT, again, fails, give_up_acquires, grant, name, owner, rush, wait},
    trouble,
};
use tokio::time::timeout;

use crate::{Database, connect, node, one_and_many::answer_the_same, store};

pub(crate) fn a_restart_that_keeps_everything_ends_no_term<B: Brand>() {
    let mut server = Mysqld::<B>::start();
    server.create_database("leases");
    trouble::a_restart_ends_no_term(
        &node(&server.url("leases")),
        &mut server,
        Mysqld::kill,
        Mysqld::start_again,
    );
}

// Guarantee: Connections that the server resets, closes or leaves half-open are replaced, and no call runs
// twice.
pub(crate) fn connections_that_the_server_ends_are_replaced<B: Brand>() {
    let database = Database::<B>::new();
    let url = database.url();
    let node = node(&url);
    assert_eq!(node.take("a", PLENTY), Ok(1));
    for _ in 0..5 {
        assert!(database.cut_connections() > 0);
        let failed = [node.owned(PLENTY), node.owned(PLENTY)].into_iter().filter(Result::is_err).count();
        assert!(failed <= 1, "{failed} keep-alives in a row failed");
        let taken = [node.take("a", PLENTY), node.take("a", PLENTY)];
        assert_eq!(taken[1], Ok(1), "the same term: {taken:?}");
        assert_eq!(node.owned(PLENTY), Ok(Some(vec![grant("a", 1)])));
    }
    // A release and a close are sent again: a client that ends in order does not repeat them itself.
    assert!(database.cut_connections() > 0);
    node.release("a", 1, PLENTY).expect("a release");
    assert!(database.cut_connections() > 0);
    wait(node.store.close(node.session, PLENTY)).expect("an end");
    assert_eq!(crate::node(&url).take("a", PLENTY), Ok(2));
}

/// Servers and poolers end quiet connections, and the driver does not notice. The test waits as long as such
/// a pause is.
pub(crate) fn a_connection_that_the_server_ended_in_a_quiet_time_fails_no_call<B: Brand>() {
    let database = Database::<B>::new();
    let node = node(&database.url());
    assert_eq!(node.take("a", PLENTY), Ok(1));
    assert!(database.cut_connections() > 0);
    thread::sleep(Duration::from_millis(1_100));
    assert_eq!(node.take("a", PLENTY), Ok(1));
    assert_eq!(node.owned(PLENTY), Ok(Some(vec![grant("a", 1)])));
}

/// A trigger raises the errors with which a cluster rolls back the loser of a conflict, at every second call.
pub(crate) fn every_call_is_repeated_after_a_conflict<B: Brand>() {
    let database = Database::<B>::new();
    let node = node(&database.url());
    let mut root = connect(&database.url().replace("simba:simba@", "root@"));
    let mut lose_with = |code: u16, text: &str| {
        let trigger = format!(
            "drop trigger if exists conflict; create trigger conflict before update on simba_session for each row begin \
                 set @loses = not coalesce(@loses, 0); \
                 if @loses then signal sqlstate '40000' set mysql_errno = {code}, message_text = '{text}'; end if; \
             end"
        );
        wait(root.query_drop(trigger)).expect("a trigger");
    };

    for (token, (code, text)) in
        (1..).zip([(3101, "rollback"), (1213, "Deadlock"), (1180, "Got error 149 during COMMIT")])
    {
        lose_with(code, text);
        assert_eq!(node.take("a", PLENTY), Ok(token), "{code}");
        assert_eq!(node.owned(PLENTY), Ok(Some(vec![grant("a", token)])), "{code}");
        node.release("a", token, PLENTY).expect("a release");
    }

    // After another error, a commit may have succeeded.
    lose_with(1180, "Got error 1149 during COMMIT");
    assert_eq!(fails(PLENTY, |limit| node.take("a", limit)).effect, Effect::Unknown);
}

pub(crate) fn a_frozen_server_outlives_no_limit_and_loses_nothing<B: Brand>() {
    let database = Database::<B>::alone(&[]);
    let node = node(&database.url());
    assert_eq!(node.take("a", PLENTY), Ok(1));
    database.server.process().freeze();
    for _ in 0..3 {
        let failure = fails(SHORT, |limit| node.keep_alive(limit));
        assert_eq!(failure.kind, FailureKind::TimedOut, "{failure:?}");
        let failure = fails(SHORT, |limit| node.take("b", limit));
        assert_eq!(failure.kind, FailureKind::TimedOut, "{failure:?}");
    }
    database.server.process().thaw();
    let owned = again("a keep-alive", |limit| node.owned(limit)).expect("the session lives");
    assert!(owned.contains(&grant("a", 1)), "{owned:?}");
}

pub(crate) fn a_server_that_lost_everything_ends_the_sessions_and_serves_new_ones<B: Brand>() {
    let database = Database::<B>::new();
    let node = node(&database.url());
    assert_eq!(node.take("a", PLENTY), Ok(1));
    let emptied = format!("drop database {0}; create database {0}", database.name);
    assert_eq!(database.server.sql("mysql", &emptied), "");
    let failure = fails(PLENTY, |limit| node.keep_alive(limit));
    assert_eq!(failure.kind, FailureKind::Unsuitable, "{failure:?}");
    let next = Node::open(node.store.clone()).expect("a session in new tables");
    assert_eq!(again("a take", |limit| next.take("a", limit)), 1);
    assert_eq!(again("a keep-alive", |limit| node.owned(limit)), None, "the old session is over");
    assert_eq!(node.take("b", PLENTY), Ok(0));
}

// Guarantee: A row that another client keeps locked delays only its own lease.
/// Somebody keeps a transaction open on the rows. Nobody waits for a lease, and a wait for the own session
/// ends in time.
pub(crate) fn locked_rows_block_no_other_session<B: Brand>() {
    let database = Database::<B>::new();
    let url = database.url();
    let a = node(&url);
    let b = node(&url);
    assert_eq!(a.take("a", PLENTY), Ok(1));
    a.release("a", 1, PLENTY).expect("a release");

    let mut person = connect(&url);
    let lock = "start transaction; select * from simba_lease where name = 'a' for update";
    wait(person.query_drop(lock)).expect("a lock");
    assert_eq!(b.take("a", PLENTY), Ok(0), "it counts as held");
    assert_eq!(b.take("b", PLENTY), Ok(1));

    let lock = format!("select * from simba_session where id = x'{}' for update", a.session);
    wait(person.query_drop(lock)).expect("a lock");
    let failure = fails(SHORT, |limit| a.keep_alive(limit));
    std::assert_matches!(failure.kind, FailureKind::Busy | FailureKind::TimedOut, "{failure:?}");
    assert_eq!(b.owned(PLENTY), Ok(Some(vec![grant("b", 1)])), "others go on");

    wait(person.query_drop("commit")).expect("a commit");
    assert_eq!(again("a take", |limit| b.take("a", limit)), 2);
    assert_eq!(again("a keep-alive", |limit| a.owned(limit)), Some(Vec::new()));
}

/// A client kills the connection of an abandoned call, which would otherwise keep the session's row locked.
/// But a restarted server numbers its connections from 1 again, and here the application has got that number.
pub(crate) fn a_call_that_was_given_up_kills_nobody_after_a_restart<B: Brand>() {
    let mut server = Mysqld::<B>::start();
    server.create_database("leases");
    let direct = server.url("leases");
    let proxy = Proxy::start(SocketAddr::from((Ipv4Addr::LOCALHOST, server.port()))).expect("a proxy");

    // Room for the connections that wait for the restart. The start times must differ by more than their
    // precision.
    let highest = (0..40).map(|_| connect(&direct).id()).max().expect("an ID") + 20;
    thread::sleep(Duration::from_secs(2));
    let node = node(&direct.replace(&format!(":{}", server.port()), &format!(":{}", proxy.addr().port())));

    proxy.freeze();
    let owner = owner();
    let mut call = node.store.open(LEASE, &owner, LEASE);
    assert!(wait(async { timeout(SHORT, &mut call).await }).is_err(), "the call gets no reply");

    server.kill();
    server.start_again();
    let mut application: Vec<_> = (0..highest).map(|_| connect(&direct)).collect();

    let before = proxy.counts().connections;
    wait(async { drop(call) });
    wait_until("the connection that would kill", || proxy.counts().connections > before);
    thread::sleep(SHORT);
    assert!(application.iter_mut().all(|db| wait(db.ping()).is_ok()));
}

pub(crate) fn a_call_that_was_given_up_ends_on_the_server<B: Brand>() {
    let database = Database::<B>::new();
    let node = node(&database.url());
    assert_eq!(node.take("a", PLENTY), Ok(1));
    let slow = "create trigger slow before update on simba_lease for each row do sleep(600)";
    assert_eq!(database.sql(slow), "");
    let failure = fails(SHORT, |limit| node.release("a", 1, limit));
    assert_eq!(failure.kind, FailureKind::TimedOut, "{failure:?}");
    assert_eq!(node.owned(PLENTY), Ok(Some(vec![grant("a", 1)])));
}

/// A backup locks all tables for as long as it runs.
pub(crate) fn calls_that_were_given_up_do_not_wait_for_a_backup<B: Brand>() {
    let database = Database::<B>::alone(&[]);
    let node = node(&database.url());
    let mut person = connect(&database.url());
    wait(person.query_drop("flush tables with read lock")).expect("a lock");
    for _ in 0..4 {
        let failure = fails(SHORT, |limit| node.keep_alive(limit));
        assert_eq!(failure.kind, FailureKind::TimedOut, "{failure:?}");
    }
    let waiting = "select count(*) from information_schema.processlist where user = 'simba' and state like 'Waiting for%'";
    wait_until("no connection waits for the backup", || database.sql(waiting) == "0");
}

/// `simba status` reads page after page.
pub(crate) fn a_page_of_leases_does_not_read_the_others<B: Brand>() {
    let database = Database::<B>::alone(&[]);
    drop(node(&database.url()));
    let rows = (0..20_000).map(|n| format!("('a-{n}',1,null,1)")).collect::<Vec<_>>().join(",");
    let mut person = connect(&database.url());
    wait(person.query_drop(format!("insert into simba_lease values {rows}"))).expect("leases");
    let mut read = || {
        let counters: Vec<(String, u64)> =
            wait(person.query("show global status like 'handler_read%'")).expect("counters");
        counters.iter().map(|(_, count)| count).sum::<u64>()
    };
    // The first page, one in the middle, and one behind which there are other names.
    for (prefix, after) in [("", None), ("a", Some("a-5")), ("a-42", None)] {
        let before = read();
        let query = InspectQuery { prefix: prefix.into(), after: after.map(name), limit: 200 };
        wait(store(&database.url()).inspect(&query, PLENTY)).expect("a page");
        let rows = read() - before;
        assert!((1..5_000).contains(&rows), "{rows} rows for a page of 200: {prefix:?} {after:?}");
    }
}

/// How many deadlocks the server has met.
fn deadlocks<B: Brand>(database: &Database<B>) -> u64 {
    let of = "select count from information_schema.innodb_metrics where name = 'lock_deadlocks'";
    database.sql(of).parse().expect("a number")
}

// Guarantee: A call that you drop leaves no lock and no transaction on the server.
pub(crate) fn dropped_calls_leave_no_lock_and_no_transaction<B: Brand>() {
    let database = Database::<B>::new();
    let url = database.url();
    let a = node(&url);
    let b = node(&url);
    give_up_acquires(&a, 300);
    let theirs =
        "select count(*) from information_schema.processlist where user = 'simba' and db = database()";
    let open = format!("{theirs} and id in (select trx_mysql_thread_id from information_schema.innodb_trx)");
    wait_until("no transaction is left", || database.sql(&open) == "0");
    wait_until("the connections of dropped calls are closed", || {
        database.sql(theirs).parse::<u32>().is_ok_and(|count| count <= 4)
    });
    for held in again("a keep-alive", |limit| a.owned(limit)).expect("the session lives") {
        again("a release", |limit| a.release(held.name.as_str(), held.token.get(), limit));
    }
    assert!(b.take("given-up-1", PLENTY).expect("a take") > 0, "nobody is in the way");
}

// Guarantee: Nodes that want the same names in different orders cause no deadlock.
pub(crate) fn contending_sessions_never_deadlock<B: Brand>() {
    let database = Database::<B>::alone(&["--max-connections=200"]);
    let url = database.url();
    // The first one makes the tables.
    drop(node(&url));
    let failures = rush(|| store(&url), 12, 40);
    assert_eq!(failures, [], "nobody was in the way");
    assert_eq!(deadlocks(&database), 0);
}

/// Somebody ends statements meanwhile, and keeps rows locked.
pub(crate) fn disturbed_sessions_never_deadlock<B: Brand>() {
    let database = Database::<B>::alone(&["--max-connections=200", "--innodb-lock-wait-timeout=1"]);
    let url = database.url();

    // Clients that create the same names at once may meet a deadlock with a person who locks them all.
    let names: Vec<_> = (0..50).map(|number| name(&format!("rush-{number}"))).collect();
    let first = node(&url);
    wait(first.store.try_acquire(first.session, &names, PLENTY)).expect("all names");
    wait(first.store.close(first.session, PLENTY)).expect("a close");

    let root = url.replace("simba:simba@", "root@");
    let mut person = connect(&root);
    let mut killer = connect(&root);
    let in_the_way = || {
        let lock = "start transaction; select * from simba_lease where name < 'rush-25' for update";
        wait(person.query_drop(lock)).expect("a lock");
        let calls =
            "select id from information_schema.processlist where user = 'simba' and info like 'call%'";
        for id in wait(killer.query::<u64, _>(calls)).expect("the calls") {
            // The call may be over by now, and its connection too.
            drop(wait(killer.query_drop(format!("kill query {id}"))));
        }
        wait(person.query_drop("commit")).expect("a commit");
    };

    let failures = beside(in_the_way, || rush(|| store(&url), 12, 40));
    assert!(!failures.is_empty(), "nobody met a fault");
    for failure in failures {
        // If the kill arrives between two statements, MariaDB announces another result and never sends it.
        let is_unanswered = failure.kind == FailureKind::TimedOut && failure.effect == Effect::Unknown;
        assert!(
            is_unanswered || matches!(failure.kind, FailureKind::Unreachable | FailureKind::Busy),
            "{failure:?}"
        );
    }
    assert_eq!(deadlocks(&database), 0);
}

/// Leases are waited for, and in any order.
pub(crate) fn locks_in_any_order_are_caught<B: Brand>() {
    let database = Database::<B>::alone(&["--max-connections=200"]);
    let bends = [
        ("for update skip locked;\n    if v_token", "for update;\n    if v_token"),
        ("        order by l.name;", "        order by rand();"),
    ];
    let bent = bends.iter().fold(schema::sql().to_owned(), |sql, (right, wrong)| {
        assert!(sql.contains(right), "the schema has no {right:?}");
        sql.replacen(right, wrong, 1)
    });
    assert_eq!(database.sql(&bent), "");
    let failures = rush(|| store(&database.url()), 12, 40);
    let met = deadlocks(&database);
    assert!(met > 0, "no deadlock, {failures:?}");
}

// Guarantee: MariaDB and MySQL: an error anywhere in a call undoes the whole call.
/// An error of a later statement of a text is an error of the call, and what went before it is undone.
pub(crate) fn an_error_within_a_call_is_told_and_undoes_it<B: Brand>() {
    let database = Database::<B>::new();
    let url = database.url();
    let node = node(&url);
    assert_eq!(node.take("a", PLENTY), Ok(1));
    let trigger = "create trigger no before update on simba_session for each row \
                   signal sqlstate '45000' set message_text = 'not today'";
    assert_eq!(database.sql(trigger), "");
    for failure in
        [fails(PLENTY, |limit| node.take("b", limit)), fails(PLENTY, |limit| node.keep_alive(limit))]
    {
        assert!(failure.message.contains("not today"), "{failure}");
    }
    assert_eq!(database.sql("drop trigger no"), "");
    assert_eq!(node.owned(PLENTY), Ok(Some(vec![grant("a", 1)])), "nothing is half done");
    assert_eq!(node.take("b", PLENTY), Ok(1));
}

// Guarantee: Calls for one lease and calls for many give the same answers.
pub(crate) fn a_call_for_one_lease_answers_what_one_for_many_does<B: Brand>() {
    let database = Database::<B>::new();
    let url = database.url();
    let [own, other, dead] = [(); 3].map(|()| node(&url));
    answer_the_same(&own, &other, &dead);
}

// Guarantee: MariaDB and MySQL: a server with `--sysdate-is-now` is refused.
pub(crate) fn a_server_whose_sysdate_is_now_is_refused<B: Brand>() {
    let database = Database::<B>::alone(&["--sysdate-is-now"]);
    let url = database.url();
    let failure = Node::open(store(&url)).expect_err("an unfit clock");
    assert_eq!(failure.kind, FailureKind::Unsuitable, "{failure}");
    assert!(failure.message.contains("--sysdate-is-now"), "{failure}");
    let examined = wait(store(&url).examine(PLENTY));
    assert!(format!("{examined:?}").contains("--sysdate-is-now"), "{examined:?}");
}

// Guarantee: MySQL: a schedule whose row in the ledger is locked delays no lock and no renewal.
pub(crate) fn a_locked_ledger_holds_up_only_its_schedule<B: Brand>() {
    let database = Database::<B>::alone(&[]);
    let proxy =
        Proxy::start(SocketAddr::from((Ipv4Addr::LOCALHOST, database.server.port()))).expect("a proxy");
    let node = node(&format!("mysql://simba:simba@{}/{}", proxy.addr(), database.name));
    let claim = |millis, limit| {
        let planned = PlannedInstant::from_millis(millis).expect("a time");
        wait(node.store.claim_time(node.session, &grant("job", 1), planned, Repeat::Never, limit))
    };
    assert_eq!(node.take("job", PLENTY), Ok(1));
    assert_eq!(claim(1, PLENTY), Ok(Claimed::Granted));

    let mut operator = connect(&database.url());
    wait(operator.query_drop("begin; select * from simba_fire lock in share mode")).expect("a lock");
    let before = proxy.counts();

    thread::scope(|scope| {
        let blocked = scope.spawn(|| claim(2, PLENTY * 3));
        wait_until("the claim is repeated", || proxy.counts().since(&before).calls > 4);

        assert_eq!(node.take("unrelated", PLENTY), Ok(1));
        node.keep_alive(PLENTY).expect("a renewal");
        assert!(!blocked.is_finished());

        let failure = claim(2, Duration::from_secs(3)).expect_err("the row is locked");
        assert_eq!((failure.kind, failure.effect), (FailureKind::Busy, Effect::None), "{failure}");

        wait(operator.query_drop("commit")).expect("a commit");
        assert_eq!(blocked.join().expect("no panic"), Ok(Claimed::Granted));
    });
}
