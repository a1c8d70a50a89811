//! The beginning of a term: it reads the records, and carries out the [takeover](crate::schedule::takeover).

use std::time::Duration;

use simba_backend::{Claim, PlannedInstant};
use simba_core::{
    FailureStreak,
    schedule::{Agenda, Calendar, History, LastRun, RecordedPlan, Run, RunOutcome, Step},
};
use simba_parse::When;

use super::term_runner::{RunnerExit, TermRunner};
use crate::{
    driver::Event,
    runtime::wait::lock,
    schedule::{
        alerts::are_lost_days,
        job_status::later,
        last_claim::last_claim,
        plan::restarts,
        queue::QueueStage,
        takeover::{PauseRead, Predecessor, Start, Takeover},
        throttle::{self, Turn},
    },
};

/// What a term makes of the records.
struct Inherited {
    agenda: Agenda<When>,
    initial_delay: Option<Duration>,
    retry: Option<Run>,
    pause: PauseRead,
    /// Whether the ledger has no claim yet.
    is_new: bool,
}

impl TermRunner<'_> {
    /// Reports what did not run. Returns this term's agenda, its initial delay, and the attempt that it must
    /// retry.
    pub(super) async fn take_over(
        &self,
    ) -> Result<(Agenda<When>, Option<Duration>, Option<Run>), RunnerExit> {
        // Boxed, so that the new schedules that wait for their turn take little memory.
        let Inherited { mut agenda, initial_delay, retry, pause, is_new } = Box::pin(self.inherit()).await?;

        // A schedule begins with its first term, so neither slow reads nor the initial delay cost it a run.
        let first_step = is_new.then(|| agenda.step(self.began_at.min(self.now())));
        if let Some(Step::Begin(mark)) = first_step {
            let _turn = self.wait_to_begin(mark).await?;
            Box::pin(self.begin(&mut agenda, mark)).await?;
        }

        self.apply_pause(&mut agenda, pause);
        Ok((agenda, initial_delay, retry))
    }

    async fn inherit(&self) -> Result<Inherited, RunnerExit> {
        // The term may end during these reads.
        if !self.is_replacement() {
            self.next_run.set(self.plan.when.next_after(self.began_at));
        }

        // `mark_done` writes the history, and then the pause. So this order misses neither.
        let ledger = self.restore_ledger().await?;
        let pause = self.read_pause().await?;
        let mut history = self.read_history(ledger).await?;

        let mut last = last_claim(ledger, &history, self.now());
        if let Some(claim) = last
            && last != ledger
        {
            // The store has lost that term too, and has granted its token again. Only a later term restarts
            // or reports its run.
            if claim.token == self.term.token() && !self.is_replacement() {
                self.still_leads()?;
                return Err(self.raise_token(claim));
            }

            let what = "the store has lost writes: the job's ledger lacks this run; restoring its claim from the history; \
                        check the store's persistence with `simba doctor`";
            self.notice(Some(claim.planned), what);
        }

        // A retired schedule returns as a new one, without a run to restart.
        if let Some(last) = last.as_mut().filter(|last| Some(last.token) <= history.retired) {
            self.finish_claim(last).await?;
        }

        let claimed = last
            .and_then(|last| Some(Run::of_claim(LastRun::read(last, Some(&self.plan.when))?, last.token)));
        history.settle(claimed.clone(), |term| term == self.term.token());
        let handed_over = history.handed_over_run().cloned();
        if history.unclaimed_retry(last).is_none_or(|failed| self.restarts_instead_of_retry(failed)) {
            self.interrupt_retry(&mut history);
            if let Some(last) = last.as_mut().filter(|last| !last.finished && self.options.at_least_once) {
                self.finish_if_cancelled(last, &mut history).await?;
            }
        }

        self.still_leads()?;
        let Start { agenda, installed, gave_up, inherited, initial_delay, retry, mut skipped, notices } =
            self.takeover(&history).by_calendar(last, &pause);
        if let Some(planned) = last.filter(|_| retry.is_none()).and_then(|last| agenda.cut_off(last)) {
            self.publish(Event::RunCutOff { name: self.term.name().clone(), planned });
        }
        self.report_interrupted(&history, handed_over.as_ref(), |run| {
            !run.manual && agenda.restarts(run.scheduled)
        });

        // The plan replaces the record of the last handover, so this term must pass that run on from now.
        self.next_run.set(agenda.first_owed().or(self.plan.when.next_after(self.now())));
        let mut plan = self.recorded_plan(installed);
        plan.gave_up = gave_up;
        plan.inherited = inherited;
        if last.is_some_and(|last| last.planned > self.now()) {
            plan.held_up_since = history.held_up_since();
        }

        skipped.retain(|run| run.outcome != RunOutcome::Missed || !history.covers_skipped(run));
        for run in &mut skipped {
            run.lost_days = are_lost_days(run, &self.plan.when, self.options, self.began_at);
        }
        self.journal.lead(self.term, plan, claimed, &skipped);

        notices.iter().for_each(|(time, what)| self.notice(Some(*time), what));
        for run in &skipped {
            if run.outcome == RunOutcome::Missed && !history.was_blocked(run) {
                self.report_missed(run);
            }
        }

        Ok(Inherited { agenda, initial_delay, retry, pause, is_new: last.is_none() })
    }

    /// Waits for the [throttle], but only until the first scheduled time after `mark`.
    async fn wait_to_begin(&self, mark: PlannedInstant) -> Result<Option<Turn>, RunnerExit> {
        let first = self.plan.when.next_after(mark).unwrap_or(PlannedInstant::MAX);
        let due = async {
            // A new schedule has missed nothing, so the runs of others need not wait for it.
            self.plan.member.set(QueueStage::Idle, first);
            while self.now() < first {
                self.sleep(self.time_until(first)).await?;
            }
            Ok(None)
        };

        tokio::select! {
            biased;
            turn = throttle::turn(self.shared) => Ok(Some(turn)),
            due = due => due,
        }
    }

    /// An operator may have cancelled the run of a leader that was dead already.
    async fn finish_if_cancelled(&self, last: &mut Claim, history: &mut History) -> Result<(), RunnerExit> {
        let is_claimed = |run: &&Run| run.scheduled == last.planned && run.is_scheduled_attempt();
        let Some(mut run) = history.runs.iter().find(is_claimed).cloned() else { return Ok(()) };
        let Some(note) = self.cancellation(&self.new_run(last.planned)).await? else { return Ok(()) };

        self.finish_claim(last).await?;
        if run.outcome == RunOutcome::Interrupted {
            run.outcome = RunOutcome::Cancelled;
            run.note = Some(note);
            history.record(run.clone());
            self.record(run.clone());
            self.report(&run);
        }
        Ok(())
    }

    /// Takes over a schedule with a fixed delay, which has no ledger. Returns the time until its first run,
    /// and the attempt that it must retry instead.
    pub(super) async fn take_over_delay(
        &self,
        delay: Duration,
    ) -> Result<(Duration, Option<Run>), RunnerExit> {
        let mut history = self.read_history(None).await?;

        // Only the history says that a run has started or finished, and a handover may overtake that write.
        let seems_running = history.runs.iter().any(Run::is_in_progress);
        let seems_due =
            self.options.initial_delay.is_none() && self.takeover(&history).first_delay(delay).is_zero();
        if seems_due || (seems_running && self.has_listener()) {
            self.sleep(self.short_wait() * 2).await?;
            history = self.read_history(None).await?;
        }

        self.still_leads()?;
        history.settle(None, |term| term == self.term.token());
        let handed_over = history.handed_over_run().cloned();
        let retry = self.takeover(&history).retry_by_delay();
        if retry.is_none() {
            self.interrupt_retry(&mut history);
        }

        let takeover = self.takeover(&history);
        self.report_interrupted(&history, handed_over.as_ref(), |_| false);

        let continued = takeover.continued_wait();
        let wait = continued.unwrap_or(takeover.first_delay(delay));
        let mut plan = self.recorded_plan(takeover.switched_off_until());
        plan.gave_up = takeover.given_up_by_delay();
        plan.first_run = later(self.now(), wait);
        self.journal.lead(self.term, plan, None, &[]);
        Ok((continued.unwrap_or_else(|| self.with_jitter(wait)), retry))
    }

    /// Records a run as interrupted whose pending retry this term cannot claim.
    fn interrupt_retry(&self, history: &mut History) {
        if let Some(run) = history.handed_over_run().map(Run::cut_off) {
            history.record(run.clone());
            self.record(run);
        }
    }

    /// Whether another definition has led in this term.
    fn is_replacement(&self) -> bool {
        *lock(&self.journal.last_seen.last_term) == Some(self.term.token())
    }

    fn takeover<'a>(&'a self, history: &'a History) -> Takeover<'a> {
        Takeover {
            history,
            predecessor: if self.is_replacement() {
                Predecessor::Definition(self.next_run.get())
            } else {
                Predecessor::EarlierTerm
            },
            when: &self.plan.when,
            policy: self.plan.policy(),
            initial_delay: self.options.initial_delay,
            spread: self.options.jitter,
            node: Some(&self.shared.node),
            is_in_set: self.plan.extras.set_stop.is_some(),
            token: self.term.token(),
            candidate_since: self.context.started_at,
            defined_at: self.plan.started_at,
            forgotten_until: self.shared.store.forgotten_until(),
            handover_time: FailureStreak::cooldown(self.shared.timing.renew()),
            began_at: self.began_at,
            now: self.now(),
        }
    }

    /// Reads the history, and records that this node has the job.
    async fn read_history(&self, last: Option<Claim>) -> Result<History, RunnerExit> {
        let history = self.retried(|| self.journal.reload()).await?;
        if !self.plan.ending.is_cancelled() {
            self.journal.switch_on(self.plan.started_at);
        }

        let last_leader = history.plan.as_ref().map(|plan| plan.token).max(last.map(|claim| claim.token));
        lock(&self.context.failure_streak).leads(last_leader);
        Ok(history)
    }

    /// Each term reports the interruptions before it, and then records its plan. So those before the recorded
    /// plan are reported already, except for a run whose retry was `handed_over` until now.
    fn report_interrupted(
        &self,
        history: &History,
        handed_over: Option<&Run>,
        restarts: impl Fn(&Run) -> bool,
    ) {
        let token = self.term.token();
        let own = lock(&self.journal.last_seen.last_term).replace(token);
        let unreported = own.max(history.plan.as_ref().map(|plan| plan.token))..Some(token);

        for run in history.runs.iter().rev().filter(|run| run.outcome == RunOutcome::Interrupted) {
            let is_news = unreported.contains(&Some(run.token))
                || handed_over
                    .is_some_and(|waited| (waited.token, waited.started) == (run.token, run.started));
            if is_news && !restarts(run) && !has_retry(run, history) {
                self.report(run);
            }
        }
    }

    /// The plan with which this term's part of the history starts.
    fn recorded_plan(&self, installed: Option<PlannedInstant>) -> RecordedPlan {
        let mut plan = RecordedPlan::new(self.plan.when.to_string(), self.now(), self.term.token());
        // A clock that was ahead must not prevent later leaders from catching up.
        plan.installed = installed.min(Some(self.now()));
        plan.spread = self.options.jitter.filter(|jitter| !jitter.is_zero());
        plan.initial_delay = self.options.initial_delay;
        plan.timeout = self.plan.time_limit();
        plan.max_restarts = self.options.max_restarts;
        plan.restarts = Some(restarts(self.options, &self.plan.when));
        plan.missed = Some(self.options.missed.as_text());
        plan.overdue_after = self.options.overdue_after;
        plan.latest_only = self.options.latest_only;
        plan.elected = Some(self.began_at);
        plan.lock.clone_from(&self.options.lock);
        plan.node = Some(self.shared.node.clone());
        plan.definition.clone_from(&self.plan.extras.definition_hash);
        plan
    }
}

/// Whether a later attempt in the same term has the outcome of this run. This one then only looks
/// interrupted, because the store lacks its end. Two backfills of one time may be separate runs.
fn has_retry(attempt: &Run, history: &History) -> bool {
    let identity = |run: &Run| (run.token, run.scheduled, run.manual, run.backfill);
    let is_retry = |next: &Run| identity(next) == identity(attempt) && next.attempt > attempt.attempt;
    !attempt.backfill && history.runs.iter().any(is_retry)
}
