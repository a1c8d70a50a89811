//! A hot key: the next election of a name starts while the release of the last one is in flight.
//!
//! # The problem
//! The tasks of a client take turns with one lock. If each acquire waits for the reply to the release before
//! it, a turn takes two round trips.
//!
//! # Wrong answers
//! * *Pass the lease on inside the client.* Two turns would share a token, and other nodes would get none.
//! * *Rely on the order of the connection.* A reconnect, a spare connection or a repeated request breaks it.
//!
//! # The idea
//! An election that only awaits the reply to its release **vacates** its name. Its successor is an ordinary
//! candidate. If its acquire overtakes the release, the store returns the old token, which the
//! [floor](crate::election::floor) refuses. The successor then tries again when the release is over.
//!
//! # Other nodes
//! The release reserves the lease for the first waiter in the store's queue, so the successor is refused, and
//! joins the end. But a node that polls has no place, and would never find the lease free. So after a
//! [`Streak`] one acquire waits for the reply, which leaves the lease free for a round trip.

use simba_backend::LeaseName;

use crate::{
    election::{After, ElectionId, Phase, Stage},
    engine::Engine,
    time::Instant,
};

/// The mean length of a streak. The pause after it costs about 7% of the throughput. It is a time and not a
/// number of turns, because long turns gain little, and leave a polling node few chances anyway.
const STREAK_ROUND_TRIPS: u32 = 12;

/// The turns of a lock between which it has not been free. The driver keeps one for each lock in use, and
/// replaces it when an election ends without having [vacated](Engine::vacate) its name.
#[derive(Clone, Copy, Debug, Default)]
pub struct Streak {
    ends_at: Option<Instant>,
}

impl Engine {
    /// Frees the name of a stopped election for the next [`start`](Self::start), before its stop is complete.
    /// Call it when the release has been sent. Returns `false` if the next election must wait for the stop.
    pub fn vacate(&mut self, now: Instant, election: ElectionId, streak: &mut Streak) -> bool {
        let Some(index) = self.elections.find(election) else { return false };
        if !self.profile.acquires_behind_releases || !self.only_awaits_release(index) {
            return false;
        }

        // It is random, so that a node which polls at a fixed interval cannot miss every pause.
        let mean = self.flow.latency.baseline().saturating_mul(STREAK_ROUND_TRIPS);
        let ends_at =
            *streak.ends_at.get_or_insert_with(|| now.saturating_add(mean / 2 + self.rng.below(mean)));
        if now > ends_at {
            return false;
        }

        self.elections.vacate(index);
        true
    }

    fn only_awaits_release(&self, index: u32) -> bool {
        let Some(election) = self.elections.get(index) else { return false };
        let Phase::HandingOver(handover) = election.phase() else { return false };

        matches!(handover.stage, Stage::Releasing(_)) && handover.then == After::Remove && !election.running
    }

    /// The release of a vacated name is over. A successor whose attempt has overtaken it tries again now.
    pub(crate) fn wake_successor(&mut self, name: &LeaseName) {
        let Some(index) = self.elections.by_name(name) else { return };

        if matches!(self.elections.get(index).map(|e| e.phase()), Some(Phase::Waiting { .. })) {
            self.contend(index);
        }
    }
}
