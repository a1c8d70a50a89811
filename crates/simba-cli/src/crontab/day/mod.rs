//! Lines that choose their day with `date`, such as `[ "$(date -d tomorrow +%d)" = 01 ] && payroll`.
//!
//! Cron runs a line on time or never. Simba also runs it late, and for a past time. The test then sees
//! another day, so the job skips its work and succeeds, or does the work on two days.

mod find;
#[cfg(test)]
mod tests;

const PROBLEM: &str = "it tests the current date; a late run or `simba trigger --at` checks the wrong day, and may \
                       skip the work and succeed";

/// If only the test changed, the repair of yesterday's run would write today's file, and so skip today's run.
const REMEDY_FOR_FILE: &str = "name the file after the scheduled time, both in the test and wherever the job uses \
                               it: date -d \"$SIMBA_SCHEDULED_AT\"";

const REMEDY: &str = "if a cron expression selects these days, use it instead of the test, such as \"0 18 L * *\" \
                      for the last day of the month or \"0 18 * * tue#2\" for the second Tuesday; otherwise make \
                      the test read the scheduled time: date -d \"$SIMBA_SCHEDULED_AT\", or -d \
                      \"$SIMBA_SCHEDULED_AT tomorrow\" for the next day";

/// The warning for a command that chooses its day.
pub(super) fn warning(command: &str) -> Option<String> {
    if find::tests_date(command) {
        Some(format!("{PROBLEM}; {REMEDY}"))
    } else if find::tests_dated_file(command) {
        Some(format!("{PROBLEM}; {REMEDY_FOR_FILE}"))
    } else {
        None
    }
}
