//! Transactions that block a lease, a fenced row or a renewal.

use std::{mem::forget, thread};

use simba_backend::FencingToken;
use simba_services::wait_until;
use simba_sql::postgres::{
    fence::{FencedTable, LeaseCheck, Written, check_lease},
    schema,
    tokio_postgres::Client,
};
use simba_tck::rig::{Node, PLENTY, name, wait};

use crate::{
    Database, as_user, connect, node,
    paused::{self, Connection, Shared, blockers, keep_renewing, token},
};

fn shared() -> Database {
    with_application(Database::new())
}

fn with_application(database: Database) -> Database {
    assert_eq!(database.sql(&format!("{}; {}", schema::sql(), paused::TABLES)), "");
    for user in ["app", "other"] {
        let role = format!("{user}_{}", database.name);
        database.sql(&format!("create role {role} login; {}", grants("public", &role)));
    }
    database
}

fn grants(schema: &str, role: &str) -> String {
    let objects = ["schema", "all tables in schema", "all sequences in schema"];
    objects.map(|objects| format!("grant all on {objects} {schema} to {role}")).join("; ")
}

impl Shared for Database {
    type Connection = Client;
    const UNMARKED: &str = "select 1 from simba_lease l where l.name = 'job' for share of l";
    const LOCK_TABLE: &str = "begin; lock table simba_meta, simba_session";
    const SHORT_LOCK_TIMEOUT: &str = "set lock_timeout = 100";

    fn url_of(&self, user: &str) -> String {
        as_user(self, &format!("{user}_{}", self.name))
    }

    fn tenant(&self) -> (String, String) {
        let tables = paused::TABLES;
        let grants = grants("tenant", &format!("app_{}", self.name));
        self.sql(&format!(
            "create schema tenant; set search_path = tenant; {}; {tables}; {grants}",
            schema::sql()
        ));
        (format!("{}?options=-csearch_path%3Dtenant", self.url_of("app")), "public".into())
    }

    fn node_at(url: &str) -> Node {
        node(url)
    }

