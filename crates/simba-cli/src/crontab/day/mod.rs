//! Lines that choose their day with `date`, such as `[ "$(date -d tomorrow +%d)" = 01 ] && payroll`.
//!
//! Cron runs a line on time or never. Simba also runs it late, and for a past time. The test then sees
//! another day, so the job skips its work and succeeds, or does the work on two days.
//!
//! `find` recognizes such a line, however it is written. To offer a cron expression, the import must also
//! understand it. It never runs a line: `guard` models the tests before the work, and `calendar` evaluates
//! that model on every scheduled day of 28 years. Each step returns `None` for what it does not know, and
//! then the line only gets a warning.

mod arithmetic;
mod calendar;
mod condition;
mod date;
mod find;
mod guard;
#[cfg(test)]
mod tests;
mod word;

use calendar::Verdict;
use guard::Guard;

/// Cron's own limit for a command. It also bounds the recursion of the parsers.
const LONGEST_COMMAND: usize = 1_000;

const PROBLEM: &str = "it tests the current date; a late run or `simba trigger --at` checks the wrong day, and may \
                       skip the work and succeed";

/// If only the test changed, the repair of yesterday's run would write today's file, and so skip today's run.
const REMEDY_FOR_FILE: &str = "name the file after the scheduled time, both in the test and wherever the job uses \
                               it: date -d \"$SIMBA_SCHEDULED_AT\"";

/// The settings under which a command runs.
pub(super) struct Setting<'a> {
    pub(super) expression: &'a str,
    /// The time zone of the expression.
    pub(super) zone: &'a str,
    /// The command's `TZ`, or else the time zone of the host.
    pub(super) local_zone: &'a str,
    pub(super) shell: &'a str,
    pub(super) is_debian: bool,
}

/// The warning for a command that chooses its day.
pub(super) fn warning(command: &str, setting: &Setting<'_>) -> Option<String> {
    if !find::tests_date(command) {
        return find::tests_dated_file(command).then(|| format!("{PROBLEM}; {REMEDY_FOR_FILE}"));
    }

    let remedy = offer(command, setting).unwrap_or_else(|| {
        "the import found no cron expression for these days, so make the test read the scheduled time: \
         date -d \"$SIMBA_SCHEDULED_AT\", or -d \"$SIMBA_SCHEDULED_AT tomorrow\" for the next day"
            .to_owned()
    });
    Some(format!("{PROBLEM}; {remedy}"))
}

fn offer(command: &str, setting: &Setting<'_>) -> Option<String> {
    if command.len() > LONGEST_COMMAND {
        return None;
    }

    let guard = Guard::parse(command, setting.shell)?;
    let mut offer = match calendar::judge(&guard, setting)? {
        Verdict::Never => {
            "the test never lets the work run, in cron either (%d prints 01, not 1), so replace it with the \
             days that you meant, in the cron expression"
                .to_owned()
        }
        Verdict::Same { expression, miscount } => {
            let mut offer =
                format!("remove the test and set cron = {expression:?}, which selects the same days");
            if let Some(day) = miscount {
                offer += &format!(", except where date miscounts because the clocks change, as on {day}");
            }
            offer
        }
    };

    if guard.lacks_bash(setting.is_debian) {
        offer +=
            "; this assumes bash, but the line's shell is dash, so check on which days it has really run";
    }
    Some(offer)
}
