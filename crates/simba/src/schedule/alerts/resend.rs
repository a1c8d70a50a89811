//! When an alert that has reached nobody is sent again.

use std::time::Duration;

use simba_core::Instant;

const FIRST_DELAY: Duration = Duration::from_secs(60);
/// It is long, because a hook may deliver the alert and still exit with an error.
const LONGEST_DELAY: Duration = Duration::from_secs(3_600);

/// The last failed attempt, and the delay after it.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Resend(Option<(Instant, Duration)>);

impl Resend {
    pub(super) fn is_due(self, now: Instant) -> bool {
        self.0.is_none_or(|(failed_at, delay)| now.saturating_since(failed_at) >= delay)
    }

    pub(super) const fn has_failed(self) -> bool {
        self.0.is_some()
    }

    /// Only a repetition doubles the delay. A new alert is sent without waiting for it.
    pub(super) fn attempted(&mut self, is_delivered: bool, now: Instant) {
        if is_delivered {
            self.0 = None;
        } else if self.is_due(now) {
            let delay = self.0.map_or(FIRST_DELAY, |(_, delay)| delay * 2);
            self.0 = Some((now, delay.min(LONGEST_DELAY)));
        }
    }
}
