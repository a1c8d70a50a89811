//! A schedule moves to a better node between two runs.
//!
//! The leader first records the move, and its successor continues from there. So a move restarts no delay,
//! and a time that passes during it is not missed.

use std::{future::pending, iter::successors};

use simba_backend::PlannedInstant;
use simba_core::schedule::Calendar;

use super::term_runner::{RunnerExit, TermRunner};
use crate::{
    election::Flow,
    placement::begin_move,
    runtime::wait::lock,
    schedule::{
        job_status::{between, later},
        record::{JobEvent, Reply},
    },
};

/// After a step-down for failed runs, a node attracts the job again after this many scheduled times. So a
/// broken host spoils less than a tenth of the runs.
const WITHDRAWN_FOR_RUNS: usize = 30;

impl TermRunner<'_> {
    /// Resolves when a move is due, unless the next run is about to start. The move then follows that run.
    pub(super) async fn move_wanted(&self) {
        self.context.runs.move_due.notified().await;
        let next_run = self.record.job().and_then(|job| {
            let next = job.open.first().or(job.next_at).or(job.plan.when.next_after(job.cursor));
            next.filter(|_| job.run.is_none())
        });

        let needed = lock(&self.shared.engine).move_duration();
        if next_run.is_none_or(|next| between(self.now(), next) < needed) {
            pending::<()>().await;
        }
    }

    /// Ends the term if a move is due.
    pub(super) async fn move_if_due(&self) -> Result<(), RunnerExit> {
        let Some(contender) = self.context.contender.get().filter(|_| self.plan.preference().is_some())
        else {
            return Ok(());
        };
        if contender.command(|engine, now, id| engine.is_move_due(now, id)) != Some(true) {
            return Ok(());
        }

        // The record reports a failure. If this term continues, its next event takes the move back.
        let sent = self.record.send(JobEvent::Move(self.tenure.describe())).await;
        let has_moved = sent.is_ok_and(|sent| sent.reply == Reply::Done) && begin_move(contender);
        if has_moved { Err(RunnerExit(Flow::Again)) } else { Ok(()) }
    }

    /// Keeps a job from returning at once to a node on which it fails.
    pub(super) fn withdraw_after(&self, has_succeeded: bool, failures: Option<u32>) {
        let Some(contender) = self.context.contender.get().filter(|_| self.plan.preference().is_some())
        else {
            return;
        };

        let when = &self.plan.when;
        let next = |time: &PlannedInstant| when.next_after(*time).or_else(|| later(*time, when.delay()?));
        let runs = match failures {
            Some(_) => WITHDRAWN_FOR_RUNS,
            None if has_succeeded => 0,
            None => return,
        };

        let until = successors(Some(self.now()), next).nth(runs).unwrap_or(PlannedInstant::MAX);
        let time = between(self.now(), until);
        contender.command(|engine, now, id| engine.withdraw_until(id, now.saturating_add(time)));
    }
}
