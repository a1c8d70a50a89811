//! Transactions that block a lease, a fenced row or a renewal.

use std::mem::forget;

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
    paused::{self, Connection, Shared},
};

fn shared<B: Brand>() -> Database<B> {
    let database = Database::new();
    let name = &database.name;
    let user = |user| {
        format!(
            "create user {user}_{name}@'127.0.0.1' identified by 'simba'; grant all on {name}.* to {user}_{name}@'127.0.0.1'"
        )
    };
    database.sql(&format!("{}\n{}; {}; {}", schema::sql(), paused::TABLES, user("app"), user("other")));
    database
}

fn as_user<B: Brand>(database: &Database<B>, user: &str) -> String {
    database.url().replace("//simba:", &format!("//{user}_{}:", database.name))
}

impl<B: Brand> Shared for Database<B> {
    type Connection = Conn;
    const UNMARKED: &str = "select token, session from simba_lease where name = 'job' for update";
    const LOCK_TABLE: &str = "lock tables simba_meta read local, simba_session read local";

    fn node(&self, user: &str) -> Node {
        node(&as_user(self, user))
    }

    fn connect(&self) -> Conn {
        connect(&as_user(self, "app"))
    }

    fn sql(&self, sql: &str) -> String {
        self.sql(sql)
    }

    /// A fenced write has sent its mark when it asks for the row.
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

    fn check_lease(&mut self, token: FencingToken) -> LeaseCheck {
        let mut work = wait(self.start_transaction(TxOpts::default())).expect("a transaction");
        let found = wait(check_lease(&mut work, None, &name("job"), token)).expect("an answer");
        forget(work);
        found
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

pub(crate) fn the_next_owner_terminates_a_transaction_that_checked_an_expired_lease<B: Brand>() {
    paused::a_checked_lease_passes_on(&shared::<B>());
}

pub(crate) fn a_forced_release_terminates_a_transaction_that_checked_an_expired_lease<B: Brand>() {
    paused::a_forced_release_unblocks(&shared::<B>());
}

pub(crate) fn the_next_owner_terminates_a_transaction_that_was_admitted_with_a_lower_token<B: Brand>() {
    paused::a_fenced_row_passes_on(&shared::<B>());
}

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
    let mut work = database.connect();
    for key in ["eu", "us"] {
        assert_eq!(work.write(key, FencingToken::FIRST), Some(Written::Accepted));
    }
    database.sql("update simba_session set expires_us = 1 where lease_us = 0");
    assert_eq!(work.admit("eu", FencingToken::FIRST), Some(Written::Accepted));
    let marks = || database.sql("select count(*) from simba_session where lease_us = 0");
    wait_until("one mark less", || owner.keep_alive(PLENTY).is_ok() && marks() == "1");
    let beside = "insert into simba_session values (x'fffffffe', 1, 1, 1, 0, '', '', 0, '')";
    assert!(database.connect().run(beside));
    assert!(work.run("commit"));
}
