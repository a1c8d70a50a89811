//! Fenced writes: a stale owner cannot change tables of yours.
//!
//! # A table with a token
//! A column of the table records the highest token that each row has accepted. A write is one conditional
//! update: unless the recorded token is higher, it changes the row and records the token of the term. The
//! table may be in any database.
//!
//! ```no_run
//! use simba_backend::FencingToken;
//! use simba_sql::postgres::fence::{FencedTable, Written};
//!
//! # async fn example(db: &tokio_postgres::Client, token: FencingToken)
//! # -> Result<(), simba_sql::postgres::fence::FenceError> {
//! // create table ledger (id text primary key, last_batch bigint, fencing_token bigint)
//! let ledger = FencedTable::new("ledger", "id");
//! ledger.ensure(db, &"eu").await?;
//! match ledger.write(db, &"eu", token, &[("last_batch", &41_i64)]).await? {
//!     Written::Accepted => {}
//!     Written::Stale { highest } => panic!("stop: the term with token {highest} has begun"),
//! }
//! # Ok(())
//! # }
//! ```
//!
//! An old token gives [`Written::Stale`], which `into_result()` turns into an error. A missing row or an
//! unsuitable column is a [`FenceError`].
//!
//! To protect a read or several writes, begin a transaction and call
//! `ledger.admit(&transaction, &"eu", token)` first. Unlike `write`, it does not accept a plain client.
//!
//! In other languages, use this statement:
//!
//! ```sql
//! update ledger set last_batch = $3, fencing_token = $1
//! where id = $2 and coalesce(fencing_token, 0) <= $1;
//! ```
//!
//! # The lease itself
//! Tables in the database of the leases need no column. Call [`check_lease`] in the transaction of the work:
//! no other client can acquire the lease before that transaction ends.
//!
//! ```no_run
//! use simba_backend::{FencingToken, LeaseName}; // from term.token() and term.name()
//! use simba_sql::postgres::{fence::check_lease, tokio_postgres::Client};
//!
//! async fn next_batch(
//!     db: &mut Client,
//!     lease: &LeaseName,
//!     token: FencingToken,
//! ) -> Result<(), Box<dyn std::error::Error>> {
//!     let work = db.transaction().await?;
//!     check_lease(&work, None, lease, token).await?.into_result()?;
//!
//!     let last: i64 = work.query_one("select last_batch from ledger where id = 'eu'", &[]).await?.get(0);
//!     work.execute("update ledger set last_batch = $1 where id = 'eu'", &[&(last + 1)]).await?;
//!     Ok(work.commit().await?)
//! }
//! ```
//!
//! For a keyed lock, the lease is also `term.name()`.

use simba_backend::{FencingToken, LeaseName, Namespace};
use tokio_postgres::{GenericClient, Transaction, types::ToSql};

pub use crate::fence::{LeaseCheck, LeaseOver, Written};
use crate::postgres_schema::SchemaName;
use crate::statements::{lease_key, postgres as statements};

/// Why a fenced write failed. Nothing was written.
pub type FenceError = crate::fence::FenceError<tokio_postgres::Error>;

type Value<'a> = &'a (dyn ToSql + Sync);

crate::define_fenced_table!();

impl FencedTable {
    /// Creates the row of `key` if it is missing, with the other columns at their defaults.
    ///
    /// # Errors
    /// [`FenceError`], for example if the row is missing, and another column has no default and must not be
    /// null.
    pub async fn ensure(&self, db: &impl GenericClient, key: Value<'_>) -> Result<(), FenceError> {
        if db.query(&statements::look(&self.0), &[key]).await?.is_empty() {
            db.execute(&statements::ensure(&self.0), &[key]).await?;
        }
        Ok(())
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
        db: &impl GenericClient,
        key: Value<'_>,
        token: FencingToken,
        set: &[(&str, Value<'_>)],
    ) -> Result<Written, FenceError> {
        let sql = statements::update(&self.0, set.iter().map(|(column, _)| *column))?;
        let number = token.as_i64();
        let fixed: [Value<'_>; 2] = [&number, key];
        let values: Vec<Value<'_>> = fixed.into_iter().chain(set.iter().map(|(_, value)| *value)).collect();
        if db.execute(&sql, &values).await? == 1 {
            return Ok(Written::Accepted);
        }
        self.0.refusal(self.highest(db, key).await?, token)
    }

    /// Records `token` for the row of `key`, to protect the other writes of the transaction. After
    /// [`Written::Stale`], roll the transaction back. A later owner's write waits until the transaction ends.
    /// If the leases are in the same database, that owner terminates the transaction's connection at its next
    /// renewal.
    ///
    /// Call it before the transaction reads anything. Otherwise a stale owner can commit between your
    /// read and your write. Without a transaction, a [`write`](Self::write) of no columns records the
    /// token alone.
    ///
    /// # Errors
    /// As [`write`](Self::write).
    pub async fn admit(
        &self,
        transaction: &Transaction<'_>,
        key: Value<'_>,
        token: FencingToken,
    ) -> Result<Written, FenceError> {
        self.write(transaction, key, token, &[]).await
    }

    /// The highest token that the row of `key` has accepted, if any.
    ///
    /// # Errors
    /// As [`write`](Self::write).
    pub async fn highest(
        &self,
        db: &impl GenericClient,
        key: Value<'_>,
    ) -> Result<Option<FencingToken>, FenceError> {
        let rows = db.query(&statements::look(&self.0), &[key]).await?;
        let row = self.0.only(rows)?;
        statements::highest(&self.0, row.try_get(0)?, row.try_get(1)?)
    }
}

/// Checks in the transaction of the work that the term with `token` owns the lease. No other client can
/// acquire the lease before the transaction ends. The connection must use the database of the leases. Call
/// this first, and keep the transaction short, because a release of the lease waits for it. If it still
/// blocks the lease when the term is over, Simba terminates the connection.
///
/// If the store's URL names a `schema`, use [`check_lease_in`].
///
/// # Errors
/// An error of the database. A transaction that is not read committed also fails if the lease has changed
/// meanwhile.
pub async fn check_lease(
    transaction: &Transaction<'_>,
    namespace: Option<&Namespace>,
    name: &LeaseName,
    token: FencingToken,
) -> Result<LeaseCheck, tokio_postgres::Error> {
    check_with(transaction, statements::CHECK_LEASE, namespace, name, token).await
}

/// As [`check_lease`], for a store whose URL names a `schema`.
///
/// # Errors
/// As [`check_lease`].
pub async fn check_lease_in(
    transaction: &Transaction<'_>,
    schema: &SchemaName,
    namespace: Option<&Namespace>,
    name: &LeaseName,
    token: FencingToken,
) -> Result<LeaseCheck, tokio_postgres::Error> {
    check_with(transaction, &statements::check_lease_in(schema), namespace, name, token).await
}

async fn check_with(
    transaction: &Transaction<'_>,
    sql: &str,
    namespace: Option<&Namespace>,
    name: &LeaseName,
    token: FencingToken,
) -> Result<LeaseCheck, tokio_postgres::Error> {
    let key = lease_key(namespace, name);
    let found = transaction.query_opt(sql, &[&key, &token.as_i64()]).await?;
    let owned = found.map(|row| row.try_get::<_, Option<bool>>(0)).transpose()?.flatten().unwrap_or(false);
    Ok(if owned { LeaseCheck::Owned } else { LeaseCheck::Over })
}
