//! The time series that the rules in `monitoring/alerts.yml` read. A test of `simba-axum` compares the two.

use crate::{driver::counters::Outcome, schedule::State};

pub(super) const FAMILIES: [&str; 12] = [
    "simba_leader",
    "simba_job_state",
    "simba_job_last_failure_timestamp_seconds",
    "simba_job_removed",
    "simba_run_duration_seconds_count",
    "simba_run_overdue_seconds",
    "simba_partitions",
    "simba_partitions_owned",
    "simba_permits_held",
    "simba_session_state",
    "simba_renewal_duration_seconds",
    "simba_terms_ended_total",
];

/// Of `simba_job_state`.
pub(super) const STATES: &[State] =
    &[State::Paused, State::Overrunning, State::Running, State::Ok, State::Waiting];

/// Of `simba_run_duration_seconds_count`.
pub(super) const OUTCOMES: [Outcome; 2] = [Outcome::Failed, Outcome::Interrupted];
