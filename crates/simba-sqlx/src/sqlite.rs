//! Fenced writes to a table in SQLite.

use simba::{Ownership, Term};
use simba_backend::{BoxFuture, FencingToken};
use simba_sql::statements::sqlite as statements;
use sqlx::{AssertSqlSafe, Row, Sqlite, SqliteConnection, Transaction, query, query_with};

pub use crate::FenceError;
use crate::{
    TransactionError, Written,
    fence::sealed::{Check, Dialect},
    table::fenced_table,
    values,
};

/// Some errors, such as a full disk, roll the transaction back. That removes the savepoint.
const DIALECT: Dialect = Dialect {
    begin: "begin immediate; savepoint simba_transaction_is_open",
    verify: "release savepoint simba_transaction_is_open",
    has_ended: |_| true,
    // SQLITE_BUSY: readers have kept the commit from starting.
    rejections: &["5"],
};

fenced_table!(Sqlite, SqliteConnection);

impl FencedTable {
    /// Creates the row of `key` if it is missing, with the other columns at their defaults.
    ///
    /// # Errors
    /// [`FenceError`], for example if the row is missing, and another column has no default and must not be
    /// null.
    pub async fn ensure(&self, db: &mut SqliteConnection, key: Value<'_>) -> Result<(), FenceError> {
        query_with(AssertSqlSafe(statements::ensure(&self.0)), values([key])?).execute(db).await?;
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
        db: &mut SqliteConnection,
        key: Value<'_>,
        token: FencingToken,
        set: &[(&str, Value<'_>)],
    ) -> Result<Written, FenceError> {
        let sql = statements::update(&self.0, set.iter().map(|(column, _)| *column))?;
        let number = token.as_i64();
        let fixed: [Value<'_>; 2] = [&number, key];
        let values = values(fixed.into_iter().chain(set.iter().map(|(_, value)| *value)))?;

        if query_with(AssertSqlSafe(sql), values).execute(&mut *db).await?.rows_affected() == 1 {
            return Ok(Written::Accepted);
        }

        let highest = self.highest(db, key).await?;
        let spoilt = query(AssertSqlSafe(statements::spoilt_column(&self.0)));
        match spoilt.fetch_optional(db).await? {
            Some(kind) if highest.is_none_or(|highest| highest <= token) => {
                Err(self.0.wrong_kind(kind.try_get(0)?))
            }
            _ => self.0.refusal(highest, token),
        }
    }

    /// The highest token that the row of `key` has accepted, if any.
    ///
    /// # Errors
    /// As [`write`](Self::write).
    pub async fn highest(
        &self,
        db: &mut SqliteConnection,
        key: Value<'_>,
    ) -> Result<Option<FencingToken>, FenceError> {
        let found = query_with(AssertSqlSafe(statements::look(&self.0)), values([key])?);
        let row = self.0.only(found.fetch_all(db).await?)?;
        statements::highest(&self.0, row.try_get(0)?, row.try_get(1)?)
    }
}
