//! A manual run that has started: where it runs, and how it ends.

use simba_backend::{Owner, PlannedInstant};
use simba_core::schedule::RunEnd;

use super::{answer::Answer, error::TriggerError, handle::Trigger, request::Ticket};
use crate::{error::Error, schedule::operator::record::Terms};

/// A run that was triggered manually.
#[derive(Clone, Debug)]
pub struct TriggeredRun {
    pub(super) trigger: Trigger,
    pub(super) ticket: Option<Ticket>,
    /// Its past time.
    pub(super) time: Option<PlannedInstant>,
    pub(super) leader: Option<Owner>,
    /// Set if it had ended before its sender saw the start.
    pub(super) end: Option<RunEnd>,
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
        if let Some(end) = self.end {
            return Ok(end);
        }

        let trigger = &self.trigger;
        let began = trigger.client.now();
        loop {
            trigger.sleep_until_poll(began, None).await;
            match self.answer().await {
                Ok(Answer::Started(_, Some(end))) => return Ok(end),
                // The run goes on without the store, and its leader reports the end when the store is back.
                Ok(Answer::Started(_, None)) | Err(Error::Store(_)) => {}
                Ok(Answer::Refused(reason)) => return Err(trigger.refused(self.time, reason).await),
                Ok(_) => return Err(trigger.lost()),
                Err(error) => return Err(error.into()),
            }
        }
    }

    async fn answer(&self) -> Result<Answer, Error> {
        let trigger = &self.trigger;
        let store = trigger.client.inspect();
        let terms = Terms::read(&store, &trigger.schedule).await?;
        let found = store.job_record(&trigger.schedule).await?;

        Ok(trigger.answer_in(found.job(), &terms, self.ticket.as_ref(), self.time))
    }
}
