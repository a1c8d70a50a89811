//! Leases on etcd: one member or a cluster.
//!
//! ```no_run
//! use simba_etcd::{EtcdBackend, EtcdConfig};
//!
//! let url = "etcd://one.example:2379,two.example:2379,three.example:2379/staging";
//! let store = EtcdBackend::new(EtcdConfig::from_url(url)?)?;
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```
//!
//! # How it works
//! * **Sessions.** A session is an etcd lease. Its expiry is ordered with all transactions, and every call of
//!   a session is a transaction that checks that it is alive.
//! * **Renewals.** A deposed etcd leader that has not noticed yet still renews leases. So a renewal counts
//!   only together with a transaction that was committed after it in the same Raft term.
//! * **Tokens** are revisions of the cluster. They increase, but are not consecutive.
//! * **Queues.** Nodes that wait for a lease are served in FIFO order. Each watches only those before it, so
//!   a release or an expiry reaches the first two, and the first one tries at once.
//!
//! # Connections
//! A store has two connections, each opened at its first use: one for all calls, which run concurrently, and
//! one for the watch. If a call does not finish, the store drops its connection, and the next call goes to
//! the next member of the URL. Each new connection is tested with a read that needs a quorum.
//!
//! # Limits
//! * Through `etcd grpc-proxy` a renewal takes up to half a second. Where etcd requires authentication, later
//!   patch releases reject that proxy's renewals, and sessions expire.
//! * Leases last whole seconds, and other times are rounded down. The shortest lease is about one and a half
//!   election timeouts: 2 s by default.
//! * etcd checks for expired leases twice a second. So the lease of a dead node is free up to half a second
//!   late.
//! * A new leader restarts the countdown of every lease.
//! * A restored backup goes back to its old revisions, and so to old tokens. Raise the revisions when you
//!   restore it.
//! * The owner of many leases notices late if an operator deletes one manually, because each renewal checks
//!   eight. Until then nobody else gets that lease.
//!
//! `simba doctor` checks a cluster.

mod admin;
mod backend;
mod carrier;
mod carrier_renewals;
mod clock;
mod config;
mod connection;
mod context;
mod doctor;
mod failure;
mod family;
pub mod fence;
mod follower;
mod guard;
mod identity;
mod keep_alive;
mod keyed;
mod layout;
mod lease;
mod ledger;
mod owners;
mod queue;
mod records;
mod relay;
mod rpc;
mod session;
mod versioned;
mod versions;
mod watch;
mod watches;

pub use backend::EtcdBackend;
pub use config::EtcdConfig;
pub use simba_connect::UrlError;

/// Erases the store's type. Unlike `Arc::new` in your crate, it compiles the store's futures in this one.
#[must_use]
pub fn into_dyn(store: EtcdBackend) -> std::sync::Arc<dyn simba_backend::DynBackend> {
    std::sync::Arc::new(store)
}
