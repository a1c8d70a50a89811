//! The work of a job. It takes a random time, may fail, and records what it did.

use std::{future::pending, sync::Arc};

use simba::{
    Interrupt,
    schedule::{StopReason, Tick},
};
use tokio::time::sleep;

use super::Place;
use crate::{
    jobs::{
        definition::Definition,
        evidence::{Attempt, Cause, Outcome},
    },
    site::ms,
};

/// Records the end of an attempt, also if Simba drops the work.
struct Running<'a> {
    place: &'a Place,
    tick: &'a Tick,
    job: usize,
    attempt: usize,
    outcome: Outcome,
}

impl Drop for Running<'_> {
    fn drop(&mut self) {
        let Place { scene, node, .. } = self.place;
        let is_valid = self.tick.term().is_valid();
        let is_timed_out =
            self.tick.stop_reason() == Some(StopReason::TimedOut) && is_valid && !self.place.is_dead();

        let mut evidence = scene.evidence();
        // The world is over.
        if evidence.end != 0 {
            return;
        }

        // Work dies with its process, even if the simulation drops it later. Frozen work does nothing more
        // if it wakes up without its term.
        let node = &evidence.nodes[*node];
        let end = match node.freezes.last() {
            _ if node.has_crashed => node.life.end,
            Some(freeze) if !is_valid && freeze.end >= scene.now() => freeze.start,
            _ => scene.now(),
        };

        let attempt = &mut evidence.jobs[self.job].attempts[self.attempt];
        attempt.end = end.max(attempt.start);
        attempt.outcome = if is_timed_out { Outcome::TimedOut } else { self.outcome };
        scene.note("end of a run", format_args!("job-{} {attempt:?}", self.job));
    }
}

impl Place {
    pub(super) async fn work(
        self,
        index: usize,
        load: usize,
        job: Arc<Definition>,
        tick: Tick,
    ) -> Result<(), &'static str> {
        if self.is_dead() {
            return Err("crashed");
        }
        if tick.term().is_valid() && tick.term().remaining() <= self.stop_margin() {
            self.scene.site.state().violate(format!("admission: {} starts only to be stopped", job.name));
        }

        let mut running = self.record_start(index, load, &tick);
        let (duration, fails) = self.draw_run(&job, &tick);
        let stopped = async {
            tick.term().revoked().await;
            if job.interrupt == Interrupt::Graceful && !self.is_dead() {
                pending::<()>().await;
            }
        };
        tokio::select! {
            biased;
            () = stopped => return Err("lost its lease"),
            _ = tick.stopped() => return Err("was stopped"),
            () = sleep(ms(duration)) => {}
        }

        running.outcome = match fails {
            _ if self.is_dead() => Outcome::Stopped,
            false => Outcome::Succeeded,
            true if tick.term().is_valid() => Outcome::Failed,
            true => Outcome::Stopped,
        };
        if fails { Err("failed") } else { Ok(()) }
    }

    /// Returns the duration of an attempt, and whether it fails.
    fn draw_run(&self, job: &Definition, tick: &Tick) -> (u64, bool) {
        if self.scene.now() >= self.scene.evidence().calm_from {
            return (100, false);
        }

        let rng = &mut self.scene.site.state().rng;
        let longest =
            if rng.chance(if tick.is_by_hand() { 400 } else { 30 }) { 120_000 } else { job.duration };
        (rng.between(1, longest), rng.chance(job.failure_rate))
    }

    fn record_start<'a>(&'a self, job: usize, load: usize, tick: &'a Tick) -> Running<'a> {
        let scheduled = tick.planned_millis();
        let evidence = &mut self.scene.evidence().jobs[job];
        let cause = match tick.is_by_hand() {
            false => Cause::Schedule,
            true if evidence.triggers.iter().any(|trigger| trigger.time == Some(scheduled)) => {
                Cause::Backfill
            }
            true => Cause::Trigger,
        };

        let event = if tick.retry() > 0 { "retry" } else { "run" };
        self.scene.note(event, format_args!("job-{job} {cause:?} {scheduled} on n{}", self.node));
        evidence.attempts.push(Attempt {
            scheduled,
            cause,
            node: self.node,
            token: tick.token().get(),
            retry: tick.retry(),
            start: self.scene.now(),
            end: u64::MAX,
            outcome: Outcome::Stopped,
            load,
        });
        Running { place: self, tick, job, attempt: evidence.attempts.len() - 1, outcome: Outcome::Stopped }
    }
}
