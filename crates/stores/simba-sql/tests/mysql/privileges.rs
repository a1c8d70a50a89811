//! Users with few privileges, wrong passwords, other versions, servers that weaken the promises.

use std::time::Duration;

use simba_backend::{FailureKind, Level, SchemaState, Survives};
use simba_services::{Brand, free_port};
use simba_sql::mysql::mysql_async::prelude::Queryable;
use simba_tck::rig::{Node, PLENTY, wait};

use crate::{Database, config, node, store};

// Guarantee: The privileges that Simba lists are enough.
pub(crate) fn the_printed_grants_are_enough_and_not_too_much<B: Brand>() {
    let database = Database::<B>::new();
    let url = database.url();
    let owner = store(&url);
    assert_eq!(wait(owner.check_schema(PLENTY)), Ok(SchemaState::Missing));
    wait(owner.apply_schema(PLENTY)).expect("tables");
    wait(owner.apply_schema(PLENTY)).expect("the same tables");
    assert_eq!(wait(owner.check_schema(PLENTY)), Ok(SchemaState::Present));
    let few = url.replace("simba:simba@", "few:choose%20the%20password%20yourself@");
    let grants = owner.schema().expect("tables").grants.expect("privileges");
    let grants = grants.replace("simba", "few").replace("few_", "simba_");
    assert_eq!(database.sql(&grants), "");
    assert_eq!(database.sql("create user bare identified by 'x'; grant select on simba_meta to bare"), "");

    let node = node(&few);
    assert_eq!(node.take("a", PLENTY), Ok(1));
    node.release("a", 1, PLENTY).expect("a release");
    assert_eq!(node.take("a", PLENTY), Ok(2));
    assert_eq!(node.owned(PLENTY).map(|owned| owned.map(|list| list.len())), Ok(Some(1)));
    let examined = wait(node.store.examine(PLENTY));
    assert!(examined.findings.iter().all(|finding| finding.level < Level::Fail), "{examined:#?}");
    wait(node.store.close(node.session, PLENTY)).expect("an end");

    let failure = Node::open(store(&url.replace("simba:simba@", "bare:x@"))).expect_err("no privileges");
    assert_eq!(failure.kind, FailureKind::Denied, "{failure}");
    assert!(failure.message.contains("simba schema grants"), "{failure}");
}

// Guarantee: MySQL: a refused login or a missing TLS setting says what to write.
pub(crate) fn a_failed_login_is_explained_without_the_password<B: Brand>() {
    let database = Database::<B>::alone(&[]);
    let url = database.url();
    for (url, kind, word) in [
        (url.replace("simba:simba@", "nobody:hunter2@"), FailureKind::Denied, "nobody"),
        (url.replace("simba:simba@", "simba:hunter2@"), FailureKind::Denied, "simba"),
        (database.server.url("missing"), FailureKind::Denied, "missing"),
        (
            format!("mysql://a:hunter2@127.0.0.1:{}/x", free_port()),
            FailureKind::Unreachable,
            "check that the server is running",
        ),
    ] {
        let failure = Node::open(store(&url)).expect_err("nobody may enter");
        assert_eq!(failure.kind, kind, "{failure}");
        assert!(failure.message.contains(word), "{failure}");
        assert!(
            !format!("{failure:?} {:?} {:?}", store(&url), config(&url)).contains("hunter2"),
            "{failure}"
        );
    }

    // MySQL asks a user who is not there for a password of any kind, also of one that the driver does not
    // know.
    for n in 0..20 {
        let nobody = url.replace("simba:simba@", &format!("nobody{n}:hunter2@"));
        let failure = Node::open(store(&nobody)).expect_err("nobody may enter");
        assert_eq!(failure.kind, FailureKind::Denied, "{failure}");
        assert!(failure.message.contains(&format!("nobody{n}")), "{failure}");
    }

    for state in ["account lock", "password expire"] {
        let user = state.split(' ').next().unwrap_or_default();
        assert_eq!(database.sql(&format!("create user {user} identified by 'hunter2' {state}")), "");
        let gone = url.replace("simba:simba@", &format!("{user}:hunter2@"));
        let failure = Node::open(store(&gone)).expect_err("nobody may enter any more");
        assert_eq!(failure.kind, FailureKind::Denied, "{state}: {failure}");
    }

    assert_eq!(database.sql("set global require_secure_transport = on"), "");
    let failure =
        Node::open(store(&format!("{url}?ssl-mode=disabled"))).expect_err("a connection without TLS");
    assert_eq!(failure.kind, FailureKind::Denied, "{failure}");
    assert!(failure.message.contains("ssl-mode=verify_identity"), "{failure}");
}

// Guarantee: Tables of another version are refused, and the message names both versions.
pub(crate) fn tables_of_another_version_are_refused<B: Brand>() {
    let database = Database::<B>::new();
    let url = database.url();
    wait(store(&url).apply_schema(PLENTY)).expect("tables");
    assert_eq!(database.sql("update simba_meta set value = '7'"), "");
    assert_eq!(wait(store(&url).check_schema(PLENTY)), Ok(SchemaState::Other("7".into())));
    let failure = Node::open(store(&url)).expect_err("another version");
    assert_eq!(failure.kind, FailureKind::Unsuitable, "{failure}");
    assert!(failure.message.contains("version 7"), "{failure}");
}

