//! Fenced writes: a stale owner cannot change a table of yours.
//!
//! A column of the table records the highest token that each row has accepted. A write is one conditional
//! update: unless the recorded token is higher, it changes the row and records the token of the term. A retry
//! within a term has the same token, and the row accepts it again.
//!
//! ```
//! use simba_backend::FencingToken;
//! use simba_sql::sqlite::fence::{FencedTable, Written};
//! use simba_sql::sqlite::rusqlite::Connection;
//!
//! let db = Connection::open_in_memory()?;
//! db.execute_batch("create table ledger (id text primary key, last_batch integer, fencing_token integer)")?;
//! let ledger = FencedTable::new("ledger", "id");
//! ledger.ensure(&db, &"eu")?;
//!
//! let (seven, eight) = (FencingToken::new(7).unwrap(), FencingToken::new(8).unwrap());
//! assert_eq!(ledger.write(&db, &"eu", seven, &[("last_batch", &41)])?, Written::Accepted);
//! assert_eq!(ledger.write(&db, &"eu", eight, &[("last_batch", &42)])?, Written::Accepted);
//! // The paused owner of the earlier term resumes.
//! assert_eq!(ledger.write(&db, &"eu", seven, &[("last_batch", &99)])?, Written::Stale { highest: eight });
//! # Ok::<(), simba_sql::sqlite::fence::FenceError>(())
//! ```
//!
//! In other languages, use this statement:
//!
//! ```sql
//! update ledger set last_batch = ?, fencing_token = :token
//! where id = ? and (fencing_token is null or fencing_token <= :token);
//! ```
//!
//! Declare the token column `integer`. A `real` column rounds tokens above 2^53, and a `text` column compares
//! them as text. Both would accept a stale owner, so this writer refuses them.

use rusqlite::{Connection, OptionalExtension, ToSql};
use simba_backend::FencingToken;

pub use crate::fence::Written;
use crate::statements::sqlite as statements;

crate::define_fenced_table!();

impl FencedTable {
    /// Creates the row of `key` if it is missing, with the other columns at their defaults.
    ///
    /// # Errors
    /// `FenceError::Database`, for example if another column has no default and must not be null.
    pub fn ensure(&self, db: &Connection, key: &dyn ToSql) -> Result<(), FenceError> {
        db.prepare_cached(&statements::ensure(&self.0))?.execute([key])?;
        Ok(())
    }

    /// Sets columns of the row of `key`, unless the row has accepted a higher token.
    ///
    /// The write is atomic. It may also be part of your transaction: a rollback undoes the values and the
    /// token.
    ///
    /// # Errors
    /// [`FenceError`]: nothing was written, and the token may or may not be stale. A stale token is no error.
    pub fn write(
        &self,
        db: &Connection,
        key: &dyn ToSql,
        token: FencingToken,
        set: &[(&str, &dyn ToSql)],
    ) -> Result<Written, FenceError> {
        let sql = statements::update(&self.0, set.iter().map(|(column, _)| *column))?;
        let number = token.as_i64();
        let fixed: [&dyn ToSql; 2] = [&number, key];
        let values: Vec<&dyn ToSql> = fixed.into_iter().chain(set.iter().map(|(_, value)| *value)).collect();
        let changed = db.prepare_cached(&sql)?.execute(values.as_slice())?;
        if changed == 1 { Ok(Written::Accepted) } else { self.explain(db, key, token) }
    }

    /// Records `token` for the row of `key`, to protect the other writes of your transaction. After
    /// [`Written::Stale`], roll the transaction back.
    ///
    /// Call it before the transaction reads anything. Otherwise a stale owner can commit between your
    /// read and your write. Without a transaction, a [`write`](Self::write) of no columns records the
    /// token alone.
    ///
    /// # Errors
    /// `FenceError::NoTransaction` outside a transaction, where a later owner could write in between.
    /// Otherwise as [`write`](Self::write).
    pub fn admit(
        &self,
        db: &Connection,
        key: &dyn ToSql,
        token: FencingToken,
    ) -> Result<Written, FenceError> {
        if db.is_autocommit() {
            return Err(FenceError::NoTransaction);
        }
        self.write(db, key, token, &[])
    }

    /// The highest token that the row of `key` has accepted, if any.
    ///
    /// # Errors
    /// As [`write`](Self::write).
    pub fn highest(&self, db: &Connection, key: &dyn ToSql) -> Result<Option<FencingToken>, FenceError> {
        let mut statement = db.prepare_cached(&statements::look(&self.0))?;
        let rows = statement.query_map([key], |row| Ok((row.get(0)?, row.get(1)?)))?;
        let (kind, token) = self.0.only(rows)??;
        statements::highest(&self.0, kind, token)
    }

