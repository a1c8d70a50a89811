//! Offsets of intervals that their authors probably meant as a local time.

use std::time::Duration;

pub(super) const HOUR: Duration = Duration::from_hours(1);
const DAY: Duration = Duration::from_hours(24);
const WEEK: Duration = Duration::from_hours(7 * 24);

/// Intervals count from 1 January 1970.
const THURSDAY: u64 = 4;

pub(super) fn is_utc(zone: &str) -> bool {
    matches!(zone.to_ascii_uppercase().as_str(), "UTC" | "ETC/UTC" | "GMT" | "ETC/GMT")
}

/// The cron expression with the same times of day, for an interval of a day or a week.
pub(super) fn as_cron(interval: Duration, offset: Duration) -> Option<String> {
    let minutes = offset.as_secs() / 60;
    let hours = minutes / 60;
    let weekday = match interval {
        DAY => "*".to_owned(),
        WEEK => ((THURSDAY + hours / 24) % 7).to_string(),
        _ => return None,
    };

    Some(format!("{} {} * * {weekday}", minutes % 60, hours % 24))
}
