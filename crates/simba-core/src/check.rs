//! Invariants of the whole engine. Debug builds and the simulator check them after each input.

use alloc::{format, string::String};

use crate::{
    election::{HandoverStage, Phase},
    engine::Engine,
    session::state::Session,
};

impl Engine {
    /// Checks the engine's own invariants.
    ///
    /// # Errors
    /// Describes the first broken invariant. Any error is a fault of this crate.
    pub fn check(&self) -> Result<(), String> {
        self.elections.check()?;

        for index in self.elections.in_any_order() {
            let Some(election) = self.elections.get(index) else { continue };
            let name = &election.name;
            let phase = election.phase();

            let needs_session = match phase {
                Phase::Waiting { .. } | Phase::Attempting(_) | Phase::Holding(_) | Phase::HandingOver(_) => {
                    true
                }
                Phase::Parked | Phase::Draining(_) | Phase::CoolingDown { .. } => false,
            };
            if needs_session && !matches!(self.session, Session::Live(_)) {
                return Err(format!("{name} is {phase:?} without a session"));
            }
            if matches!(phase, Phase::Parked)
                && matches!(self.session, Session::Live(_))
                && !self.is_gate_closed(index)
            {
                return Err(format!("{name} is parked although there is a session"));
            }

            match phase {
                Phase::HandingOver(handover) => match handover.stage {
                    HandoverStage::Working { .. } if !election.running => {
                        return Err(format!("{name} waits for work that is not running"));
                    }
                    HandoverStage::Queued if !self.queued.iter().any(|q| q.index == Some(index)) => {
                        return Err(format!("{name} waits for a release that is not queued"));
                    }
                    HandoverStage::Releasing(call) if self.calls.get(call).is_none_or(|p| p.abandoned) => {
                        return Err(format!("{name} waits for a release that is not in flight"));
                    }
                    HandoverStage::Working { .. } | HandoverStage::Queued | HandoverStage::Releasing(_) => {}
                },
                Phase::Attempting(attempt) if self.calls.get(attempt.call).is_none_or(|p| p.abandoned) => {
                    return Err(format!("{name} waits for an attempt that is not in flight"));
                }
                Phase::Draining(_) if !election.running => {
                    return Err(format!("{name} drains without work"));
                }
                Phase::Attempting(_) | Phase::Parked | Phase::Waiting { .. } | Phase::Holding(_) => {}
                Phase::Draining(_) | Phase::CoolingDown { .. } => {}
            }
        }

        Ok(())
    }
}
