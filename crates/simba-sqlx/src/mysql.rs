//! Fenced writes to a table in MariaDB or MySQL.

use simba::{Ownership, Term};
use simba_backend::{BoxFuture, FencingToken, LeaseName, Namespace};
use simba_sql::statements::{lease_key, mysql as statements};
use sqlx::{AssertSqlSafe, MySql, MySqlConnection, Row, Transaction, mysql::MySqlDatabaseError, query_with};

pub use crate::FenceError;
use crate::{
    LeaseCheck, TransactionError, Written,
    fence::sealed::{Check, Dialect},
    table::fenced_table,
    values,
};

/// A deadlock rolls the transaction back, and some statements commit it. Both remove the savepoint.
const DIALECT: Dialect = Dialect {
    begin: "begin; savepoint simba_transaction_is_open",
    verify: "release savepoint simba_transaction_is_open",
    has_ended: |_| true,
    // A conflict with another node of a cluster.
    rejections: &["40001"],
};

fenced_table!(MySql, MySqlConnection);

impl FencedTable {
    /// Creates the row of `key` if it is missing, with the other columns at their defaults.
    ///
    /// # Errors
    /// [`FenceError`], for example if the row is missing, and another column has no default and must not be
    /// null.
    pub async fn ensure(&self, db: &mut MySqlConnection, key: Value<'_>) -> Result<(), FenceError> {
        match query_with(AssertSqlSafe(statements::ensure(&self.0)), values([key])?).execute(&mut *db).await {
            Err(error) if is_among(&error, &statements::NEW_ROW_REJECTED) => {
                self.look(db, key, true).await.map(drop).map_err(|_| error.into())
            }
            inserted => Ok(inserted.map(drop)?),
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
        db: &mut MySqlConnection,
        key: Value<'_>,
        token: FencingToken,
        set: &[(&str, Value<'_>)],
    ) -> Result<Written, FenceError> {
        let _highest = self.look(db, key, true).await?;
        let sql = statements::write(&self.0, set.iter().map(|(column, _)| *column))?;
        let number = token.as_i64();
        let first: [Value<'_>; 1] = [&number];
        let last: [Value<'_>; 2] = [key, &number];
        let values = values(first.into_iter().chain(set.iter().map(|(_, value)| *value)).chain(last))?;
        if query_with(AssertSqlSafe(sql), values).execute(&mut *db).await?.rows_affected() > 0 {
            return Ok(Written::Accepted);
        }
        statements::unchanged(&self.0, self.look(db, key, true).await?, token)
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

/// A [`Fence`](crate::Fence) that calls [`check_lease`] for each lock. It needs no token column, but the pool
/// must use the database of the leases.
#[derive(Clone, Debug, Default)]
#[must_use]
pub struct LeaseFence {
    namespace: Option<Namespace>,
}

impl LeaseFence {
    /// Returns the fence for a store with the default settings.
    pub fn new() -> Self {
        Self::default()
    }

    /// Sets the namespace, if the store has one.
    pub fn namespace(mut self, namespace: Namespace) -> Self {
        self.namespace = Some(namespace);
        self
    }
}

impl Check<MySql> for LeaseFence {
    const DIALECT: Dialect = DIALECT;

    fn check<'a, E>(
        &'a self,
        transaction: &'a mut Transaction<'_, MySql>,
        held: &'a Ownership,
        _highest: &'a Term,
    ) -> BoxFuture<'a, Result<(), TransactionError<E>>> {
        Box::pin(async move {
            for term in held.terms() {
                let found =
                    check_lease(transaction, self.namespace.as_ref(), term.name(), term.token()).await;
                if found.map_err(TransactionError::Database)? == LeaseCheck::Over {
                    return Err(TransactionError::LeaseOver(term.name().clone()));
                }
            }
            Ok(())
        })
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
    transaction: &mut Transaction<'_, MySql>,
    namespace: Option<&Namespace>,
    name: &LeaseName,
    token: FencingToken,
) -> Result<LeaseCheck, sqlx::Error> {
    let key = lease_key(namespace, name);
    let number = token.as_i64();

    let over = query_with(statements::IS_OVER, values([&key as Value<'_>, &number, &key, &number])?);
    if over.fetch_optional(&mut **transaction).await?.is_some() {
        return Ok(LeaseCheck::Over);
    }

    let mark = query_with(AssertSqlSafe(statements::mark(None)), values([&number as Value<'_>, &key])?);
    match mark.execute(&mut **transaction).await {
        Err(error) if !is_among(&error, &statements::CANNOT_MARK) => return Err(error),
        _ => {}
    }

    let found = query_with(statements::LEASE, values([&key as Value<'_>])?);
    let Some(lease) = found.fetch_optional(&mut **transaction).await? else { return Ok(LeaseCheck::Over) };
    let Some(session) = lease.try_get_unchecked::<Option<Vec<u8>>, _>(1)? else {
        return Ok(LeaseCheck::Over);
    };

    let live = query_with(statements::SESSION, values([&session as Value<'_>])?);
    let live: i64 = live.fetch_one(&mut **transaction).await?.try_get(0)?;
    let is_owned = lease.try_get::<i64, _>(0)? == number && live == 1;
    Ok(if is_owned { LeaseCheck::Owned } else { LeaseCheck::Over })
}

fn is_among(error: &sqlx::Error, codes: &[u16]) -> bool {
    let server = error.as_database_error().and_then(|error| error.try_downcast_ref::<MySqlDatabaseError>());
    server.is_some_and(|server| codes.contains(&server.number()))
}
