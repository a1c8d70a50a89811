//! Fenced writes to a table in MariaDB or MySQL.

use simba_backend::{FencingToken, LeaseName, Namespace};
use simba_sql::statements::{Names, mysql as statements};
use sqlx::{AssertSqlSafe, MySql, MySqlConnection, Row, Transaction, mysql::MySqlDatabaseError, query_with};

pub use crate::FenceError;
use crate::{LeaseCheck, Written, table::fenced_table, values};

fenced_table!(MySql, MySqlConnection);

impl FencedTable {
    /// Sets columns of the row of `key`, unless the row has accepted a higher token.
    ///
    /// The write is atomic. It may also be part of your transaction: a rollback undoes the values and the token.
    ///
    /// # Cancel safety
    /// If the future is dropped, the row may or may not have changed. Writing again with the same token is harmless.
    ///
    /// # Errors
    /// [`FenceError`]: the token may or may not be stale. A stale token is no error.
    pub async fn write(
        &self,
        db: &mut MySqlConnection,
        key: Value<'_>,
        token: FencingToken,
        set: &[(&str, Value<'_>)],
    ) -> Result<Written, FenceError> {
        mark(db, Some(&self.0), token, key).await?;
        let _highest = self.look(db, key, true).await?;
        let sql = statements::update(&self.0, set.iter().map(|(column, _)| *column))?;
        let number = token.as_i64();
        let (first, last): ([Value<'_>; 1], [Value<'_>; 2]) = ([&number], [key, &number]);
        let values = values(first.into_iter().chain(set.iter().map(|(_, value)| *value)).chain(last))?;
        if query_with(AssertSqlSafe(sql), values).execute(&mut *db).await?.last_insert_id() == token.get() {
            return Ok(Written::Accepted);
        }
        self.0.refusal(self.look(db, key, true).await?, token)
    }

    /// The highest token that the row of `key` has accepted, if any.
    ///
    /// # Errors
    /// As [`write`](Self::write).
    pub async fn highest(
        &self,
        db: &mut MySqlConnection,
        key: Value<'_>,
    ) -> Result<Option<FencingToken>, FenceError> {
        self.look(db, key, false).await
    }

    async fn look(
        &self,
        db: &mut MySqlConnection,
        key: Value<'_>,
        with_lock: bool,
    ) -> Result<Option<FencingToken>, FenceError> {
        let values = values([&self.0.table as Value<'_>, &self.0.token, key])?;
        let found = query_with(AssertSqlSafe(statements::look(&self.0, with_lock)), values);
        let row = self.0.only(found.fetch_all(db).await?)?;
        // The kind of these texts differs between the servers.
        statements::highest(&self.0, row.try_get_unchecked(0)?, row.try_get_unchecked(1)?)
    }
}

/// Checks in the transaction of the work that the term with `token` owns the lease. No other client can acquire the lease before the
/// transaction ends. The connection must use the database of the leases. Call this first, and keep the transaction short, because
/// a release of the lease waits for it. When the term is over, the next owner terminates the connection.
///
/// # Errors
/// Those of the database.
pub async fn check_lease(
    transaction: &mut Transaction<'_, MySql>,
    namespace: Option<&Namespace>,
    name: &LeaseName,
    token: FencingToken,
) -> Result<LeaseCheck, sqlx::Error> {
    let key = namespace.map_or_else(|| name.to_string(), |namespace| format!("{namespace}/{name}"));
    mark(transaction, None, token, &key).await?;
    let found = query_with(statements::LEASE, values([&key as Value<'_>])?);
    let Some(lease) = found.fetch_optional(&mut **transaction).await? else { return Ok(LeaseCheck::Over) };
    let Some(session) = lease.try_get_unchecked::<Option<Vec<u8>>, _>(1)? else {
        return Ok(LeaseCheck::Over);
    };
    let live = query_with(statements::SESSION, values([&session as Value<'_>])?);
    let live: i64 = live.fetch_one(&mut **transaction).await?.try_get(0)?;
    let is_owned = lease.try_get::<i64, _>(0)? == token.as_i64() && live == 1;
    Ok(if is_owned { LeaseCheck::Owned } else { LeaseCheck::Over })
}

async fn mark(
    db: &mut MySqlConnection,
    table: Option<&Names>,
    token: FencingToken,
    key: Value<'_>,
) -> Result<(), sqlx::Error> {
    let values = values([&token.as_i64() as Value<'_>, key])?;
    let Err(error) = query_with(AssertSqlSafe(statements::mark(table)), values).execute(db).await else {
        return Ok(());
    };
    let server = error.as_database_error().and_then(|error| error.try_downcast_ref::<MySqlDatabaseError>());
    if server.is_some_and(|server| statements::CANNOT_MARK.contains(&server.number())) {
        Ok(())
    } else {
        Err(error)
    }
}
