//! Asking for a manual run.

use std::{fmt, time::Duration};

use simba_backend::{FencingToken, LeaseName, Owner};
use simba_core::schedule::RunEnd;

use super::request::{Progress, RENEWAL, Request, RequestRegister};
use crate::{
    client::{Inspector, Simba},
    error::Error,
    lock::LockError,
};

/// The time between two looks at a request.
const LOOK: Duration = Duration::from_millis(500);

/// So many looks pass between two checks whether the leader is still there.
const LOOKS: u32 = 10;

impl Simba {
    /// Returns a trigger for a schedule: it asks the leader to run the work once, now.
    ///
    /// The leader may be any process with a schedule of this name, on this client or on another host. It runs
    /// its own work between two scheduled runs, never concurrently with one. A manual run happens at most
    /// once, even in a schedule that is [`at_least_once`](crate::schedule::Schedule::at_least_once).
    ///
    /// ```
    /// use simba::{Simba, schedule::When};
    /// use std::time::Duration;
    ///
    /// # tokio::runtime::Builder::new_current_thread().build()?.block_on(async {
    /// # let timing = simba::Timing::builder().lease(Duration::from_millis(300)).build()?;
    /// # let simba = Simba::builder(simba::memory::MemoryBackend::new(|| {
    /// #     use simba::clock::Clock;
    /// #     simba::clock::BootClock.now().as_nanos()
    /// # })).timing(timing).build()?;
    /// let nightly = When::every(Duration::from_secs(24 * 3_600))?;
    /// simba.schedule("backup", nightly)?.run((), |tick, ()| async move { assert!(tick.is_by_hand()) })?;
    ///
    /// let run = simba.trigger("backup")?.start(Duration::from_secs(30)).await?;
    /// assert!(run.end().await?.is_success());
    /// # simba.close().await;
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// # })?;
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    ///
    /// # Errors
    /// [`Error::Name`], [`Error::Closed`], [`Error::Forked`].
    pub fn trigger(&self, schedule: &str) -> Result<Trigger, Error> {
        self.shared().check()?;
        let schedule = LeaseName::new(schedule)?;
        let register = RequestRegister::new(self, &schedule)?;
        Ok(Trigger { client: self.clone(), schedule, register })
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
        let (client, is_temporary) = self.client()?;
        let started = async { client.trigger(name)?.start(limit).await.map(drop) }.await;
        if is_temporary {
            client.close().await;
        }
        started
    }
}

/// Asks the leader of a schedule for a run; see [`Simba::trigger`].
#[derive(Clone, Debug)]
#[must_use = "a trigger does nothing until it is started"]
pub struct Trigger {
    client: Simba,
    schedule: LeaseName,
    register: RequestRegister,
}

impl Trigger {
    /// Asks for a run, and waits at most `limit` until the leader starts it. If it does not, the request is
    /// withdrawn, and nothing runs.
    ///
    /// Two requests at the same time are served by one run, which starts after both.
    ///
    /// # Errors
    /// [`TriggerError::NotStarted`]: nothing ran for this request. [`TriggerError::Lost`]: the leader has
    /// started it, or was about to, and is gone.
    ///
    /// # Cancel safety
    /// If you drop the future, the leader may still run the request within two minutes. Call
    /// [`withdraw`](Self::withdraw) to prevent that.
    pub async fn start(&self, limit: Duration) -> Result<TriggeredRun, TriggerError> {
        let (begun, now) = (self.client.now(), || self.client.now());
        let left = || limit.saturating_sub(now().saturating_since(begun));
        let mut asked = None;
        while !left().is_zero() {
            let request = match asked {
                // It waits on through an outage, and is withdrawn after that.
                Some(_) => self.register.read().await.ok().flatten(),
                None => self.ask(left()).await?,
            };
            if let Some(request) = request {
                match (asked, request.progress) {
                    (Some(first), Progress::Taken | Progress::Ended(_)) if request.asked_at >= first => {
                        return Ok(self.started(request).await);
                    }
                    (Some(first), Progress::Lost) if request.asked_at >= first => return Err(self.lost()),
                    // Written again in time, so that it does not expire.
                    (_, Progress::Waiting) => {
                        let first = *asked.get_or_insert(request.asked_at);
                        let is_old = self.register.now() > request.asked_at.max(first) + RENEWAL;
                        if is_old {
                            self.renew(left()).await?;
                        }
                    }
                    // Another one who waited has withdrawn it.
                    (_, Progress::Withdrawn) => asked = None,
                    // An earlier manual run goes on, or its end is still to be read by those who asked for
                    // it.
                    (_, Progress::Taken | Progress::Ended(_) | Progress::Lost) => {}
                }
            }
            self.client.shared().rest(LOOK.min(left())).await;
        }
        let taken = match asked {
            Some(first) => self.withdraw_since(first).await?,
            None => None,
        };
        match taken {
            Some(request) if request.progress == Progress::Lost => Err(self.lost()),
            Some(request) => Ok(self.started(request).await),
            None => Err(TriggerError::NotStarted(Box::new(self.reason(limit).await?))),
        }
    }

