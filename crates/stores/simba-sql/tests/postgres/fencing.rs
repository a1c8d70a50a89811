//! The fenced writers: the kit, columns that cannot compare, and the lease in the user's own transaction.

use std::sync::Mutex;

use simba_backend::{Effect, FailureKind, FencingToken};
use simba_sql::postgres::{
    fence::{self, FenceError, FencedTable, LeaseCheck, check_lease},
    tokio_postgres::Client,
};
use simba_tck::{
    Shortcuts, failed,
    fencing::{FencedResource, Written, judge_admit, judge_each, names},
    rig::{PLENTY, grant, name, wait},
};

use crate::{Database, connect, node};

fn token(value: u64) -> FencingToken {
    FencingToken::new(value).expect("a token")
}

/// A row of a table. Each call has a connection to itself, as if each writer were another process.
struct Ledger {
    database: Database,
    idle: Mutex<Vec<Client>>,
}

impl Ledger {
    fn new() -> Self {
        let database = Database::made_of(
            "create table ledger (id text primary key, value text, fencing_token bigint);
             insert into ledger (id) values ('main')",
        );
        Self { database, idle: Mutex::default() }
    }

    fn call<T>(&self, call: impl AsyncFnOnce(&Client) -> T) -> T {
        let idle = self.idle.lock().expect("no panic").pop();
        let db = idle.unwrap_or_else(|| connect(&self.database.url()));
        let answer = wait(call(&db));
        self.idle.lock().expect("no panic").push(db);
        answer
    }
}

impl FencedResource for Ledger {
    fn write(&self, token: FencingToken, value: &str) -> Result<Written, String> {
        let table = FencedTable::new("ledger", "id");
        let written = self.call(async |db| table.write(db, &"main", token, &[("value", &value)]).await);
        Ok(written.map_err(|error| error.to_string())?.into())
    }

    fn admit(&self, token: FencingToken) -> Result<Option<Written>, String> {
        let admitted =
            self.call(async |db| FencedTable::new("ledger", "id").write(db, &"main", token, &[]).await);
        Ok(Some(admitted.map_err(|error| error.to_string())?.into()))
    }

    fn read(&self) -> Result<Option<String>, String> {
        let row = self.call(async |db| db.query_one("select value from ledger", &[]).await);
        row.and_then(|row| row.try_get(0)).map_err(|error| error.to_string())
    }
}

fn passes_the_kit(cases: usize) {
    let judged: Vec<_> = judge_each(|| Box::new(Ledger::new()))
        .take(cases)
        .chain(judge_admit(Box::new(Ledger::new())))
        .collect();
    assert_eq!(failed(&judged), [] as [&str; 0], "{judged:#?}");
}

#[test]
fn the_fenced_table_passes_the_fencing_kit() {
    // The last case shows in another way what the one before does.
    passes_the_kit(names().len() - 1);
}

#[test]
fn a_write_that_cannot_be_checked_is_an_error_and_not_a_stale_token() {
    let db = connect(&Database::new().url());
    wait(async {
        for kind in ["real", "text", "numeric"] {
            let make = format!(
                "drop table if exists t; create table t (id int, v int, fencing_token {kind}); insert into t values (1, 0)"
            );
            db.batch_execute(&make).await.expect("a table");
            let written = FencedTable::new("t", "id").write(&db, &1, token(10), &[("v", &9)]).await;
            assert!(written.is_err(), "{kind}: {written:?}");
        }

        db.batch_execute("drop table t; create table t (id int, v int, fencing_token bigint)")
            .await
            .expect("a table");
        let table = FencedTable::new("t", "id");
        std::assert_matches!(table.write(&db, &1, token(1), &[]).await, Err(FenceError::NoRow { .. }));
        db.batch_execute("insert into t values (1, 0), (1, 0)").await.expect("rows");
        std::assert_matches!(table.write(&db, &1, token(1), &[]).await, Err(FenceError::ManyRows { .. }));
        for column in ["id", "fencing_token"] {
            std::assert_matches!(
                table.write(&db, &1, token(1), &[(column, &7)]).await,
                Err(FenceError::Reserved { .. })
            );
        }

        let odd = "create table \"drop table t; --\" (\"a \"\"b\" int primary key, \"set\" text, \"to ken\" bigint)";
        db.batch_execute(odd).await.expect("a table");
        let odd = FencedTable::new("drop table t; --", "a \"b").token_column("to ken");
        odd.ensure(&db, &1).await.expect("a row");
        odd.ensure(&db, &1).await.expect("the same row");
        let written = odd.write(&db, &1, token(1 << 62), &[("set", &"'; --")]).await.expect("an answer");
        assert_eq!(written, fence::Written::Accepted);
        let stale = odd.write(&db, &1, token((1 << 62) - 1), &[("set", &"x")]).await.expect("an answer");
        assert_eq!(stale, fence::Written::Stale { highest: token(1 << 62) });
    });
}

/// The owner's transaction has checked the lease and is still open: nobody frees the lease before it ends.
fn works_under_a_lease(url: &str) {
    let a = node(url);
    let b = node(url);
    let first = a.take("job", PLENTY).expect("a lease");
    let mut db = connect(url);

    wait(async {
        let work = db.transaction().await.expect("a transaction");
        assert_eq!(
            check_lease(&work, None, &name("job"), token(first)).await.expect("an answer"),
            LeaseCheck::Owned
        );

        // The release waits for the transaction, but must not block the session's renewal or the release of
        // another lease. A forced release does not wait either, because that would block them.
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

    let second = b.take("job", PLENTY).expect("a lease");
    assert!(second > first);

    wait(async {
        for (number, found) in
            [(first, LeaseCheck::Over), (second, LeaseCheck::Owned), (second + 1, LeaseCheck::Over)]
        {
            let work = db.transaction().await.expect("a transaction");
            assert_eq!(
                check_lease(&work, None, &name("job"), token(number)).await.expect("an answer"),
                found,
                "token {number}"
            );
        }
        let work = db.transaction().await.expect("a transaction");
        let never = check_lease(&work, None, &name("never"), token(1)).await.expect("an answer");
        assert_eq!(never, LeaseCheck::Over);
    });
}

#[test]
fn a_lease_that_a_transaction_has_checked_stays_until_the_transaction_ends() {
    works_under_a_lease(&Database::new().url());
}

mod thorough {
    use simba_sql::postgres::schema;

    use super::*;

    #[test]
    fn the_fenced_table_passes_the_whole_fencing_kit() {
        passes_the_kit(names().len());
    }

    /// It would hold up whoever renews the session.
    #[test]
    fn a_release_that_waits_for_the_transaction_is_caught() {
        let [right, wrong] = [" skip locked", ""]
            .map(|end| format!("                for update{end}\n            ) f\n        );"));
        assert!(schema::sql().contains(&right));
        let bent = Database::made_of(&schema::sql().replace(&right, &wrong));
        assert!(std::panic::catch_unwind(|| works_under_a_lease(&bent.url())).is_err());
    }
}
