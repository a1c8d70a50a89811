//! Fenced writes with [`sqlx`] 0.9: a stale owner of a lease cannot change your tables.
//!
//! # A locked transaction
//! [`transaction()`] acquires a lock, begins a transaction, fences it, runs your work, commits and releases.
//!
//! ```no_run
//! # #[cfg(feature = "postgres")]
//! # mod example {
//! use simba::Simba;
//! use simba_sqlx::{TransactionError, postgres::LeaseFence};
//! use sqlx::PgPool;
//! use std::time::Duration;
//!
//! async fn deposit(simba: &Simba, pool: &PgPool, id: &str, cents: i64) -> Result<i64, TransactionError> {
//!     let lock = simba.keyed_lock("account", id)?;
//!     simba_sqlx::transaction(lock, Duration::from_secs(2), pool, LeaseFence::new(), async |tx, _term| {
//!         let update = "update account set balance = balance + $1 where id = $2 returning balance";
//!         sqlx::query_scalar(update).bind(cents).bind(id).fetch_one(&mut **tx).await
//!     })
//!     .await
//! }
//! # }
//! ```
//!
//! The [`Fence`] `LeaseFence` needs the leases in the same PostgreSQL, MySQL or MariaDB database. If the
//! store has a namespace or a schema, add `.namespace(..)` or `.schema(..)`. On PostgreSQL, the pool's role
//! needs `select` on `simba_session`. It also needs `select` and `update` on `simba_lease`, whose row it
//! locks.
//!
//! With any other store, fence rows of your table: pass `FencedTable::new("account", "id").row(&id)` as the
//! fence, or `.rows([&from, &to])` together with `keyed_lock_all`. The rows must exist already.
//!
//! The work may return an error type of yours, as in `TransactionError<anyhow::Error>`.
//! [`TransactionError::Lock`] means that the lock was busy, that the store was unavailable, or that the lock
//! was lost during the work.
//!
//! The call fails if the work ignores a database error that has aborted the transaction. On PostgreSQL any
//! error aborts it, so run a statement that may fail in a nested `tx.begin()`. The isolation level is the
//! default of the pool's connections.
//!
//! # Under a leader's term
//! A job or a leader passes its term instead of a lock, with a limit of zero:
//!
//! ```no_run
//! # #[cfg(feature = "postgres")]
//! # mod example {
//! use simba::schedule::Tick;
//! use simba_sqlx::{TransactionError, postgres::LeaseFence};
//! use sqlx::PgPool;
//! use std::time::Duration;
//!
//! async fn bill(tick: Tick, pool: PgPool) -> Result<(), TransactionError> {
//!     let fence = LeaseFence::new();
//!     simba_sqlx::transaction(tick.term(), Duration::ZERO, &pool, fence, async |tx, _term| {
//!         if let Some(left) = tick.time_left() {
//!             let limit = sqlx::query("select set_config('statement_timeout', $1, true)");
//!             limit.bind(left.as_millis().max(1).to_string()).execute(&mut **tx).await?;
//!         }
//!         sqlx::query("call bill_open_orders()").execute(&mut **tx).await.map(drop)
//!     })
//!     .await
//! }
//! # }
//! ```
//!
//! The fence does not stop a statement at the job's `timeout`, because the term continues. Each retry would
//! then take another connection until the pool is full. To prevent that, give the job a `timeout` and pass
//! `tick.time_left()` to `statement_timeout`, as above. The example uses `max(1)` because zero would turn the
//! limit off.
//!
//! PostgreSQL applies the limit to each statement separately, so set it again before each slow one. The
//! statement of a cancelled run also continues until that limit.
//!
//! # A fenced write
//! A column of the table records the highest token that each row has accepted. A write is one conditional
//! update: unless the recorded token is higher, it changes the row and records the token of the term.
//!
//! ```no_run
//! # #[cfg(feature = "postgres")]
//! # mod example {
//! use simba_backend::FencingToken; // the same as simba::FencingToken
//! use simba_sqlx::postgres::FencedTable;
//! use sqlx::PgPool;
//!
//! async fn settle(
//!     pool: &PgPool,
//!     token: FencingToken,
//!     batch: i64,
//! ) -> Result<(), Box<dyn std::error::Error>> {
//!     // create table ledger (id text primary key, last_batch bigint, fencing_token bigint)
//!     let ledger = FencedTable::new("ledger", "id");
//!     let mut db = pool.acquire().await?;
//!     ledger.ensure(&mut db, &"eu").await?;
//!     ledger.write(&mut db, &"eu", token, &[("last_batch", &batch)]).await?.into_result()?;
//!     Ok(())
//! }
//! # }
//! ```
//!
//! | module | feature | database |
//! |---|---|---|
//! | `postgres` | `postgres` | PostgreSQL |
//! | `mysql` | `mysql` | MariaDB, MySQL |
//! | `sqlite` | `sqlite` | SQLite |
//!
//! For statements of your own, bind a [`Token`], which a query can also return. With sqlx 0.8 and in
//! `query!`, pass `term.token().as_i64()` instead. The modules `postgres` and `mysql` also
//! have `check_lease`.
//!
//! The statements are those of `simba-sql`, which has the writers for the drivers that Simba itself uses.
//! Your program chooses the runtime and TLS of sqlx.

#![cfg_attr(docsrs, feature(doc_cfg))]

mod error;
mod fence;
#[cfg(feature = "mysql")]
pub mod mysql;
#[cfg(feature = "postgres")]
pub mod postgres;
#[cfg(feature = "sqlite")]
pub mod sqlite;
#[cfg(any(feature = "postgres", feature = "mysql", feature = "sqlite"))]
mod table;
mod token;
mod transaction;

pub use error::TransactionError;
pub use fence::Fence;
pub use simba_backend::StaleWrite;
pub use simba_sql::fence::{LeaseCheck, LeaseOver, Written};
use sqlx::{Arguments, Database, Encode, Type, error::BoxDynError};
#[cfg(any(feature = "postgres", feature = "mysql", feature = "sqlite"))]
pub use table::RowFence;
pub use token::Token;
pub use transaction::transaction;

/// Why a fenced write failed. It says nothing about the token.
pub type FenceError = simba_sql::fence::FenceError<sqlx::Error>;

/// A value that sqlx can send to this database. Every type that you can bind is one.
pub trait Value<DB: Database>: Sync {
    /// Adds the value to those of a statement.
    ///
    /// # Errors
    /// If sqlx cannot encode it.
    fn add_to(&self, values: &mut DB::Arguments) -> Result<(), BoxDynError>;
}

impl<DB: Database, T: for<'q> Encode<'q, DB> + Type<DB> + Sync> Value<DB> for T {
    fn add_to(&self, values: &mut DB::Arguments) -> Result<(), BoxDynError> {
        values.add(self)
    }
}

/// The values of a statement, in their order.
#[cfg(any(feature = "postgres", feature = "mysql", feature = "sqlite"))]
fn values<'v, DB: Database>(
    all: impl IntoIterator<Item = &'v dyn Value<DB>>,
) -> Result<DB::Arguments, sqlx::Error> {
    let mut values = DB::Arguments::default();
    all.into_iter().try_for_each(|value| value.add_to(&mut values)).map_err(sqlx::Error::Encode)?;
    Ok(values)
}
