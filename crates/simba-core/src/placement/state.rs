//! The engine's state for an election with a placement preference.

use alloc::collections::BTreeMap;
use core::time::Duration;

use simba_backend::{NodeLabel, SessionId};

use super::{announcement::Offer, ranking::Candidate};
use crate::{election::gate::Gate, time::Instant};

/// The least time after the first, second, .. move of a lease to one node before the next, in preemption
/// delays. A restart takes one anyway.
const BACKOFF: [u32; 4] = [1, 4, 16, 32];

/// Moves are forgotten this many preemption delays after their backoff.
const FORGOTTEN_AFTER: u32 = 10;

/// How a node takes part in the placement of one lease.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Preference {
    /// A leader that has a priority hands over to a candidate with a higher one.
    pub priority: Option<u32>,
    /// Whether leases are spread over the nodes of the same priority.
    pub balance: bool,
    /// How long the node competes before a leader hands over to it.
    pub preempt_delay: Duration,
}

impl Preference {
    /// The default preemption delay. A process that crashes at its start does not last this long.
    pub const PREEMPT_DELAY: Duration = Duration::from_secs(60);

    /// Returns the preference with these options, or `None` if they ask for no placement.
    #[must_use]
    pub fn new(priority: Option<u32>, balance: bool, preempt_delay: Option<Duration>) -> Option<Self> {
        let preempt_delay = preempt_delay.unwrap_or(Self::PREEMPT_DELAY);
        (priority.is_some() || balance).then_some(Self { priority, balance, preempt_delay })
    }
}

/// The elections with a preference, by their indices.
#[derive(Debug, Default)]
pub(crate) struct Placements {
    pub(super) all: BTreeMap<u32, ElectionPlacement>,
    /// The session of the last announcement.
    pub(super) session: Option<SessionId>,
}

#[derive(Debug)]
pub(super) struct ElectionPlacement {
    pub(super) preference: Preference,
    /// Since when it has competed without a break. During a cooldown this lies ahead.
    pub(super) competing_since: Instant,
    pub(super) is_eligible: bool,
    /// Until when it attracts nothing, because its work has failed.
    pub(super) withdrawn_until: Instant,
    /// The end of its own cooldown, which outlasts the end of standing aside.
    pub(super) cooldown_until: Instant,
    pub(super) stands_aside: bool,
    pub(super) outgoing: Option<Move>,
    backoffs: BTreeMap<NodeLabel, Backoff>,
}

#[derive(Debug)]
pub(super) struct Move {
    pub(super) to: Candidate,
    pub(super) stage: MoveStage,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum MoveStage {
    /// It is not in the store yet.
    Planned,
    /// The standbys learn of it.
    Announced { due_at: Instant },
    /// The leader may step down, while what it has read is fresh.
    Due { until: Instant },
    /// The leader has stepped down. Its cooldown begins with the release.
    Releasing { cooldown: Duration },
    /// The successor may acquire the lease.
    Released { until: Instant },
}

#[derive(Clone, Copy, Debug, Default)]
struct Backoff {
    moves: usize,
    until: Instant,
}

impl ElectionPlacement {
    pub(super) const fn new(preference: Preference, competes_from: Instant) -> Self {
        Self {
            preference,
            competing_since: competes_from,
            is_eligible: true,
            withdrawn_until: Instant::from_nanos(0),
            cooldown_until: competes_from,
            stands_aside: false,
            outgoing: None,
            backoffs: BTreeMap::new(),
        }
    }

    pub(super) fn ready_at(&self) -> Instant {
        self.competing_since.saturating_add(self.preference.preempt_delay).max(self.withdrawn_until)
    }

    pub(super) fn offer(&self, now: Instant, gate: Gate) -> Offer {
        let Preference { priority, balance, .. } = self.preference;
        let is_ready = self.is_eligible && now >= self.ready_at() && gate != Gate::Closed;
        Offer { priority, balance, is_ready, is_job: gate != Gate::None }
    }

    pub(super) fn restart_delay(&mut self, from: Instant) {
        self.competing_since = self.competing_since.max(from);
    }

    pub(super) fn backs_off(&self, now: Instant, node: &NodeLabel) -> bool {
        self.backoffs.get(node).is_some_and(|backoff| now < backoff.until)
    }

    /// If the lease has to go to this node again soon, the node has crashed, failed or never taken it.
    pub(super) fn count_move(&mut self, now: Instant, node: NodeLabel, renew: Duration) {
        // The move itself takes about three renew intervals.
        let unit = self.preference.preempt_delay.max(renew * 3);
        let memory = unit.saturating_mul(FORGOTTEN_AFTER);
        self.backoffs.retain(|_, backoff| now.saturating_since(backoff.until) < memory);

        let backoff = self.backoffs.entry(node).or_default();
        backoff.until = now.saturating_add(unit.saturating_mul(BACKOFF[backoff.moves]));
        backoff.moves = (backoff.moves + 1).min(BACKOFF.len() - 1);
    }
}

/// Events that the engine's other rules report to the placement.
impl Placements {
    /// A step-down for any other reason than a move: a drain, a failure, an operator.
    pub(crate) fn stepped_down(&mut self, index: u32, until: Instant) {
        let Some(placed) = self.all.get_mut(&index) else { return };
        placed.cooldown_until = placed.cooldown_until.max(until);
        placed.restart_delay(until);
    }

    pub(crate) fn resumed(&mut self, index: u32, now: Instant) {
        let Some(placed) = self.all.get_mut(&index) else { return };
        placed.cooldown_until = now;
        placed.competing_since = placed.competing_since.min(now);
    }

    /// A handover is complete. If it was a move, returns the end of the cooldown.
    pub(crate) fn released(&mut self, index: u32, now: Instant) -> Option<Instant> {
        let placed = self.all.get_mut(&index)?;
        let outgoing = placed.outgoing.as_mut()?;
        let MoveStage::Releasing { cooldown } = outgoing.stage else { return None };

        let until = now.saturating_add(cooldown);
        outgoing.stage = MoveStage::Released { until };
        placed.cooldown_until = placed.cooldown_until.max(until);
        Some(placed.cooldown_until)
    }

    pub(crate) fn remove(&mut self, index: u32) {
        self.all.remove(&index);
    }
}
