//! Whether no old node wants a job's lease. It does no I/O.
//!
//! A standby takes a free lease within a few renew intervals, even after a step-down. Each term has a new
//! token. So a lease that has been free for a lease duration, with one token, has no standby.

use std::time::Duration;

use simba_backend::{FencingToken, PlannedInstant};
use simba_core::Instant;

/// Who has the lease. Nobody has one that is expiring.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Holder {
    Nobody,
    ThisNode,
    Another,
}

/// One read of the lease.
#[derive(Clone, Copy, Debug)]
pub(super) struct Sighting {
    pub(super) holder: Holder,
    pub(super) token: Option<FencingToken>,
    pub(super) asked_at: Instant,
    pub(super) answered_at: Instant,
    /// Until when the store may have kept a standby from taking the lease.
    pub(super) disturbed_until: Option<Instant>,
    pub(super) wall: PlannedInstant,
}

/// What a node has seen of a lease.
#[derive(Clone, Copy, Debug)]
pub(super) struct Quiet {
    /// Its token, and since when it has been free.
    free: Option<(Option<FencingToken>, Instant)>,
    /// When an old node last seemed to attend to the job, or the store was away.
    attended_until: PlannedInstant,
    is_proved: bool,
}

impl Quiet {
    pub(super) const fn new(now: PlannedInstant) -> Self {
        Self { free: None, attended_until: now, is_proved: false }
    }

    pub(super) fn observe(&mut self, seen: Sighting, lease_duration: Duration) {
        match (seen.holder, self.free) {
            (Holder::Another, _) => *self = Self::new(seen.wall),
            (_, Some((_, since))) if seen.disturbed_until >= Some(since) => *self = Self::new(seen.wall),
            // Its own term says nothing about the other nodes.
            (Holder::ThisNode, Some((_, since))) if self.is_proved => self.free = Some((seen.token, since)),
            (Holder::ThisNode, _) => self.free = None,
            (Holder::Nobody, Some((token, since))) if token == seen.token => {
                self.is_proved = seen.asked_at.saturating_since(since) >= lease_duration;
            }
            (Holder::Nobody, _) => (self.free, self.is_proved) = (None, false),
        }

        if seen.holder == Holder::Nobody {
            self.free.get_or_insert((seen.token, seen.answered_at));
        }
    }

    /// When the next read may prove it.
    pub(super) fn due(&self, lease_duration: Duration) -> Option<Instant> {
        self.free.filter(|_| !self.is_proved).map(|(_, since)| since.saturating_add(lease_duration))
    }

    /// If no old node wants the lease, returns since when the job has waited for this one.
    pub(super) fn proved_since(&self) -> Option<PlannedInstant> {
        self.is_proved.then_some(self.attended_until)
    }
}

#[cfg(test)]
mod tests {
    use super::{Holder::*, *};

    const LEASE: Duration = Duration::from_secs(30);

    fn at(second: u64) -> Instant {
        Instant::from_nanos(second * 1_000_000_000)
    }

    /// Each read has a second, a holder, a token, and the end of an outage. Returns the second since which
    /// the job has waited.
    fn after(reads: &[(u64, Holder, u64, Option<u64>)]) -> Option<u64> {
        let mut quiet = Quiet::new(PlannedInstant::default());
        for &(second, holder, token, outage) in reads {
            let seen = Sighting {
                holder,
                token: FencingToken::new(token),
                asked_at: at(second),
                answered_at: at(second + 1),
                disturbed_until: outage.map(at),
                wall: PlannedInstant::from_millis(second * 1_000).unwrap(),
            };
            quiet.observe(seen, LEASE);
        }
        quiet.proved_since().map(|since| since.as_millis() / 1_000)
    }

    #[test]
    fn the_count_runs_from_the_first_reply_to_the_last_request() {
        assert_eq!(after(&[(5, Another, 7, None), (10, Nobody, 7, None), (40, Nobody, 7, None)]), None);
        assert_eq!(after(&[(5, Another, 7, None), (10, Nobody, 7, None), (41, Nobody, 7, None)]), Some(5));
    }

    #[test]
    fn a_term_between_two_reads_restarts_the_count() {
        assert_eq!(after(&[(10, Nobody, 7, None), (50, Nobody, 8, None)]), None);
        assert_eq!(after(&[(10, Nobody, 7, None), (50, Nobody, 8, None), (81, Nobody, 8, None)]), Some(0));
    }

    #[test]
    fn an_outage_restarts_the_count() {
        assert_eq!(after(&[(10, Nobody, 7, Some(3)), (50, Nobody, 7, Some(3))]), Some(0));
        assert_eq!(after(&[(10, Nobody, 7, None), (50, Nobody, 7, Some(45))]), None);

        let waits = [(10, Nobody, 7, Some(60)), (50, Nobody, 7, Some(60)), (90, Nobody, 7, Some(60))];
        assert_eq!(after(&waits), None);
        assert_eq!(after(&[waits.as_slice(), &[(121, Nobody, 7, Some(60))]].concat()), Some(90));
    }

    #[test]
    fn only_another_nodes_term_takes_the_proof_back() {
        let proof = [(10, Nobody, 7, None), (50, Nobody, 7, None)];
        assert_eq!(
            after(&[proof.as_slice(), &[(55, ThisNode, 8, None), (60, Nobody, 8, None)]].concat()),
            Some(0)
        );
        assert_eq!(
            after(&[proof.as_slice(), &[(55, Another, 8, None), (60, Nobody, 8, None)]].concat()),
            None
        );
        assert_eq!(after(&[(10, Nobody, 7, None), (20, ThisNode, 8, None), (50, Nobody, 8, None)]), None);
    }
}
