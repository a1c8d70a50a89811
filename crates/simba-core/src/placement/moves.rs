//! When a leader moves its lease, and when a standby stands aside.
//!
//! The driver works in rounds: it publishes [`Engine::announcement`], reads those of all nodes, and calls
//! [`Engine::handle_ranking`]. What a round decides lapses unless the next one confirms it. So a node that
//! cannot read the announcements just competes.

use alloc::{collections::BTreeSet, vec::Vec};
use core::time::Duration;

use simba_backend::{HeldRecord, LeaseName, NodeLabel, SessionId};

use super::{
    announcement::Announcement,
    ranking::{Ranking, Route},
    state::{ElectionPlacement, Move, MoveStage, Preference},
};
use crate::{
    election::{AfterHandover, ElectionId, Phase},
    engine::Engine,
    time::Instant,
};

/// A store that may be polled only this rarely bills or limits its requests, as a bucket does. There each
/// listing reads every marker, so the requests would grow with the square of the nodes.
const COSTLY_POLL: Duration = Duration::from_secs(1);

/// The result of a round.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Round {
    /// The leases for which to call [`Engine::begin_move`], as soon as their work allows it.
    pub due: Vec<LeaseName>,
    /// When the next round should begin.
    pub next_at: Instant,
}

/// The announcements as one round has read them.
struct View<'a> {
    ranking: &'a Ranking,
    own: SessionId,
    alive: BTreeSet<SessionId>,
    /// By then every node has had another round.
    lapses_at: Instant,
}

/// Commands.
impl Engine {
    /// Whether the store can bear the rounds of placement.
    #[must_use]
    pub fn supports_placement(&self) -> bool {
        self.profile.min_poll_interval < COSTLY_POLL
    }

    /// Sets or clears the preference of an election. While it is not eligible it competes, but attracts
    /// nothing.
    pub fn set_preference(
        &mut self,
        now: Instant,
        election: ElectionId,
        preference: Option<Preference>,
        is_eligible: bool,
    ) {
        let Some(index) = self.elections.find(election) else { return };
        let Some(preference) = preference else { return self.placements.remove(index) };

        let competes_from = self.cooldown_of(index).map_or(now, |until| until.max(now));
        let placed =
            self.placements.all.entry(index).or_insert(ElectionPlacement::new(preference, competes_from));
        if !placed.is_eligible {
            placed.restart_delay(now);
        }

        placed.preference = preference;
        placed.is_eligible = is_eligible;
    }

    /// The election attracts nothing until this instant, which replaces an earlier one.
    pub fn withdraw_until(&mut self, election: ElectionId, until: Instant) {
        let index = self.elections.find(election);
        if let Some(placed) = index.and_then(|index| self.placements.all.get_mut(&index)) {
            placed.withdrawn_until = until;
        }
    }

    /// Whether [`begin_move`](Self::begin_move) would step down.
    #[must_use]
    pub fn is_move_due(&self, now: Instant, election: ElectionId) -> bool {
        let index = self.elections.find(election).filter(|&index| self.leads(index));
        let outgoing = index.and_then(|index| self.placements.all.get(&index)?.outgoing.as_ref());

        matches!(outgoing, Some(Move { stage: MoveStage::Due { until }, .. }) if now < *until)
    }

    /// Steps down if a move is due, and returns the successor's node.
    pub fn begin_move(&mut self, now: Instant, election: ElectionId) -> Option<NodeLabel> {
        self.advance(now);
        let is_due = self.is_move_due(self.now, election);
        let successor = if is_due { self.step_down_for_move(election.index) } else { None };

        self.settle();
        successor
    }

    /// How long a lease may be free during a move: until the successor's normal retry, and a little more.
    #[must_use]
    pub fn move_duration(&self) -> Duration {
        let renew = self.timing.renew();
        (renew / 2).max(self.profile.min_poll_interval) + self.timing.retry_jitter() + renew / 4
    }

    fn step_down_for_move(&mut self, index: u32) -> Option<NodeLabel> {
        let cooldown = self.move_duration();
        let placed = self.placements.all.get_mut(&index)?;
        let outgoing = placed.outgoing.as_mut()?;
        outgoing.stage = MoveStage::Releasing { cooldown };

        let successor = outgoing.to.node.clone();
        placed.count_move(self.now, successor.clone(), self.timing.renew());
        self.cool_down(index, self.now, None);
        Some(successor)
    }

    fn leads(&self, index: u32) -> bool {
        matches!(self.phase(index), Some(Phase::Holding(_)))
    }

    fn cooldown_of(&self, index: u32) -> Option<Instant> {
        match self.phase(index)? {
            Phase::CoolingDown { until } => Some(*until),
            Phase::Draining(draining) => Some(draining.until),
            Phase::HandingOver(handover) => match handover.then {
                AfterHandover::CoolDown(until) => Some(until),
                AfterHandover::Remove => None,
            },
            Phase::Parked | Phase::Waiting { .. } | Phase::Attempting(_) | Phase::Holding(_) => None,
        }
    }
}

