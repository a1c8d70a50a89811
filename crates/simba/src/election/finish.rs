//! Work that a handover lets finish.
//!
//! Most leader work is endless, so a handover ends it at once. A run of a schedule that is interrupted may
//! never run again, and a lock is held for one task. Both end by themselves, and the handover waits for that.

use std::sync::{Arc, Mutex};
use tokio::sync::Notify;

use crate::{counters::RunCounters, wait::lock};

/// What a handover waits for.
#[derive(Clone, Debug, Default)]
pub(crate) enum Finishes {
    /// Nothing: it ends the term at once.
    #[default]
    Nothing,
    /// The end of the term, of an election whose work ends by itself.
    Work,
    /// The end of the present run.
    Run(Arc<Runs>),
}

/// The runs of a schedule: at most one at a time, and none while a handover is about to end the term.
#[derive(Debug, Default)]
pub(crate) struct Runs {
    pub(crate) counters: Arc<RunCounters>,
    /// Notified while the schedule should move to another node.
    pub(crate) move_due: Notify,
    /// Whether a run may finish in a handover.
    pub(super) is_graceful: bool,
    state: Mutex<RunState>,
    changed: Notify,
}

#[derive(Debug, Default)]
struct RunState {
    is_at_work: bool,
    /// The handovers that hold runs back.
    handovers: u32,
    /// How often all handovers were called off.
    recalls: u64,
    /// The schedule is about to stop, which nobody can call off.
    is_stopping: bool,
}

/// A run in progress.
#[derive(Debug)]
pub(crate) struct RunGuard<'a>(&'a Runs);

impl Drop for RunGuard<'_> {
    fn drop(&mut self) {
        lock(&self.0.state).is_at_work = false;
        self.0.changed.notify_waiters();
    }
}

impl Runs {
    pub(crate) fn new(is_graceful: bool) -> Self {
        Self { is_graceful, ..Self::default() }
    }

    /// Begins a run, unless runs are held back.
    pub(crate) fn begin(&self) -> Option<RunGuard<'_>> {
        let mut state = lock(&self.state);
        if state.handovers > 0 || state.is_stopping {
            return None;
        }

        state.is_at_work = true;
        Some(RunGuard(self))
    }

    pub(crate) fn is_at_work(&self) -> bool {
        lock(&self.state).is_at_work
    }

    /// Waits until no run is in progress.
    pub(crate) async fn idle(&self) {
        loop {
            // Subscribe before the check, so that no change is missed.
            let changed = self.changed.notified();
            if !self.is_at_work() {
                return;
            }
            changed.await;
        }
    }

    /// From now on no run begins.
    pub(super) fn hold_back(&self) -> HeldBack<'_> {
        let mut state = lock(&self.state);
        state.handovers += 1;
        HeldBack { runs: self, recalls: state.recalls }
    }

    pub(super) fn hold_back_for_good(&self) {
        lock(&self.state).is_stopping = true;
    }

    /// Calls off all handovers that have not begun.
    pub(super) fn recall(&self) {
        {
            let mut state = lock(&self.state);
            state.handovers = 0;
            state.recalls += 1;
        }
        self.changed.notify_waiters();
    }
}

/// No run begins while this lives, unless the handover is called off.
#[derive(Debug)]
pub(super) struct HeldBack<'a> {
    runs: &'a Runs,
    recalls: u64,
}

impl HeldBack<'_> {
    /// Waits for the end of the present run. Returns `false` if the handover is called off before that.
    pub(super) async fn ended(&self) -> bool {
        loop {
            // Subscribe before the check, so that no change is missed.
            let changed = self.runs.changed.notified();
            {
                let state = lock(&self.runs.state);
                if state.recalls != self.recalls {
                    return false;
                }
                if !state.is_at_work {
                    return true;
                }
            }
            changed.await;
        }
    }
}

impl Drop for HeldBack<'_> {
    fn drop(&mut self) {
        let mut state = lock(&self.runs.state);
        if state.recalls == self.recalls {
            state.handovers -= 1;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn no_run_begins_while_a_handover_waits() {
        let runs = Runs::default();
        let run = runs.begin();
        let one = runs.hold_back();
        let other = runs.hold_back();
        drop(run);
        assert!(one.ended().await);
        drop(one);
        assert!(runs.begin().is_none(), "the other one still hands over");
        runs.recall();
        assert!(!other.ended().await);
        drop(other);
        assert!(runs.begin().is_some(), "the handover was called off");
    }
}
