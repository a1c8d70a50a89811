//! Locks: a lease that a task takes for as long as it needs it.
//!
//! # The problem
//! An election wants its lease for ever, and competes again when it has lost it. A task wants a lock once. If
//! the term is lost, the lock must not come back unnoticed: the task works with the token of the lost term,
//! and the new term would keep everybody else out for nothing. And a waiting task may be dropped at any
//! point, also just when it wins the lock.
//!
//! # The idea
//! A lock is an election whose *work* is the [`LockTerm`]. The engine never lets two runs of one election
//! overlap: after a loss it competes again only when the old run has ended. Dropping a `LockTerm` first stops
//! the election and then reports the end of the work, so that it never competes again. The same order gives
//! the rest: a stop or a close waits for the `LockTerm`, but not beyond the deadline, and a term that no
//! caller has taken is released.

mod acquire;
pub(crate) mod any_lock;
mod error;
mod joint;
pub mod keyed;
pub(crate) mod lock_or_term;
mod many;
mod term;
mod together;

pub use acquire::{Acquire, Lock};
pub(crate) use acquire::{SlotAttempt, wait_span};
pub use error::{InTheWay, LockError};
pub use joint::JointTerm;
pub use many::{AcquireAll, LockAll, LockTerms};
pub use term::LockTerm;
