//! What a leader brings to each of its events: its definition of the job, and what it knows about itself.

use alloc::{string::String, vec::Vec};
use core::time::Duration;

use serde::{Deserialize, Serialize};
use simba_backend::{FencingToken, LeaseName, NodeLabel, PlannedInstant};

use super::time::NEVER;
use crate::{
    data::{millis, required_millis},
    schedule::{Expression, Missed},
};

/// The definition of a job.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Plan<E> {
    /// When it runs.
    pub when: E,
    /// Its options.
    pub options: Options,
}

/// The options that a decision or a view needs.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Options {
    /// Which missed times are caught up.
    pub missed: Missed,
    /// The most attempts after a run's first failure.
    pub retries: u32,
    /// The time from the end of a failed attempt to its retry.
    #[serde(with = "required_millis")]
    pub retry_delay: Duration,
    /// How often an interrupted run restarts. `None` without `at_least_once`.
    pub max_restarts: Option<u32>,
    /// Whether a success hides the earlier runs that are owed.
    pub latest_only: bool,
    /// The longest random delay of a run.
    #[serde(with = "required_millis")]
    pub spread: Duration,
    /// How long a new leader waits before its first run.
    #[serde(with = "millis")]
    pub initial_delay: Option<Duration>,
    /// The time limit of an attempt.
    #[serde(with = "millis")]
    pub timeout: Option<Duration>,
    /// How late a run may start, if the user has set that.
    #[serde(with = "millis")]
    pub overdue_after: Option<Duration>,
    /// The time after which an alert is repeated.
    #[serde(with = "millis")]
    pub remind_after: Option<Duration>,
    /// Whether the job belongs to a set, whose nodes drop it without disabling it.
    pub in_set: bool,
    /// The lock or semaphore that its runs hold.
    pub lock: Option<LeaseName>,
    /// A short hash of the whole definition, with which standbys compare theirs.
    pub definition: Option<String>,
}

impl<E: Expression> Plan<E> {
    /// The first scheduled time after this one. An `after` job has none.
    pub(super) fn next_after(&self, time: PlannedInstant) -> PlannedInstant {
        self.when.next_after(time).unwrap_or(NEVER)
    }

    pub(super) fn is_after_job(&self) -> bool {
        self.when.delay().is_some()
    }

    /// How often an interrupted run restarts. An `after` job has no period that would lack its run.
    pub(super) fn max_restarts(&self) -> Option<u32> {
        self.options.max_restarts.filter(|_| !self.is_after_job())
    }

    /// How many of the times that were missed are caught up.
    pub(super) const fn catches_up(&self) -> u32 {
        match self.options.missed {
            Missed::Skip => 0,
            Missed::Once | Missed::YoungerThan(_) => 1,
            Missed::UpTo(count) => count.get(),
        }
    }
}

/// A leader, as it describes itself in each of its events.
#[derive(Clone, Debug)]
pub struct Term<E> {
    /// The token of its term.
    pub token: FencingToken,
    /// Its node.
    pub node: NodeLabel,
    /// Its definition of the job.
    pub plan: Plan<E>,
    /// The names of the routes on which its node delivers alerts.
    pub routes: Vec<String>,
    /// Since when its process has had the job enabled.
    pub enabled_since: PlannedInstant,
    /// Since when it has had this definition.
    pub defined_since: PlannedInstant,
    /// Since when it has led without a freeze, a jump of its clock or an outage. Later times are never
    /// missed, however long they wait.
    pub awake_since: PlannedInstant,
    /// Whether its initial delay lasts, in which only manual runs start.
    pub is_delayed: bool,
    /// Set if the store may have lost writes up to this time, and the process is too new to know which.
    pub writes_lost_until: Option<PlannedInstant>,
}
