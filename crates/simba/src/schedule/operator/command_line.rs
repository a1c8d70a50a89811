//! The command lines that messages print, ready to paste into a shell.

use std::fmt::Display;

use jiff::Timestamp;
use simba_backend::{LeaseName, PlannedInstant};

/// The command for a job. `words` are the subcommand and its options.
#[must_use]
pub fn command_line(job: impl Display, words: &str) -> String {
    if job.to_string().starts_with('-') {
        // The name would be taken for an option.
        return format!("simba {words} -- {job}");
    }

    let (subcommand, options) = words.split_at(words.find(' ').unwrap_or(words.len()));
    format!("simba {subcommand} {job}{options}")
}

/// The repair of a scheduled time, in the form that is harmless late and twice.
#[must_use]
pub fn repair_command(job: &LeaseName, scheduled: PlannedInstant) -> String {
    repair_template(job.as_str(), &utc(scheduled))
}

/// The same from texts, which may be placeholders.
#[must_use]
pub fn repair_template(job: &str, time: &str) -> String {
    command_line(job, &format!("repair --at {time}"))
}

/// The repair that also accepts a cleared run. It is only for somebody who has seen that the run is cleared,
/// and never for an alert, which may be read after a manual run has done the work.
#[must_use]
pub fn cleared_repair_template(job: &str, time: &str) -> String {
    command_line(job, &format!("repair --at {time} --even-if-cleared"))
}

pub(crate) fn utc(time: PlannedInstant) -> String {
    Timestamp::from_millisecond(time.as_i64()).map_or_else(|_| format!("{time:?}"), |time| time.to_string())
}
