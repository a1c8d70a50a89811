//! Placement: which of its candidates should lead an election or a schedule.
//!
//! # The problem
//! The first node to start wins every lease and keeps it. Users want jobs spread over their hosts, or a
//! certain host to lead. Neither may slow down a failover, or make a run depend on a second authority.
//!
//! # Wrong answers
//! * *Only the best candidate competes.* Nothing runs while the nodes disagree on who that is.
//! * *The leader just steps down.* The lease goes to the first waiter, and a new node is the last one.
//! * *A lease for each job and candidate.* The store's load grows with jobs times nodes.
//!
//! # The idea
//! Each node publishes one [`Announcement`] for all its elections, and reads those of the others. From them
//! every node computes the same [`Ranking`]. A leader that finds a better candidate there **moves** its
//! lease:
//!
//! 1. It announces the move, and waits until every node has had time to read that.
//! 2. The other standbys **stand aside**, for as long as they see that both nodes are alive.
//! 3. The leader steps down, and competes again once its successor has had time for an attempt.
//!
//! A candidate is **ready** when it has competed for its preemption delay without a break. Only then does it
//! attract a lease. Placement only ever steps down or delays an attempt, so it cannot cause two owners.
//!
//! # Limits
//! * A node without a [`Preference`] does not stand aside. It may win a lease that moves, and keeps it.
//! * Jobs are counted, not weighed.

mod announcement;
mod moves;
mod ranking;
mod state;

pub use announcement::{Announcement, Offer};
pub use moves::Round;
pub use ranking::Ranking;
pub(crate) use state::Placements;
pub use state::Preference;
