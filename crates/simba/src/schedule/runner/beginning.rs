//! The beginning of a term: it reads the record, which an upgrade may have to create first.

use simba_backend::PlannedInstant;
use simba_core::job::HANDOVER;

use super::term_runner::{RunnerExit, TermRunner};
use crate::{
    runtime::wait::lock,
    schedule::{job_status::between, queue::QueueStage, upgrade},
};

impl TermRunner<'_> {
    /// Does nothing for a definition that replaces another within a term.
    pub(super) async fn begin_term(&self) -> Result<(), RunnerExit> {
        // Until it has looked at the record, this schedule may have missed any time.
        if self.plan.when.delay().is_none() {
            self.plan.member.set(QueueStage::Idle, PlannedInstant::default());
        }
        if self.tenure.state().has_begun {
            return Ok(());
        }

        self.retried(|| self.record.read()).await?;
        let last = self.record.job().filter(|job| !job.is_converting);
        // The store may also have granted the same token again.
        if let Some(token) = last.as_ref().map(|job| job.token).filter(|token| *token >= self.term.token()) {
            return Err(self.raise_token(token));
        }

        let term = self.tenure.describe();
        let prepare = || async {
            let prepared = upgrade::prepare(&self.context.client, self.record, &term).await;
            prepared.inspect_err(|error| self.record.note_failure(Some(error)))
        };
        self.retried(prepare).await?;
        self.still_leads()?;

        lock(&self.context.failure_streak).leads(last.as_ref().map(|job| job.token));
        if !self.plan.ending.is_cancelled() {
            self.record.switch_on();
        }

        let moved_at = last.filter(|job| job.has_moved).and_then(|job| job.handed_over);
        let continues = moved_at.is_some_and(|at| between(at, self.began_at) <= HANDOVER);
        let delay = self.options.initial_delay.filter(|_| !continues);

        let mut state = self.tenure.state();
        state.delayed_until = delay.map(|delay| self.shared.clock.now().saturating_add(delay));
        state.has_begun = true;
        Ok(())
    }
}
