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
//! * **Sessions.** A session is a lease of etcd. Its end has a place in the one order of all transactions, and every
//!   call of a session is a transaction that compares whether it lives.
//! * **Renewals.** A leader that was replaced without learning of it still renews leases. So a renewal counts only
//!   together with a transaction that was committed after it in the same term of Raft.
//! * **Tokens** are revisions of the cluster. They rise, and are not consecutive.
//! * **Queues.** Nodes that wait for a lease have the order in which they came. Each watches only those before it, so a
//!   release or an expiry reaches the first two, and the first one tries at once.
//!
//! # Connections
//! A store has up to four connections, each opened at its first use: for sessions, for leases, for people, and for the
//! watch. If a call does not finish, the store drops its connection, and the next call goes to the next member of the
//! URL. Each new connection is tested with a read that needs a majority.
//!
//! # Limits
//! * By way of `etcd grpc-proxy` a renewal takes up to half a second. Where etcd asks for passwords, later patches refuse
//!   that proxy's renewals, and sessions end.
//! * Leases last whole seconds, and other times are rounded down. The shortest lease is about one and a half election
//!   timeouts: 2 s by default.
//! * etcd looks for expired leases twice a second. So the lease of a dead node is free up to half a second late.
//! * A new leader begins every lease anew.
//! * A restored backup goes back to its old revisions, and so to old tokens. Raise the revisions when you restore it.
//! * The owner of many leases sees late if a person deletes one at etcd's prompt, because each renewal looks at eight.
//!   Until then nobody else gets that lease.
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
mod places;
mod queue;
mod records;
mod relay;
mod rpc;
mod session;
mod stall;
mod versioned;
mod versions;
mod watch;
mod watches;

pub use backend::EtcdBackend;
pub use config::EtcdConfig;
pub use simba_store::UrlError;
