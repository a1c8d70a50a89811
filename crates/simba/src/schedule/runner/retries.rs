//! The wait between two attempts of a run, in one term or across a handover. `retry.rs` in `simba-core` has
//! the rules.

use std::time::Duration;

use simba_backend::{Claim, PlannedInstant, Roughly};
use simba_core::schedule::{Agenda, Calendar, PendingRetry, Run, RunOutcome};
use simba_parse::When;

use super::{
    admission::{Purpose, Turn},
    term_runner::{RunnerExit, TermRunner},
};
use crate::schedule::{
    job_status::{between, later},
    operator::cancel,
    queue::QueueStage,
    stored::journal::OpenRun,
    takeover::settle_by_history,
};

const NEXT_RUN_FIRST: &str = "the next scheduled run comes first";
const TAKEN_BY_OPERATOR: &str = "an operator has repaired that run, or marked it as done";
const PAUSED: &str = "the job is paused";

/// Why a retry does not start.
enum NoRetry {
    /// With the reason.
    Skip(&'static str),
    /// With the note for the history.
    Cancelled(String),
}

/// Until when the retry of an attempt may start.
#[derive(Clone, Copy)]
struct Window {
    /// The time that its run stands for.
    due: PlannedInstant,
    late_deadline: Option<PlannedInstant>,
    /// The number of earlier retries.
    done: u32,
}

/// The waits of a term for its own retries.
impl TermRunner<'_> {
    /// Returns the turn of a retry that starts now, after `done` earlier ones.
    pub(super) async fn wait_for_retry(
        &self,
        entry: &mut OpenRun<'_>,
        first_attempt: &Run,
        done: u32,
        is_restart: bool,
    ) -> Result<Option<Turn<'_>>, RunnerExit> {
        let retries = self.plan.retries();
        let outcome = entry.run.outcome;
        let has_failed = matches!(outcome, RunOutcome::Failed | RunOutcome::TimedOut) && !entry.run.uncertain;
        if !has_failed || done >= retries.limit {
            return Ok(None);
        }

        // The run stays in progress, so it is interrupted or handed over if the term ends now.
        entry.run.outcome = RunOutcome::Running;
        let due = later(self.now(), retries.delay).filter(|_| !entry.run.manual);
        entry.retry = due.map(|due| (self.term.clone(), PendingRetry { due, done, after: outcome }));

        let window = self.window(&entry.run, first_attempt, done);
        let retry = tokio::select! {
            biased;
            () = self.plan.ending.cancelled() => Err(NoRetry::Skip("the job was changed or stopped on this node")),
            retry = Box::pin(self.prepare_retry(&entry.run, first_attempt, window, is_restart)) => retry?,
            note = cancel::requested(self.shared, self.journal, first_attempt) => Err(NoRetry::Cancelled(note)),
        };

        // A stop has found this run waiting, and is about to end the term.
        while !self.context.runs.end_wait_for_retry() && retry.is_ok() {
            self.sleep(self.short_wait()).await?;
        }

