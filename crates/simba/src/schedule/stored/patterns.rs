//! Shows that a standby has another pattern than the leader.
//!
//! The leader's pattern counts, and is in the job's record. If a deploy changes it on one node and
//! misses the other, the standby holds the lease `SCHEDULE.p:PATTERN` for everybody to see. A long pattern is
//! cut, and ends with its hash.
//!
//! Leaders up to 0.1.10 also wrote the start of each term to the [register](crate::metadata::register) of
//! such a lease. For a schedule that has only run under 0.1.0, that is the only record of its pattern.

use simba_backend::LeaseName;
use simba_core::{
    group::key_hash,
    own_leases::{EXPRESSION, REQUESTS},
};

use super::definition;
use crate::{
    client::Simba,
    lock::{LockError, LockTerm},
};

/// Ends a pattern that was cut; its hash follows.
const CUT: &str = "::";
/// The length of [`CUT`] and a hash.
const HASH: usize = 18;

/// The lease of a pattern. `None` if the schedule's name leaves no room for it.
pub(crate) fn lease(schedule: &LeaseName, pattern: &str) -> Option<LeaseName> {
    let mut written = String::new();
    for byte in pattern.bytes() {
        match byte {
            b' ' => written.push('_'),
            _ if byte.is_ascii_alphanumeric() || byte == b'-' => written.push(char::from(byte)),
            _ => written.push_str(&format!(":{byte:02X}")),
        }
    }
    let room = simba_backend::MAX_NAME.checked_sub(schedule.as_str().len() + EXPRESSION.len())?;
    if written.len() > room {
        written.truncate(room.checked_sub(HASH)?);
        // Half a character would be none.
        let half = written.rfind(':').filter(|at| written.len() - at < 3);
        written.truncate(half.unwrap_or(written.len()));
        written.push_str(&format!("{CUT}{:016x}", key_hash(pattern.as_bytes())));
    }
    LeaseName::new(&format!("{schedule}{EXPRESSION}{written}")).ok()
}

/// The names of all these leases begin with this.
pub(crate) fn prefix(schedule: &LeaseName) -> String {
    format!("{schedule}{EXPRESSION}")
}

/// The schedule and the pattern of such a lease. `None` for the lease of a user that only looks similar.
pub(crate) fn read(lease: &LeaseName) -> Option<(&str, String)> {
    let (schedule, written) = lease.as_str().rsplit_once(EXPRESSION)?;
    let (written, end) = written.split_once(CUT).map_or((written, ""), |(start, _)| (start, "..."));
    let mut bytes = written.bytes();
    let mut pattern = Vec::new();
    while let Some(byte) = bytes.next() {
        pattern.push(match byte {
            b'_' => b' ',
            b':' => {
                let digits = [bytes.next()?, bytes.next()?];
                u8::from_str_radix(std::str::from_utf8(&digits).ok()?, 16).ok()?
            }
            byte => byte,
        });
    }
    let pattern = String::from_utf8(pattern).ok()? + end;
    // A program without cron patterns reads those of other nodes too.
    let is_one =
        pattern.starts_with("every ") || pattern.ends_with(" after each run") || pattern.contains(" in ");
    (is_one || !end.is_empty()).then_some((schedule, pattern))
}

/// Whether a lease of this name is metadata that schedules keep in the store: a cron expression or interval,
/// the mark of a standby with another definition, or the requests for manual runs. No work runs under it.
///
/// ```
/// use simba::{LeaseName, schedule::is_note};
///
/// assert!(is_note(&LeaseName::new("nightly.p:every_300s")?));
/// assert!(!is_note(&LeaseName::new("nightly")?));
/// # Ok::<(), simba::NameError>(())
/// ```
#[must_use]
pub fn is_note(lease: &LeaseName) -> bool {
    lease.as_str().ends_with(REQUESTS) || read(lease).is_some() || definition::schedule_of(lease).is_some()
}

/// Holds the lease of this node's pattern, for everybody to see. `None` if another node with the same pattern
/// does that.
pub(crate) async fn show(client: &Simba, lease: &LeaseName) -> Result<Option<LockTerm>, LockError> {
    client.lock(lease.as_str())?.note().try_acquire().await
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pattern_is_read_as_it_was_written() {
        let schedule = LeaseName::new("nightly.p:1").expect("a name");
        for pattern in ["0 3 * * 1-5 in Europe/Berlin", "every 1.5s at 500ms", "300s after each run"] {
            let lease = lease(&schedule, pattern).expect("there is room");
            assert_eq!(read(&lease), Some((schedule.as_str(), pattern.to_owned())));
        }
    }

    #[test]
    fn long_patterns_stay_apart() {
        let long = |last| {
            format!("{} * * * {last} in UTC", (0..60).map(|n| n.to_string()).collect::<Vec<_>>().join(","))
        };
        for length in 1..=107 {
            let schedule = LeaseName::new(&"x".repeat(length)).expect("a name");
            let [one, other] = [1, 2].map(|last| lease(&schedule, &long(last)).expect("there is room"));
            assert_ne!(one, other);
            let (read, pattern) = read(&one).expect("a pattern");
            let start = pattern.strip_suffix("...").expect("it was cut");
            assert!(read == schedule.as_str() && long(1).starts_with(start), "{pattern}");
        }
        let similar = LeaseName::new("app.p:1").expect("a name");
        assert_eq!(read(&similar), None, "a lease of somebody else");
        assert_eq!(lease(&LeaseName::new(&"x".repeat(108)).expect("a name"), &long(1)), None);
    }
}
