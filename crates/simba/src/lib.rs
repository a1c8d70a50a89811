//! Leader election, distributed locks and run-once schedules on the database that you already have.
//!
//! Several instances of your service run, but only one may do a given piece of work at a time. Simba grants
//! that instance a **lease** in a shared store, and reports immediately when the lease is no longer safe to
//! rely on. Each lease comes with a **fencing token**, so that the resource that you protect can reject
//! writes from a stale owner.
//!
//! ```
//! use simba::{Flow, LeadError, Simba};
//! use std::time::Duration;
//!
//! # fn settle(token: u64) {}
//! # tokio::runtime::Builder::new_current_thread().build()?.block_on(async {
//! let simba = Simba::connect("memory:").await?;
//!
//! let settled: Result<u32, LeadError<simba::TermExpired>> = simba
//!     .election("report")?
//!     .lead(|term| async move {
//!         let mut settled = 0;
//!         for _batch in 0..3 {
//!             // Do not start a step that may outlast the term,
//!             term.ensure_valid(Duration::from_secs(2))?;
//!             // and let the resource reject a token below the highest it has seen.
//!             settle(term.token().get());
//!             settled += 1;
//!         }
//!         Ok(Flow::Stop(settled))
//!     })
//!     .await;
//! assert_eq!(settled?, 3);
//!
//! simba.close().await;
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! # })?;
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```
//!
//! # The types that most programs need
//!
//! | type | what it is for |
//! |---|---|
//! | [`Simba`] | the client: connect once, and clone it |
//! | [`Builder`] | a client with other settings than the defaults |
//! | [`Timing`] | the lease duration and the renew interval |
//! | [`Lock`] | a mutex across nodes, for a name or [for a key](Simba::keyed_lock) |
//! | [`Semaphore`] | a limit on concurrent work across nodes |
//! | [`ElectionBuilder`] | work that runs on one node at a time |
//! | [`Election`] | the handle that stops such work |
//! | [`Schedule`](schedule::Schedule) | work that runs once for each scheduled time |
//! | [`When`](schedule::When) | the interval or cron expression of a schedule |
//! | [`Term`] | tells your work whether it still owns the lease |
//! | [`FencingToken`] | lets your database reject a former owner |
//! | [`Error`] | why a call failed; locks have [`LockError`] |
//!
//! The other types are options and results of these, or serve monitoring and custom stores.
//!
//! # Concepts
//! * A [client](Simba) has one **session** on the store. One keep-alive (a heartbeat) renews it, however many
//!   leases the client holds. The client runs on a dedicated thread, so your code cannot delay a keep-alive,
//!   even if it blocks every other thread.
//! * An [election](Simba::election) keeps competing for a named lease until you stop it.
//! * A [`Term`] is one period in which this node owns the lease. It has a [token](Term::token), and ends
//!   once, with a [reason](RevokeReason). [`Term::is_valid`] is accurate on the first call after any process
//!   pause, even if the machine was suspended.
//!
//! # What Simba does not promise
//! A valid term tells you when to *start* a step. It never proves that nobody else owns the lease, because
//! your process may pause after the check. Only the resource can reject a stale owner, so pass the token with
//! every write.
//!
//! # Ways to run an election
//!
//! | method | what it does |
//! |---|---|
//! | [`lead`](ElectionBuilder::lead) | runs your work within the caller's future; the work may borrow and return a value |
//! | [`run_while_leader`](ElectionBuilder::run_while_leader) | runs your work on a task of the runtime |
//! | [`run_while_leader_blocking`](ElectionBuilder::run_while_leader_blocking) | runs your blocking work on a thread; needs no runtime |
//! | [`terms`](ElectionBuilder::terms) | returns a stream of elected and revoked events |
//! | [`listen`](ElectionBuilder::listen) | calls a [`Listener`] for each term |
//! | [`watch`](ElectionBuilder::watch) | reports whether this node leads |
//!
//! Work that runs until it is stopped:
//!
//! ```
//! use simba::{Simba, Term, TermExpired};
//! use std::{sync::Arc, sync::atomic::{AtomicU32, Ordering}, time::Duration};
//!
//! async fn bill(term: Term, done: Arc<AtomicU32>) -> Result<(), TermExpired> {
//!     loop {
//!         term.ensure_valid(Duration::from_millis(100))?;
//!         done.fetch_add(1, Ordering::SeqCst);
//!         tokio::task::yield_now().await;
//!     }
//! }
//!
//! # tokio::runtime::Builder::new_current_thread().build()?.block_on(async {
//! let simba = Simba::connect("memory:").await?;
//! let done = Arc::new(AtomicU32::new(0));
//! let billing = simba.election("billing")?.run_while_leader(Arc::clone(&done), bill)?;
//! # while done.load(Ordering::SeqCst) == 0 { tokio::task::yield_now().await; }
//!
//! // Revokes the term, drops the work and releases the lease.
//! billing.stop().await;
//! # simba.close().await;
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! # })?;
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```
//!
//! Terms as a stream:
//!
//! ```
//! use simba::{RevokeReason, Simba, TermEvent};
//!
//! # tokio::runtime::Builder::new_current_thread().build()?.block_on(async {
//! let simba = Simba::connect("memory:").await?;
//! let mut terms = simba.election("cache")?.terms()?;
//! while let Some(event) = terms.next().await {
//!     match event {
//!         TermEvent::Elected(term) => {
//!             assert_eq!(term.token().get(), 1);
//!             drop(terms.election().stop());
//!         }
//!         TermEvent::Revoked { reason, .. } => assert_eq!(reason, RevokeReason::Stopped),
//!         _ => {}
//!     }
//! }
//! # simba.close().await;
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! # })?;
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```
//!
//! To spread partitions of work over all nodes, use a partition [`group`].
//!
//! # Settings and records in JSON
//! With the feature `serde`, [`Timing`], [`Snapshot`] and [`LeaseRecord`] implement its traits, and so do the
//! types that they contain. Their field names match `simba.toml` and `simba status --json`. Tokens are
//! strings, because JavaScript and others round numbers above 2^53.
//!
//! ```
//! # #[cfg(feature = "serde")] {
//! #[derive(serde::Deserialize)]
//! struct Config {
//!     session: simba::Timing,
//! }
//!
//! let config: Config = serde_json::from_str(r#"{ "session": { "lease_duration": "30s" } }"#)?;
//! assert_eq!(config.session.renew().as_secs(), 10);
//!
//! // It passes the checks of `Timing::builder`.
//! let unfit = r#"{ "session": { "lease_duration": "5s", "renew_interval": "4s" } }"#;
//! let error = serde_json::from_str::<Config>(unfit).err().unwrap();
//! assert!(error.to_string().contains("two keep-alives must fit before the deadline"));
//! # }
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```
//!
//! # Further reading
//! * [`rules`]: dropped futures and handles, panics, and calls from inside your own work.
//! * [`Interrupt`] and [`OnError`]: what happens to work when its term ends or it fails.
//! * [`Timing`]: the lease duration (TTL), the renew interval and related settings.
//! * [`Event`] and [`Builder::on_event`]: what happens in a client. Simba logs the same events with
//!   `tracing`. The span `simba.term` around your work carries the lease and its token. The span
//!   `simba.lock.wait` covers the wait for a lock or a permit.
//! * [`Simba::metrics`]: a client's Prometheus metrics. [`Loss`]: why a term was lost.
//! * [`blocking`]: Simba without async code.
//! * [`clock`]: the clock of a client, and clocks for tests. `testing` (feature `memory`): an in-process
//!   cluster for testing your own service.
//! * [`Inspector`]: who holds which lease.
//! * [`Builder::drainable`]: lets `simba drain` and `simba step-down` reach your process.
//!
//! # Stores
//! Each store is a feature and has a module of the same name: `sqlite`, `postgres`, `mysql`, `redis`, `etcd`,
//! `zookeeper`, `kubernetes`, `bucket`, `memory`. None is enabled by default. You can also implement
//! [`backend::Backend`]; see [`Simba::builder`].

#![cfg_attr(windows, expect(dead_code, unused_imports, reason = "only the control socket uses these"))]

pub mod rules;

// The layers, from the bottom up. Each uses only those before it.
pub mod clock;
mod error;
mod executor;
mod fence;
mod offer;
#[cfg_attr(unix, path = "platform/unix.rs")]
#[cfg_attr(windows, path = "platform/windows.rs")]
mod platform;
mod runtime;
mod user_code;

pub mod blocking;
mod counters;
mod job_status;
mod wait;

mod driver;

#[cfg(unix)]
pub mod control;
#[cfg(windows)]
use platform::control;

mod metrics;

mod client;

mod election;

mod lock;
mod register;

mod count;

mod parts;

pub mod group;
pub mod keyed;
pub mod placement;
pub mod presence;
pub mod schedule;
pub mod semaphore;

mod any_lock;
mod lock_or_term;

#[cfg(feature = "jobs")]
mod toml_entry;

mod settings;

#[cfg(feature = "jobs")]
pub mod jobs;
#[cfg(feature = "memory")]
pub mod testing;

pub use self::metrics::MetricSet;
pub use any_lock::AnyLock;
pub use client::{
    Builder, GracePeriod, Inspector, ServerStore, Simba, Snapshot, StoreOptions, destination, open_store,
    plain_url, register_store, store_schema, usual_url,
};
pub use driver::{EndedTerm, Event, EventDescription, Events, Loss, Severity};
pub use election::{
    Election, ElectionBuilder, Flow, Interrupt, Leader, Leadership, LeadershipWatch, Listener, OnError,
    Revoked, Term, TermEvent, Terms, WorkOutput,
};
pub use error::{Error, ErrorKind, LeadError, TermExpired};
pub use executor::{Executor, Task};
pub use fence::{FencedCell, Stale};
pub use lock::{Acquire, AcquireAll, InTheWay, JointTerm, Lock, LockAll, LockError, LockTerm, LockTerms};
#[doc(hidden)]
pub use lock_or_term::{LockOrTerm, Ownership};
pub use semaphore::{AcquirePermit, Permit, Semaphore};
#[cfg(feature = "jobs")]
pub use settings::SessionSettings;
pub use settings::{ClientSettings, SettingsError, SettingsReader};
#[cfg(feature = "jobs")]
pub use toml_entry::TomlEntry;
pub use wait::Completion;

#[cfg(feature = "macros")]
pub use simba_macros::{partitioned, scheduled};

pub use simba_backend as backend;
pub use simba_backend::{
    FencingToken, Forced, Forgotten, Held, HeldRecord, Identity, IdentityState, InspectQuery, Inspection,
    LeaseName, LeaseRecord, NameError, Namespace, NodeLabel, Owner, PlannedInstant, SessionId, StaleWrite,
    StoreId, TokenError,
};
#[doc(hidden)]
pub use simba_core::FailureStreak;
pub use simba_core::{
    Drift, DriftError, ElectionView, Instant, RevokeReason, Role, SessionEnd, SessionStatus, SessionView,
    Timing, TimingBuilder, TimingError, TimingWarning, local_validity,
};
pub use simba_store::Destination;

#[cfg(feature = "bucket")]
pub use simba_bucket as bucket;
#[cfg(feature = "etcd")]
pub use simba_etcd as etcd;
#[cfg(feature = "kubernetes")]
pub use simba_kubernetes as kubernetes;
#[cfg(feature = "memory")]
pub use simba_memory as memory;
#[cfg(feature = "redis")]
pub use simba_redis as redis;
#[cfg(feature = "mysql")]
pub use simba_sql::mysql;
#[cfg(feature = "postgres")]
pub use simba_sql::postgres;
#[cfg(feature = "sqlite")]
pub use simba_sql::sqlite;
#[cfg(feature = "zookeeper")]
pub use simba_zookeeper as zookeeper;
