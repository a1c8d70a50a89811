//! The fenced writers: the kit, columns that cannot compare, and the lease in the user's own transaction.

use std::{panic::catch_unwind, sync::Mutex};

use simba_backend::{Effect, FailureKind, FencingToken};
use simba_services::Brand;
use simba_sql::mysql::{
    fence::{self, FenceError, FencedTable, LeaseCheck, check_lease},
    mysql_async::{self, Conn, TxOpts, prelude::Queryable},
    schema,
};
use simba_tck::{
    Shortcuts, failed,
    fencing::{FencedResource, Written, judge_admit, judge_each, names},
    rig::{PLENTY, again, grant, name, wait},
};

use crate::{Database, connect, node};

fn token(value: u64) -> FencingToken {
    FencingToken::new(value).expect("a token")
}

/// A row of a table. Each call has a connection to itself, as if each writer were another process.
struct Ledger<B> {
    database: Database<B>,
    idle: Mutex<Vec<Conn>>,
}

impl<B: Brand> Ledger<B> {
    fn new() -> Self {
        let database = Database::new();
        let sql = "create table ledger (id varchar(32) primary key, value text, fencing_token bigint);
                   insert into ledger (id) values ('main')";
        assert_eq!(database.sql(sql), "");
        Self { database, idle: Mutex::default() }
    }

    fn call<T>(&self, call: impl AsyncFnOnce(&mut Conn) -> T) -> T {
        let idle = self.idle.lock().expect("no panic").pop();
        let mut db = idle.unwrap_or_else(|| connect(&self.database.url()));
        let answer = wait(call(&mut db));
        self.idle.lock().expect("no panic").push(db);
        answer
    }
}

impl<B: Brand> FencedResource for Ledger<B> {
    fn write(&self, token: FencingToken, value: &str) -> Result<Written, String> {
        let table = FencedTable::new("ledger", "id");
        let set = vec![("value", value.into())];
        let written = self.call(async |db| table.write(db, "main".into(), token, set).await);
        Ok(written.map_err(|error| error.to_string())?.into())
    }

    fn admit(&self, token: FencingToken) -> Result<Option<Written>, String> {
        let admitted = self.call(async |db| {
            FencedTable::new("ledger", "id").write(db, "main".into(), token, Vec::new()).await
        });
        Ok(Some(admitted.map_err(|error| error.to_string())?.into()))
    }

    fn read(&self) -> Result<Option<String>, String> {
        let row = self.call(async |db| db.query_first("select value from ledger").await);
        row.map(Option::flatten).map_err(|error: mysql_async::Error| error.to_string())
    }
}

fn passes_the_kit<B: Brand>(cases: usize) {
    let judged: Vec<_> = judge_each(|| Box::new(Ledger::<B>::new()))
        .take(cases)
        .chain(judge_admit(Box::new(Ledger::<B>::new())))
        .collect();
    assert_eq!(failed(&judged), [] as [&str; 0], "{judged:#?}");
}

pub(crate) fn the_fenced_table_passes_the_fencing_kit<B: Brand>() {
    // The last case shows in another way what the one before does.
    passes_the_kit::<B>(names().len() - 1);
}

pub(crate) fn the_fenced_table_passes_the_whole_fencing_kit<B: Brand>() {
    passes_the_kit::<B>(names().len());
}