/// A round.
impl Engine {
    /// The announcement that this node must publish now; `None` without a session.
    pub fn announcement(&mut self, now: Instant) -> Option<Announcement> {
        let session = self.live()?.id;
        let former_session = self.placements.session.replace(session);

        let mut announcement = Announcement::default();
        for (&index, placed) in &mut self.placements.all {
            let Some(election) = self.elections.get(index) else { continue };
            let has_hung_work = matches!(election.phase(), Phase::Draining(_));
            if former_session != Some(session) || has_hung_work {
                placed.restart_delay(now);
            }

            announcement
                .offers
                .entry(placed.offer(now, election.gate))
                .or_default()
                .push(election.name.clone());
            if let Some(outgoing) = &placed.outgoing {
                announcement.moves.entry(outgoing.to.session).or_default().push(election.name.clone());
            }
        }
        Some(announcement)
    }

    /// Takes the announcements of all nodes, and their `owners` as the store has just listed them.
    pub fn handle_ranking(&mut self, now: Instant, ranking: &Ranking, owners: &[HeldRecord]) -> Round {
        self.advance(now);
        let renew = self.timing.renew();
        let mut round = Round { due: Vec::new(), next_at: self.now.saturating_add(renew) };

        if let Some(own) = self.live().map(|live| live.id) {
            // A crash shows half a lease duration before the failover.
            let renewing = owners.iter().filter(|owner| owner.renewed_ago <= owner.remaining);
            let alive = renewing.map(|owner| owner.session).collect();
            let view = View { ranking, own, alive, lapses_at: self.now.saturating_add(renew * 3 / 2) };

            for index in self.placements.all.keys().copied().collect::<Vec<_>>() {
                self.place(index, &view, &mut round);
            }
        }

        self.settle();
        round
    }

    fn place(&mut self, index: u32, view: &View<'_>, round: &mut Round) {
        let Some(name) = self.elections.get(index).map(|election| election.name.clone()) else { return };
        if self.leads(index) {
            self.plan_move(index, &name, view);
        } else {
            self.stand_by(index, &name, view);
        }

        let Some(placed) = self.placements.all.get(&index) else { return };
        if placed.ready_at() > self.now {
            round.next_at = round.next_at.min(placed.ready_at());
        }

        match placed.outgoing.as_ref().map(|outgoing| outgoing.stage) {
            Some(MoveStage::Planned) => round.next_at = self.now,
            Some(MoveStage::Announced { due_at }) => round.next_at = round.next_at.min(due_at),
            Some(MoveStage::Due { .. }) => round.due.push(name),
            Some(MoveStage::Releasing { .. } | MoveStage::Released { .. }) | None => {}
        }
    }

    fn plan_move(&mut self, index: u32, name: &LeaseName, view: &View<'_>) {
        let now = self.now;
        let Some(gate) = self.elections.get(index).map(|election| election.gate) else { return };
        let Some(placed) = self.placements.all.get_mut(&index) else { return };
        let earlier = placed.outgoing.take();

        let Some(to) = view.ranking.successor(name, view.own, placed.offer(now, gate)) else { return };
        if placed.backs_off(now, &to.node) || !view.alive.contains(&to.session) {
            return;
        }

        let is_published = view.ranking.routes(name).contains(&Route { from: view.own, to: to.session });
        let stage = match earlier.filter(|earlier| earlier.to == *to).map(|earlier| earlier.stage) {
            _ if !is_published => MoveStage::Planned,
            Some(MoveStage::Announced { due_at }) if now < due_at => MoveStage::Announced { due_at },
            Some(MoveStage::Announced { .. } | MoveStage::Due { .. }) => {
                MoveStage::Due { until: view.lapses_at }
            }
            Some(MoveStage::Planned | MoveStage::Releasing { .. } | MoveStage::Released { .. }) | None => {
                MoveStage::Announced { due_at: view.lapses_at }
            }
        };
        placed.outgoing = Some(Move { to: to.clone(), stage });
    }

    fn stand_by(&mut self, index: u32, name: &LeaseName, view: &View<'_>) {
        let now = self.now;
        let Some(placed) = self.placements.all.get_mut(&index) else { return };
        placed.outgoing.take_if(|outgoing| match outgoing.stage {
            MoveStage::Planned | MoveStage::Announced { .. } | MoveStage::Due { .. } => true,
            MoveStage::Releasing { .. } => false,
            MoveStage::Released { until } => now >= until,
        });

        let routes = view.ranking.routes(name);
        let is_between_others = |route: &Route| {
            route.from != view.own && view.alive.contains(&route.from) && view.alive.contains(&route.to)
        };
        let is_successor = routes.iter().any(|route| route.to == view.own);
        let stands_aside = !is_successor && routes.iter().any(is_between_others);

        let stood_aside = core::mem::replace(&mut placed.stands_aside, stands_aside);
        let cooldown_until = placed.cooldown_until;
        if stands_aside {
            self.cool_down(index, view.lapses_at, None);
        } else if stood_aside && matches!(self.phase(index), Some(Phase::CoolingDown { .. })) {
            self.contend_from(index, cooldown_until);
        }
    }
}
