//! The wall clock, for the time since which a lease is held. Operators read that time, and so do the members
//! of a group that share a label.

use std::time::{SystemTime, UNIX_EPOCH};

/// Milliseconds since the start of 1970; 0 before it.
#[expect(
    clippy::disallowed_methods,
    reason = "for people, who compare it with the same clock of another host"
)]
pub(crate) fn wall_millis() -> u64 {
    let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    u64::try_from(since.as_millis()).unwrap_or(u64::MAX)
}