pub(crate) fn a_write_that_cannot_be_checked_is_an_error_and_not_a_stale_token<B: Brand>() {
    let database = Database::<B>::new();
    let mut db = connect(&database.url());
    wait(async {
        for kind in ["double", "varchar(20)", "decimal(30,0)"] {
            let make = format!(
                "drop table if exists t; create table t (id int, v int, fencing_token {kind}); insert into t values (1, 0, 0)"
            );
            db.query_drop(make).await.expect("a table");
            let written =
                FencedTable::new("t", "id").write(&mut db, 1.into(), token(10), vec![("v", 9.into())]).await;
            std::assert_matches!(written, Err(FenceError::TokenColumn { .. }), "{kind}: {written:?}");
        }

        db.query_drop("drop table t; create table t (id int, v int, fencing_token bigint)")
            .await
            .expect("a table");
        let table = FencedTable::new("t", "id");
        let absent = table.write(&mut db, 1.into(), token(1), Vec::new()).await;
        std::assert_matches!(absent, Err(FenceError::NoRow { .. }));
        db.query_drop("insert into t values (1, 0, null), (1, 0, null)").await.expect("rows");
        let many = table.write(&mut db, 1.into(), token(1), Vec::new()).await;
        std::assert_matches!(many, Err(FenceError::ManyRows { .. }));

        db.query_drop("truncate t; insert into t values (1, 0, null)").await.expect("a row");
        for column in ["id", "FENCING_TOKEN"] {
            let reserved = table.write(&mut db, 1.into(), token(1), vec![(column, 7.into())]).await;
            std::assert_matches!(reserved, Err(FenceError::Reserved { .. }));
        }

        let odd = "create table `drop table t; --` (`a ``b` int primary key, `set` text, `to ken` bigint)";
        db.query_drop(odd).await.expect("a table");
        let odd = FencedTable::new("drop table t; --", "a `b").token_column("to ken");
        odd.ensure(&mut db, 1.into()).await.expect("a row");
        odd.ensure(&mut db, 1.into()).await.expect("the same row");
        let written = odd.write(&mut db, 1.into(), token(1 << 62), vec![("set", "'; --".into())]).await;
        assert_eq!(written.expect("an answer"), fence::Written::Accepted);
        // The same write again changes no row, and is accepted all the same.
        let written = odd.write(&mut db, 1.into(), token(1 << 62), vec![("set", "'; --".into())]).await;
        assert_eq!(written.expect("an answer"), fence::Written::Accepted);
        let stale = odd.write(&mut db, 1.into(), token((1 << 62) - 1), vec![("set", "x".into())]).await;
        assert_eq!(stale.expect("an answer"), fence::Written::Stale { highest: token(1 << 62) });
    });
}

// Guarantee: On MariaDB and MySQL, a stale owner is rejected even in a transaction that began before the next
// owner wrote.
/// A transaction sees the rows as they were when it first read: the token of the next owner, and the row of a
/// new key too, have come since.
pub(crate) fn a_stale_owner_is_rejected_in_an_older_transaction<B: Brand>() {
    let database = Database::<B>::new();
    let mut old = connect(&database.url());
    let mut new = connect(&database.url());
    let table = FencedTable::new("t", "id");

    wait(async {
        let make = "create table t (id int primary key, v int, fencing_token bigint); insert into t values (1, 0, 5)";
        new.query_drop(make).await.expect("a table");
        for key in [1, 2] {
            let mut work = old.start_transaction(TxOpts::default()).await.expect("a transaction");
            let seen: Option<i64> =
                work.query_first("select max(fencing_token) from t").await.expect("a view");
            table.ensure(&mut new, key.into()).await.expect("a row");
            let written = table.write(&mut new, key.into(), token(9), Vec::new()).await.expect("an answer");
            assert_eq!(written, fence::Written::Accepted);

            let stale = table.admit(&mut work, key.into(), token(7)).await;
            std::assert_matches!(stale, Ok(fence::Written::Stale { highest }) if highest == token(9),
                "{seen:?}: {stale:?}");
            work.rollback().await.expect("an end");
        }
    });
}

