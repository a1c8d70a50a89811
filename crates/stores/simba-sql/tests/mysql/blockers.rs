//! Transactions that block a lease, a fenced row or a renewal.

use std::{mem::forget, thread};

use simba_backend::FencingToken;
use simba_services::{Brand, wait_until};
use simba_sql::mysql::{
    fence::{FencedTable, LeaseCheck, Written, check_lease},
    mysql_async::{Conn, TxOpts, prelude::Queryable},
    schema,
};
use simba_tck::rig::{Node, PLENTY, name, wait};

use crate::{
    Database, connect, node,
    paused::{self, Connection, Shared, blockers, keep_renewing, token},
};

fn shared<B: Brand>() -> Database<B> {
    with_application(Database::new())
}

fn with_application<B: Brand>(database: Database<B>) -> Database<B> {
    let name = &database.name;
    let user = |user| {
        format!(
            "create user {user}_{name}@'127.0.0.1' identified by 'simba'; grant all on {name}.* to {user}_{name}@'127.0.0.1'"
        )
    };
    database.sql(&format!("{}\n{}; {}; {}", schema::sql(), paused::TABLES, user("app"), user("other")));
    database
}

impl<B: Brand> Shared for Database<B> {
    type Connection = Conn;
    const UNMARKED: &str = "select token, session from simba_lease where name = 'job' for update";
    const LOCK_TABLE: &str = "lock tables simba_meta read local, simba_session read local";
    const SHORT_LOCK_TIMEOUT: &str = "set innodb_lock_wait_timeout = 1";

    fn url_of(&self, user: &str) -> String {
        self.url().replace("//simba:", &format!("//{user}_{}:", self.name))
    }

    fn tenant(&self) -> (String, String) {
        let name = &self.name;
        let tables = paused::TABLES;
        self.server.create_database(&format!("{name}b"));
        let grant = format!("grant all on {name}b.* to app_{name}@'127.0.0.1'");
        assert_eq!(
            self.server.sql(&format!("{name}b"), &format!("{}\n{tables}; {grant}", schema::sql())),
            ""
        );
        (format!("{}b", self.url_of("app")), name.clone())
    }

    fn node_at(url: &str) -> Node {
        node(url)
    }

    fn connect_to(url: &str) -> Conn {
        connect(url)
    }

    fn sql(&self, sql: &str) -> String {
        self.sql(sql)
    }

    fn waiting(&self) -> usize {
        self.sql("select id from information_schema.processlist where db = database() and info like 'select cast(%for update'").lines().count()
    }
}

impl Connection for Conn {
    fn id(&mut self) -> String {
        Self::id(self).to_string()
    }

    fn run(&mut self, sql: &str) -> bool {
        sql.split(';').all(|statement| wait(self.query_drop(statement)).is_ok())
    }

    fn check(&mut self, lease: &str, token: FencingToken) -> LeaseCheck {
        let mut work = wait(self.start_transaction(TxOpts::default())).expect("a transaction");
        let found = wait(check_lease(&mut work, None, &name(lease), token)).expect("an answer");
        forget(work);
        found
    }

    fn commit(&mut self, lease: Option<&str>, key: &str, token: FencingToken, then: &str) {
        wait(async {
            let mut work = self.start_transaction(TxOpts::default()).await.expect("a transaction");
            if let Some(lease) = lease {
                let checked = check_lease(&mut work, None, &name(lease), token).await;
                assert_eq!(checked.expect("an answer"), LeaseCheck::Owned);
            }
            let admitted = FencedTable::new("ledger", "id").admit(&mut work, key.into(), token).await;
            assert_eq!(admitted.expect("an answer"), Written::Accepted);
            work.query_drop(then).await.expect("a statement");
            work.commit().await.expect("a commit");
        });
    }

    fn ensure(&mut self, table: &str, key: &str) -> bool {
        wait(FencedTable::new(table, "id").ensure(self, key.into())).is_ok()
    }

    fn admit(&mut self, key: &str, token: FencingToken) -> Option<Written> {
        let mut work = wait(self.start_transaction(TxOpts::default())).expect("a transaction");
        let written = wait(FencedTable::new("ledger", "id").admit(&mut work, key.into(), token)).ok();
        forget(work);
        written
    }

