//! The engine of Simba: one node's sessions, elections and terms as a pure state machine.
//!
//! # Left out on purpose
//! The crate has no clock, socket, task, thread, lock, logging or randomness. It is `no_std` and depends only
//! on the contract with the stores, so it cannot reach any of them. An input and the current instant go in;
//! one ordered queue of outputs comes out. State, seed and inputs decide every output bit for bit. So
//! production and the simulator run the same engine.
//!
//! # The model in one page
//! A client has one **session** on the store. One **keep-alive** renews it, whatever the number of leases.
//! Each successful keep-alive moves one shared **deadline**, computed from the instant at which it was *sent*
//! ([`local_validity`]).
//!
//! Each **election** contends for one name. A win that may be adopted becomes a **term**. A term shares the
//! deadline of its session, and each reader checks it without the engine ([`DeadlineCell`]). A term ends
//! once, for one [`RevokeReason`]. Only then can the engine release the lease. If the node itself ends the
//! term, a **handover** waits for the work. If the term is lost, it ends at once.
//!
//! | module | what it decides |
//! |---|---|
//! | `deadline`, `validity` | how long a term is valid, and how readers see it |
//! | `session` | when to open, renew and give up a session |
//! | `candidate` | which wins become terms |
//! | `waiting`, `turnstile` | when candidates try |
//! | `flow` | how many leases are in flight |
//! | `floor` | which tokens can belong to no later term |
//! | `takeover` | what follows from the store's list of our leases |
//! | `handover` | the order of stop, step-down and release |
//! | `progress` | when a leader whose work hangs steps down |
//! | [`batch`] | which calls go out together |
//! | [`group`] | which member owns which partition |
//! | [`placement`] | when a leader hands over to a better candidate |
//! | [`schedule`] | which scheduled run is next |
//! | [`semaphore`] | which slot a task tries, and when it is a permit |
//!
//! [`Engine`] shows the loop around it.
#![cfg_attr(docsrs, feature(doc_cfg))]
#![no_std]
extern crate alloc;
#[cfg(test)]
extern crate std;

mod call;
mod check;
#[cfg(feature = "serde")]
mod data;
mod election;
mod engine;
mod failure_streak;
mod flow;
pub mod group;
#[cfg(feature = "serde")]
#[doc(hidden)]
pub mod job;
mod mark;
mod notice;
mod output;
#[doc(hidden)]
pub mod own_leases;
mod pending;
pub mod placement;
mod progress;
mod rng;
pub mod schedule;
pub mod semaphore;
mod session;
mod small_list;
mod snapshot;
mod time;
mod timing;
mod waiting;

pub use call::{CallId, Release, Reply, Request};
pub use election::{
    ElectionId, StartError, StartOptions, Ticket,
    succession::Streak,
    term::{RevokeReason, Term, TermId},
};
pub use engine::Engine;
#[doc(hidden)]
pub use failure_streak::FailureStreak;
pub use flow::{batch, call_queue};
pub use mark::{Mark, Marks};
pub use notice::{Notice, SessionEnd};
pub use output::Output;
pub use session::{
    deadline::local_validity,
    validity::{DeadlineCell, DeadlineWriter, Latched},
};
pub use snapshot::{ElectionView, Role, SessionStatus, SessionView, Snapshot};
pub use time::Instant;
pub use timing::{Drift, DriftError, Timing, TimingBuilder, TimingError, TimingWarning};
pub use waiting::state::{Inquiry, Visit, Wait, WaitAction, WatchEvent};