    /// Finds out why an update changed nothing.
    fn explain(&self, db: &Connection, key: &dyn ToSql, token: FencingToken) -> Result<Written, FenceError> {
        let highest = self.highest(db, key)?;
        let spoilt = statements::spoilt_column(&self.0);
        match db.prepare_cached(&spoilt)?.query_row([], |row| row.get(0)).optional()? {
            Some(kind) if highest.is_none_or(|highest| highest <= token) => Err(self.0.wrong_kind(kind)),
            _ => self.0.refusal(highest, token),
        }
    }
}

/// Why a fenced write failed. Nothing was written.
pub type FenceError = crate::fence::FenceError<rusqlite::Error>;

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicBool, Ordering};
    use std::thread;

    use super::*;

    fn token(value: u64) -> FencingToken {
        FencingToken::new(value).unwrap()
    }

    fn table(columns: &str) -> (Connection, FencedTable) {
        let db = Connection::open_in_memory().unwrap();
        db.execute_batch(&format!("create table t ({columns})")).unwrap();
        let fenced = FencedTable::new("t", "id");
        fenced.ensure(&db, &1).unwrap();
        (db, fenced)
    }

    fn value(db: &Connection) -> Option<i64> {
        db.query_row("select v from t where id = 1", [], |row| row.get(0)).unwrap()
    }

    const PLAIN: &str = "id integer primary key, v integer, fencing_token integer not null default 0";

    // Guarantee: The fenced writers accept an equal or higher token and reject a lower one. A rejected write
    // changes nothing.
    #[test]
    fn equal_tokens_are_accepted_and_lower_ones_change_nothing() {
        let (db, t) = table(PLAIN);
        for (number, v) in [(5, 10), (5, 10), (5, 11), (9, 12)] {
            assert_eq!(t.write(&db, &1, token(number), &[("v", &v)]).unwrap(), Written::Accepted);
        }
        let stale = t.write(&db, &1, token(8), &[("v", &99)]).unwrap();
        assert_eq!((stale, value(&db)), (Written::Stale { highest: token(9) }, Some(12)));
        assert_eq!(t.highest(&db, &1).unwrap(), Some(token(9)));
    }

    // Guarantee: A fenced writer refuses a token column that rounds or compares as text.
    #[test]
    fn tokens_are_exact_at_the_edges_of_floats_and_signed_numbers() {
        for high in [(1 << 53) + 1, i64::MAX.unsigned_abs()] {
            let (db, t) = table(PLAIN);
            assert_eq!(t.write(&db, &1, token(high), &[("v", &1)]).unwrap(), Written::Accepted);
            let stale = t.write(&db, &1, token(high - 1), &[("v", &2)]).unwrap();
            assert_eq!((stale, value(&db)), (Written::Stale { highest: token(high) }, Some(1)));
            assert_eq!(t.write(&db, &1, token(high), &[("v", &3)]).unwrap(), Written::Accepted);
        }
    }

    /// A text column sorts "10" before "9", and a real one rounds. Both would accept a stale token.
    #[test]
    fn a_token_column_that_cannot_compare_is_refused() {
        for kind in ["real", "text", "varchar(20)"] {
            let (db, t) =
                table(&format!("id integer primary key, v integer, fencing_token {kind} not null default 0"));
            let error = t.write(&db, &1, token(10), &[("v", &1)]).unwrap_err().to_string();
            assert!(error.contains("(in SQLite `integer`)"), "{kind}: {error}");
            assert_eq!(value(&db), None);
        }
        // Without a default there is no value that shows the type.
        for kind in ["text", "Varchar(20)", "double"] {
            let (db, t) = table(&format!("id integer primary key, v integer, fencing_token {kind}"));
            std::assert_matches!(
                t.write(&db, &1, token(10), &[]),
                Err(FenceError::TokenColumn { .. }),
                "{kind}"
            );
        }
        for kind in ["bigint", "numeric", ""] {
            let (db, t) = table(&format!("id integer primary key, v integer, fencing_token {kind}"));
            assert_eq!(t.write(&db, &1, token(10), &[]).unwrap(), Written::Accepted, "{kind}");
        }
    }

    #[test]
    fn a_write_that_cannot_be_checked_is_an_error_and_not_a_stale_token() {
        let (db, t) = table("id integer, v integer, fencing_token integer");
        std::assert_matches!(t.write(&db, &2, token(1), &[]), Err(FenceError::NoRow { .. }));
        for column in ["fencing_token", "FENCING_TOKEN", "id"] {
            std::assert_matches!(
                t.write(&db, &1, token(1), &[(column, &7)]),
                Err(FenceError::Reserved { .. })
            );
        }
        std::assert_matches!(t.admit(&db, &1, token(1)), Err(FenceError::NoTransaction));
        let misspelt = FencedTable::new("t", "id").token_column("fencin_token");
        std::assert_matches!(misspelt.write(&db, &1, token(1), &[]), Err(FenceError::Database(_)));
        let misspelt = FencedTable::new("t", "di");
        std::assert_matches!(misspelt.write(&db, &"di", token(1), &[]), Err(FenceError::Database(_)));
        db.execute_batch("insert into t (id, v) values (1, 5)").unwrap();
        std::assert_matches!(t.write(&db, &1, token(1), &[("v", &7)]), Err(FenceError::ManyRows { .. }));
        assert_eq!(value(&db), None);
    }

    #[test]
    fn names_of_any_form_are_taken_as_they_are() {
        let db = Connection::open_in_memory().unwrap();
        db.execute_batch(
            r#"create table "drop table t; --" ("a ""b" integer primary key, "set" text, "to ken" integer)"#,
        )
        .unwrap();
        let t = FencedTable::new("drop table t; --", "a \"b").token_column("to ken");
        t.ensure(&db, &1).unwrap();
        t.ensure(&db, &1).unwrap();
        assert_eq!(t.write(&db, &1, token(1), &[("set", &"'; --")]).unwrap(), Written::Accepted);
        let text: String =
            db.query_row(r#"select "set" from "drop table t; --""#, [], |row| row.get(0)).unwrap();
        assert_eq!(text, "'; --");
    }

    #[test]
    fn a_rollback_takes_the_token_back_with_the_values() {
        let (mut db, t) = table(PLAIN);
        let tx = db.transaction().unwrap();
        assert_eq!(t.admit(&tx, &1, token(9)).unwrap(), Written::Accepted);
        tx.execute("update t set v = 1", []).unwrap();
        tx.rollback().unwrap();
        assert_eq!((t.highest(&db, &1).unwrap(), value(&db)), (None, None));
        assert_eq!(t.write(&db, &1, token(3), &[("v", &3)]).unwrap(), Written::Accepted);
    }

    // Guarantee: On SQLite, a guarded transaction waits for the write lock instead of failing.
    /// A transaction that reads first fails at once if another one writes.
    #[test]
    fn a_guarded_transaction_waits_for_the_right_to_write() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("resource.db");
        let mut db = Connection::open(&path).unwrap();
        db.execute_batch(&format!("pragma journal_mode = wal; create table t ({PLAIN})")).unwrap();
        let t = FencedTable::new("t", "id");
        t.ensure(&db, &1).unwrap();

        static WAITS: AtomicBool = AtomicBool::new(false);
        let wait = |_| {
            WAITS.store(true, Ordering::Relaxed);
            thread::yield_now();
            true
        };
        db.busy_handler(Some(wait)).unwrap();

        let other = Connection::open(&path).unwrap();
        other.execute_batch("begin immediate; update t set v = 1").unwrap();
        thread::scope(|scope| {
            let late = scope.spawn(|| {
                let tx = db.transaction().unwrap();
                let written = t.admit(&tx, &1, token(9))?;
                tx.commit()?;
                Ok::<_, FenceError>(written)
            });
            simba_services::wait_until("it waits", || WAITS.load(Ordering::Relaxed) || late.is_finished());
            other.execute_batch("commit").unwrap();
            assert_eq!(late.join().unwrap().unwrap(), Written::Accepted);
        });
    }

    // Guarantee: A fenced writer checks and writes in one atomic step.
    /// In the order of the commits the tokens never fall.
    #[test]
    fn eight_writers_at_once_leave_the_highest_token_and_its_value() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("resource.db");
        let db = Connection::open(&path).unwrap();
        db.execute_batch(&format!(
            "pragma journal_mode = wal; create table t ({PLAIN}); create table log (token integer);
             create trigger tell after update on t begin insert into log values (new.fencing_token); end"
        ))
        .unwrap();
        let t = FencedTable::new("t", "id");
        t.ensure(&db, &1).unwrap();

        thread::scope(|scope| {
            for writer in 0..8_u64 {
                let t = &t;
                let path = &path;
                scope.spawn(move || {
                    let db = Connection::open(path).unwrap();
                    db.busy_timeout(std::time::Duration::from_secs(30)).unwrap();
                    db.execute_batch("pragma synchronous = off").unwrap();
                    for round in 0..50_u64 {
                        let mine = token(1 + round * 8 + writer);
                        let written = t.write(&db, &1, mine, &[("v", &mine.as_i64())]).unwrap();
                        if let Written::Stale { highest } = written {
                            assert!(highest > mine);
                        }
                    }
                });
            }
        });

        assert_eq!((t.highest(&db, &1).unwrap(), value(&db)), (Some(token(400)), Some(400)));
        let log: Vec<i64> = db
            .prepare("select token from log order by rowid")
            .unwrap()
            .query_map([], |row| row.get(0))
            .unwrap()
            .collect::<Result<_, _>>()
            .unwrap();
        assert!(log.is_sorted(), "tokens fell: {log:?}");
    }
}
