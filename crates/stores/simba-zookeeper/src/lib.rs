//! Leases on ZooKeeper: a standalone server or an ensemble.
//!
//! ```no_run
//! use simba_zookeeper::{ZooKeeperBackend, ZooKeeperConfig};
//!
//! let config = ZooKeeperConfig::from_url("zk://zk1.example,zk2.example,zk3.example")?;
//! let store = ZooKeeperBackend::new(config)?;
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```
//!
//! # How it works
//! * **Sessions.** A session is a ZooKeeper session, and a held lease is one of its ephemeral znodes. Only
//!   the leader decides that a session is dead, and it deletes all znodes of the session in the same step.
//!   The client library would keep an idle session alive, so a task of this process closes a session that
//!   nobody renews.
//! * **Renewals.** A response does not prove that the leader has heard of that request. So a keep-alive is a
//!   write that counts as of an earlier request, and the store asks for a session that is two ticks longer
//!   than the lease.
//! * **Tokens** are the ids of the transactions that began the terms (`czxid`). They increase across all
//!   writes, and only an emptied ensemble resets them. They are not consecutive. A forced release raises the
//!   token to the id of its own transaction.
//! * **Batches** are transactions of up to 400 names, each after one read. If another session takes one of
//!   the names, the transaction fails as a whole, and the store reads again. From the third attempt on it
//!   tries each name alone.
//! * **Queues.** Nodes that wait for a lease are served in FIFO order. Each watches only those before it, so
//!   a release or an expiry reaches the first two, and the first one tries at once.
//!
//! # Connections
//! A store has one connection for each session, and one for the watch and all other calls. Both are
//! pipelined. Only the process that opened a session can renew it. Any other process gets the answer that it
//! has expired.
//!
//! # Cost
//! A keep-alive, a release and a batch of releases take one transaction each. A release of keyed locks reads
//! first. An acquire takes one round trip for a new name or a key, if the session was notified in the queue,
//! or if it had the lease last and nobody waits. Otherwise it reads, and then writes. A refused session that
//! waits needs another transaction for its place in the queue. Each session sends one heartbeat per tick:
//! half a write per second at the usual tick, which changes no data.
//!
//! # Limits
//! * The servers' `tickTime` must be at most the one in the URL, if it has one (`?tick=`). `simba doctor`
//!   compares them. Without one the store asks the servers, or infers it from the session timeouts that they
//!   grant: then `minSessionTimeout` must not be below two ticks, unless `tickTime` is at most 3000 ms.
//! * List only voting servers in the URL. The proof of a renewal does not cover observers that are attached
//!   to a follower (`observerMasterPort`).
//! * The leases of a dead node are free a little more than two ticks after its lease duration, and not before
//!   `minSessionTimeout` (two ticks by default).
//! * The servers limit sessions to `maxSessionTimeout` (40 s by default). The longest lease is two ticks
//!   shorter.
//! * A node's clock may be slower than the leader's by a tenth at most, whatever drift the client allows.
//! * Authentication uses the `digest` scheme or TLS client certificates. SASL is not supported.

mod admin;
mod backend;
mod clock;
mod config;
mod connection;
mod doctor;
mod failure;
pub mod fence;
mod follower;
mod four_letter_words;
mod free_leases;
mod identity;
mod keep_alive;
mod keyed;
mod layout;
mod lease;
mod ledger;
mod names;
mod owners;
mod permissions;
mod queue;
mod records;
mod relay;
mod responsive;
mod session;
mod shared;
mod tick;
mod timeout_check;
mod tls;
mod versioned;
mod watch;

pub use backend::ZooKeeperBackend;
pub use config::ZooKeeperConfig;
pub use simba_connect::UrlError;
pub use zookeeper_client;

/// Erases the store's type. Unlike `Arc::new` in your crate, it compiles the store's futures in this one.
#[must_use]
pub fn into_dyn(store: ZooKeeperBackend) -> std::sync::Arc<dyn simba_backend::DynBackend> {
    std::sync::Arc::new(store)
}
