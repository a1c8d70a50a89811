//! Decides when a node steps down after consecutive failures of its command.

use std::time::Duration;

use super::Outcome;

/// So many failures in a row can have their reason in this host.
const FIRST_LIMIT: u32 = 3;

/// The most failures in a row that a host keeps its work for.
const HIGHEST_LIMIT: u32 = 48;

/// A command that has run for so long has not failed at its start: a broken installation shows within
/// seconds.
const HEALTHY_RUN: Duration = Duration::from_secs(60);

/// The longest cooldown, unless two renew intervals are longer. A lone host resumes this soon after a repair.
const LONGEST_COOLDOWN: Duration = Duration::from_secs(20);

/// The failures in a row of the command on this host.
#[derive(Debug)]
pub(crate) struct FailureStreak {
    /// Two renew intervals: every candidate tries once in that time.
    shortest_cooldown: Duration,
    unstarted: u32,
    failed: u32,
    /// The number of failures at which this host steps down.
    limit: u32,
}

impl FailureStreak {
    pub(crate) fn new(renew: Duration) -> Self {
        Self { shortest_cooldown: renew * 2, unstarted: 0, failed: 0, limit: FIRST_LIMIT }
    }

    /// Counts a run. Returns the cooldown after which this host competes again, or `None` if it keeps
    /// leading.
    ///
    /// A command that cannot be started steps down at once. One that fails steps down after several failures
    /// in a row, and after twice as many the next time: this host may be the only one.
    pub(crate) fn after(&mut self, outcome: Outcome, lasted: Duration) -> Option<Duration> {
        match outcome {
            Outcome::NotStarted(_) => {
                let pause = self.shortest_cooldown.saturating_mul(1 << self.unstarted.min(10));
                self.unstarted += 1;
                Some(pause.min(LONGEST_COOLDOWN.max(self.shortest_cooldown)))
            }
            Outcome::Exited(1..) | Outcome::TooLong if lasted < HEALTHY_RUN => {
                self.failed += 1;
                if self.failed < self.limit {
                    return None;
                }

                self.failed = 0;
                self.limit = (self.limit * 2).min(HIGHEST_LIMIT);
                Some(self.shortest_cooldown)
            }
            Outcome::Exited(_) | Outcome::TooLong => {
                self.unstarted = 0;
                self.failed = 0;
                self.limit = FIRST_LIMIT;
                None
            }
            Outcome::Lost | Outcome::Stalled | Outcome::GuardDied | Outcome::NoGuard => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_host_gives_way_for_its_own_failures() {
        let renew = Duration::from_secs(5);
        let mut failure_streak = FailureStreak::new(renew);
        let mut unstarted =
            || failure_streak.after(Outcome::NotStarted(127), Duration::ZERO).map(|pause| pause.as_secs());
        assert_eq!([(); 5].map(|()| unstarted()), [10, 20, 20, 20, 20].map(Some));
        let mut failure_streak = FailureStreak::new(renew);
        let mut failures =
            |code| (1..).find(|_| failure_streak.after(Outcome::Exited(code), Duration::ZERO).is_some());
        assert_eq!([(); 3].map(|()| failures(127)), [3, 6, 12].map(Some));
        assert_eq!(failure_streak.after(Outcome::Exited(1), HEALTHY_RUN), None, "it has worked");
        assert_eq!(failure_streak.after(Outcome::Exited(1), Duration::ZERO), None);
        assert_eq!(failure_streak.after(Outcome::Exited(0), Duration::ZERO), None);
        let pauses = [(); 3].map(|()| failure_streak.after(Outcome::Exited(1), Duration::ZERO));
        assert_eq!(pauses, [None, None, Some(renew * 2)]);
    }
}
