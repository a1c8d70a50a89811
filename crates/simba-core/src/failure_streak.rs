//! Decides when a leader steps down after consecutive failures.
//!
//! # The problem
//! A leader without the program, the permissions or the disk for a job would use up every scheduled time,
//! while a healthy node waits.
//!
//! # Wrong answers
//! * *Step down after each failure.* A node that is alone would miss runs for nothing.
//! * *Step down only if another node waits.* The store does not know who waits.
//!
//! # The idea
//! The node steps down. If no other node has led since, it keeps the lease through twice as many failures the
//! next time. Tokens can have gaps, so only the caller can know that, such as from a schedule's history.

use core::time::Duration;

use simba_backend::FencingToken;

/// So many runs in a row fail before the node steps down.
const FEW: u32 = 3;

/// The most failures in a row, on a node that is alone.
const MANY: u32 = 48;

/// The longest pause, unless two renew intervals are longer.
const MAX_PAUSE: Duration = Duration::from_secs(20);

/// The failures of one node, over all its terms. This type is not a stable API.
#[derive(Debug)]
pub struct FailureStreak {
    /// Failed runs in a row.
    failed: u32,
    /// After so many of them the node steps down.
    max_failures: u32,
    /// How often in a row the node found that it cannot do the work.
    failed_checks: u32,
    /// The term that the node has ended for its failures.
    left: Option<FencingToken>,
}

impl Default for FailureStreak {
    fn default() -> Self {
        Self { failed: 0, max_failures: FEW, failed_checks: 0, left: None }
    }
}

impl FailureStreak {
    /// Long enough for every candidate to try once.
    #[must_use]
    pub fn cooldown(renew: Duration) -> Duration {
        renew * 2
    }

    /// A term begins. `previous` is the last term that is known to have done the work.
    pub fn leads(&mut self, previous: Option<FencingToken>) {
        if let Some(left) = self.left.take() {
            let was_alone = previous <= Some(left);
            self.max_failures = if was_alone { (self.max_failures * 2).min(MANY) } else { FEW };
        }
    }

    /// Counts a run. Returns the number of failures in a row if the node steps down for them.
    pub fn ran(&mut self, token: FencingToken, failed: bool) -> Option<u32> {
        if !failed {
            *self = Self::default();
            return None;
        }

        self.failed += 1;
        if self.failed < self.max_failures {
            return None;
        }

        self.left = Some(token);
        Some(core::mem::take(&mut self.failed))
    }

    /// The node can do the work.
    pub const fn fit(&mut self) {
        self.failed_checks = 0;
    }

    /// The node cannot do the work. Returns how long it does not compete for the lease.
    pub fn unfit(&mut self, renew: Duration) -> Duration {
        let pause = Self::cooldown(renew).saturating_mul(1 << self.failed_checks.min(10));
        self.failed_checks += 1;
        pause.min(MAX_PAUSE.max(Self::cooldown(renew)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn token(number: u64) -> FencingToken {
        FencingToken::new(number * 10).expect("a token")
    }

    /// How many failures the node keeps the lease for.
    fn failures(failure_streak: &mut FailureStreak, number: u64) -> u32 {
        // The tokens have gaps.
        failure_streak.leads(FencingToken::new((number - 1) * 10));
        (1..).find(|_| failure_streak.ran(token(number), true).is_some()).expect("it steps down")
    }

    #[test]
    fn a_node_that_is_alone_steps_down_less_and_less() {
        let mut failure_streak = FailureStreak::default();
        let alone = [1, 2, 3, 4, 5, 6].map(|number| failures(&mut failure_streak, number));
        assert_eq!(alone, [3, 6, 12, 24, 48, 48]);
        assert_eq!(failures(&mut failure_streak, 8), 3, "another node has led in between");
        assert_eq!(failures(&mut failure_streak, 9), 6);
        failure_streak.ran(token(10), false);
        assert_eq!(failures(&mut failure_streak, 11), 3, "a run has succeeded");
    }

    #[test]
    fn a_node_that_cannot_work_soon_tries_again() {
        let mut failure_streak = FailureStreak::default();
        let mut pauses = |renew| [(); 5].map(|()| failure_streak.unfit(Duration::from_secs(renew)).as_secs());
        assert_eq!(pauses(5), [10, 20, 20, 20, 20]);
        assert_eq!(pauses(100)[4], 200, "never before the others have tried");
        failure_streak.fit();
        assert_eq!(failure_streak.unfit(Duration::from_secs(5)), Duration::from_secs(10));
    }
}
