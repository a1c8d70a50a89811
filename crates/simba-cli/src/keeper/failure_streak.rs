//! Which outcomes of a leader's command count toward its [`FailureStreak`].

use std::time::Duration;

use simba::{FailureStreak, FencingToken};

use super::Outcome;

/// A command that has run for so long has not failed at its start: a broken installation shows within
/// seconds.
const HEALTHY_RUN: Duration = Duration::from_secs(60);

/// The failures in a row of the command on this host.
#[derive(Debug)]
pub(crate) struct CommandFailures {
    renew: Duration,
    streak: FailureStreak,
}

impl CommandFailures {
    pub(crate) fn new(renew: Duration) -> Self {
        Self { renew, streak: FailureStreak::default() }
    }

    /// Counts a run. Returns the cooldown after which this host competes again, or `None` if it keeps
    /// leading.
    ///
    /// A command that cannot be started steps down at once. One that fails steps down after several failures
    /// in a row, and after twice as many the next time: this host may be the only one.
    pub(crate) fn after(&mut self, outcome: Outcome, lasted: Duration) -> Option<Duration> {
        let has_failed = match outcome {
            Outcome::NotStarted(_) => return Some(self.streak.unfit(self.renew)),
            Outcome::Exited(1..) | Outcome::TooLong | Outcome::WaitedTooLong => lasted < HEALTHY_RUN,
            Outcome::Exited(0) => false,
            Outcome::Lost | Outcome::Stalled | Outcome::GuardDied | Outcome::NoGuard => return None,
        };

        // An election has no history that could show another leader, so tokens do not matter.
        self.streak.leads(None);
        self.streak.ran(FencingToken::FIRST, has_failed).map(|_| FailureStreak::cooldown(self.renew))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_host_gives_way_for_its_own_failures() {
        let renew = Duration::from_secs(5);
        let mut failure_streak = CommandFailures::new(renew);
        let mut unstarted =
            || failure_streak.after(Outcome::NotStarted(127), Duration::ZERO).map(|pause| pause.as_secs());
        assert_eq!([(); 5].map(|()| unstarted()), [10, 20, 20, 20, 20].map(Some));
        let mut failure_streak = CommandFailures::new(renew);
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
