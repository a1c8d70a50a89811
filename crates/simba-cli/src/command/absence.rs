//! When a member of a group leaves its partitions to the others.
//!
//! A member keeps its share of the partitions even if its commands fail. So a member on which every command
//! fails leaves the group. A member with a working command stays: one bad partition must not move the others.

use std::time::Duration;

use crate::keeper::Outcome;

/// This many failures in a row suggest that the cause is this host.
const FEW: u32 = 3;

/// A command that has run for so long has worked.
const HEALTHY_RUN: Duration = Duration::from_secs(60);

/// The first absence. Each return moves partitions, and can interrupt long work on another host.
const FIRST_ABSENCE: Duration = Duration::from_secs(60);

/// The longest absence. A repaired host returns within this time.
const MAX_ABSENCE: Duration = Duration::from_secs(600);

/// The failures in a row of all commands of this member.
#[derive(Debug)]
pub(super) struct RejoinBackoff {
    unstarted: u32,
    failed: u32,
    /// How long the next absence lasts.
    next: Duration,
}

impl Default for RejoinBackoff {
    fn default() -> Self {
        Self { unstarted: 0, failed: 0, next: FIRST_ABSENCE }
    }
}

impl RejoinBackoff {
    /// Counts the end of a command; `is_idle` says whether no other command of this member runs. Returns how
    /// long the member leaves the group, if it does.
    pub(super) fn after(&mut self, outcome: Outcome, lasted: Duration, is_idle: bool) -> Option<Duration> {
        let leaves = match outcome {
            // The commands that still run could not be restarted here either.
            Outcome::NotStarted(_) => {
                self.unstarted += 1;
                is_idle || self.unstarted > FEW
            }
            Outcome::Exited(1..) | Outcome::TooLong if lasted < HEALTHY_RUN => {
                self.failed += 1;
                is_idle && self.failed >= FEW
            }
            Outcome::Exited(_) | Outcome::TooLong | Outcome::WaitedTooLong => {
                *self = Self::default();
                false
            }
            Outcome::Lost | Outcome::Stalled | Outcome::GuardDied | Outcome::NoGuard => false,
        };

        if !leaves {
            return None;
        }

        let absence = self.next;
        *self = Self { next: (absence * 2).min(MAX_ABSENCE), ..Self::default() };
        Some(absence)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// After how many failures the member leaves, and for how long.
    fn leaves(absences: &mut RejoinBackoff, outcome: Outcome, is_idle: bool) -> Option<(u32, u64)> {
        (1..=9).find_map(|count| Some((count, absences.after(outcome, Duration::ZERO, is_idle)?.as_secs())))
    }

    #[test]
    fn one_bad_partition_does_not_move_the_others() {
        let failed = Outcome::Exited(1);
        let unstarted = Outcome::NotStarted(127);
        assert_eq!(leaves(&mut RejoinBackoff::default(), failed, false), None, "other partitions work here");
        assert_eq!(
            leaves(&mut RejoinBackoff::default(), unstarted, false),
            Some((4, 60)),
            "no other can begin here"
        );
        let mut absences = RejoinBackoff::default();
        assert_eq!(leaves(&mut absences, unstarted, true), Some((1, 60)));
        for long in [120, 240, 480, 600, 600] {
            assert_eq!(leaves(&mut absences, failed, true), Some((3, long)));
        }
        assert_eq!(absences.after(Outcome::Exited(0), Duration::ZERO, true), None);
        assert_eq!(leaves(&mut absences, failed, true), Some((3, 60)), "it has worked");
    }
}
