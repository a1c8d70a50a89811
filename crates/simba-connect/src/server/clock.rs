//! What the doctor reports about a server whose wall clock measures leases.

use std::time::{SystemTime, UNIX_EPOCH};

use simba_backend::{Finding, Level};

/// Findings about the server's clock, given in microseconds since 1970. Its offset from this host decides
/// nothing, but a large one suggests that the clock steps.
#[must_use]
pub fn clock_findings(server_us: i64) -> [Finding; 2] {
    #[expect(clippy::disallowed_methods, reason = "only people see it")]
    let here = SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, |time| time.as_micros());
    let millis = (i128::from(server_us) - i128::try_from(here).unwrap_or(0)) / 1_000;
    let text = format!("the server's clock is {millis} ms off this host's clock");
    let offset = if millis.abs() > 1_000 {
        let advice = "check time synchronization (NTP) on both hosts; a step of the server's clock shifts every lease's expiry";
        Finding::new(Level::Warn, text, advice)
    } else {
        Finding::ok(text)
    };
    let wall = Finding::new(
        Level::Note,
        "leases expire by the server's wall clock, so a clock step shifts every lease's expiry",
        "configure NTP to slew the clock, not to step it",
    );
    [offset, wall]
}
