//! One run: its attempts, their entries in the history, and the report of its outcome.

use std::time::Duration;

use simba_backend::{PlannedInstant, Roughly};
use simba_core::schedule::{Run, RunEnd, RunOutcome};

use super::{EndedRun, Lead, Over};
use crate::{
    counters::{Outcome, Timer},
    driver::Event,
    job_status::later,
    schedule::{
        journal::{Change, OpenRun},
        tick::Tick,
    },
    wait::lock,
};

impl Lead<'_> {
    /// Records that a run starts now.
    pub(super) fn start(&self, planned: PlannedInstant, by_hand: bool) -> OpenRun<'_> {
        let mut run = Run::new(planned, self.term.token(), RunOutcome::Running);
        (run.started, run.node, run.manual) = (Some(self.now()), Some(self.shared.node.clone()), by_hand);
        self.plan.journal.start(run)
    }

    /// Runs the work until it succeeds, or no retry may follow.
    pub(super) async fn run<'a>(&'a self, mut entry: OpenRun<'a>, missed: u32) -> Result<EndedRun, Over> {
        let timer = Timer::begin(&self.plan.runs.counters.times, &self.shared.clock, self.shared.clock.now());
        let mut next = entry.run.clone();
        let mut retry = 0;
        let end = loop {
            let end = self.attempt(&mut entry, missed, retry).await;
            if !self.wait_for_retry(&mut entry.run, retry).await? {
                break end;
            }
            retry += 1;
            // The history tells the attempts of a term apart by their starts.
            let earliest = next.started.and_then(|started| later(started, Duration::from_millis(1)));
            (next.started, next.attempt) = (earliest.max(Some(self.now())), retry.saturating_add(1));
            entry.run.retried = true;
            // The new entry opens before the old one closes, so that a crash always leaves a run in progress.
            entry = self.plan.journal.start(next.clone());
        };
        let run = entry.run.clone();
        drop(entry);
        if run.outcome == RunOutcome::Interrupted {
            timer.end(Outcome::Interrupted);
            return Ok(EndedRun { is_over: false, end, failures: None });
        }
        timer.end(if run.has_failed() { Outcome::Failed } else { Outcome::Succeeded });
        self.report(&run);
        let failures = lock(&self.plan.failure_streak).ran(run.token, run.has_failed());
        Ok(EndedRun { is_over: true, end, failures })
    }

    async fn attempt(&self, entry: &mut OpenRun<'_>, missed: u32, retry: u32) -> RunEnd {
        let (name, token, planned) = (self.term.name().clone(), self.term.token(), entry.run.scheduled);
        self.publish(Event::RunStarted { name: name.clone(), token, planned, missed });
        let mut tick = Tick::new(self.term.clone(), planned, missed, entry.run.manual);
        tick.retry = retry;
        let outcome = self.options.progress.run(self.term, self.plan.work.run(tick.clone())).await;
        let is_over = outcome.is_ok() || self.term.is_valid();
        tick.describe(&mut entry.run, &outcome, is_over);
        entry.stop_clock();
        let end = tick.end(outcome.is_err());
        let error = outcome.err().map(|why| if is_over { why } else { format!("interrupted: {why}") }.into());
        self.publish(Event::RunFinished { name, token, planned, error });
        end
    }

    /// Returns whether a retry starts now, after `done` earlier ones.
    async fn wait_for_retry(&self, run: &mut Run, done: u32) -> Result<bool, Over> {
        let (retries, planned) = (self.options.retries, run.scheduled);
        if !matches!(run.outcome, RunOutcome::Failed | RunOutcome::TimedOut) || done == retries.limit {
            return Ok(false);
        }
        let allows = |start| retries.allows(&self.plan.when, planned, done, start);
        let mut why = "the next scheduled run comes first";
        if later(self.now(), retries.delay).is_some_and(allows) {
            self.notice(
                Some(planned),
                &format!("retry {} of {} in {}", done + 1, retries.limit, Roughly(retries.delay)),
            );
            // The run stays in progress, so it counts as interrupted if the term ends now.
            let outcome = std::mem::replace(&mut run.outcome, RunOutcome::Running);
            self.record(run.clone());
            self.sleep(retries.delay).await?;
            let is_paused = self.active_pause().await?.is_some() && !run.manual;
            self.renewed().await?;
            run.outcome = outcome;
            if is_paused {
                why = "the job is paused";
            } else if allows(self.now()) {
                return Ok(true);
            }
        }
        self.notice(Some(planned), &format!("not retried, because {why}"));
        Ok(false)
    }

    pub(super) fn record(&self, run: Run) {
        self.plan.journal.change(Change::Run(run));
    }

    pub(super) fn record_missed(&self, first: Option<PlannedInstant>, count: u32) {
        if let Some(first) = first.filter(|_| count > 0) {
            self.record_skipped(RunOutcome::Missed, first, count, None);
        }
    }

    /// Records and reports scheduled times that did not run, unless this leader or an earlier one has done
    /// that.
    pub(super) fn record_skipped(
        &self,
        outcome: RunOutcome,
        first: PlannedInstant,
        count: u32,
        reason: Option<String>,
    ) {
        let runs = self.plan.journal.history().runs;
        let known = runs.iter().find(|run| (run.outcome, run.scheduled) == (outcome, first));
        if known.is_some_and(|known| known.missed >= count) {
            return;
        }
        let mut run = Run::new(first, self.term.token(), outcome);
        (run.missed, run.error) = (count, reason);
        if outcome == RunOutcome::Missed {
            self.report(&run);
        } else if known.is_none() {
            self.notice(Some(first), "skipped by a pause, as are all later runs until the pause ends");
        }
        self.record(run);
    }

    /// Passes a final outcome to the user's callback.
    pub(super) fn report(&self, run: &Run) {
        let Some(callback) = &self.options.on_outcome else { return };
        let mut run = run.clone();
        // Only the history knows the attempts of earlier terms.
        run.attempt = run.attempt.max(self.plan.journal.history().attempts(run.scheduled));
        if let Err(error) = callback.call(&run) {
            self.publish(Event::ListenerPanicked { name: self.term.name().clone(), error: error.into() });
        }
    }
}