/// The owner's transaction has checked the lease and is still open: nobody frees the lease before it ends.
fn works_under_a_lease(url: &str) {
    let a = node(url);
    let b = node(url);
    let first = a.take("job", PLENTY).expect("a lease");
    let mut db = connect(url);

    wait(async {
        let mut work = db.start_transaction(TxOpts::default()).await.expect("a transaction");
        assert_eq!(
            check_lease(&mut work, None, &name("job"), token(first)).await.expect("an answer"),
            LeaseCheck::Owned
        );
        // The owner can renew meanwhile.
        a.store.keep_alive(a.session, None, PLENTY).await.expect("a keep-alive");

        // Its release waits for the end of the work, and nothing else waits for that: neither the renewal of
        // the session nor the release of another lease; nor does a person, whose wait would hold them up.
        let other = a.store.try_acquire(a.session, &[name("other")], PLENTY).await.expect("an answer");
        assert!(format!("{other:?}").contains("Won"), "{other:?}");
        let both = [grant("job", first), grant("other", 1)];
        let failure = a.store.free(a.session, &both, PLENTY).await.expect_err("one is worked under");
        assert_eq!((failure.kind, failure.effect), (FailureKind::Busy, Effect::Unknown), "{failure:?}");
        let failure = b.store.force_release(&name("job"), token(first), PLENTY).await.expect_err("the same");
        assert_eq!(failure.kind, FailureKind::Busy, "{failure:?}");
        let alive = a.store.keep_alive(a.session, None, PLENTY).await.expect("a keep-alive");
        assert!(format!("{alive:?}").contains("job") && !format!("{alive:?}").contains("other"), "{alive:?}");

        work.commit().await.expect("a commit");
        assert!(a.store.evict(a.session, PLENTY).await.expect("an end"));
    });

    let second = again("a take", |limit| b.take("job", limit));
    assert!(second > first);

    wait(async {
        for (number, found) in
            [(first, LeaseCheck::Over), (second, LeaseCheck::Owned), (second + 1, LeaseCheck::Over)]
        {
            let mut work = db.start_transaction(TxOpts::default()).await.expect("a transaction");
            assert_eq!(
                check_lease(&mut work, None, &name("job"), token(number)).await.expect("an answer"),
                found,
                "token {number}"
            );
            work.rollback().await.expect("an end");
        }
        let mut work = db.start_transaction(TxOpts::default()).await.expect("a transaction");
        let never = check_lease(&mut work, None, &name("never"), token(1)).await.expect("an answer");
        assert_eq!(never, LeaseCheck::Over);
        work.rollback().await.expect("an end");
    });
}

// Guarantee: On PostgreSQL, MariaDB and MySQL, a lease that your transaction has checked stays in place until
// the transaction ends. Renewals do not wait for it.
pub(crate) fn a_lease_that_a_transaction_has_checked_stays_until_the_transaction_ends<B: Brand>() {
    works_under_a_lease(&Database::<B>::new().url());
}

/// For other users the mark has locked the lease already.
pub(crate) fn a_user_who_may_not_mark_a_transaction_keeps_the_checked_lease_too<B: Brand>() {
    let database = Database::<B>::new();
    let owner = node(&database.url());
    let held = owner.take("job", PLENTY).expect("a lease");

    let grants = "create user unmarked identified by 'x'; \
        grant select, update on simba_lease to unmarked; \
        grant select on simba_session to unmarked";
    assert_eq!(database.sql(grants), "");

    let mut db = connect(&database.url().replace("simba:simba@", "unmarked:x@"));
    let mut work = wait(db.start_transaction(TxOpts::default())).expect("a transaction");
    let checked = wait(check_lease(&mut work, None, &name("job"), token(held)));
    assert_eq!(checked.expect("an answer"), LeaseCheck::Owned);

    let failure = owner.release("job", held, PLENTY).expect_err("the transaction keeps it");
    assert_eq!(failure.kind, FailureKind::Busy, "{failure:?}");

    wait(work.commit()).expect("a commit");
    owner.release("job", held, PLENTY).expect("a release");
}

/// It would hold up whoever renews the session.
pub(crate) fn a_release_that_waits_for_the_transaction_is_caught<B: Brand>() {
    let [right, wrong] =
        [" skip locked", ""].map(|end| format!("simba_lease where name = v_name for update{end}"));
    assert!(schema::sql().contains(&right));
    let bent = Database::<B>::new();
    assert_eq!(bent.sql(&schema::sql().replace(&right, &wrong)), "");
    let url = bent.url();
    assert!(catch_unwind(|| works_under_a_lease(&url)).is_err());
}
