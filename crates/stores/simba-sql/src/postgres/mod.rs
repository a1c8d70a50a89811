//! Leases on PostgreSQL 14 or later, also behind PgBouncer in transaction mode.
//!
//! ```no_run
//! use simba_sql::postgres::{PostgresBackend, PostgresConfig};
//!
//! let store = PostgresBackend::new(PostgresConfig::from_url("postgres://app@db.example/app")?)?;
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```
//!
//! # How it keeps the contract
//! * **Atomic calls.** Each call is one statement that calls one function, and so one transaction. The
//!   function locks the row of the caller's session before it reads the clock. The first transaction that
//!   finds a session expired deletes its row. The header of `schema.sql` explains the order of the locks, and
//!   why transactions never deadlock.
//! * **The clock** is the server's `clock_timestamp()`.
//! * **Tokens** are in rows that are never deleted. These transactions use `synchronous_commit = on` even if
//!   the server or the role has it off. A release does not wait for the disk. If a crash undoes it, the next
//!   renewal lists the lease to its owner, who releases it again.
//! * **Triggers** raise the version of a session. So its owner also notices a manual change in `psql`.
//! * **Queues** order the waiters. A release notifies the next one with `NOTIFY`, in the same transaction. If
//!   nobody is in the queue, it announces the lease to everybody, unless it is a key that nobody waits for.
//!   The header of `queues.sql` explains this. With `broadcast=off`, a node does neither.
//! * **Behind a pooler** in transaction mode, waiting clients find free leases by polling.
//!
//! # Connections
//! A store keeps one connection for all calls and the watch, and pipelines the calls unless a pooler may be
//! in between. It briefly opens more while that one stalls. A connection whose call did not finish is closed,
//! and the server cancels the call. If the server had closed the connection, the store retries releases,
//! closes and other idempotent calls once. It prepares no statements, and no call needs session state,
//! because a pooler may give each call another one. Of several hosts in the URL, it uses the one that accepts
//! writes.
//!
//! # Limits
//! * A step of the server's wall clock shifts every lease's expiry.
//! * Replication is asynchronous unless `synchronous_standby_names` is set. A failover can then lose the last
//!   writes, and give a lease a second owner with a higher token.
//! * Transactions must be read committed, which is the server's default.
//!
//! `simba doctor` reports what applies to a server.

mod admin;
mod back_of_queue;
mod backend;
mod calls;
mod catalog;
mod config;
mod connection;
mod doctor;
mod error;
mod exchange;
mod failure;
pub mod fence;
mod identity;
mod install;
mod key_counts;
mod locks;
mod login;
mod login_options;
mod neighbours;
mod owners;
mod parameters;
mod passfile;
mod pooler;
mod privilege_check;
mod privileges;
mod publications;
mod records;
mod repair;
mod replies;
mod role;
pub mod schema;
mod sequence;
mod sequence_sql;
mod tables;
mod watch;

pub use crate::postgres_schema::{SchemaName, SchemaNameError};
pub use backend::PostgresBackend;
pub use config::PostgresConfig;
pub use simba_connect::UrlError;
pub use tokio_postgres;

/// Erases the store's type. Unlike `Arc::new` in your crate, it compiles the store's futures in this one.
#[must_use]
pub fn into_dyn(store: PostgresBackend) -> std::sync::Arc<dyn simba_backend::DynBackend> {
    std::sync::Arc::new(store)
}
