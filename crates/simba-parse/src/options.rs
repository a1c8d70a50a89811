//! The options of a schedule. Attributes, settings files, the CLI and Python all fill in this one struct.

use std::time::Duration;

use simba_backend::LeaseName;
use simba_core::{
    schedule::Missed,
    semaphore::{MAX_SLOTS, slot_name},
};

use crate::error::ScheduleError;

/// The options of a schedule, as data. Each has a method of the same name on `simba::schedule::Schedule`,
/// which explains it. `None` is that method's default.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct ScheduleOptions {
    /// What to do about missed runs.
    pub missed: Missed,
    /// Whether an interrupted run starts again.
    pub at_least_once: bool,
    /// Each run starts late by a random time below this.
    pub jitter: Option<Duration>,
    /// How long a new leader waits before its first run.
    pub initial_delay: Option<Duration>,
    /// How often an interrupted run starts again.
    pub max_restarts: Option<u32>,
    /// How often a failed run is repeated.
    pub retries: Option<u32>,
    /// The time from a failed attempt to its retry.
    pub retry_delay: Option<Duration>,
    /// How often a run must report progress.
    pub progress_timeout: Option<Duration>,
    /// The time limit of each attempt.
    pub timeout: Option<Duration>,
    /// The lock that each run holds.
    pub lock: Option<LeaseName>,
    /// Makes that lock a semaphore with this number of slots.
    pub slots: Option<u32>,
    /// Whether the schedule is spread over the nodes, together with other such schedules.
    pub balance: bool,
    /// This node's priority.
    pub priority: Option<u32>,
    /// How long this node stands by before a leader hands over to it.
    pub preempt_delay: Option<Duration>,
    /// How late a run may start before the schedule is overdue.
    pub overdue_after: Option<Duration>,
    /// After how long an alert is repeated while its problem lasts.
    pub remind_after: Option<Duration>,
    /// Whether a success supersedes the earlier runs that are owed.
    pub latest_only: bool,
}

/// One option by its type, so that a reader of settings or a binding needs code for each type only.
#[doc(hidden)]
#[derive(Debug)]
pub enum Field<'a> {
    Missed(&'a mut Missed),
    Flag(&'a mut bool),
    Count(&'a mut Option<u32>),
    Duration(&'a mut Option<Duration>),
    Name(&'a mut Option<LeaseName>),
}

/// Gives each field a key of the same name.
macro_rules! keys {
    ($($key:ident: $kind:ident,)*) => {
        /// The settings of a schedule.
        #[cfg(feature = "text")]
        pub const SCHEDULED: &[&str] =
            &["enabled", "every", "at", "cron", "tz", "delay", $(stringify!($key)),*];

        impl ScheduleOptions {
            /// Returns the option with this key.
            #[doc(hidden)]
            pub fn field(&mut self, key: &str) -> Option<Field<'_>> {
                // Does not compile if a field has no key.
                let Self { $($key),* } = self;
                match key {
                    $(stringify!($key) => Some(Field::$kind($key)),)*
                    _ => None,
                }
            }
        }
    };
}

keys! {
    missed: Missed,
    at_least_once: Flag,
    jitter: Duration,
    initial_delay: Duration,
    max_restarts: Count,
    retries: Count,
    retry_delay: Duration,
    progress_timeout: Duration,
    timeout: Duration,
    lock: Name,
    slots: Count,
    balance: Flag,
    priority: Count,
    preempt_delay: Duration,
    overdue_after: Duration,
    remind_after: Duration,
    latest_only: Flag,
}

impl ScheduleOptions {
    /// Checks that a schedule can run with these options.
    ///
    /// # Errors
    /// [`ScheduleError::Option`].
    pub fn check(&self) -> Result<(), ScheduleError> {
        let refuse = |key, why: &str| Err(ScheduleError::Option { key, why: why.into() });

        if self.timeout == Some(Duration::ZERO) {
            return refuse("timeout", "timeout=0 leaves a run no time; give a longer one, or omit it");
        }
        if self.overdue_after == Some(Duration::ZERO) {
            return refuse(
                "overdue_after",
                "overdue_after=0 makes every run overdue; give a longer one, or omit it",
            );
        }
        if self.remind_after == Some(Duration::ZERO) {
            return refuse(
                "remind_after",
                "remind_after=0 repeats an alert without pause; give a longer one, or omit it",
            );
        }

        let Some(slots) = self.slots else { return Ok(()) };
        let Some(lock) = &self.lock else {
            return refuse("slots", r#""slots" has no meaning without "lock"; add "lock", or remove it"#);
        };
        if !(1..=MAX_SLOTS).contains(&slots) {
            return refuse("slots", &format!("a semaphore cannot have {slots} slots; use 1 to {MAX_SLOTS}"));
        }
        if LeaseName::new(&slot_name(lock.as_str(), slots - 1)).is_err() {
            return refuse(
                "lock",
                &format!("\"{lock}\" is too long for the name of a semaphore; shorten it"),
            );
        }
        Ok(())
    }

    /// Checks that the lock is not named like one of these jobs.
    ///
    /// # Errors
    /// [`ScheduleError::LockIsJob`].
    pub fn check_lock<'a>(&self, jobs: impl IntoIterator<Item = &'a str>) -> Result<(), ScheduleError> {
        match &self.lock {
            Some(lock) if jobs.into_iter().any(|job| job == lock.as_str()) => {
                Err(ScheduleError::LockIsJob(lock.clone()))
            }
            _ => Ok(()),
        }
    }
}
