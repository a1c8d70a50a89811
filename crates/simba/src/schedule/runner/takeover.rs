//! The start of a term: what the earlier leaders have left, and since when this node's expression counts.

use std::time::Duration;

use simba_backend::{Claim, PlannedInstant, Repeat};
use simba_core::schedule::{
    Agenda, Calendar, History, LastRun, Missed, Moved, Policy, RecordedPlan, Run, RunOutcome, Step,
};
use simba_schedule::When;

use super::{Lead, Over};
use crate::{
    driver::Event,
    job_status::{between, later},
    schedule::stored::history_writer::Change,
    wait::lock,
};

/// How long the change from one definition to the next may take on a busy host. It needs no call to the
/// store.
const REPLACEMENT_MILLIS: u64 = 1_000;

impl Lead<'_> {
    /// Reads the ledger and the records, reports what did not run, and returns this term's agenda, and the
    /// move that has brought the schedule here.
    pub(super) async fn take_over(&self) -> Result<(Agenda<When>, Option<Moved>), Over> {
        let mut last = self.restore_ledger().await?;
        let mut history = self.read_history().await?;

        // A retired schedule returns as a new one, without a run to restart.
        if let Some(last) = last.as_mut().filter(|last| Some(last.token) <= history.retired) {
            self.finish_claim(last).await?;
        }

        let claimed = last
            .and_then(|last| Some(Run::of_claim(LastRun::read(last, Some(&self.plan.when))?, last.token)));
        history.settle(claimed.clone(), |term| term == self.term.token());

        let former = self.former_agenda(&history, last).await?;
        let missed = former.as_ref().filter(|former| former.skipped() > 0);
        let mut agenda = Agenda::new(self.plan.when.clone(), self.plan.policy(), self.term.token(), last);
        let installed = self.install(&mut agenda, &history, missed);

        if let Some(planned) = last.and_then(|last| agenda.cut_off(last)) {
            self.publish(Event::RunCutOff { name: self.term.name().clone(), planned });
        }
        self.report_interrupted(&history, |run| !run.manual && agenda.restarts(run.scheduled));

        let off_until = self.switched_off_until(&history).filter(|until| Some(*until) > installed);
        self.record_plan(claimed, off_until.or(installed), None);
        if let Some(until) = off_until {
            self.skip_while_off(&mut agenda, until);
        }

        // If a time of this expression is due, it stands for those of the old one.
        let is_due = agenda.first_unclaimed().is_some_and(|next| next <= self.now());
        if let Some(former) = missed.filter(|_| !is_due) {
            self.notice(
                former.first_unclaimed(),
                "missed, and not caught up because the schedule has changed since",
            );
            self.record_missed(former.first_unclaimed(), former.skipped());
        }

        // A schedule begins before the initial delay, or what passes in it would have been before its time.
        let first_step = last.is_none().then(|| agenda.step(self.now()));
        if let Some(Step::Begin(mark)) = first_step {
            self.begin(&mut agenda, mark).await?;
        }

        self.learn_pause(&mut agenda).await?;
        Ok((agenda, self.moved(&history)))
    }

    /// The last leader's move, if it had the same expression.
    fn moved(&self, history: &History) -> Option<Moved> {
        history.moved().filter(|_| self.former_plan(history).is_none())
    }

    /// The same for a schedule with a fixed delay, which has no ledger. After a move it returns the rest of
    /// the delay.
    pub(super) async fn take_over_delay(&self) -> Result<Option<Duration>, Over> {
        let mut history = self.read_history().await?;

        // Only the history says that a run has finished, and a handover may overtake that write.
        let seems_running = history.runs.iter().any(|run| run.outcome == RunOutcome::Running);
        if seems_running && self.plan.extras.on_outcome.is_some() {
            self.sleep(self.short_wait() * 2).await?;
            history = self.read_history().await?;
        }

        history.settle(None, |term| term == self.term.token());
        self.report_interrupted(&history, |_| false);

        // The last leader's clock may have been ahead.
        let rest = self.moved(&history).map(|moved| between(moved.at.max(self.now()), moved.next_run));
        let first_run = rest.and_then(|rest| later(self.now(), rest));
        self.record_plan(None, self.switched_off_until(&history), first_run);
        Ok(rest)
    }

    /// A new definition in the same term misses nothing: neither the time that the old one left `unclaimed`,
    /// nor one that passes while the new one reads the ledger.
    pub(super) fn keep_due_across_replacement(
        &self,
        agenda: &mut Agenda<When>,
        unclaimed: Option<PlannedInstant>,
    ) {
        let replaced_at =
            PlannedInstant::from_millis(self.began_at.as_millis().saturating_sub(REPLACEMENT_MILLIS));
        let latest = self.plan.when.last_until(self.now());

        if let Some(time) = latest.filter(|_| latest > replaced_at).or(unclaimed) {
            agenda.keep_due(time);
        }
    }

    /// Reads the history, and records that this node has the job.
    async fn read_history(&self) -> Result<History, Over> {
        let history = self.retried(|| self.journal.reload()).await?;
        if !self.plan.ending.is_cancelled() {
            self.journal.switch_on(self.plan.started_at);
        }
        Ok(history)
    }

    /// The last leader's plan, if it has another expression.
    fn former_plan<'h>(&self, history: &'h History) -> Option<&'h RecordedPlan> {
        history.plan.as_ref().filter(|plan| plan.pattern != self.plan.when.to_string())
    }

    /// Tells the agenda since when its expression counts, and returns that time. `missed` is the agenda of
    /// the former expression, if that has missed a time.
    fn install(
        &self,
        agenda: &mut Agenda<When>,
        history: &History,
        missed: Option<&Agenda<When>>,
    ) -> Option<PlannedInstant> {
        let pattern = self.plan.when.to_string();
        let mut installed = history.installed(&pattern, self.plan.started_at, missed.is_some());
        agenda.set_installed(installed);
        let Some(former_plan) = self.former_plan(history) else { return installed };

        if let Ok(former) = former_plan.pattern.parse::<When>()
            && let Some(last_run) = history.last_run_of(&former)
        {
            // Only past times are skipped.
            installed = agenda.follow_move(&former, last_run).min(Some(self.began_at));
            agenda.set_installed(installed);
        }
        if let Some(former) = missed {
            installed = agenda.inherit(former);
        }

        let has_begun = agenda.first_unclaimed().is_some();
        if let Some(skipped) = agenda.skipped_by_installation().filter(|_| has_begun) {
            let what = format!(
                "skipped, because the schedule changed from {:?} to {pattern:?} after that time",
                former_plan.pattern
            );
            self.notice(Some(skipped), &what);
        }
        installed
    }

    fn switched_off_until(&self, history: &History) -> Option<PlannedInstant> {
        history.switched_off_until(&self.shared.node).min(Some(self.plan.started_at))
    }

    /// Skips the times at which the job was switched off, and records them like those of a pause.
    fn skip_while_off(&self, agenda: &mut Agenda<When>, until: PlannedInstant) {
        let first = agenda.first_unclaimed().filter(|first| *first <= until);
        agenda.set_installed(Some(until));
        let Some(first) = first else { return };

        let mut skipped = Run::new(first, self.term.token(), RunOutcome::Paused);
        skipped.missed = self.count_times(first, until);
        skipped.error = Some("the job was switched off".to_owned());
        self.record(skipped);
        self.notice(Some(first), "not caught up, because the job was switched off");
    }

    /// The agenda of an earlier leader's expression, which has skipped the times that it missed.
    async fn former_agenda(
        &self,
        history: &History,
        last: Option<Claim>,
    ) -> Result<Option<Agenda<When>>, Over> {
        let Some(plan) = self.former_plan(history) else { return Ok(None) };
        let Ok(when) = plan.pattern.parse::<When>() else { return Ok(None) };

        let policy = Policy { missed: Missed::Skip, repeat: Repeat::Never };
        let mut agenda = Agenda::new(when, policy, self.term.token(), last);
        agenda.set_installed(plan.installed.max(self.switched_off_until(history)));

        let asked_at = self.now();
        let (version, pause) = self.read_pause().await?;
        agenda.read_pause(version, pause.as_ref(), asked_at, self.now());

        agenda.step(self.now());
        Ok(Some(agenda))
    }

    /// Each term reports the interruptions before it, and then records its plan. So those before the recorded
    /// plan are reported already.
    fn report_interrupted(&self, history: &History, restarts: impl Fn(&Run) -> bool) {
        let token = self.term.token();
        let own = lock(&self.journal.memory.last_term).replace(token);
        let unreported = own.max(history.plan.as_ref().map(|plan| plan.token))..Some(token);

        for run in history.runs.iter().rev().filter(|run| run.outcome == RunOutcome::Interrupted) {
            if unreported.contains(&Some(run.token)) && !restarts(run) {
                self.report(run);
            }
        }
    }

    /// Starts this term's part of the history. `claimed` is the run of the last claim.
    fn record_plan(
        &self,
        claimed: Option<Run>,
        installed: Option<PlannedInstant>,
        first_run: Option<PlannedInstant>,
    ) {
        let mut plan = RecordedPlan::new(self.plan.when.to_string(), self.now(), self.term.token());
        // A clock that was ahead must not prevent later leaders from catching up.
        plan.installed = installed.min(Some(self.now()));
        plan.spread = self.options.jitter.filter(|jitter| !jitter.is_zero());
        plan.initial_delay = self.options.initial_delay;
        plan.first_run = first_run;
        plan.timeout = self.options.timeout.or(self.plan.extras.recorded_timeout);
        plan.max_restarts = self.options.max_restarts;
        plan.node = Some(self.shared.node.clone());
        plan.definition.clone_from(&self.plan.extras.definition_hash);

        self.journal.change(Change::Leads(self.term.clone(), Box::new(plan), claimed));
    }
}
