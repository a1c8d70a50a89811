//! Fenced writes to a table in PostgreSQL.

use simba::{Ownership, Term};
use simba_backend::{BoxFuture, FencingToken, LeaseName, Namespace};
pub use simba_sql::statements::postgres::SchemaName;
use simba_sql::statements::{lease_key, postgres as statements};
use sqlx::{AssertSqlSafe, PgConnection, Postgres, Row, Transaction, query_with};

pub use crate::FenceError;
use crate::{
    LeaseCheck, TransactionError, Written,
    fence::sealed::{Check, Dialect},
    table::fenced_table,
    values,
};

/// After an error, every statement fails until the transaction ends. That end also resets the local setting,
/// even if the work then begins another transaction. A savepoint would make all work a subtransaction.
const DIALECT: Dialect = Dialect {
    begin: "begin; set local simba.transaction_is_open = true",
    verify: "select current_setting('simba.transaction_is_open')::boolean",
    // The setting is empty, or a pooler has chosen a connection that does not know it.
    has_ended: |error| matches!(error.code().as_deref(), Some("22P02" | "42704")),
    // A serialization failure, a deadlock, and an exception of a deferred trigger.
    rejections: &["40001", "40P01", "P0001"],
};

fenced_table!(Postgres, PgConnection);

impl FencedTable {
    /// Creates the row of `key` if it is missing, with the other columns at their defaults.
    ///
    /// # Errors
    /// [`FenceError`], for example if the row is missing, and another column has no default and must not be
    /// null.
    pub async fn ensure(&self, db: &mut PgConnection, key: Value<'_>) -> Result<(), FenceError> {
        let look = query_with(AssertSqlSafe(statements::look(&self.0)), values([key])?);
        if look.fetch_optional(&mut *db).await?.is_none() {
            query_with(AssertSqlSafe(statements::ensure(&self.0)), values([key])?).execute(db).await?;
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
        db: &mut PgConnection,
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
        self.0.refusal(self.highest(db, key).await?, token)
    }

    /// The highest token that the row of `key` has accepted, if any.
    ///
    /// # Errors
    /// As [`write`](Self::write).
    pub async fn highest(
        &self,
        db: &mut PgConnection,
        key: Value<'_>,
    ) -> Result<Option<FencingToken>, FenceError> {
        let found = query_with(AssertSqlSafe(statements::look(&self.0)), values([key])?);
        let row = self.0.only(found.fetch_all(db).await?)?;
        statements::highest(&self.0, row.try_get(0)?, row.try_get(1)?)
    }
}

/// A [`Fence`](crate::Fence) that calls [`check_lease`] for each lock. It needs no token column, but the pool
/// must use the database of the leases.
#[derive(Clone, Debug, Default)]
#[must_use]
pub struct LeaseFence {
    namespace: Option<Namespace>,
    schema: Option<SchemaName>,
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

    /// Sets the schema, if the store's URL names one.
    pub fn schema(mut self, schema: SchemaName) -> Self {
        self.schema = Some(schema);
        self
    }
}

impl Check<Postgres> for LeaseFence {
    const DIALECT: Dialect = DIALECT;

    fn check<'a, E>(
        &'a self,
        transaction: &'a mut Transaction<'_, Postgres>,
        held: &'a Ownership,
        _highest: &'a Term,
    ) -> BoxFuture<'a, Result<(), TransactionError<E>>> {
        Box::pin(async move {
            let in_schema = self.schema.as_ref().map(statements::check_lease_in);
            let sql = in_schema.as_deref().unwrap_or(statements::CHECK_LEASE);

            for term in held.terms() {
                let found =
                    check_with(transaction, sql, self.namespace.as_ref(), term.name(), term.token()).await;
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
/// If the store's URL names a `schema`, use [`check_lease_in`].
///
/// # Errors
/// An error of the database. A transaction that is not read committed also fails if the lease has changed
/// meanwhile.
pub async fn check_lease(
    transaction: &mut Transaction<'_, Postgres>,
    namespace: Option<&Namespace>,
    name: &LeaseName,
    token: FencingToken,
) -> Result<LeaseCheck, sqlx::Error> {
    check_with(transaction, statements::CHECK_LEASE, namespace, name, token).await
}

/// As [`check_lease`], for a store whose URL names a `schema`.
///
/// # Errors
/// As [`check_lease`].
pub async fn check_lease_in(
    transaction: &mut Transaction<'_, Postgres>,
    schema: &SchemaName,
    namespace: Option<&Namespace>,
    name: &LeaseName,
    token: FencingToken,
) -> Result<LeaseCheck, sqlx::Error> {
    check_with(transaction, &statements::check_lease_in(schema), namespace, name, token).await
}

async fn check_with(
    transaction: &mut Transaction<'_, Postgres>,
    sql: &str,
    namespace: Option<&Namespace>,
    name: &LeaseName,
    token: FencingToken,
) -> Result<LeaseCheck, sqlx::Error> {
    let key = lease_key(namespace, name);
    let found = query_with(AssertSqlSafe(sql), values([&key as Value<'_>, &token.as_i64()])?);
    let row = found.fetch_optional(&mut **transaction).await?;
    let owned = row.map(|row| row.try_get::<Option<bool>, _>(0)).transpose()?.flatten();
    Ok(if owned == Some(true) { LeaseCheck::Owned } else { LeaseCheck::Over })
}