    /// Withdraws the request that waits for this schedule, if there is one. Returns whether there was one.
    ///
    /// # Errors
    /// [`TriggerError::Lock`].
    pub async fn withdraw(&self) -> Result<bool, TriggerError> {
        let mut was_waiting = false;
        let withdrawn = |last: Option<Request>| {
            let last = last.filter(|last| last.progress == Progress::Waiting)?;
            was_waiting = true;
            Some(Request { progress: Progress::Withdrawn, ..last })
        };
        self.register.change(self.patience(), withdrawn).await?;
        Ok(was_waiting)
    }

    /// Writes a request. Returns an earlier one that is under way instead.
    async fn ask(&self, limit: Duration) -> Result<Option<Request>, TriggerError> {
        if let Some(last) = self.register.read().await?
            && matches!(last.progress, Progress::Ended(_))
        {
            // Whoever has asked for that run reads its end within this time.
            self.client.shared().rest((LOOK * 2).min(limit)).await;
        }
        let now = self.register.now();
        let ask = |last: Option<Request>| match last.map(|last| last.progress) {
            Some(Progress::Taken) => None,
            _ => Some(Request::after(last, now)),
        };
        match self.register.change(limit.min(self.patience()), ask).await {
            // Another process writes there.
            Err(LockError::TimedOut { failure: None, .. }) => Ok(None),
            asked => Ok(asked?),
        }
    }

    async fn renew(&self, limit: Duration) -> Result<(), TriggerError> {
        let now = self.register.now();
        let renew = |last: Option<Request>| {
            let last = last.filter(|last| last.progress == Progress::Waiting)?;
            Some(Request::after(Some(last), now))
        };
        match self.register.change(limit.min(self.patience()), renew).await {
            Ok(_) | Err(LockError::TimedOut { .. }) => Ok(()),
            Err(error) => Err(error.into()),
        }
    }

    /// Withdraws a request if it still waits. Otherwise returns what became of it.
    async fn withdraw_since(&self, first: u64) -> Result<Option<Request>, TriggerError> {
        if self.withdraw().await? {
            return Ok(None);
        }
        let last = self.register.read().await?;
        Ok(last.filter(|last| last.asked_at >= first && last.progress != Progress::Withdrawn))
    }

    /// A process that died while it wrote to the register keeps its lease for a while.
    fn patience(&self) -> Duration {
        self.client.timing().lease() * 2
    }

    async fn started(&self, request: Request) -> TriggeredRun {
        // It runs, whether the store says where or not.
        let leader = self.leader().await.ok().flatten();
        TriggeredRun { trigger: self.clone(), request, leader }
    }

    async fn leader(&self) -> Result<Option<(FencingToken, Owner)>, Error> {
        let record = self.client.inspect().who(self.schedule.as_str()).await?;
        Ok(record.and_then(|record| record.held.map(|held| (record.token, (*held.owner).clone()))))
    }

    fn lost(&self) -> TriggerError {
        TriggerError::Lost { schedule: self.schedule.clone() }
    }

    async fn reason(&self, waited: Duration) -> Result<NotStarted, TriggerError> {
        let leader = self.leader().await?;
        let records = self.client.inspect().schedule(self.schedule.as_str()).await?;
        let is_running = records.as_ref().is_some_and(super::ScheduleRecord::is_running);
        Ok(NotStarted {
            schedule: self.schedule.clone(),
            waited,
            leader: leader.map(|(_, owner)| owner),
            is_running,
            is_schedule: records.is_some(),
        })
    }
}

