//! Fenced writes: a stale owner cannot change tables of yours.
//!
//! # A table with a token
//! A column of the table records the highest token that each row has accepted. A write is one conditional
//! update: unless the recorded token is higher, it changes the row and records the token of the term.
//!
//! ```no_run
//! use simba_backend::FencingToken;
//! use simba_sql::mysql::fence::{FencedTable, Written};
//!
//! # async fn example(db: &mut mysql_async::Conn, token: FencingToken)
//! # -> Result<(), simba_sql::mysql::fence::FenceError> {
//! // create table ledger (id varchar(32) primary key, last_batch bigint, fencing_token bigint)
//! let ledger = FencedTable::new("ledger", "id");
//! ledger.ensure(db, "eu".into()).await?;
//! match ledger.write(db, "eu".into(), token, vec![("last_batch", 41.into())]).await? {
//!     Written::Accepted => {}
//!     Written::Stale { highest } => panic!("stop: the term with token {highest} has begun"),
//! }
//! # Ok(())
//! # }
//! ```
//!
//! In other languages, use this statement:
//!
//! ```sql
//! update ledger set last_batch = ?, fencing_token = ? where id = ? and coalesce(fencing_token, 0) <= ?;
//! ```
//!
//! Do not rely on its count of *changed* rows: a repeated write of the same values changes none.
//!
//! # The lease itself
//! Tables in the database of the leases need no column. Call [`check_lease`] in the transaction of the work:
//! no other client can acquire the lease before that transaction ends.

use mysql_async::{Params, Row, Transaction, Value, prelude::Queryable};
use simba_backend::{FencingToken, LeaseName, Namespace};

pub use crate::fence::{LeaseCheck, LeaseOver, Written};
use crate::statements::{lease_key, mysql as statements};

/// Why a fenced write failed. Nothing was written.
pub type FenceError = crate::fence::FenceError<mysql_async::Error>;

crate::define_fenced_table!();

impl FencedTable {
    /// Creates the row of `key` if it is missing, with the other columns at their defaults.
    ///
    /// # Errors
    /// [`FenceError`], for example if the row is missing, and another column has no default and must not be
    /// null.
    pub async fn ensure(&self, db: &mut impl Queryable, key: Value) -> Result<(), FenceError> {
        match db.exec_drop(statements::ensure(&self.0), (&key,)).await {
            Err(error) if is_among(&error, &statements::NEW_ROW_REJECTED) => {
                self.look(db, key, true).await.map(drop).map_err(|_| error.into())
            }
            inserted => Ok(inserted?),
        }
    }

    /// Sets columns of the row of `key`, unless the row has accepted a higher token.
    ///
    /// The write is atomic. It may also be part of your transaction: a rollback undoes the values and the
    /// token.
    ///
    /// # Cancel safety
    /// If the future is dropped, the row may or may not have changed. Writing again with the same token is
    /// harmless.
    ///
    /// # Errors
    /// [`FenceError`]: the token may or may not be stale. A stale token is no error.
    pub async fn write(
        &self,
        db: &mut impl Queryable,
        key: Value,
        token: FencingToken,
        set: Vec<(&str, Value)>,
    ) -> Result<Written, FenceError> {
        let _highest = self.look(db, key.clone(), true).await?;
        let sql = statements::write(&self.0, set.iter().map(|(column, _)| *column))?;
        let mut values = vec![Value::from(token.as_i64())];
        values.extend(set.into_iter().map(|(_, value)| value));
        values.extend([key.clone(), Value::from(token.as_i64())]);
        let result = db.exec_iter(sql, Params::Positional(values)).await?;
        let changed = result.affected_rows();
        result.drop_result().await?;
        if changed > 0 {
            return Ok(Written::Accepted);
        }
        statements::unchanged(&self.0, self.look(db, key, true).await?, token)
    }

    /// Records `token` for the row of `key`, to protect the other writes of the transaction. After
    /// [`Written::Stale`], roll the transaction back. A later owner's write waits until the transaction ends.
    /// If the leases are in the same database, that owner logs which connection it waits for.
    ///
    /// Call it before the transaction reads anything. Otherwise a stale owner can commit between your
    /// read and your write. Without a transaction, a [`write`](Self::write) of no columns records the
    /// token alone.
    ///
    /// # Errors
    /// As [`write`](Self::write).
    pub async fn admit(
        &self,
        transaction: &mut Transaction<'_>,
        key: Value,
        token: FencingToken,
    ) -> Result<Written, FenceError> {
        self.write(transaction, key, token, Vec::new()).await
    }

    /// The highest token that the row of `key` has accepted, if any.
    ///
    /// # Errors
    /// As [`write`](Self::write).
    pub async fn highest(
        &self,
        db: &mut impl Queryable,
        key: Value,
    ) -> Result<Option<FencingToken>, FenceError> {
        self.look(db, key, false).await
    }

    async fn look(
        &self,
        db: &mut impl Queryable,
        key: Value,
        with_lock: bool,
    ) -> Result<Option<FencingToken>, FenceError> {
        let values = vec![Value::from(&self.0.table), Value::from(&self.0.token), key];
        let rows: Vec<Row> =
            db.exec(statements::look(&self.0, with_lock), Params::Positional(values)).await?;
        let row = self.0.only(rows)?;
        let text = |column: usize| row.get::<Option<String>, _>(column).flatten();
        statements::highest(&self.0, text(0), text(1))
    }
}

/// Checks in the transaction of the work that the term with `token` owns the lease. No other client can
/// acquire the lease before the transaction ends. The connection must use the database of the leases. Call
/// this first, and keep the transaction short, because a release of the lease waits for it. If it still
/// blocks the lease when the term is over, Simba terminates the connection.
///
/// # Errors
/// An error of the database.
pub async fn check_lease(
    transaction: &mut Transaction<'_>,
    namespace: Option<&Namespace>,
    name: &LeaseName,
    token: FencingToken,
) -> Result<LeaseCheck, mysql_async::Error> {
    let key = lease_key(namespace, name);
    let number = token.as_i64();
    if transaction.exec_first::<i64, _, _>(statements::IS_OVER, (&key, number, &key, number)).await?.is_some()
    {
        return Ok(LeaseCheck::Over);
    }

    match transaction.exec_drop(statements::mark(None), (number, &key)).await {
        Err(error) if is_among(&error, &statements::CANNOT_MARK) => {}
        marked => marked?,
    }

    let sql = statements::LEASE;
    let values = Params::Positional(vec![Value::from(key)]);
    let Some((current, Some(session))): Option<(i64, Option<Vec<u8>>)> =
        transaction.exec_first(sql, values).await?
    else {
        return Ok(LeaseCheck::Over);
    };

    let sql = statements::SESSION;
    let values = Params::Positional(vec![Value::from(session)]);
    let live: Option<i64> = transaction.exec_first(sql, values).await?;
    Ok(if current == number && live == Some(1) { LeaseCheck::Owned } else { LeaseCheck::Over })
}

fn is_among(error: &mysql_async::Error, codes: &[u16]) -> bool {
    matches!(error, mysql_async::Error::Server(error) if codes.contains(&error.code))
}
