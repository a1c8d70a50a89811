//! Decides which alerts are due, and to whom, for the CLI and for a program's callback. This module is not
//! a stable API.
//!
//! # The problem
//! Each of a job's [routes](Route) must hear once of each incident, whichever process crashes, and
//! whenever the store or another route fails.
//!
//! # Wrong answers
//! * *Alert when a run ends.* The node that knows the outcome may crash first.
//! * *Record the alert, then send it.* A crash in between silences all other nodes.
//! * *Leave interrupted runs to the report of the outage.* That report may have been sent already.
//! * *Count an alert as delivered once it has reached somebody.* A local mailbox would hide a failed pager.
//! * *Send a recovery that the store lacks.* The other nodes would take the next failure for the old problem.
//! * *Order two nodes' alerts by their times.* A clock that is ahead would repeat or hide one.
//!
//! # The idea
//! Each job has an alert record in the store. It says how far the history has been reported, and which routes
//! the last alerts have reached. Any node compares it with the job's records, adds the alert that is missing,
//! sends it, and only then notes each route that has it. The summary of an outage takes the same steps for
//! the jobs that it names.
//!
//! | file | what it decides, without I/O |
//! |---|---|
//! | `view.rs` | what a job's records show, by its leader's clock and settings |
//! | `record.rs` | which of that is news |
//! | `lost_days.rs` | which missed runs are news even after a later success |
//! | `deliveries.rs` | which alerts each route still needs |
//! | `job.rs` | whether this node sends them now, and when it checks again |
//! | `outage.rs` | when the node reports a problem with the store |
//! | `route.rs` | which routes the node's own alerts take |
//! | `advice.rs` | what an operator can safely do |
//! | `message.rs` | what an alert says |
//!
//! `driver` calls the store. The caller only delivers one message on one route, and says whether that has
//! worked. So a new kind of recipient is just another route, as `callback.rs` shows.
//!
//! # Limits
//! A node that cannot write the record decides by its own copy, so several nodes may send the same alert.

mod advice;
pub(super) mod callback;
mod change;
mod deliveries;
mod driver;
mod job;
mod lost_days;
mod message;
mod outage;
mod record;
pub(super) mod resend;
mod route;
mod rules;
mod view;

pub use advice::Advice;
pub use change::{Change, Condition};
pub(super) use driver::forget;
pub use driver::{Alerts, JobAlert, JobBehind, NodeAlert, WatchedJob};
pub(super) use lost_days::are_lost_days;
pub use message::{Alert, AlertKind, JobWording, NodeWording, list, of_node};
pub use resend::resend_delay;
pub use route::{Route, node_routes};
pub use rules::Rules;