        entry.retry = None;
        entry.run.outcome = outcome;
        Ok(retry.map_err(|why| self.give_up_retry(&mut entry.run, why)).ok())
    }

    fn window(&self, run: &Run, first_attempt: &Run, done: u32) -> Window {
        let started = first_attempt.started.unwrap_or(run.scheduled);
        // A manual run may be for a time long ago.
        if run.manual {
            return Window { due: started, late_deadline: None, done };
        }

        let lasted = run.duration.unwrap_or_default();
        let late_deadline =
            self.options.missed.retry_deadline(&self.plan.when, run.scheduled, started, lasted);
        Window { due: run.scheduled, late_deadline, done }
    }

    fn allows_retry(&self, window: Window, after: Duration) -> bool {
        let Window { due, late_deadline, done } = window;
        later(self.now(), after).is_some_and(|start| {
            self.plan.retries().allows(&self.plan.when, due, done, start) || Some(start) < late_deadline
        })
    }

    fn give_up_retry(&self, run: &mut Run, why: NoRetry) {
        let note = match why {
            NoRetry::Skip(why) => format!("not retried, because {why}"),
            NoRetry::Cancelled(note) => {
                run.outcome = RunOutcome::Cancelled;
                note
            }
        };
        self.add_note(run, note);
    }

    /// Waits for the delay and the turn of a retry.
    async fn prepare_retry(
        &self,
        run: &Run,
        first_attempt: &Run,
        window: Window,
        is_restart: bool,
    ) -> Result<Result<Turn<'_>, NoRetry>, RunnerExit> {
        let delay = self.plan.retries().delay;
        if !self.allows_retry(window, delay) {
            return Ok(Err(NoRetry::Skip(NEXT_RUN_FIRST)));
        }

        self.announce_retry(run, window, delay);
        self.record(run.clone());
        self.plan.member.set(QueueStage::AwaitsRetry, window.due);
        self.context.runs.await_retry(self.shared.clock.now().saturating_add(delay), run.manual);
        self.sleep(delay).await?;

        self.turn_of_retry(run, first_attempt, window, is_restart).await
    }

    fn announce_retry(&self, run: &Run, window: Window, delay: Duration) {
        let what =
            format!("retry {} of {} in {}", window.done + 1, self.plan.retries().limit, Roughly(delay));
        self.notice(Some(run.scheduled), &what);
    }

    /// Waits for the turn of a retry whose delay has passed, and checks that it is still wanted.
    async fn turn_of_retry(
        &self,
        run: &Run,
        first_attempt: &Run,
        window: Window,
        is_restart: bool,
    ) -> Result<Result<Turn<'_>, NoRetry>, RunnerExit> {
        let next_run = self.plan.when.next_after(window.due).max(window.late_deadline);
        let until_next_run = next_run.map(|next| between(self.now(), next)).unwrap_or_default();
        let turn = tokio::select! {
            biased;
            turn = self.wait_for_turn(window.due, Purpose::Retry { is_manual: run.manual }) => turn?,
            slept = self.sleep(until_next_run), if next_run.is_some() => {
                return slept.map(|()| Err(NoRetry::Skip(NEXT_RUN_FIRST)));
            }
        };

        // Short attempts and delays end before their first poll.
        if let Some(note) = self.cancellation(first_attempt).await? {
            return Ok(Err(NoRetry::Cancelled(note)));
        }
        if is_restart && self.has_succeeded_meanwhile(run.scheduled).await? {
            return Ok(Err(NoRetry::Skip("that run has succeeded already")));
        }
        let is_paused = self.active_pause().await?.is_some() && !run.manual;
        if self.is_needless_repair(run).await? {
            return Ok(Err(NoRetry::Skip("that run has succeeded meanwhile")));
        }
        self.wait_for_overdue_renewal().await?;

        Ok(match turn {
            _ if is_paused => Err(NoRetry::Skip(PAUSED)),
            _ if !self.allows_retry(window, Duration::ZERO) => Err(NoRetry::Skip(NEXT_RUN_FIRST)),
            turn => turn.ok_or(NoRetry::Skip("a pause cancelled the wait for its turn")),
        })
    }
}

