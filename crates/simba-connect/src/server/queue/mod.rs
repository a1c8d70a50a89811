//! Queues on stores that cannot notify one chosen waiter, so that each client follows the queue itself
//! (clause C17).
//!
//! * `follower.rs` decides what a waiter reads and watches, and when it is notified. It has no I/O and no
//!   clock.
//! * `places.rs` is what the acquires and the watch of one process tell each other.
//! * `stalls.rs` removes silent sessions from the front of a queue.
//! * `watch.rs` runs all of that on a store that implements [`Queues`].

mod follower;
pub(super) mod places;
pub(super) mod stalls;
pub(super) mod tasks;
mod watch;

pub use follower::{Event, Place, View};
pub use places::{Places, Position, Reservation, Waiter};
pub use watch::{Queues, watch_queues};
