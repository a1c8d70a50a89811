//! Leases on Redis and Valkey: standalone, with Sentinel, or as a Cluster.
//!
//! ```no_run
//! use simba_redis::{RedisBackend, RedisConfig};
//!
//! let store = RedisBackend::new(RedisConfig::from_url("redis://leases.example")?)?;
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```
//!
//! # How it keeps the contract
//! * **Atomic calls.** Each call runs one script, and Redis runs one script at a time. The script reads the
//!   server's clock. A session is a hash with its expiry. The first script that finds it expired deletes it,
//!   so a clock that steps back cannot revive it.
//! * **Tokens** are in one hash for all leases, which never expires. A token is the server's time in
//!   microseconds, or the last token plus one if that is higher, so tokens rise even after the server has
//!   lost writes. `tokens=counter` always adds one. Tokens are strings in the scripts, because Lua rounds
//!   large numbers.
//! * **Lost data.** After a restart or a flush, the server grants nothing for one lease duration. No key that
//!   records an owner has a time to live, and a server that may evict other keys opens no session.
//! * **A session's leases** are fields of its own hash, and the fields give its version. So the next
//!   keep-alive also notices a change made with `redis-cli`, and the loss of all records.
//! * **Releases** are published by the script that makes them.
//!
//! # Connections
//! A store pipelines all calls on one connection, which it opens on the first. A watch has its own. A
//! connection whose call did not finish is closed. Each new connection asks the Sentinels or the Cluster for
//! the current master. The library retries releases and closes once if the server had closed the connection,
//! and no other call.
//!
//! # Limits
//! Replication is asynchronous, so a failover can lose the last writes. The new master waits for the
//! owners that it may have missed, but a partitioned old one can keep serving its clients. The two tokens
//! then differ unless they are counted, so a resource that checks them stays safe. A step of the server's
//! wall clock shifts every lease's expiry. `simba doctor` reports what applies to a server.

mod admin;
mod backend;
mod cache;
mod cluster;
mod commands;
mod config;
mod connection;
mod dial;
mod doctor;
mod failure;
pub mod fence;
mod forget;
mod identity;
mod locate;
mod replies;
mod script;
mod url;
mod watch;

pub use backend::RedisBackend;
pub use config::{RedisConfig, Tokens};
pub use redis;
pub use simba_connect::UrlError;

/// Erases the store's type. Unlike `Arc::new` in your crate, it compiles the store's futures in this one.
#[must_use]
pub fn into_dyn(store: RedisBackend) -> std::sync::Arc<dyn simba_backend::DynBackend> {
    std::sync::Arc::new(store)
}
