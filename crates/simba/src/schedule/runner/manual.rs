//! Manual runs, which the leader serves whenever it would sleep.
//!
//! A manual run follows the order of a scheduled one. Its request is taken first, so that no later term runs
//! it again; see `trigger_register.rs`. No pause holds it. It claims nothing if that would replace the claim
//! of a run that is due, or if it is for a past time.

use std::time::Duration;

use simba_backend::PlannedInstant;
use simba_core::schedule::{Agenda, Calendar};
use simba_schedule::When;

use super::{
    Lead, Over,
    admission::{Purpose, Turn},
};
use crate::{
    election::Flow,
    schedule::stored::{backfill::Stage, trigger_register::TakenRequest},
};

impl Lead<'_> {
    /// Waits for this long, and runs what is triggered meanwhile.
    pub(super) async fn sleep_and_serve(
        &self,
        mut agenda: Option<&mut Agenda<When>>,
        time: Duration,
    ) -> Result<(), Over> {
        let until = self.shared.clock.now().saturating_add(time);
        loop {
            self.plan.member.step_aside();
            let left = until.saturating_since(self.shared.clock.now());
            self.wait_or_serve(agenda.as_deref_mut(), left, None).await?;

            if self.shared.clock.now() >= until {
                return Ok(());
            }
        }
    }

    /// Waits for this long, or until a run is triggered, and runs that. With the time of the `next_run` the
    /// schedule is idle, and may move.
    pub(super) async fn wait_or_serve(
        &self,
        agenda: Option<&mut Agenda<When>>,
        time: Duration,
        next_run: Option<PlannedInstant>,
    ) -> Result<(), Over> {
        self.still_leads()?;
        tokio::select! {
            biased;
            () = self.plan.replaced.cancelled() => Err(Over(Flow::Again)),
            // Boxed, so that an idle schedule takes little memory.
            () = self.context.requests.asked() => Box::pin(self.serve(agenda)).await,
            slept = self.sleep(time) => slept,
            () = self.move_wanted(next_run) => Box::pin(self.move_if_due(agenda, next_run)).await,
        }
    }

    async fn serve(&self, mut agenda: Option<&mut Agenda<When>>) -> Result<(), Over> {
        let asked_at = self.now();
        let turn = self.wait_for_turn(asked_at, Purpose::Manual).await?;

        // A scheduled time that has passed during that wait is not missed either.
        let passed = self.plan.when.next_after(asked_at).filter(|time| *time <= self.now());
        if let (Some(agenda), Some(passed)) = (&mut agenda, passed) {
            agenda.keep_due(passed);
        }
        let Some(turn) = turn else { return Ok(()) };

        self.wait_for_overdue_renewal().await?;
        self.run_check(None)?;
        // Before the request is taken: no other node runs it then.
        let _guard = self.run_guard().await?;

        match self.context.requests.take().await {
            Some(request) => self.run_now(agenda, request, turn).await,
            None => self.run_past_time(turn).await,
        }
    }

    async fn run_now(
        &self,
        agenda: Option<&mut Agenda<When>>,
        request: TakenRequest,
        turn: Turn<'_>,
    ) -> Result<(), Over> {
        let claimed = agenda.as_ref().and_then(|agenda| agenda.by_hand(self.now()));
        if let (Some(agenda), Some(at)) = (agenda, claimed) {
            let is_granted = self.claim(agenda, at).await?;
            if !is_granted {
                return Ok(());
            }
            agenda.starts_by_hand();
        }

        self.wait_for_overdue_renewal().await?;
        let entry = self.start(claimed.unwrap_or_else(|| self.now()), true);
        let run = self.run(entry, turn, 0).await?;

        // The end of an interrupted run stays open, and the next leader reports it.
        if run.is_over {
            if let Some(at) = claimed {
                self.record_end(at, run.end).await;
            }
            self.context.requests.answer(request, run.end).await;
        }
        self.step_down_after(&run)
    }

    async fn run_past_time(&self, turn: Turn<'_>) -> Result<(), Over> {
        let backfills = &self.context.requests.backfills;
        // A request that cannot be read now is left for the next poll.
        let Ok(Some(request)) = backfills.next().await else { return Ok(()) };

        let taken = Stage::Taken(self.term.token());
        let stage = self.retried(|| backfills.change_waiting(request, taken)).await?;
        if stage != Some(taken) {
            return Ok(());
        }

        self.wait_for_overdue_renewal().await?;
        let run = self.run(self.start(request.scheduled, true), turn, 0).await?;

        if run.is_over {
            self.retried(|| backfills.set(request, Stage::Ended(run.end.to_number()))).await?;
        }
        self.step_down_after(&run)
    }
}
