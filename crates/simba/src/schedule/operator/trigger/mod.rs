//! Asking for a manual run, and waiting for its start.

mod answer;
mod error;
mod handle;
mod request;
mod run;

pub use error::{NotStarted, TriggerError};
pub use handle::Trigger;
pub use run::TriggeredRun;

use std::{sync::Arc, time::Duration};

use simba_backend::PlannedInstant;
use simba_core::{job::Progress, schedule::RunEnd};

use self::{answer::Answer, handle::Runs, request::Ticket};
use super::{
    record::Terms,
    repair::{Refusal, Refused},
};
use crate::{
    client::{Inspector, Simba},
    election::AttemptLink,
    error::Error,
    runtime::wait::lock,
    schedule::record::{Found, Job},
};

/// A sender's wait for the start of one run.
struct Wait {
    /// The past time of that run.
    time: Option<PlannedInstant>,
    /// `None` while the record certainly lacks the request.
    ticket: Option<Ticket>,
    /// The progress of the request at the last poll.
    progress: Option<Progress>,
    terms: Terms,
}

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
    /// [`TriggerError::Refused`] for a [repair](Self::repair). [`TriggerError::Simba`], for example with
    /// [`Error::Unconverted`].
    ///
    /// # Cancel safety
    /// If you drop the future, the leader may still run the request within two minutes. Call
    /// [`withdraw`](Self::withdraw) to prevent that.
    pub async fn start(&self, limit: Duration) -> Result<TriggeredRun, TriggerError> {
        self.wait_for_start(self.runs.first_time(), None, limit).await
    }

    /// Like [`start`](Self::start), for one time of a [range](Self::repair_all). Call it for each in turn.
    /// The first call that finds its time owed asks for the rest of the range, and the others follow that
    /// request. Those runs continue until you [withdraw](Self::withdraw) it.
    #[doc(hidden)]
    pub async fn start_of(
        &self,
        time: PlannedInstant,
        limit: Duration,
    ) -> Result<TriggeredRun, TriggerError> {
        let ticket = lock(&self.ticket).clone();
        self.wait_for_start(Some(time), ticket, limit).await
    }

    /// Withdraws the request that waits for this schedule, if there is one. Returns whether there was one.
    ///
    /// # Errors
    /// [`TriggerError::Lock`].
    pub async fn withdraw(&self) -> Result<bool, TriggerError> {
        let mut ticket = lock(&self.ticket).clone();
        match self.runs {
            Runs::Now => Ok(self.take_back(None).await?.1),
            _ if ticket.is_none() => Ok(false),
            _ => Ok(self.take_back(ticket.as_mut()).await?.1),
        }
    }

    /// If this repair was refused because another attempt is [running](Refusal::Running), waits for the end
    /// of that attempt, and returns the reason then. It starts nothing.
    ///
    /// # Errors
    /// [`TriggerError::Simba`], but not for an outage of the store.
    ///
    /// # Cancel safety
    /// You may drop the future at any time.
    pub async fn wait_for_attempt(&self, refused: Box<Refused>) -> Result<Box<Refused>, TriggerError> {
        if refused.reason != Refusal::Running || !matches!(self.runs, Runs::Repair(..)) {
            return Ok(refused);
        }

        let began = self.client.now();
        loop {
            self.sleep_until_poll(began, None).await;
            let job = match self.client.inspect().existing(self.schedule.as_str()).await {
                Err(Error::Store(_)) => continue,
                job => job?,
            };

            let now = self.client.shared().clock.wall();
            let reason = job.job.as_ref().map_or(Some(Refusal::Unreadable), |stored| {
                self.refusal(&stored.viewed(now, job.ended), job.ended, Some(refused.scheduled))
            });
            if reason != Some(Refusal::Running) {
                let reason = reason.unwrap_or(Refusal::Attempted);
                return Ok(Box::new(Refused::new(&job, refused.scheduled, reason, now)));
            }
        }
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

    async fn wait_for_start(
        &self,
        time: Option<PlannedInstant>,
        ticket: Option<Ticket>,
        limit: Duration,
    ) -> Result<TriggeredRun, TriggerError> {
        self.refuse_own_run(limit).await?;

        let mut wait = Wait { time, ticket, progress: None, terms: Terms::default() };
        let began = self.client.now();
        let mut deadline = began.saturating_add(limit);
        let mut answer = Answer::Waiting;
        while self.client.now() < deadline {
            match self.poll(&mut wait).await {
                Ok(latest) => answer = latest,
                // The request waits through an outage, and is withdrawn after that.
                Err(Error::Store(_)) if wait.ticket.is_some() => {}
                Err(error) => return Err(error.into()),
            }

            match answer {
                Answer::Waiting if time.is_some() && wait.progress == Some(Progress::Withdrawn) => break,
                Answer::Waiting => {}
                Answer::Behind => deadline = self.client.now().saturating_add(limit),
                _ => break,
            }
            answer = Answer::Waiting;
            self.sleep_until_poll(began, Some(deadline)).await;
        }

        let gives_up = match answer {
            Answer::Waiting => true,
            // The other times of a range may still be owed.
            Answer::Refused(Refusal::Succeeded) => false,
            Answer::Refused(_) => matches!(wait.progress, None | Some(Progress::Waiting)),
            _ => false,
        };
        if gives_up && let Some(ticket) = &mut wait.ticket {
            // The run may have started since the last poll.
            let (job, _) = self.take_back(Some(ticket)).await?;
            match self.answer_in(job.as_ref(), &wait.terms, Some(ticket), time) {
                Answer::Waiting | Answer::Stopped => {}
                latest => answer = latest,
            }
        }
        self.conclude(wait, answer, limit).await
    }

    /// Asks or renews if that is due, and reads the answer.
    async fn poll(&self, wait: &mut Wait) -> Result<Answer, Error> {
        let store = self.client.inspect();
        wait.terms = Terms::read(&store, &self.schedule).await?;
        let found = store.job_record(&self.schedule).await?;
        let mut job = found.job().filter(|job| !job.is_converting && !job.is_retired()).cloned();

        match found {
            Found::Foreign(error) if wait.ticket.is_none() => return Err(error),
            Found::Damaged(_) if wait.ticket.is_none() && matches!(self.runs, Runs::Repair(..)) => {
                return Ok(Answer::Refused(Refusal::Unreadable));
            }
            // A leader replaces it.
            Found::Damaged(_) => drop(store.wake_leader(&self.schedule).await),
            _ if job.is_none() => {
                store.schedule(self.schedule.as_str()).await?.map_or(Ok(()), |job| job.ensure_converted())?;
            }
            _ => {}
        }

        let progress = |ticket: Option<&Ticket>, job: Option<&Arc<Job>>| Some(ticket?.find(job?)?.progress);
        if job.is_some() && self.must_ask(wait.ticket.as_ref(), progress(wait.ticket.as_ref(), job.as_ref()))
        {
            job = self.ask(&mut wait.ticket, &wait.terms, wait.time).await?;
        }
        wait.progress = progress(wait.ticket.as_ref(), job.as_ref());
        Ok(self.answer_in(job.as_ref(), &wait.terms, wait.ticket.as_ref(), wait.time))
    }

    fn answer_in(
        &self,
        job: Option<&Arc<Job>>,
        terms: &Terms,
        ticket: Option<&Ticket>,
        time: Option<PlannedInstant>,
    ) -> Answer {
        let now = self.client.shared().clock.wall();
        match job.filter(|job| !job.is_retired()) {
            Some(job) => self.answer(&job.viewed(now, terms.ended), terms.ended, ticket, time),
            None if ticket.is_some() => Answer::Lost,
            None => Answer::Waiting,
        }
    }

    async fn conclude(
        &self,
        wait: Wait,
        answer: Answer,
        limit: Duration,
    ) -> Result<TriggeredRun, TriggerError> {
        let Wait { time, ticket, terms, .. } = wait;
        let schedule = self.schedule.clone();

        match answer {
            Answer::Started(token, end) => {
                let leader = terms.leader.filter(|(term, _)| Some(*term) == token).map(|(_, owner)| owner);
                Ok(TriggeredRun { trigger: self.clone(), ticket, time, leader, end })
            }
            Answer::Waiting | Answer::Behind => {
                Err(TriggerError::NotStarted(Box::new(self.reason(limit).await?)))
            }
            Answer::Refused(reason) => Err(self.refused(time, reason).await),
            Answer::NotPast => Err(TriggerError::NotPast { schedule }),
            Answer::Stopped => Err(TriggerError::Paused { schedule }),
            Answer::Lost => Err(self.lost()),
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
    /// As for [`Trigger::start`], and [`Error::NoRuntime`].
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
    /// [`Error::NoSchedule`].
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