/// A run that was triggered manually.
#[derive(Clone, Debug)]
pub struct TriggeredRun {
    trigger: Trigger,
    request: Request,
    leader: Option<(FencingToken, Owner)>,
}

impl TriggeredRun {
    /// Returns the process that leads the schedule.
    #[must_use]
    pub fn leader(&self) -> Option<&Owner> {
        self.leader.as_ref().map(|(_, owner)| owner)
    }

    /// Waits until the run has ended, and returns how.
    ///
    /// # Errors
    /// [`TriggerError::Lost`] if the leader has died or lost its lease. [`TriggerError::Simba`].
    ///
    /// # Cancel safety
    /// You may drop the future at any time. The run continues.
    pub async fn end(&self) -> Result<RunEnd, TriggerError> {
        let Self { trigger, request, leader } = self;
        let mut looks = 0;
        loop {
            match trigger.register.read().await {
                Ok(Some(now)) if now.asked_at == request.asked_at => match now.progress {
                    Progress::Ended(end) => return Ok(end),
                    Progress::Lost | Progress::Withdrawn => return Err(trigger.lost()),
                    Progress::Waiting | Progress::Taken => {}
                },
                // A later request has replaced the answer.
                Ok(_) => return Err(trigger.lost()),
                // The run goes on without the store, and its leader reports the end when the store is back.
                Err(Error::Store(_)) => {}
                Err(error) => return Err(error.into()),
            }
            looks += 1;
            if looks % LOOKS == 0
                && let Some((token, _)) = leader
                && let Ok(now) = trigger.leader().await
                && now.is_none_or(|(now, _)| now != *token)
                // Its last act may have been the answer.
                && let Ok(last) = trigger.register.read().await
            {
                return match last.map(|last| last.progress) {
                    Some(Progress::Ended(end)) => Ok(end),
                    _ => Err(trigger.lost()),
                };
            }
            trigger.client.shared().rest(LOOK).await;
        }
    }
}

/// Why nothing ran for a request.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct NotStarted {
    /// The schedule.
    pub schedule: LeaseName,
    /// How long the request has waited.
    pub waited: Duration,
    /// The process that leads the schedule, if there is one.
    pub leader: Option<Owner>,
    /// Whether an earlier run is still in progress there.
    pub is_running: bool,
    /// Whether the store knows a schedule of this name.
    pub is_schedule: bool,
}

impl fmt::Display for NotStarted {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { schedule, waited, leader, is_running, is_schedule } = self;
        match leader {
            Some(holder) if !is_schedule => write!(
                f,
                "\"{schedule}\" is not a schedule, so nothing ran: {holder} holds it as an election or a lock; `simba jobs` lists the schedules"
            ),
            None => write!(
                f,
                "no process leads the schedule \"{schedule}\", so nothing ran; start its service, or look in its log for why it stepped down, \
                 then trigger it again"
            ),
            Some(leader) if *is_running => write!(
                f,
                "an earlier run of \"{schedule}\" is still in progress on {leader}, so it was not started again; wait longer than \
                 {waited:?} for it to finish"
            ),
            Some(leader) => write!(
                f,
                "{leader} leads \"{schedule}\" and has not started it within {waited:?}, so nothing ran; a leader with an older version \
                 of simba, or with a clock minutes ahead, ignores triggers"
            ),
        }
    }
}

/// Why a manual run did not start, or its outcome is unknown.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum TriggerError {
    /// Nothing ran for this request, and nothing will.
    #[error("{0}")]
    NotStarted(Box<NotStarted>),
    /// The leader accepted the request, and has died or lost its lease since. The run was interrupted, or
    /// never started. It is not retried.
    #[error(
        "the leader of \"{schedule}\" accepted the request, but the outcome is unknown: the run was interrupted, or never \
         started; check its side effects before you trigger it again"
    )]
    Lost {
        /// The schedule.
        schedule: LeaseName,
    },
    /// The request could not be written or withdrawn. If it was written, the leader may still run it.
    #[error("cannot update the request, which the leader may still run: {0}")]
    Lock(#[from] LockError),
    /// The store or the client failed.
    #[error(transparent)]
    Simba(#[from] Error),
}
