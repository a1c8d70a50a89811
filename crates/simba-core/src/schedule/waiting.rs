//! What a run that is due waits for.

use core::fmt;

use simba_backend::{LeaseName, PlannedInstant};

/// A run that is due, but waits for its turn. It has not been claimed.
#[derive(Clone, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[non_exhaustive]
pub struct Waiting {
    /// When the wait began.
    #[cfg_attr(feature = "serde", serde(rename = "since_ms"))]
    pub since: PlannedInstant,
    /// The lock or semaphore that it waits for. `None` if its node runs as many jobs as it may.
    pub lock: Option<LeaseName>,
    /// Its scheduled time. `None` for a manual run or a retry.
    #[cfg_attr(
        feature = "serde",
        serde(rename = "scheduled_ms", default, skip_serializing_if = "Option::is_none")
    )]
    pub scheduled: Option<PlannedInstant>,
    /// A job with the same lock that goes first, because its run waits for a retry. Nobody holds the lock
    /// meanwhile.
    #[cfg_attr(feature = "serde", serde(default, skip_serializing_if = "Option::is_none"))]
    pub behind: Option<LeaseName>,
    /// Whether the runs ahead of it make progress.
    #[cfg_attr(feature = "serde", serde(default, skip_serializing_if = "core::ops::Not::not"))]
    pub is_moving: bool,
}

impl Waiting {
    /// A wait that began at this time.
    #[must_use]
    pub const fn new(since: PlannedInstant, lock: Option<LeaseName>) -> Self {
        Self { since, lock, scheduled: None, behind: None, is_moving: false }
    }
}

impl fmt::Display for Waiting {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match (&self.lock, &self.behind) {
            (Some(lock), Some(job)) => {
                write!(f, "waiting for the lock \"{lock}\", behind the retry of \"{job}\"")
            }
            (Some(lock), None) => write!(f, "waiting for the lock \"{lock}\""),
            (None, _) => f.write_str("waiting for other jobs of its node (max_running)"),
        }
    }
}