    fn write_with(&mut self, column: &str, key: &str, token: FencingToken) -> Option<Written> {
        wait(FencedTable::new("ledger", "id").token_column(column).write(self, key.into(), token, Vec::new()))
            .ok()
    }
}

// Guarantee: The next owner terminates a fenced transaction whose term is over, or names it.
pub(crate) fn the_next_owner_terminates_a_transaction_that_checked_an_expired_lease<B: Brand>() {
    paused::a_checked_lease_passes_on(&shared::<B>());
}

pub(crate) fn a_forced_release_terminates_a_transaction_that_checked_an_expired_lease<B: Brand>() {
    paused::a_forced_release_unblocks(&shared::<B>());
}

/// The administrator sees the server's locks. `app` sees only its own connections.
pub(crate) fn a_transaction_that_blocks_a_fenced_write_is_named_and_not_terminated<B: Brand>() {
    let database = with_application(Database::<B>::alone(&["--performance-schema=ON"]));
    let owner = database.node("app");
    let administrator = node(&database.url());
    assert_eq!(owner.take("job", PLENTY), Ok(1));
    let [mut elsewhere, mut next] = [(); 2].map(|()| database.connect());
    assert_eq!(elsewhere.admit("us", token(3)), Some(Written::Accepted));

    thread::scope(|scope| {
        let mut paused = database.connect();
        assert_eq!(paused.admit("eu", token(3)), Some(Written::Accepted));
        let write = scope.spawn(|| next.write("eu", token(9)));
        let [blocker, innocent] = [&paused, &elsewhere].map(|db| format!("connection {} (app", db.id()));
        wait_until("a suspect", || blockers(&owner, None).contains(&blocker));
        let named = blockers(&administrator, None);
        assert!(named.contains(&blocker) && !named.contains(&innocent), "{named}");
        assert!(named.contains(&format!("`kill {}`", Conn::id(&paused))), "{named}");

        keep_renewing(&owner);
        assert!(paused.run("commit"));
        assert_eq!(write.join().expect("no panic"), Some(Written::Accepted));
    });
}

pub(crate) fn a_release_terminates_a_transaction_that_hangs_under_its_term<B: Brand>() {
    paused::a_release_unblocks(&shared::<B>());
}

pub(crate) fn with_termination_off_a_blocker_is_only_named<B: Brand>() {
    paused::termination_can_be_turned_off(&shared::<B>());
}

pub(crate) fn a_transaction_that_blocks_nobody_is_never_terminated<B: Brand>() {
    paused::a_transaction_that_blocks_nobody_is_left_alone(&shared::<B>());
}

pub(crate) fn a_stale_check_of_a_lease_locks_nothing<B: Brand>() {
    paused::a_stale_check_locks_nothing(&shared::<B>());
}

pub(crate) fn no_connection_of_a_busy_application_is_terminated<B: Brand>() {
    paused::no_connection_of_a_busy_application_is_terminated(&shared::<B>());
}

pub(crate) fn ensure_does_nothing_for_an_existing_row<B: Brand>() {
    paused::ensure_leaves_an_existing_row_alone(&shared::<B>());
}

pub(crate) fn the_trigger_of_the_manual_rejects_a_falling_token<B: Brand>() {
    paused::a_trigger_rejects_a_falling_token(&shared::<B>(), "MySQL and MariaDB");
}

// Guarantee: Only a fenced transaction whose term is over is terminated.
pub(crate) fn a_long_transaction_of_a_healthy_owner_is_never_terminated<B: Brand>() {
    paused::a_healthy_owner_is_left_alone(&shared::<B>());
}

pub(crate) fn a_connection_without_an_open_mark_is_never_terminated<B: Brand>() {
    paused::nobody_is_terminated_without_proof(&shared::<B>());
}

pub(crate) fn a_user_who_may_not_terminate_a_blocker_is_told_the_remedy<B: Brand>() {
    paused::another_user_is_told_whom_to_terminate(&shared::<B>());
}

pub(crate) fn a_renewal_that_waits_for_a_lock_names_its_holder<B: Brand>() {
    let [table, row] = paused::a_renewal_names_the_holder_of_a_lock(&shared::<B>());
    assert!(
        table.contains("--single-transaction") && row.contains("the row of its session"),
        "{table}\n{row}"
    );
}