    fn connect_to(url: &str) -> Client {
        connect(url)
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

    fn check(&mut self, lease: &str, token: FencingToken) -> LeaseCheck {
        let work = wait(self.transaction()).expect("a transaction");
        let found = wait(check_lease(&work, None, &name(lease), token)).expect("an answer");
        forget(work);
        found
    }

    fn commit(&mut self, lease: Option<&str>, key: &str, token: FencingToken, then: &str) {
        wait(async {
            let work = self.transaction().await.expect("a transaction");
            if let Some(lease) = lease {
                let checked = check_lease(&work, None, &name(lease), token).await;
                assert_eq!(checked.expect("an answer"), LeaseCheck::Owned);
            }
            let admitted = FencedTable::new("ledger", "id").admit(&work, &key, token).await;
            assert_eq!(admitted.expect("an answer"), Written::Accepted);
            work.batch_execute(then).await.expect("a statement");
            work.commit().await.expect("a commit");
        });
    }

    fn ensure(&mut self, table: &str, key: &str) -> bool {
        wait(FencedTable::new(table, "id").ensure(&*self, &key)).is_ok()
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

/// An ordinary update and a second transaction of the old term are in the queue for the row, and the tokens
/// differ in both halves.
#[test]
fn the_next_owner_terminates_a_transaction_that_was_admitted_with_a_lower_token() {
    let shared = with_application(Database::alone());
    let old = token((1 << 40) + 9);
    let new = token((2 << 40) + 3);
    let owner = shared.node("app");
    assert_eq!(owner.take("job", PLENTY), Ok(1));
    let [mut paused, mut queued, mut ordinary, mut elsewhere, mut next] = [(); 5].map(|()| shared.connect());
    assert_eq!(paused.admit("eu", old), Some(Written::Accepted));
    assert_eq!(elsewhere.admit("us", old), Some(Written::Accepted));

    thread::scope(|scope| {
        // It owns the transaction, so that a failure ends the waits of the threads.
        let mut paused = paused;
        let update = scope.spawn(|| ordinary.run("update ledger set other_token = 1 where id = 'eu'"));
        wait_until("a queue", || shared.waiting() == 1);
        scope.spawn(|| queued.admit("eu", old));
        wait_until("a longer queue", || shared.waiting() == 2);
        let write = scope.spawn(|| next.write("eu", new));

        wait_until("a blocker", || blockers(&owner, None).contains("blocks a fenced write"));
        wait_until("the write", || owner.keep_alive(PLENTY).is_ok() && write.is_finished());
        assert_eq!(write.join().expect("no panic"), Some(Written::Accepted));
        assert!(!paused.run("commit") && update.join().expect("no panic"));
    });
    assert!(elsewhere.run("commit"), "it blocks nobody");
}

#[test]
fn a_blocker_in_another_database_is_reported_but_never_terminated() {
    let own = with_application(Database::alone());
    let superuser = node(&own.url());
    assert_eq!(superuser.take("job", PLENTY), Ok(1));

    let other = with_application(Database::on(own.server.clone()));
    let mut paused = other.connect();
    let mut next = other.connect();
    assert_eq!(paused.admit("eu", token(3)), Some(Written::Accepted));

    thread::scope(|scope| {
        let mut paused = paused;
        let write = scope.spawn(|| next.write("eu", token(9)));
        wait_until("a waiter", || other.waiting() == 1);

        keep_renewing(&superuser);
        wait_until("a report", || blockers(&superuser, None).contains("in another database"));
        assert!(paused.run("commit"));
        assert_eq!(write.join().expect("no panic"), Some(Written::Accepted));
    });
}

/// `low` and `high` have each written their own row `eu`, and then `high` waits for `low` at another row.
fn wait_for_each_other(database: &Database, mut low: Client, mut high: Client) {
    let owner = database.node("app");
    assert_eq!(owner.take("job", PLENTY), Ok(1));
    database.sql("insert into work values (0)");
    assert_eq!(low.admit("eu", token(3)), Some(Written::Accepted));
    assert_eq!(high.admit("eu", token(9)), Some(Written::Accepted));
    assert!(low.run("update public.work set done = 1"));
    thread::scope(|scope| {
        let mut low = low;
        let waiter = scope.spawn(|| high.run("update public.work set done = 2; commit"));
        wait_until("a waiter", || database.waiting() == 1);
        keep_renewing(&owner);
        assert!(low.run("commit") && waiter.join().expect("no panic"));
    });
}

#[test]
fn a_tenant_in_another_schema_is_never_terminated() {
    let database = shared();
    let (tenant, _) = database.tenant();
    wait_for_each_other(&database, database.connect(), connect(&tenant));
}

#[test]
fn a_tenant_in_the_same_table_is_never_terminated() {
    let database = shared();
    database.sql(
        "alter table ledger drop constraint ledger_pkey, add tenant text default 'a', enable row level security;
        insert into ledger (id, tenant) values ('eu', 'b');
        create policy own on ledger using (tenant = current_setting('app.tenant'))",
    );
    let [low, high] = ["a", "b"].map(|tenant| {
        let mut db = database.connect();
        assert!(db.run(&format!("set app.tenant = {tenant}")));
        db
    });
    wait_for_each_other(&database, low, high);
}

/// It has only locked the other tenant's row, and its own term is not over.
#[test]
fn a_tenant_that_blocks_a_fenced_write_in_another_schema_is_never_terminated() {
    let database = shared();
    let owner = database.node("app");
    let mut high = connect(&database.tenant().0);
    assert_eq!(owner.take("job", PLENTY), Ok(1));
    thread::scope(|scope| {
        let mut low = database.connect();
        assert_eq!(low.admit("eu", token(3)), Some(Written::Accepted));
        assert!(low.run("update tenant.ledger set other_token = 1"));
        let write = scope.spawn(|| high.write("eu", token(9)));
        wait_until("a waiter", || database.waiting() == 1);
        keep_renewing(&owner);
        assert!(low.run("commit"));
        assert_eq!(write.join().expect("no panic"), Some(Written::Accepted));
    });
}

#[test]
fn a_view_with_an_odd_name_can_be_fenced() {
    let database = shared();
    let db = connect(&database.url());
    database.sql(r#"create view "it's \ ""a"" view" as select * from ledger"#);
    let view = FencedTable::new(r#"it's \ "a" view"#, "id");
    assert_eq!(wait(view.write(&db, &"eu", token(2), &[])).expect("an answer"), Written::Accepted);
}

#[test]
fn a_long_transaction_of_a_healthy_owner_is_never_terminated() {
    paused::a_healthy_owner_is_left_alone(&with_application(Database::alone()));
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

#[test]
fn a_release_terminates_a_transaction_that_hangs_under_its_term() {
    paused::a_release_unblocks(&shared());
}

#[test]
fn with_termination_off_a_blocker_is_only_named() {
    paused::termination_can_be_turned_off(&shared());
}

#[test]
fn a_transaction_that_blocks_nobody_is_never_terminated() {
    paused::a_transaction_that_blocks_nobody_is_left_alone(&shared());
}

#[test]
fn a_stale_check_of_a_lease_locks_nothing() {
    paused::a_stale_check_locks_nothing(&shared());
}

#[test]
fn no_connection_of_a_busy_application_is_terminated() {
    paused::no_connection_of_a_busy_application_is_terminated(&shared());
}

#[test]
fn ensure_does_nothing_for_an_existing_row() {
    paused::ensure_leaves_an_existing_row_alone(&shared());
}

#[test]
fn the_trigger_of_the_manual_rejects_a_falling_token() {
    paused::a_trigger_rejects_a_falling_token(&shared(), "PostgreSQL");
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
    assert_eq!(database.sql(&locks), "96");
}
