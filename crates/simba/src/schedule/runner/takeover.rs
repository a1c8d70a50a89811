//! The start of a term: what the earlier leaders have left, and since when this node's expression counts.

use simba_backend::{Claim, PlannedInstant, Repeat};
use simba_core::schedule::{Agenda, History, LastRun, Missed, Policy, RecordedPlan, Run, RunOutcome, Step};
use simba_schedule::When;

use super::{Lead, Options, Over};
use crate::{driver::Event, schedule::journal::Change, wait::lock};

impl Lead<'_> {
    /// Reads the ledger and the records, reports what did not run, and returns this term's agenda.
    pub(super) async fn take_over(&self) -> Result<Agenda<When>, Over> {
        let mut last = self.restore_ledger().await?;
        let history = self.retried(|| self.plan.journal.reload()).await?;
        // A retired schedule returns as a new one, without a run to restart.
        if let Some(last) = last.as_mut().filter(|last| Some(last.token) <= history.retired) {
            self.finish_claim(last).await?;
        }
        let pattern = self.plan.when.to_string();
        let replaced = history.plan.as_ref().filter(|plan| plan.pattern != pattern);
        let former = self.former_agenda(replaced, last).await?;
        let missed = former.as_ref().filter(|former| former.skipped() > 0);
        let installed = history.installed(&pattern, self.plan.started_at, missed.is_some());
        let mut agenda = Agenda::new(self.plan.when.clone(), self.options.policy, self.term.token(), last);
        agenda.set_installed(installed);
        let installed = missed.map_or(installed, |former| agenda.inherit(former));
        if let (Some(before), Some(_), Some(skipped)) = (replaced, last, agenda.skipped_by_installation()) {
            let what = format!(
                "skipped, because the schedule changed from {:?} to {pattern:?} after that time",
                before.pattern
            );
            self.notice(Some(skipped), &what);
        }
        if let Some(planned) = last.and_then(|last| agenda.cut_off(last)) {
            self.publish(Event::RunCutOff { name: self.term.name().clone(), planned });
        }
        let claimed = last
            .and_then(|last| Some(Run::of_claim(LastRun::read(last, Some(&self.plan.when))?, last.token)));
        self.report_interrupted(history, claimed.clone(), |run| {
            !run.manual && agenda.restarts(run.scheduled)
        });
        self.record_plan(claimed, installed);
        // If a time of this expression is due, it stands for those of the old one.
        if let Some(former) = missed.filter(|_| agenda.first_unclaimed().is_none_or(|next| next > self.now()))
        {
            self.notice(
                former.first_unclaimed(),
                "missed, and not caught up because the schedule has changed since",
            );
            self.record_missed(former.first_unclaimed(), former.skipped());
        }
        // A schedule begins before the initial delay, or what passes in it would have been before its time.
        if last.is_none()
            && let Step::Begin(mark) = agenda.step(self.now())
        {
            self.begin(&mut agenda, mark).await?;
        }
        self.learn_pause(&mut agenda).await?;
        Ok(agenda)
    }

    /// The same for a schedule with a fixed delay, which has no ledger.
    pub(super) async fn take_over_delay(&self) -> Result<(), Over> {
        let mut history = self.retried(|| self.plan.journal.reload()).await?;
        // Only the history says that a run has finished, and a handover may overtake that write.
        if self.options.on_outcome.is_some()
            && history.runs.iter().any(|run| run.outcome == RunOutcome::Running)
        {
            self.sleep(self.shared.timing.renew() / 10).await?;
            history = self.retried(|| self.plan.journal.reload()).await?;
        }
        self.report_interrupted(history, None, |_| false);
        self.record_plan(None, None);
        Ok(())
    }

    /// The agenda of an earlier leader's expression, which has skipped the times that it missed.
    async fn former_agenda(
        &self,
        plan: Option<&RecordedPlan>,
        last: Option<Claim>,
    ) -> Result<Option<Agenda<When>>, Over> {
        let Some((plan, Ok(when))) = plan.map(|plan| (plan, plan.pattern.parse::<When>())) else {
            return Ok(None);
        };
        let mut agenda = Agenda::new(
            when,
            Policy { missed: Missed::Skip, repeat: Repeat::Never },
            self.term.token(),
            last,
        );
        agenda.set_installed(plan.installed);
        let asked_at = self.now();
        let (version, pause) = self.read_pause().await?;
        agenda.read_pause(version, pause.as_ref(), asked_at, self.now());
        agenda.step(self.now());
        Ok(Some(agenda))
    }

    /// Each term reports the interruptions before it, and then records its plan. So those before the recorded
    /// plan are reported already.
    fn report_interrupted(
        &self,
        mut history: History,
        claimed: Option<Run>,
        restarts: impl Fn(&Run) -> bool,
    ) {
        let token = self.term.token();
        let own = lock(&self.plan.journal.memory.last_term).replace(token);
        let unreported = own.max(history.plan.as_ref().map(|plan| plan.token))..Some(token);
        history.settle(claimed, |term| term == token);
        for run in history.runs.iter().rev().filter(|run| run.outcome == RunOutcome::Interrupted) {
            if unreported.contains(&Some(run.token)) && !restarts(run) {
                self.report(run);
            }
        }
    }

    /// Starts this term's part of the history. `claimed` is the run of the last claim.
    fn record_plan(&self, claimed: Option<Run>, installed: Option<PlannedInstant>) {
        let Options { jitter, initial_delay, timeout, max_restarts, .. } = self.options;
        let mut plan = RecordedPlan::new(self.plan.when.to_string(), self.now(), self.term.token());
        // A clock that was ahead must not prevent later leaders from catching up.
        plan.installed = installed.min(Some(self.now()));
        plan.spread = Some(*jitter).filter(|jitter| !jitter.is_zero());
        (plan.initial_delay, plan.timeout, plan.max_restarts) = (*initial_delay, *timeout, *max_restarts);
        self.plan.journal.change(Change::Leads(self.term.clone(), plan, claimed));
    }
}
