//! When an alert is sent again on a route that has failed.

use std::time::Duration;

use simba_core::Instant;

const FIRST_DELAY: Duration = Duration::from_secs(60);
/// It is long, because a hook may deliver the alert and still exit with an error.
const MAX_DELAY: Duration = Duration::from_secs(3_600);

/// The time until the next attempt, after this many failures in a row.
#[must_use]
pub fn resend_delay(failures: u32) -> Duration {
    let Some(repetitions) = failures.checked_sub(1) else { return Duration::ZERO };
    FIRST_DELAY.saturating_mul(2_u32.saturating_pow(repetitions)).min(MAX_DELAY)
}

/// The failed attempts on one route.
#[derive(Clone, Copy, Debug, Default)]
pub(in crate::schedule) struct Resend {
    failures: u32,
    failed_at: Option<Instant>,
}

impl Resend {
    pub(super) fn is_due(self, now: Instant) -> bool {
        self.failed_at.is_none_or(|failed_at| now.saturating_since(failed_at) >= self.delay())
    }

    /// The time from the last failure to the next attempt.
    pub(in crate::schedule) fn delay(self) -> Duration {
        resend_delay(self.failures)
    }

    /// Whether the route has failed for about an hour.
    pub(super) fn is_exhausted(self) -> bool {
        self.delay() >= MAX_DELAY
    }

    /// Only a repetition doubles the delay. A new alert is sent without waiting for it.
    pub(in crate::schedule) fn failed(&mut self, now: Instant) {
        if self.is_due(now) {
            self.failures = self.failures.saturating_add(1);
            self.failed_at = Some(now);
        }
    }
}

#[test]
fn the_delay_doubles_from_a_minute_to_an_hour() {
    let minutes = [0, 1, 2, 6, 7, u32::MAX].map(|failures| resend_delay(failures).as_secs() / 60);
    assert_eq!(minutes, [0, 1, 2, 32, 60, 60]);
}
