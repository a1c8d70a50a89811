//! Schedules that cannot run.

use std::time::Duration;

use simba_backend::{Exactly, LeaseName};

/// A schedule that cannot run.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum ScheduleError {
    /// The time between two runs is too short, too long or not in whole milliseconds.
    #[error(
        "cannot use an interval of {}; use whole milliseconds, at least 1ms and at most 366 days",
        Exactly(*.given)
    )]
    Period {
        /// The value.
        given: Duration,
    },
    /// The offset is not below the period, or not in whole milliseconds.
    #[error(
        "an offset of {} is out of range; it must be less than the interval of {}, in whole milliseconds",
        Exactly(*.given),
        Exactly(*.period)
    )]
    Offset {
        /// The value.
        given: Duration,
        /// The period.
        period: Duration,
    },
    /// The string is not a valid cron expression.
    #[error(
        "{pattern:?} is not a valid cron expression: {why}; it needs five fields, minute (0-59) hour (0-23) day (1-31) month (1-12) \
         weekday (0-7), as in \"0 3 * * *\""
    )]
    Pattern {
        /// The cron expression.
        pattern: Box<str>,
        /// The fault.
        why: Box<str>,
    },
    /// No date matches the cron expression.
    #[error("{pattern:?} never runs: no date matches it; check its day and month")]
    NeverDue {
        /// The cron expression.
        pattern: Box<str>,
    },
    /// No time zone has this name.
    #[error("{zone:?} is not a known time zone{}; use a name such as \"Europe/Berlin\", or \"UTC\"",
        .near.as_ref().map_or_default(|near| format!(" (did you mean {near:?}?)")))]
    Zone {
        /// The name.
        zone: Box<str>,
        /// A time zone with a similar name.
        near: Option<Box<str>>,
    },
    /// An option is out of range, or does not fit the others.
    #[error("{why}")]
    Option {
        /// The option.
        key: &'static str,
        /// What is wrong, and what to do.
        why: Box<str>,
    },
    /// The lock of a job has the name of a job.
    #[error(
        "the lock \"{0}\" is named like a job, whose leader holds that name all the time; rename the lock"
    )]
    LockIsJob(LeaseName),
    /// There is no started schedule that a new definition could replace.
    #[error(
        "cannot replace \"{0}\": the election is not a running async schedule of that name and client; start the schedule instead"
    )]
    NotReplaceable(LeaseName),
}
