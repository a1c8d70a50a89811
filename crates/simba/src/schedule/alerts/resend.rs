//! When an alert is sent again on a route that has failed.

use std::time::Duration;

use simba_core::Instant;

const FIRST_DELAY: Duration = Duration::from_secs(60);
/// It is long, because a hook may deliver the alert and still exit with an error.
const LONGEST_DELAY: Duration = Duration::from_secs(3_600);

/// The last failed attempt, and the delay after it.
#[derive(Clone, Copy, Debug, Default)]
pub(in crate::schedule) struct Resend(Option<(Instant, Duration)>);

impl Resend {
    pub(super) fn is_due(self, now: Instant) -> bool {
        self.0.is_none_or(|(failed_at, delay)| now.saturating_since(failed_at) >= delay)
    }

    /// The time from the last failure to the next attempt.
    pub(in crate::schedule) fn delay(self) -> Duration {
        self.0.map_or(Duration::ZERO, |(_, delay)| delay)
    }

    /// Whether the route has failed for about an hour.
    pub(super) fn is_exhausted(self) -> bool {
        self.0.is_some_and(|(_, delay)| delay >= LONGEST_DELAY)
    }

    /// Only a repetition doubles the delay. A new alert is sent without waiting for it.
    pub(in crate::schedule) fn failed(&mut self, now: Instant) {
        if self.is_due(now) {
            let delay = self.0.map_or(FIRST_DELAY, |(_, delay)| delay * 2);
            self.0 = Some((now, delay.min(LONGEST_DELAY)));
        }
    }
}
