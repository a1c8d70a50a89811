//! Asking for a manual run, either now (`run_now`) or for a `past` time.

mod error;
mod handle;
mod past;
mod run;
mod run_now;

pub use error::{NotStarted, TriggerError};
pub use handle::Trigger;
pub use run::TriggeredRun;

use std::time::Duration;

use simba_backend::PlannedInstant;
use simba_core::schedule::RunEnd;

use crate::{
    client::{Inspector, Simba},
    election::AttemptLink,
    schedule::stored::backfill::BackfillState,
};

impl Trigger {
    /// How long a request from inside a run of the same schedule waits for the end of that run. A subtask
    /// that the run starts as its last act does not hold it up.
    #[doc(hidden)]
    pub const OWN_RUN_PATIENCE: Duration = Duration::from_secs(1);

    /// Asks for a run, and waits at most `limit` until the leader starts it. If it does not, the request is
    /// withdrawn, and nothing runs.
    ///
    /// Two requests at the same time are served by one run, which starts after both.
    ///
    /// A run cannot wait for another run of its own schedule. So if it or one of its subtasks calls this, and
    /// it does not end within a second, the call fails without a request.
    ///
    /// # Errors
    /// [`TriggerError::NotStarted`]: nothing ran for this request. [`TriggerError::Lost`]: the leader has
    /// started it, or was about to, and is gone.
    /// [`TriggerError::Refused`] for a [repair](Self::repair).
    ///
    /// # Cancel safety
    /// If you drop the future, the leader may still run the request within two minutes. Call
    /// [`withdraw`](Self::withdraw) to prevent that.
    pub async fn start(&self, limit: Duration) -> Result<TriggeredRun, TriggerError> {
        self.refuse_own_run(limit).await?;

        match self.backfill {
            Some(backfill) => self.start_backfill(backfill, limit).await,
            None => self.start_run_now(limit).await,
        }
    }

    /// Withdraws the request that waits for this schedule, if there is one. Returns whether there was one.
    ///
    /// # Errors
    /// [`TriggerError::Lock`].
    pub async fn withdraw(&self) -> Result<bool, TriggerError> {
        let Some(backfill) = self.backfill else { return self.withdraw_run_now().await };

        let stage = self.backfills().change_waiting(backfill, BackfillState::Withdrawn).await?;
        Ok(stage == Some(BackfillState::Withdrawn))
    }

    /// Takes the result of [`start`](Self::start), and waits for the end of its run, or of the other attempt
    /// for which a repair was refused.
    #[doc(hidden)]
    pub async fn outcome(&self, started: Result<TriggeredRun, TriggerError>) -> Result<RunEnd, TriggerError> {
        match async { started?.end().await }.await {
            Err(TriggerError::Refused(refused)) => {
                Err(TriggerError::Refused(self.wait_for_attempt(refused).await?))
            }
            ended => ended,
        }
    }

    async fn refuse_own_run(&self, limit: Duration) -> Result<(), TriggerError> {
        let shared = self.client.shared();
        let Some(caller) = AttemptLink::of_caller_in(shared.id, &self.schedule) else { return Ok(()) };

        let waited = limit.min(Self::OWN_RUN_PATIENCE);
        if caller.over.run_until_cancelled(shared.sleep_on_clock(waited)).await.is_none() {
            return Ok(());
        }

        let reason = NotStarted { is_running: true, is_own_run: true, ..self.reason(waited).await? };
        Err(TriggerError::NotStarted(Box::new(reason)))
    }
}

impl Inspector {
    /// Asks the leader of a schedule for a run, and waits at most `limit` until it starts; see
    /// [`Simba::trigger`]. An inspector without a client opens a session for that time, on the caller's tokio
    /// runtime.
    ///
    /// # Errors
    /// As for [`Trigger::start`], and [`Error::NoRuntime`](crate::Error::NoRuntime).
    ///
    /// # Cancel safety
    /// As for [`Trigger::start`].
    pub async fn trigger_schedule(&self, name: &str, limit: Duration) -> Result<(), TriggerError> {
        self.start_run(limit, |client| Ok(client.trigger(name)?)).await
    }

    /// The same for a [repair](Trigger::repair) of an owed time.
    ///
    /// # Errors
    /// As for [`trigger_schedule`](Self::trigger_schedule), and
    /// [`Error::NoSchedule`](crate::Error::NoSchedule).
    ///
    /// # Cancel safety
    /// As for [`Trigger::start`].
    pub async fn repair_schedule(
        &self,
        name: &str,
        scheduled: PlannedInstant,
        limit: Duration,
    ) -> Result<(), TriggerError> {
        let job = self.existing(name).await?;
        self.start_run(limit, |client| client.trigger(name)?.repair(&job, scheduled)).await
    }

    /// The same for any trigger.
    #[doc(hidden)]
    pub async fn start_run(
        &self,
        limit: Duration,
        trigger: impl FnOnce(&Simba) -> Result<Trigger, TriggerError>,
    ) -> Result<(), TriggerError> {
        let (client, is_temporary) = self.client()?;
        let started = async { trigger(&client)?.start(limit).await.map(drop) }.await;
        if is_temporary {
            client.close().await;
        }
        started
    }
}
