//! Placement: a [preferred leader](crate::ElectionBuilder::priority), and schedules that
//! [spread over the nodes](crate::schedule::Schedule::balance).
//!
//! A client that uses either publishes its preferences in the store's records, and lists those of the others
//! once per renew interval. That is one call, whatever the number of its elections and schedules.
//! [`Inspector::candidates`](crate::Inspector::candidates) shows them.
//!
//! On a bucket, such an election or schedule fails to start, with
//! [`Error::NoPlacement`](crate::Error::NoPlacement).

mod board;
mod rounds;
mod view;

pub use board::PREFIX;
pub(crate) use rounds::{begin_move, check_store, set_eligible, set_preference};
pub use view::Candidate;
