//! Leases in an `SQLite` file, for the processes of one host.
//!
//! ```no_run
//! use simba_sql::sqlite::{SqliteBackend, SqliteConfig};
//!
//! let store = SqliteBackend::new(SqliteConfig::new("/var/lib/app/simba.db"))?;
//! # Ok::<(), simba_backend::Failure>(())
//! ```
//!
//! # How it keeps the contract
//! * **Atomic calls.** Each call is one `BEGIN IMMEDIATE` transaction, which reads the store's clock after it
//!   has the write lock. The first transaction that finds a session expired deletes it, so a clock that steps
//!   back cannot revive it. A lease is free if its session has no row.
//! * **The clock** is the kernel's boot-time clock together with the boot id. All processes of the host read
//!   the same time, steps of the wall clock do not change it, and it includes suspends. A reboot ends every
//!   session. The store subtracts the offset of a time namespace. Containers whose boot id is not the
//!   kernel's may share the file. Such an id does not prove a reboot, so after one a session may last for one
//!   more lease duration.
//! * **Tokens** never restart, because the store never deletes a row of `simba_lease`. A transaction that
//!   grants a token is synced to disk before the store replies (`synchronous = FULL`). Renewals and releases
//!   are not synced (`NORMAL`): after a power failure the host reboots, which ends their sessions anyway.
//! * **Triggers** raise the version of a session. So its owner also notices a manual change in `sqlite3`.
//! * **Releases** wake waiting processes at once. The transaction writes the names to `simba_freed`. After
//!   the commit the store touches a small file next to the database, which the other processes watch. On
//!   macOS they poll it.
//!
//! # Threads
//! A store has two threads, each with its own connection: one for sessions, one for leases. So a keep-alive
//! never waits for a batch of acquires of the same process. A watch has a third. The first call starts them,
//! and they exit when the last handle is dropped. After a `fork` the child must not use its parent's
//! connections, so the store refuses its calls.
//!
//! # Limits
//! * All processes must run on one host. The store refuses a file on a network file system, where neither
//!   locks nor the clock are shared.
//! * If the file is replaced, the sessions of the old file end at their next keep-alive. Until then their
//!   terms may overlap with new ones, and the tokens of the new file start at 1.
//! * The store refuses a file with a second hard link, because `SQLite` names its write-ahead log after the
//!   path and would have two.
//! * The process must not open the file in any other way than through this crate's `SQLite`, not even to read
//!   it. When a process closes any descriptor of a file, the kernel drops all locks that the process has on
//!   the file. If the program has a second copy of `SQLite`, set [`SqliteConfig::sharing`].

mod admin;
mod backend;
mod catalog;
mod clock;
mod config;
mod connection;
mod doctor;
mod failure;
pub mod fence;
mod file;
mod gate;
mod identity;
mod key_rows;
mod keyed;
mod ledger;
mod log;
mod pauses;
mod platform;
mod queues;
mod records;
pub mod schema;
mod sharing;
mod statements;
mod wakeup;
mod watch;
mod worker;

pub use backend::SqliteBackend;
pub use clock::StoreClock;
pub use config::{Sharing, SqliteConfig, UrlError};
pub use rusqlite;

/// Erases the store's type. Unlike `Arc::new` in your crate, it compiles the store's futures in this one.
#[must_use]
pub fn into_dyn(store: SqliteBackend) -> std::sync::Arc<dyn simba_backend::DynBackend> {
    std::sync::Arc::new(store)
}