/// The retry that an earlier term has handed over. Nothing is claimed during its wait, so the retry stays
/// pending if this term ends too.
impl TermRunner<'_> {
    /// Continues the run of the `failed` attempt, or records why not. A fixed delay has no `agenda`.
    pub(super) async fn continue_retries(
        &self,
        mut agenda: Option<&mut Agenda<When>>,
        failed: &Run,
    ) -> Result<(), RunnerExit> {
        let Some(pending) = failed.pending_retry else { return Ok(()) };
        let planned = failed.scheduled;

        let turn = self.wait_for_inherited_retry(failed, pending).await?;
        if let Some(agenda) = agenda.as_deref_mut() {
            // The wait has served repairs.
            settle_by_history(agenda.account_mut(), &self.journal.history(), self.now());
        }
        let mut admission = match turn {
            Ok(turn) => self.admit(turn, Some(planned)).await?,
            Err(why) => return self.discard_retry(failed, why).await,
        };
        admission.retry = pending.done + 1;

        let Some(agenda) = agenda else {
            let run = self.run(admission, self.new_run(planned)).await?;
            return self.step_down_after(&run);
        };

        let is_granted = self.claim_unless_paused(agenda, planned, Some(pending.due)).await?;
        if is_granted {
            // The times that pass during the retry are missed, and do not wait for a later leader.
            self.next_run.set(agenda.first_owed());
            return self.run_claimed(agenda, planned, admission).await;
        }

        drop(admission);
        let is_paused = agenda.is_paused() || agenda.account().is_paused_at(pending.due);
        self.discard_retry(failed, NoRetry::Skip(if is_paused { PAUSED } else { TAKEN_BY_OPERATOR })).await
    }

    /// Whether `at_least_once` restarts the run instead, because its retry can no longer start. The stop has
    /// cost the run that retry, and may even have caused its failure.
    pub(super) fn restarts_instead_of_retry(&self, failed: &Run) -> bool {
        let is_lost = |pending| self.delay_of_inherited_retry(failed, pending).is_err();
        self.options.at_least_once && failed.pending_retry.is_some_and(is_lost)
    }

    fn delay_of_inherited_retry(&self, failed: &Run, pending: PendingRetry) -> Result<Duration, NoRetry> {
        let retries = self.plan.retries();
        // The last leader's clock may have been ahead.
        let rest = between(self.now(), pending.due).min(retries.delay);
        let delay = rest.max(self.options.initial_delay.unwrap_or_default());

        if pending.done >= retries.limit {
            Err(NoRetry::Skip("this node allows the job no further retry"))
        } else if self.allows_retry(self.window(failed, failed, pending.done), delay) {
            Ok(delay)
        } else {
            Err(NoRetry::Skip(NEXT_RUN_FIRST))
        }
    }

    async fn wait_for_inherited_retry(
        &self,
        failed: &Run,
        pending: PendingRetry,
    ) -> Result<Result<Turn<'_>, NoRetry>, RunnerExit> {
        let window = self.window(failed, failed, pending.done);
        let delay = match self.delay_of_inherited_retry(failed, pending) {
            Ok(delay) => delay,
            Err(why) => return Ok(Err(why)),
        };
        self.announce_retry(failed, window, delay);

        // A request to cancel names the attempt of the earlier term, as it does for a restart.
        let retry = self.new_run(failed.scheduled);
        let due = self.shared.clock.now().saturating_add(delay);
        loop {
            let history = self.retried(|| self.journal.reload()).await?;
            if history.handed_over_run().is_none() {
                return Ok(Err(NoRetry::Skip(TAKEN_BY_OPERATOR)));
            }

            self.plan.member.set(QueueStage::AwaitsRetry, window.due);
            let left = due.saturating_since(self.shared.clock.now());
            if left.is_zero() {
                return self.turn_of_retry(failed, &retry, window, false).await;
            }

            if let Some(note) = self.cancellation(&retry).await? {
                return Ok(Err(NoRetry::Cancelled(note)));
            }
            // Without the agenda, a manual run leaves the claim as it is.
            self.wait_or_serve(None, left.min(cancel::poll_interval(self.shared)), None).await?;
        }
    }

    /// Ends the run with the result of its last attempt.
    async fn discard_retry(&self, failed: &Run, why: NoRetry) -> Result<(), RunnerExit> {
        self.plan.member.step_aside();
        let mut run = failed.without_pending_retry();
        self.give_up_retry(&mut run, why);
        self.record(run.clone());
        if !self.journal.history().successes().any(|time| time == run.scheduled) {
            self.report(&run);
        }

        if self.plan.when.delay().is_some() {
            return Ok(());
        }

        // Only the history says that the finished claim stands for a failure. The journal reports an error.
        drop(self.journal.saved().await);
        self.finish_claim(&mut Claim { planned: run.scheduled, token: run.token, finished: false }).await
    }
}