/// Eight nodes that all find no tables.
pub(crate) fn many_make_the_tables_at_once<B: Brand>() {
    let database = Database::<B>::new();
    let url = database.url();
    let opened: Vec<_> = std::thread::scope(|scope| {
        let open = || Node::open(store(&url)).map(|node| node.session);
        let threads: Vec<_> = (0..8).map(|_| scope.spawn(open)).collect();
        threads.into_iter().map(|thread| thread.join().expect("no panic")).collect()
    });
    assert!(opened.iter().all(Result::is_ok), "{opened:?}");
}

// Guarantee: MariaDB and MySQL: slow creation of the tables completes even if the caller stopped waiting.
/// The disk may be slower than a call may take: were the making given up with its call, no call would ever
/// find the tables.
pub(crate) fn tables_are_made_although_nobody_waits_any_more<B: Brand>() {
    let database = Database::<B>::alone(&[]);
    let url = database.url();
    let mut person = crate::connect(&url);
    wait(person.query_drop("flush tables with read lock")).expect("nothing can be made");
    let waiting = "select count(*) from information_schema.processlist where state like 'Waiting for%'";
    simba_services::wait_until("a call has begun to create them, and has timed out", || {
        let failure = wait(store(&url).apply_schema(Duration::from_secs(2))).expect_err("it takes longer");
        assert_eq!(failure.kind, FailureKind::TimedOut, "{failure}");
        database.sql(waiting) != "0"
    });
    wait(person.query_drop("unlock tables")).expect("it goes on");
    simba_services::wait_until("the tables are there", || {
        wait(store(&url).check_schema(PLENTY)) == Ok(SchemaState::Present)
    });
}

pub(crate) fn the_doctor_says_what_weakens_the_promises<B: Brand>() {
    let database = Database::<B>::alone(&["--innodb-flush-log-at-trx-commit=2"]);
    let url = database.url();
    let missing = wait(store(&url).examine(PLENTY));
    assert!(format!("{missing:?}").contains("simba schema apply"), "{missing:#?}");
    let node = node(&url);
    let text = format!("{:#?}", wait(node.store.examine(PLENTY)));
    // Only MySQL generates a certificate for itself.
    let encryption = if B::NAME == "MySQL" { "connection is encrypted" } else { "not encrypted" };
    for word in
        ["reachable", "tables of schema version 3", "read committed", "clock is", encryption, "polling"]
    {
        assert!(text.contains(word), "{word}: {text}");
    }
    let promise = wait(node.store.examine(PLENTY)).tokens.expect("a grade");
    assert_eq!(promise.survives, Survives::WhileItRuns, "{promise:?}");
    assert_eq!(database.sql("set global innodb_flush_log_at_trx_commit = 1, global sync_binlog = 1"), "");
    let promise = wait(node.store.examine(PLENTY)).tokens.expect("a grade");
    assert_eq!(promise.survives, Survives::Crash, "{promise:?}");
}

// Guarantee: MySQL and MariaDB: a user who lacks any of the printed privileges fails the check, and gets no
// session.
pub(crate) fn each_printed_privilege_is_tested<B: Brand>() {
    let database = Database::<B>::alone(&[]);
    let owner = store(&database.url());
    wait(owner.apply_schema(PLENTY)).expect("tables");
    let url = crate::failovers::limited_user(&database.server, &database.name);

    let grants = owner.schema().expect("tables").grants.expect("privileges");
    let mut tested = 0;
    for (list, object) in
        grants.lines().filter_map(|line| line.strip_circumfix("grant ", " to simba;")?.split_once(" on "))
    {
        // The user then still sees the procedure.
        if list == "execute" {
            database.sql(&format!("grant alter routine on {object} to few"));
        }

        for privilege in list.split(", ") {
            database.sql(&format!("revoke {privilege} on {object} from few"));
            let findings = wait(store(&url).schema_findings(PLENTY));
            assert!(!findings.is_ok_and(|findings| findings.is_empty()), "{privilege} on {object}");

            let failure = Node::open(store(&url)).expect_err(object);
            assert!(
                failure.kind == FailureKind::Denied && failure.message.contains("simba schema grants"),
                "{failure}"
            );

            database.sql(&format!("grant {privilege} on {object} to few"));
            tested += 1;
        }
    }
    assert!(tested > 16);

    // Neither a backup nor a server without room for prepared statements is a missing privilege.
    let mut backup = crate::connect(&database.url());
    wait(backup.query_drop("lock tables simba_fire read, simba_record read")).expect("the locks");
    assert_eq!(node(&url).take("a", PLENTY), Ok(1));
    database.sql("set global max_prepared_stmt_count = 0");
    assert_eq!(node(&url).take("b", PLENTY), Ok(1));
}
