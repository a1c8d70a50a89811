//! Notices when the store refuses the client for longer than a moment, so that only another login or other
//! privileges can help.

use simba_backend::{Failure, FailureKind};
use simba_core::{Instant, Notice, Timing};
use std::time::Duration;

use super::events::Event;

/// The shortest time of refusals that counts. People change a password on the server and in their files one
/// after the other.
const MIN_LOCKOUT: Duration = Duration::from_secs(10);

pub(super) struct Lockout {
    report_after: Duration,
    /// The first refusal since the store last accepted something.
    since: Option<Instant>,
    reported: bool,
}

impl Lockout {
    pub(super) fn new(timing: &Timing) -> Self {
        Self { report_after: (timing.lease() * 2).max(MIN_LOCKOUT), since: None, reported: false }
    }

    /// The event to report after a notice, if it is time for one.
    pub(super) fn after(&mut self, notice: &Notice, now: Instant) -> Option<Event> {
        match notice {
            Notice::OpenFailed { failure, .. }
            | Notice::SessionSuspended { failure, .. }
            | Notice::AttemptFailed { failure, .. }
                if failure.kind == FailureKind::Denied =>
            {
                self.refused(failure, now)
            }
            Notice::SessionOpened { .. } | Notice::SessionResumed { .. } | Notice::Refused { .. } => {
                self.accepted();
                None
            }
            _ => None,
        }
    }

    pub(super) fn accepted(&mut self) {
        self.since = None;
        self.reported = false;
    }

    fn refused(&mut self, failure: &Failure, now: Instant) -> Option<Event> {
        let since = *self.since.get_or_insert(now);
        let lasted = now.saturating_since(since);
        if lasted < self.report_after || self.reported {
            return None;
        }

        self.reported = true;
        Some(Event::LockedOut { failure: failure.clone(), lasted })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use simba_backend::{Effect, SessionId};

    fn failed(kind: FailureKind) -> Notice {
        let failure = Failure::new(kind, Effect::None, "no");
        Notice::OpenFailed { failure, retry_in: Duration::ZERO }
    }

    fn reports(lockout: &mut Lockout, kind: FailureKind, second: u64) -> bool {
        let now = Instant::from_nanos(second * 1_000_000_000);
        matches!(lockout.after(&failed(kind), now), Some(Event::LockedOut { .. }))
    }

    #[test]
    fn refusals_for_two_lease_times_are_reported_once() {
        let timing = Timing::builder().lease(Duration::from_secs(15)).build().expect("a timing");
        let mut lockout = Lockout::new(&timing);
        for start in [100, 200] {
            for (second, reported) in [(0, false), (29, false), (30, true), (31, false)] {
                assert_eq!(reports(&mut lockout, FailureKind::Denied, start + second), reported, "{second}");
            }
            let session = SessionId::new(1);
            let accepted = Notice::SessionResumed { session };
            assert_eq!(lockout.after(&accepted, Instant::from_nanos(0)), None);
        }
    }

    #[test]
    fn a_short_lease_leaves_ten_seconds_to_change_the_password_everywhere() {
        let timing = Timing::builder().lease(Duration::from_secs(1)).build().expect("a timing");
        let mut lockout = Lockout::new(&timing);
        assert!(!reports(&mut lockout, FailureKind::Unreachable, 0), "an outage is no refusal");
        for (second, reported) in [(90, false), (99, false), (100, true)] {
            assert_eq!(reports(&mut lockout, FailureKind::Denied, second), reported, "{second}");
        }
    }
}
