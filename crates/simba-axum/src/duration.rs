//! Formats durations for the views and the journal.

use std::time::Duration;

use simba::backend::Roughly;

/// Formats a duration in whole seconds, with units.
#[must_use]
pub fn show(time: Duration) -> String {
    Roughly(Duration::from_secs(time.as_secs())).to_string()
}
