//! A manual run that has started: where it runs, and how it ends.

use std::time::Duration;

use simba_backend::{FencingToken, Owner};
use simba_core::{
    Instant,
    schedule::{Run, RunEnd},
};

use super::{
    error::TriggerError,
    handle::{POLL_INTERVAL, Trigger},
};
use crate::{
    error::Error,
    schedule::stored::{
        backfill::{Backfill, BackfillState},
        trigger_register::{Request, RequestState},
    },
};

/// So many polls pass between two checks whether the leader is still there.
const POLLS_PER_LEADER_CHECK: u32 = 10;

/// The request behind a manual run.
#[derive(Clone, Copy, Debug)]
pub(super) enum ManualRequest {
    Now(Request),
    Past(Backfill),
}

/// A run that was triggered manually.
#[derive(Clone, Debug)]
pub struct TriggeredRun {
    trigger: Trigger,
    request: ManualRequest,
    /// The run is over once this term is.
    term: Option<FencingToken>,
    leader: Option<Owner>,
}

impl TriggeredRun {
    /// Returns the leader that has started the run. `None` if that is unknown, or it has handed over already.
    #[must_use]
    pub fn leader(&self) -> Option<&Owner> {
        self.leader.as_ref()
    }

    /// Waits until the run has ended, and returns how.
    ///
    /// # Errors
    /// [`TriggerError::Lost`] if the leader has died or lost its lease. [`TriggerError::Simba`].
    /// [`TriggerError::Refused`] if the time of a repair has succeeded just before the work could begin.
    ///
    /// # Cancel safety
    /// You may drop the future at any time. The run continues.
    pub async fn end(&self) -> Result<RunEnd, TriggerError> {
        let Self { trigger, request, term, .. } = self;
        let request = match request {
            ManualRequest::Now(request) => request,
            ManualRequest::Past(backfill) => return trigger.backfill_end(*backfill).await,
        };

        let mut polls = 0;
        loop {
            match trigger.register.read().await {
                Ok(Some(now)) if now.asked_at == request.asked_at => match now.progress {
                    RequestState::Ended(end) => return Ok(end),
                    RequestState::Lost | RequestState::Withdrawn => return Err(trigger.lost()),
                    RequestState::Waiting | RequestState::Taken => {}
                },
                // A later request has replaced the answer.
                Ok(_) => return Err(trigger.lost()),
                // The run goes on without the store, and its leader reports the end when the store is back.
                Err(Error::Store(_)) => {}
                Err(error) => return Err(error.into()),
            }

            polls += 1;
            if polls % POLLS_PER_LEADER_CHECK == 0
                && let Some(token) = term
                && let Ok(now) = trigger.leader().await
                && now.is_none_or(|(now, _)| now != *token)
                // Its last act may have been the answer.
                && let Ok(last) = trigger.register.read().await
            {
                return match last.map(|last| last.progress) {
                    Some(RequestState::Ended(end)) => Ok(end),
                    _ => Err(trigger.lost()),
                };
            }
            trigger.client.shared().sleep_on_clock(POLL_INTERVAL).await;
        }
    }
}

impl Trigger {
    pub(super) async fn started(&self, request: ManualRequest, asked_at: Instant) -> TriggeredRun {
        // It runs, whether the store says where or not.
        let lease = self.client.inspect().who(self.schedule.as_str()).await.ok().flatten();
        let mut run = TriggeredRun { trigger: self.clone(), request, term: None, leader: None };
        let Some((token, held)) = lease.and_then(|lease| Some((lease.token, lease.held?))) else {
            return run;
        };
        run.term = Some(token);

        // A leader may hand over right after a quick run.
        let has_led_all_along = held.held_for >= self.client.now().saturating_since(asked_at);
        if has_led_all_along || self.has_run_in(token, request).await {
            run.leader = Some((*held.owner).clone());
        }
        run
    }

    /// Whether the history shows that this term has run such a request.
    async fn has_run_in(&self, token: FencingToken, request: ManualRequest) -> bool {
        let is_meant = |run: &Run| match request {
            ManualRequest::Now(_) => run.manual && !run.backfill,
            ManualRequest::Past(backfill) => run.backfill && run.scheduled == backfill.scheduled,
        };

        // The leader records a run in the background.
        for delay in [Duration::ZERO, POLL_INTERVAL] {
            self.client.shared().sleep_on_clock(delay).await;
            let history = self.client.inspect().history(self.schedule.as_str()).await;
            if history.is_ok_and(|history| history.runs.iter().any(|run| run.token == token && is_meant(run)))
            {
                return true;
            }
        }
        false
    }

    async fn backfill_end(&self, backfill: Backfill) -> Result<RunEnd, TriggerError> {
        let backfills = self.backfills();
        let began = self.client.now();
        let mut is_leader_gone = false;
        loop {
            match backfills.stage(backfill).await {
                Ok(Some(BackfillState::Ended(end))) => {
                    return RunEnd::from_number(end).ok_or_else(|| self.lost());
                }
                Ok(Some(BackfillState::Refused(reason))) => return Err(self.refused(backfill, reason).await),
                // Its last act may be the answer, so one more read follows.
                Ok(Some(BackfillState::Taken(token))) if !is_leader_gone => {
                    let leader = self.leader().await;
                    is_leader_gone = leader.is_ok_and(|leader| leader.is_none_or(|(now, _)| now != token));
                }
                Ok(_) => return Err(self.lost()),
                // The run continues without the store.
                Err(Error::Store(_)) => {}
                Err(error) => return Err(error.into()),
            }
            self.sleep_until_poll(began).await;
        }
    }
}
