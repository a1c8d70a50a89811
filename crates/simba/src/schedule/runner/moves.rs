//! A schedule moves to a better node between two runs.
//!
//! The leader first records when the next run is due, and its successor continues from there. So a move
//! restarts no delay, and a time that passes during it is not missed.

use std::{future::pending, iter::successors, time::Duration};

use simba_backend::PlannedInstant;
use simba_core::schedule::{Calendar, Moved, RunEnd};

use super::{
    attempts::EndedRun,
    term_runner::{RunnerExit, TermRunner},
};
use crate::{
    election::Flow,
    placement::begin_move,
    runtime::wait::lock,
    schedule::{
        job_status::{between, later},
        stored::journal::Change,
    },
};

/// After a step-down for failed runs, a node attracts the job again after this many scheduled times. So a
/// broken host spoils less than a tenth of the runs.
const WITHDRAWN_FOR_RUNS: usize = 30;

impl TermRunner<'_> {
    /// Resolves when a move is due, unless the next run is about to start. The move then follows that run.
    pub(super) async fn move_wanted(&self, next_run: Option<PlannedInstant>) {
        let Some(next_run) = next_run else { return pending().await };
        self.context.runs.move_due.notified().await;

        let needed = lock(&self.shared.engine).move_duration();
        if between(self.now(), next_run) < needed {
            pending::<()>().await;
        }
    }

    /// Ends the term if a move is due.
    pub(super) async fn move_if_due(&self, next_run: Option<PlannedInstant>) -> Result<(), RunnerExit> {
        let Some(next_run) = next_run.filter(|_| self.plan.preference().is_some()) else { return Ok(()) };
        let Some(contender) = self.context.contender.get() else { return Ok(()) };
        if contender.command(|engine, now, id| engine.is_move_due(now, id)) != Some(true) {
            return Ok(());
        }

        let token = self.term.token();
        let moved = Moved::new(self.now(), next_run);
        self.journal.change(Change::Moves(token, Some(moved)));

        // The journal reports a failure.
        drop(self.journal.saved().await);
        let has_moved = self.journal.stored_history().moved() == Some(moved) && begin_move(contender);
        if has_moved {
            return Err(RunnerExit(Flow::Again));
        }

        // This term continues in the place of its successor.
        self.journal.change(Change::Moves(token, None));
        Ok(())
    }

    /// Like [`sleep_and_serve`](Self::sleep_and_serve), between two runs with a fixed delay.
    pub(super) async fn idle_for(&self, time: Duration) -> Result<(), RunnerExit> {
        let until = self.shared.clock.now().saturating_add(time);
        self.next_run.set(later(self.now(), time));
        self.move_if_due(self.next_run.get()).await?;

        loop {
            self.plan.member.step_aside();
            let left = until.saturating_since(self.shared.clock.now());
            self.wait_or_serve(None, left, later(self.now(), left)).await?;

            if self.shared.clock.now() >= until {
                return Ok(());
            }
        }
    }

    /// Keeps a job from returning at once to a node on which it fails.
    pub(super) fn withdraw_after(&self, run: &EndedRun<'_>) {
        let Some(contender) = self.context.contender.get().filter(|_| self.plan.preference().is_some())
        else {
            return;
        };

        let when = &self.plan.when;
        let next = |time: &PlannedInstant| when.next_after(*time).or_else(|| later(*time, when.delay()?));
        let runs = match run.failures {
            Some(_) => WITHDRAWN_FOR_RUNS,
            None if run.end == RunEnd::Succeeded => 0,
            None => return,
        };

        let until = successors(Some(self.now()), next).nth(runs).unwrap_or(PlannedInstant::MAX);
        let time = between(self.now(), until);
        contender.command(|engine, now, id| engine.withdraw_until(id, now.saturating_add(time)));
    }
}
