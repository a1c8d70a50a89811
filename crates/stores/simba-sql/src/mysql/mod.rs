//! Leases on MariaDB 10.6 or later, tested with 10.11, and on MySQL 8.0 or later, tested with 9.6.
//!
//! ```no_run
//! use simba_sql::mysql::{MysqlBackend, MysqlConfig};
//!
//! let store = MysqlBackend::new(MysqlConfig::from_url("mysql://app@db.example/app")?)?;
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```
//!
//! # How it keeps the contract
//! * **Atomic calls.** Each call is one `call` of a procedure, and so one transaction. The procedure locks
//!   the row of the caller's session before it reads the clock. The first transaction that finds a session
//!   expired deletes its row. The header of `schema.sql` explains the order of the locks.
//! * **The clock** is the server's `sysdate(6)`. `now(6)` is the time at which a statement began, even after
//!   it has waited for a lock. The option `--sysdate-is-now` makes both the same, so the store refuses a
//!   server with it.
//! * **Tokens** are in rows that are never deleted.
//! * **The procedures** count the version of a session. A manual change reaches the owner only if it calls
//!   `simba_force_release` or deletes the session. Triggers would notice all changes, but need privileges
//!   that managed servers do not grant.
//! * **Releases** are not announced: waiting clients poll, with one read for all their leases.
//!   Clients of a contended lock wait at a
//!   [turnstile](simba_backend::Turnstile) instead, which takes up to two more connections.
//!
//! # Connections
//! A store keeps one connection, which serves one call at a time, keep-alives first. It briefly opens more
//! while calls wait long for that one. A connection whose call did not finish is closed, and the server kills
//! the call. If the server had closed the connection, the store retries releases, closes and other idempotent
//! calls once. Each connection uses read committed transactions, strict mode and UTC.
//!
//! # Limits
//! * Without TLS, MySQL's usual passwords (`caching_sha2_password`) are encrypted with a key that the server
//!   sends, and a man-in-the-middle attacker can send another one. Use `ssl-mode=verify_identity` on
//!   untrusted networks.
//! * A step of the server's wall clock shifts every lease's expiry.
//! * Replication is asynchronous. A failover can lose the last writes, and give a lease a second owner
//!   with a higher token.
//!
//! `simba doctor` reports what applies to a server.

mod access;
mod admin;
mod backend;
mod catalog;
mod config;
mod connection;
mod doctor;
mod failure;
pub mod fence;
mod greeting;
mod identity;
mod install;
mod locks;
mod login;
mod no_wait;
mod open;
mod owners;
mod privilege_check;
mod privileges;
mod quitting;
mod read_behind;
mod records;
mod repair;
mod replies;
pub mod schema;
mod tables;
mod throttle;
mod turnstile;
mod url;
mod watch;

pub use backend::MysqlBackend;
pub use config::MysqlConfig;
pub use mysql_async;
pub use simba_connect::UrlError;

/// Erases the store's type. Unlike `Arc::new` in your crate, it compiles the store's futures in this one.
#[must_use]
pub fn into_dyn(store: MysqlBackend) -> std::sync::Arc<dyn simba_backend::DynBackend> {
    std::sync::Arc::new(store)
}
