//! An election that competes only while its caller allows that.
//!
//! A cooldown would not do: a drain may lengthen it, and `resume` ends it. A gate is independent of both.
//! Behind a closed one, an election makes no attempt, joins no queue and attracts no move.

use crate::{
    election::{ElectionId, Phase},
    engine::Engine,
    time::Instant,
};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Gate {
    None,
    Closed,
    Open,
}

impl Engine {
    /// Opens or closes the gate of an election. Closing it gives up the term, as a step-down does.
    pub fn set_gate(&mut self, now: Instant, election: ElectionId, is_open: bool) {
        self.advance(now);
        if let Some(index) = self.elections.find(election) {
            if is_open { self.open_gate(index) } else { self.close_gate(index) }
        }
        self.settle();
    }

    fn open_gate(&mut self, index: u32) {
        let Some(election) = self.elections.get_mut(index) else { return };
        election.gate = Gate::Open;

        if matches!(election.phase(), Phase::Parked) {
            self.contend(index);
        }
    }

    pub(crate) fn close_gate(&mut self, index: u32) {
        let Some(election) = self.elections.get_mut(index) else { return };
        election.gate = Gate::Closed;

        self.cool_down(index, self.now, None);
        if matches!(self.phase(index), Some(Phase::CoolingDown { until }) if *until <= self.now) {
            self.contend(index);
        }
    }

    pub(crate) fn is_gate_closed(&self, index: u32) -> bool {
        self.elections.get(index).is_some_and(|election| election.gate == Gate::Closed)
    }
}
