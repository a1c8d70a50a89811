//! Delivers the alerts of jobs and of their node, for the CLI and for a program's callback. This module is
//! not a stable API.
//!
//! # The problem
//! Each of a job's [routes](Route) must hear once of each incident, whichever process crashes, and
//! whenever the store or another route fails.
//!
//! # Wrong answers
//! * *Alert when a run ends.* The node that knows the outcome may crash first.
//! * *Record the delivery, then send.* A crash in between silences all other nodes.
//! * *Leave interrupted runs to the report of the outage.* That report may have been sent already.
//! * *Count an alert as delivered once it has reached somebody.* A local mailbox would hide a failed pager.
//!
//! # The idea
//! The write that ends a run also puts its alert into the job's [outbox](simba_core::job::Outbox). Only the
//! passing of time needs an observer: any node steps a copy of the record with `Watch`, and writes that event
//! if it adds an alert. A node reserves a route with `Take`, delivers, and moves the route on with `Sent`.
//! The summary of an outage takes the same steps for the jobs that it names.
//!
//! | file | what it decides, without I/O |
//! |---|---|
//! | `view.rs` | what time adds to a record, and when it next can |
//! | `job.rs` | whether this node sends a job's alerts now, and when it checks again |
//! | `outage.rs` | when the node reports a problem with the store |
//! | `route.rs` | which routes the node's own alerts take |
//! | `change.rs` | which run an alert is about |
//! | `advice.rs` | what an operator can safely do |
//! | `message.rs` | what an alert says |
//!
//! `driver` calls the store. The caller only delivers one message on one route, and says whether that has
//! worked. So a new kind of recipient is just another route, as `callback.rs` shows.
//!
//! # Limits
//! A node that cannot write a job's record sends none of its alerts. It reports that as an alert of the node.

mod advice;
pub(super) mod callback;
mod change;
mod driver;
mod job;
mod message;
mod outage;
pub(super) mod resend;
mod route;
mod rules;
mod view;

pub use advice::Advice;
pub use change::{Change, Condition};
pub(super) use driver::routes_of;
pub use driver::{Alerts, JobAlert, JobBehind, NodeAlert, WatchedJob};
pub use message::{Alert, AlertKind, JobWording, NodeWording, list, of_node};
pub use resend::resend_delay;
pub use route::{Route, node_routes};
pub use rules::Rules;
