//! What a reply proves, if several servers keep the sessions and a node talks to one of them.
//!
//! Such a server may reply although the others have replaced it. Clause C1 needs a promise that all of them
//! keep. These rules turn replies into one. They have no connection and no clock, so the stores and the
//! simulator run the same code.
//!
//! * [`Relay`] and [`Renewals`]: followers report to the leader which sessions they have heard, as on
//!   `ZooKeeper`.
//! * [`Answer`] and [`Seat`]: a leader replies without asking the others, as on etcd.

mod relayed;
mod seated;

pub use relayed::{Relay, Renewals};
pub use seated::{Answer, Proof, Seat};