/// The mark of an open transaction stays, and delays neither that nor a new session beside it.
pub(crate) fn an_owner_deletes_expired_marks<B: Brand>() {
    let database = shared::<B>();
    let owner = database.node("app");
    assert_eq!(owner.take("job", PLENTY), Ok(1));
    assert_eq!(owner.take("another", PLENTY), Ok(1));
    let mut work = database.connect();
    for lease in ["job", "another"] {
        work.commit(Some(lease), "eu", FencingToken::FIRST, "do 0");
    }
    database.sql("update simba_session set renewed_us = 1 where lease_us = 0");
    assert_eq!(work.check_lease(FencingToken::FIRST), LeaseCheck::Owned);
    let marks = || database.sql("select count(*) from simba_session where lease_us = 0");
    wait_until("one mark less", || owner.keep_alive(PLENTY).is_ok() && marks() == "1");
    let beside = "insert into simba_session values (x'fffffffe', 1, 1, 1, 0, '', '', 0, '')";
    assert!(database.connect().run(beside));
    assert!(work.run("commit"));
}

/// Each renewal would read rows of `simba_session`, and the application may still need the ID of its last
/// insert.
pub(crate) fn a_fenced_write_changes_nothing_but_its_row<B: Brand>() {
    let database = shared::<B>();
    let mut db = database.connect();
    assert!(db.run("create table orders (id serial); insert into orders values ()"));
    assert_eq!(db.write("eu", token(7)), Some(Written::Accepted));
    assert_eq!(wait(db.query_first("select last_insert_id()")).ok(), Some(Some(1)));
    assert_eq!(database.sql("select count(*) from simba_session"), "0");
}

/// The mark has committed, and a transaction that is not the marked one has locked it and the lease.
pub(crate) fn a_committed_mark_proves_nothing_even_if_it_is_locked<B: Brand>() {
    let database = shared::<B>();
    let [old, new] = [(); 2].map(|()| database.node("app"));
    let [mut pooled, mut other] = [(); 2].map(|()| database.connect());
    assert_eq!(old.take("job", PLENTY), Ok(1));
    assert_eq!(pooled.check_lease(token(1)), LeaseCheck::Owned);
    assert!(pooled.run("commit; begin; insert into work values (1)"));
    wait(old.store.close(old.session, PLENTY)).expect("an end");
    let mark = database.sql("select hex(id) from simba_session where lease_us = 0");
    let lock = format!("select 1 from simba_session where id = x'{mark}' for update");
    assert!(other.run(&format!("begin; {}; {lock}", Database::<B>::UNMARKED)));
    new.take("job", PLENTY).expect_err("it is blocked");
    assert!(pooled.run("commit") && other.run("commit"));
}

/// Its snapshot has neither the key's row nor the family's new token.
pub(crate) fn a_transaction_that_began_before_the_term_can_check_its_lease<B: Brand>() {
    let database = shared::<B>();
    let owner = database.node("app");
    let mut db = database.connect();
    for lease in ["~account=a", "~account=b", "job"] {
        let mut work = wait(db.start_transaction(TxOpts::default())).expect("a transaction");
        wait(work.query_drop("select * from work")).expect("a snapshot");
        let taken = token(owner.take(lease, PLENTY).expect("a lease"));
        assert_eq!(wait(check_lease(&mut work, None, &name(lease), taken)).ok(), Some(LeaseCheck::Owned));
        wait(work.commit()).expect("a commit");
    }
}

/// Two connections write in turn, with rising tokens, so nobody is ever blocked. The many marks of an older
/// version make each search slow.
pub(crate) fn a_write_that_commits_during_a_search_is_never_terminated<B: Brand>() {
    let database = shared::<B>();
    let owner = database.node("app");
    assert_eq!(owner.take("job", PLENTY), Ok(1));
    let mark = |n| format!("(x'ffffffff{n:024x}', 1 << 62, 1 << 62, 0, 1, '#{n}', '', 0, '')");
    let marks: Vec<_> = (0..3_000).map(mark).collect();
    let mut pool = [(); 2].map(|()| database.connect());
    assert!(pool[0].run(&format!("insert into simba_session values {}", marks.join(","))));
    thread::scope(|scope| {
        let renewals = scope.spawn(|| (0..4).for_each(|_| keep_renewing(&owner)));
        for (turn, number) in [0, 1].into_iter().cycle().zip(1..).take_while(|_| !renewals.is_finished()) {
            assert_eq!(pool[turn].write("eu", token(number)), Some(Written::Accepted));
        }
    });
}
