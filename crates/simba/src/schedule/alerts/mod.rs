//! Decides which alerts are owed, for `simba cron` and `simba every`. This module is not a stable API.
//!
//! # The problem
//! A person must hear once of each spell of trouble, whichever process crashes, and whenever the store or the
//! mailer fails.
//!
//! # Wrong answers
//! * *Alert when a run ends.* The node that knows the outcome may crash first.
//! * *Record the alert, then send it.* A crash in between silences all other nodes.
//! * *Leave interrupted runs to the report of the outage.* That report may have been sent already.
//!
//! # The idea
//! Each job has an alert record in the store. It says how far the history has been reported, and which alerts
//! have reached nobody yet. Any node compares it with the history and the status, adds the alert that is
//! missing, sends it, and only then removes it. The summary of an outage takes the same steps for many jobs.
//!
//! | file | what it decides, without I/O |
//! |---|---|
//! | `record.rs` | what is news about a job |
//! | `job.rs` | whether this node sends it now, and when it checks again |
//! | `outage.rs` | when the node reports trouble with the store |
//! | `advice.rs` | what an operator can safely do |
//!
//! `driver.rs` calls the store, and the caller delivers the messages.
//!
//! # Limits
//! A node that cannot write the record decides by its own copy, so several nodes may send the same alert.

mod advice;
mod driver;
mod job;
mod outage;
mod record;
mod resend;

pub use advice::Advice;
pub use driver::{Alerts, JobAlert, JobBehind, NodeAlert, WatchedJob, forget};
pub use record::{Change, Condition, Rules};
