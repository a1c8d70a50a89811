//! Transactions that block a lease, a fenced row or a renewal.

use std::mem::forget;

use simba_backend::FencingToken;
use simba_sql::postgres::{
    fence::{FencedTable, LeaseCheck, Written, check_lease},
    schema,
    tokio_postgres::Client,
};
use simba_tck::rig::{Node, PLENTY, name, wait};

use crate::{
    Database, as_user, connect, node,
    paused::{self, Connection, Shared},
};

fn shared() -> Database {
    let database = Database::made_of(&format!("{}; {}", schema::sql(), paused::TABLES));
    for user in ["app", "other"] {
        let role = format!("{user}_{}", database.name);
        database
            .sql(&format!("create role {role} login; grant all on all tables in schema public to {role}"));
    }
    database
}

impl Shared for Database {
    type Connection = Client;
    const UNMARKED: &str = "select 1 from simba_lease l where l.name = 'job' for share of l";
    const LOCK_TABLE: &str = "begin; lock table simba_meta, simba_session";

    fn node(&self, user: &str) -> Node {
        node(&as_user(self, &format!("{user}_{}", self.name)))
    }

    fn connect(&self) -> Client {
        connect(&as_user(self, &format!("app_{}", self.name)))
    }

    fn sql(&self, sql: &str) -> String {
        self.sql(sql)
    }

    fn waiting(&self) -> usize {
        self.sql("select pid from pg_stat_activity where datname = current_database() and wait_event_type = 'Lock'").lines().count()
    }
}

impl Connection for Client {
    fn id(&mut self) -> String {
        wait(self.query_one("select pg_backend_pid()::text", &[])).expect("an id").get(0)
    }

    fn run(&mut self, sql: &str) -> bool {
        wait(self.batch_execute(sql)).is_ok()
    }

    fn check_lease(&mut self, token: FencingToken) -> LeaseCheck {
        let work = wait(self.transaction()).expect("a transaction");
        let found = wait(check_lease(&work, None, &name("job"), token)).expect("an answer");
        forget(work);
        found
    }

    fn admit(&mut self, key: &str, token: FencingToken) -> Option<Written> {
        let work = wait(self.transaction()).expect("a transaction");
        let written = wait(FencedTable::new("ledger", "id").admit(&work, &key, token)).ok();
        forget(work);
        written
    }

    fn write_with(&mut self, column: &str, key: &str, token: FencingToken) -> Option<Written> {
        wait(FencedTable::new("ledger", "id").token_column(column).write(&*self, &key, token, &[])).ok()
    }
}

#[test]
fn the_next_owner_terminates_a_transaction_that_checked_an_expired_lease() {
    paused::a_checked_lease_passes_on(&shared());
}

#[test]
fn a_forced_release_terminates_a_transaction_that_checked_an_expired_lease() {
    paused::a_forced_release_unblocks(&shared());
}

#[test]
fn the_next_owner_terminates_a_transaction_that_was_admitted_with_a_lower_token() {
    paused::a_fenced_row_passes_on(&shared());
}

#[test]
fn a_long_transaction_of_a_healthy_owner_is_never_terminated() {
    paused::a_healthy_owner_is_left_alone(&shared());
}

#[test]
fn a_connection_without_an_open_mark_is_never_terminated() {
    paused::nobody_is_terminated_without_proof(&shared());
}

#[test]
fn a_user_who_may_not_terminate_a_blocker_is_told_the_remedy() {
    paused::another_user_is_told_whom_to_terminate(&shared());
}

#[test]
fn a_renewal_that_waits_for_a_lock_names_its_holder() {
    for said in paused::a_renewal_names_the_holder_of_a_lock(&shared()) {
        assert!(said.contains("pg_terminate_backend"), "{said}");
    }
}

/// Several sharers of a row are a multixact.
#[test]
fn all_transactions_of_older_versions_that_block_a_lease_are_named() {
    let database = shared();
    let old = database.node("app");
    assert_eq!(old.take("job", PLENTY), Ok(1));
    let mut holders = [database.connect(), database.connect()];
    assert!(holders.iter_mut().all(|holder| holder.run(&format!("begin; {}", Database::UNMARKED))));
    database.sql("delete from simba_session");
    let found = format!("{:?}", wait(old.store.blockers(Some(&name("job")), PLENTY)));
    assert!(
        holders.iter_mut().all(|holder| found.contains(&format!("pg_terminate_backend({})", holder.id()))),
        "{found}"
    );
}

/// The server's lock table has a fixed size.
#[test]
fn a_transaction_with_many_fenced_writes_takes_a_bounded_number_of_locks() {
    let database = shared();
    database.sql("insert into ledger (id) select generate_series(1, 50)");
    let mut work = database.connect();
    assert!(work.run("begin"));
    for key in 1..=50 {
        assert_eq!(work.write(&key.to_string(), FencingToken::FIRST), Some(Written::Accepted));
    }
    let locks = format!("select count(*) from pg_locks where locktype = 'advisory' and pid = {}", work.id());
    assert_eq!(database.sql(&locks), "64");
}
