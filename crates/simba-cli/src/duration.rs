//! Durations as people write and read them.

use std::time::Duration;

use simba::backend::Roughly;

pub(crate) use simba::backend::Exactly;
pub(crate) use simba::jobs::text::duration as parse;
pub(crate) use simba_axum::view::millis;

/// The least time between two polls of the store.
pub(crate) const MIN_POLL: Duration = Duration::from_millis(10);

/// Shows a measured time to people, in at most two units.
#[must_use]
pub(crate) fn show(duration: Duration) -> String {
    Roughly(duration).to_string()
}

/// Parses a time limit.
pub(crate) fn positive(text: &str) -> Result<Duration, String> {
    match parse(text)? {
        Duration::ZERO => Err(format!("a limit of {text} leaves no time to run; use a positive duration")),
        limit => Ok(limit),
    }
}
