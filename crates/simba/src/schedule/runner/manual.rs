//! Manual runs, which the leader serves whenever it would sleep.
//!
//! A manual run follows the order of a scheduled one. Its request is taken first, so that no later term runs
//! it again; see `trigger_register.rs`. No pause holds it. It claims nothing if that would replace the claim
//! of a run that is due, or if it is for a past time.

use std::time::Duration;

use simba_backend::PlannedInstant;
use simba_core::schedule::{Agenda, Run};
use simba_parse::When;

use super::{
    admission::{Admission, Purpose},
    term_runner::{RunnerExit, TermRunner},
};
use crate::{
    election::Flow,
    error::Error,
    schedule::{
        operator::repair,
        stored::{
            backfill::{Backfill, BackfillState},
            repair::Refusal,
            trigger_register::TakenRequest,
        },
        takeover::settle_by_history,
    },
};

/// What ends a sleep.
enum Wake {
    Time,
    Request,
    Move,
}

impl TermRunner<'_> {
    /// Waits for this long, and runs what is triggered meanwhile.
    pub(super) async fn sleep_and_serve(
        &self,
        mut agenda: Option<&mut Agenda<When>>,
        time: Duration,
    ) -> Result<(), RunnerExit> {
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
        mut agenda: Option<&mut Agenda<When>>,
        time: Duration,
        next_run: Option<PlannedInstant>,
    ) -> Result<(), RunnerExit> {
        self.still_leads()?;
        let wake = tokio::select! {
            biased;
            () = self.plan.replaced.cancelled() => return Err(RunnerExit(Flow::Again)),
            () = self.context.requests.asked() => Wake::Request,
            slept = self.sleep(time) => slept.map(|()| Wake::Time)?,
            () = self.move_wanted(next_run) => Wake::Move,
        };

        // From here on, any delay is of this leader's own making.
        if let Some(agenda) = agenda.as_deref_mut() {
            agenda.end_wait(self.now());
        }

        // Boxed, so that an idle schedule takes little memory.
        match wake {
            Wake::Time => Ok(()),
            Wake::Request => Box::pin(self.run_requested(agenda)).await,
            Wake::Move => Box::pin(self.move_if_due(next_run)).await,
        }
    }

    async fn run_requested(&self, agenda: Option<&mut Agenda<When>>) -> Result<(), RunnerExit> {
        let Some(turn) = self.wait_for_turn(self.now(), Purpose::Manual).await? else { return Ok(()) };

        // Before the request is taken: no other node runs it then.
        let admission = self.admit(turn, None).await?;
        match self.context.requests.take(self.term.token()).await {
            Some(request) => self.run_now(agenda, request, admission).await,
            None => self.run_past_time(agenda, admission).await,
        }
    }

    async fn run_now(
        &self,
        agenda: Option<&mut Agenda<When>>,
        request: TakenRequest,
        admission: Admission<'_>,
    ) -> Result<(), RunnerExit> {
        let claimed = agenda.as_ref().and_then(|agenda| agenda.by_hand(self.now()));
        if let (Some(agenda), Some(at)) = (agenda, claimed) {
            let is_granted = self.claim(agenda, at).await?;
            if !is_granted {
                return Ok(());
            }
        }

        let mut run = self.new_run(claimed.unwrap_or_else(|| self.now()));
        run.manual = true;
        let run = self.run(admission, run).await?;

        // The end of an interrupted run stays open, and the next leader reports it.
        if run.is_over {
            if let Some(at) = claimed {
                self.record_end(at, run.end).await;
            }
            self.context.requests.answer(request, run.end).await;
        }
        self.step_down_after(&run)
    }

    async fn run_past_time(
        &self,
        agenda: Option<&mut Agenda<When>>,
        admission: Admission<'_>,
    ) -> Result<(), RunnerExit> {
        let backfills = &self.context.requests.backfills;
        // A request that cannot be read now is left for the next poll.
        let Ok(Some(request)) = backfills.next().await else { return Ok(()) };
        self.context.requests.expect_another();

        if let Some(refusal) = self.check_repair(request).await {
            self.retried(|| backfills.change_waiting(request, BackfillState::Refused(refusal))).await?;
            return Ok(());
        }

        let taken = BackfillState::Taken(self.term.token());
        let stage = self.retried(|| backfills.change_waiting(request, taken)).await?;
        if stage != Some(taken) {
            return Ok(());
        }

        // Taking the request was a wait too.
        if request.repair.is_some() && self.has_succeeded_meanwhile(request.scheduled).await? {
            return self.retried(|| backfills.set(request, BackfillState::Refused(Refusal::Succeeded))).await;
        }

        let mut run = self.new_run(request.scheduled);
        run.manual = true;
        run.backfill = true;
        let run = self.run(admission, run).await?;

        if let Some(agenda) = agenda {
            settle_by_history(agenda.account_mut(), &self.journal.history(), self.now());
        }
        if run.is_over {
            // These writes may take long, and the node's other jobs need not wait for them.
            self.plan.member.step_aside();

            // Only the history tells the next leader of the repair, so the operator learns of it after that.
            if run.end.is_success() {
                self.retried(|| self.journal.saved()).await?;
            }
            self.retried(|| backfills.set(request, BackfillState::Ended(run.end.to_number()))).await?;
        }
        self.step_down_after(&run)
    }

    /// Decides by the records that operators see, and by the runs that this node has yet to write there.
    async fn check_repair(&self, request: Backfill) -> Option<Refusal> {
        request.repair?;

        let checked = async {
            // A repair whose success cannot be recorded would stay owed.
            self.journal.saved().await?;

            let requests = self.context.requests.backfills.all().await?;
            let mut job = self.context.client.inspect_unchecked().existing(self.term.name().as_str()).await?;
            self.journal.add_unsaved_runs(&mut job.history);
            Ok::<_, Error>(repair::refusal(request, &job, &requests, self.now()))
        };

        checked.await.unwrap_or_else(|error| {
            self.notice(
                Some(request.scheduled),
                &format!("not repaired, because it may not be owed: {error}"),
            );
            Some(Refusal::Unreadable)
        })
    }

    /// Whether this run is a repair that needs no further retry.
    pub(super) async fn is_needless_repair(&self, run: &Run) -> Result<bool, RunnerExit> {
        if !run.backfill {
            return Ok(false);
        }

        let requests = self.retried(|| self.context.requests.backfills.all()).await?;
        Ok(requests.is_repairing(run.scheduled, Some(run.token))
            && self.has_succeeded_meanwhile(run.scheduled).await?)
    }
}
