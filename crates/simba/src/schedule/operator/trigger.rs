//! Asking for a manual run.

use std::{fmt, time::Duration};

use simba_backend::{FencingToken, LeaseName, Owner, PlannedInstant};
use simba_core::{
    Instant,
    schedule::{Run, RunEnd, Waiting},
};

use super::{
    listing::ScheduleRecord,
    repair::{self, Refused},
};
use crate::{
    client::{Inspector, READS_CANCELS, READS_OWED, Simba},
    election::AttemptLink,
    error::Error,
    lock::LockError,
    schedule::stored::{
        backfill::{Backfill, BackfillState, Backfills},
        repair::{Refusal, Seen},
        trigger_register::{RENEWAL_SECONDS, Request, RequestRegister, RequestState},
    },
};

/// How often the sender reads its request: prompt for a person, and few calls for the store.
const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// So many polls pass between two checks whether the leader is still there.
const POLLS_PER_LEADER_CHECK: u32 = 10;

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
    /// simba.schedule("backup", nightly)?.run_fn(|tick| async move { assert!(tick.is_by_hand()) })?;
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
        Ok(Trigger { client: self.clone(), schedule, register, backfill: None })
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
    /// As for [`trigger_schedule`](Self::trigger_schedule), and [`Error::NoSchedule`].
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

    async fn start_run(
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

/// Asks the leader of a schedule for a run; see [`Simba::trigger`].
#[derive(Clone, Debug)]
#[must_use = "a trigger does nothing until it is started"]
pub struct Trigger {
    client: Simba,
    schedule: LeaseName,
    register: RequestRegister,
    backfill: Option<Backfill>,
}

impl Trigger {
    /// How long a request from inside a run of the same schedule waits for the end of that run. A subtask
    /// that the run starts as its last act does not hold it up.
    #[doc(hidden)]
    pub const OWN_RUN_PATIENCE: Duration = Duration::from_secs(1);

    /// Asks for a run for a past time: [`Tick::planned`](crate::schedule::Tick::planned) is that time. The
    /// ledger does not move, so the time runs even if it has run before, and no scheduled run is skipped for
    /// it. Each such request gets a run of its own, so use [`repair`](Self::repair) for a failed time.
    ///
    /// # Errors
    /// [`TriggerError::NotPast`], and [`Error::System`] if the system has no random bytes.
    pub fn at(self, scheduled: PlannedInstant) -> Result<Self, TriggerError> {
        self.for_past_time(scheduled, None)
    }

    /// Like [`at`](Self::at), but safe to repeat. The leader runs the time only if it is
    /// [owed](ScheduleRecord::owed_list), will not run by itself, and has had no attempt since you read
    /// `job`. It decides that just before the start. Otherwise you get [`TriggerError::Refused`].
    ///
    /// ```
    /// use simba::{PlannedInstant, Simba, schedule::{Refusal, TriggerError}};
    /// use std::time::Duration;
    ///
    /// /// Returns whether that month is paid now.
    /// async fn pay(simba: &Simba, month: PlannedInstant) -> Result<bool, TriggerError> {
    ///     let Some(job) = simba.inspect().schedule("payroll").await? else { return Ok(false) };
    ///
    ///     match simba.trigger("payroll")?.repair(&job, month)?.start(Duration::from_secs(30)).await {
    ///         Ok(run) => Ok(run.end().await?.is_success()),
    ///         Err(TriggerError::Refused(refused)) if refused.reason == Refusal::Succeeded => Ok(true),
    ///         Err(error) => Err(error),
    ///     }
    /// }
    /// ```
    ///
    /// # Errors
    /// As for [`at`](Self::at).
    pub fn repair(self, job: &ScheduleRecord, scheduled: PlannedInstant) -> Result<Self, TriggerError> {
        let seen = repair::seen(&job.owed_list(self.client.shared().clock.wall()), scheduled);
        self.for_past_time(scheduled, Some(seen))
    }

    fn for_past_time(
        mut self,
        scheduled: PlannedInstant,
        repair: Option<Seen>,
    ) -> Result<Self, TriggerError> {
        if scheduled > self.client.shared().clock.wall() {
            return Err(TriggerError::NotPast { schedule: self.schedule });
        }

        let id = getrandom::u64()
            .map_err(|error| Error::System { what: "random bytes", why: error.to_string().into() })?;
        self.backfill = Some(Backfill { id, scheduled, repair });
        Ok(self)
    }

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
    /// started it, or was about to, and is gone. [`TriggerError::LeaderTooOld`] for a [past time](Self::at).
    /// [`TriggerError::Refused`] for a [repair](Self::repair).
    ///
    /// # Cancel safety
    /// If you drop the future, the leader may still run the request within two minutes. Call
    /// [`withdraw`](Self::withdraw) to prevent that.
    pub async fn start(&self, limit: Duration) -> Result<TriggeredRun, TriggerError> {
        self.refuse_own_run(limit).await?;
        if let Some(backfill) = self.backfill {
            return self.start_backfill(backfill, limit).await;
        }

        let began = self.client.now();
        let deadline = began.saturating_add(limit);
        let left = || deadline.saturating_since(self.client.now());
        let mut asked = None;
        while !left().is_zero() {
            let request = match asked {
                // It waits on through an outage, and is withdrawn after that.
                Some(_) => self.register.read().await.ok().flatten(),
                None => self.ask(left()).await?,
            };
            if let Some(request) = request {
                match (asked, request.progress) {
                    (Some(first), RequestState::Taken | RequestState::Ended(_))
                        if request.asked_at >= first =>
                    {
                        return Ok(self.started(Asked::Now(request), began).await);
                    }
                    (Some(first), RequestState::Lost) if request.asked_at >= first => return Err(self.lost()),
                    // Written again in time, so that it does not expire.
                    (_, RequestState::Waiting) => {
                        let first = *asked.get_or_insert(request.asked_at);
                        let is_old = self.register.now() > request.asked_at.max(first) + RENEWAL_SECONDS;
                        if is_old {
                            self.renew(left()).await?;
                        }
                    }
                    // Another one who waited has withdrawn it.
                    (_, RequestState::Withdrawn) => asked = None,
                    // An earlier manual run goes on, or its end is still to be read by those who asked for
                    // it.
                    (_, RequestState::Taken | RequestState::Ended(_) | RequestState::Lost) => {}
                }
            }
            self.client.shared().rest(POLL_INTERVAL.min(left())).await;
        }

        let taken = match asked {
            Some(first) => self.withdraw_since(first).await?,
            None => None,
        };
        match taken {
            Some(request) if request.progress == RequestState::Lost => Err(self.lost()),
            Some(request) => Ok(self.started(Asked::Now(request), began).await),
            None => Err(TriggerError::NotStarted(Box::new(self.reason(limit).await?))),
        }
    }

    /// Withdraws the request that waits for this schedule, if there is one. Returns whether there was one.
    ///
    /// # Errors
    /// [`TriggerError::Lock`].
    pub async fn withdraw(&self) -> Result<bool, TriggerError> {
        if let Some(backfill) = self.backfill {
            let stage = self.backfills().change_waiting(backfill, BackfillState::Withdrawn).await?;
            return Ok(stage == Some(BackfillState::Withdrawn));
        }

        let mut was_waiting = false;
        let withdrawn = |last: Option<Request>| {
            let last = last.filter(|last| last.progress == RequestState::Waiting)?;
            was_waiting = true;
            Some(Request { progress: RequestState::Withdrawn, ..last })
        };
        self.register.change(self.patience(), withdrawn).await?;
        Ok(was_waiting)
    }

    /// If this repair was refused because another attempt is [running](Refusal::Running), waits for the end
    /// of that attempt, and returns the reason then. It starts nothing.
    ///
    /// # Errors
    /// [`TriggerError::Simba`], but not for an outage of the store.
    ///
    /// # Cancel safety
    /// You may drop the future at any time.
    pub async fn wait_for_attempt(&self, mut refused: Box<Refused>) -> Result<Box<Refused>, TriggerError> {
        while refused.reason == Refusal::Running
            && let Some(request) = self.backfill
        {
            self.client.shared().rest(POLL_INTERVAL * 2).await;

            let error = match self.check_repair(request).await {
                // A leader has died before it recorded the attempt.
                Ok(()) => self.refused(request, Refusal::Attempted).await,
                Err(error) => error,
            };
            match error {
                TriggerError::Refused(latest) => refused = latest,
                TriggerError::Simba(Error::Store(_)) => {}
                error => return Err(error),
            }
        }
        Ok(refused)
    }

    async fn refuse_own_run(&self, limit: Duration) -> Result<(), TriggerError> {
        let shared = self.client.shared();
        let Some(caller) = AttemptLink::of_caller_in(shared.id, &self.schedule) else { return Ok(()) };

        let waited = limit.min(Self::OWN_RUN_PATIENCE);
        if caller.over.run_until_cancelled(shared.rest(waited)).await.is_none() {
            return Ok(());
        }

        let reason = NotStarted { is_running: true, is_own_run: true, ..self.reason(waited).await? };
        Err(TriggerError::NotStarted(Box::new(reason)))
    }

    fn backfills(&self) -> Backfills {
        Backfills::new(&self.client, &self.schedule)
    }

    async fn start_backfill(
        &self,
        backfill: Backfill,
        limit: Duration,
    ) -> Result<TriggeredRun, TriggerError> {
        let began = self.client.now();
        let deadline = began.saturating_add(limit);
        let backfills = self.backfills();
        self.check(backfill).await?;
        backfills.set(backfill, BackfillState::Waiting(self.register.now())).await?;

        // The request waits on through an outage, so failed calls are repeated.
        let mut is_announced = false;
        while self.client.now() < deadline {
            if !is_announced {
                is_announced = self.announce_backfill().await.is_ok();
            }
            self.client.shared().rest(POLL_INTERVAL).await;

            let now = self.register.now();
            match backfills.stage(backfill).await {
                Ok(Some(BackfillState::Waiting(asked_at))) if now > asked_at + RENEWAL_SECONDS => {
                    drop(backfills.change_waiting(backfill, BackfillState::Waiting(now)).await);
                    // The leader may have found it expired.
                    is_announced = false;
                }
                Ok(Some(BackfillState::Waiting(_))) | Err(Error::Store(_)) => {}
                _ => break,
            }
        }

        match backfills.change_waiting(backfill, BackfillState::Withdrawn).await.map_err(LockError::from)? {
            Some(BackfillState::Taken(_) | BackfillState::Ended(_)) => {
                Ok(self.started(Asked::Past(backfill), began).await)
            }
            Some(BackfillState::Waiting(_) | BackfillState::Withdrawn) => {
                self.check(backfill).await?;
                Err(TriggerError::NotStarted(Box::new(self.reason(limit).await?)))
            }
            Some(BackfillState::Refused(reason)) => Err(self.refused(backfill, reason).await),
            None => Err(self.lost()),
        }
    }

    /// Fails if the leader would ignore or refuse this request.
    async fn check(&self, request: Backfill) -> Result<(), TriggerError> {
        if request.repair.is_some() {
            return self.check_repair(request).await;
        }

        match self.leader().await? {
            Some((_, leader)) if !leader.version.contains(READS_CANCELS) => {
                Err(TriggerError::LeaderTooOld { schedule: self.schedule.clone(), leader: Box::new(leader) })
            }
            _ => Ok(()),
        }
    }

    async fn check_repair(&self, request: Backfill) -> Result<(), TriggerError> {
        let requests = self.backfills().all().await?;
        let job = self.client.inspect().existing(self.schedule.as_str()).await?;
        let now = self.client.shared().clock.wall();
        let is_leader_old = job.leader.as_ref().is_some_and(|held| !held.owner.version.contains(READS_OWED));
        let is_given_up = job.owed_list(now).given_up().any(|time| time.scheduled == request.scheduled);

        // The advice for an older leader is a plain trigger, which would repeat a time that runs or has run.
        let reason = match repair::refusal(request, &job, &requests, now) {
            None | Some(Refusal::NotOwed | Refusal::Unreadable) if is_leader_old => Refusal::LeaderTooOld,
            // A leader may be about to record that, such as right after its alert.
            Some(Refusal::Pending) if is_given_up && !is_leader_old => return Ok(()),
            Some(reason) => reason,
            None => return Ok(()),
        };
        Err(TriggerError::Refused(Box::new(Refused::new(&job, request.scheduled, reason, now))))
    }

    async fn refused(&self, request: Backfill, reason: Refusal) -> TriggerError {
        let now = self.client.shared().clock.wall();
        match self.client.inspect().existing(self.schedule.as_str()).await {
            Ok(job) => TriggerError::Refused(Box::new(Refused::new(&job, request.scheduled, reason, now))),
            Err(error) => error.into(),
        }
    }

    /// Changes the register, which makes the leader read the requests for past times. The new entry is a lost
    /// request, so that no version runs anything for it.
    async fn announce_backfill(&self) -> Result<(), TriggerError> {
        let seen = self.read_after_others(Duration::MAX).await?;
        let now = self.register.now();

        let touch = |last: Option<Request>| {
            let changes_anyway = last != seen || last.is_some_and(|last| last.is_open(now));
            (!changes_anyway).then(|| Request { progress: RequestState::Lost, ..Request::after(last, now) })
        };
        self.register.change(self.client.timing().renew(), touch).await?;
        Ok(())
    }

    /// Reads the last request. If it has ended, waits until its senders have read that too.
    async fn read_after_others(&self, limit: Duration) -> Result<Option<Request>, Error> {
        let last = self.register.read().await?;
        if last.is_some_and(|last| matches!(last.progress, RequestState::Ended(_))) {
            self.client.shared().rest((POLL_INTERVAL * 2).min(limit)).await;
        }
        Ok(last)
    }

    async fn backfill_end(&self, backfill: Backfill) -> Result<RunEnd, TriggerError> {
        let backfills = self.backfills();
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
            self.client.shared().rest(POLL_INTERVAL).await;
        }
    }

    /// Writes a request. Returns an earlier one that is under way instead.
    async fn ask(&self, limit: Duration) -> Result<Option<Request>, TriggerError> {
        self.read_after_others(limit).await?;

        let now = self.register.now();
        let ask = |last: Option<Request>| match last.map(|last| last.progress) {
            Some(RequestState::Taken) => None,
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
            let last = last.filter(|last| last.progress == RequestState::Waiting)?;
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
        Ok(last.filter(|last| last.asked_at >= first && last.progress != RequestState::Withdrawn))
    }

    /// A process that died while it wrote to the register keeps its lease for a while.
    fn patience(&self) -> Duration {
        self.client.timing().lease() * 2
    }

    async fn started(&self, request: Asked, asked_at: Instant) -> TriggeredRun {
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
    async fn has_run_in(&self, token: FencingToken, request: Asked) -> bool {
        let is_meant = |run: &Run| match request {
            Asked::Now(_) => run.manual && !run.backfill,
            Asked::Past(backfill) => run.backfill && run.scheduled == backfill.scheduled,
        };

        // The leader records a run in the background.
        for delay in [Duration::ZERO, POLL_INTERVAL] {
            self.client.shared().rest(delay).await;
            let history = self.client.inspect().history(self.schedule.as_str()).await;
            if history.is_ok_and(|history| history.runs.iter().any(|run| run.token == token && is_meant(run)))
            {
                return true;
            }
        }
        false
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
        let is_running = records.as_ref().is_some_and(ScheduleRecord::is_running);
        let waiting = records.as_ref().and_then(|records| records.history.waiting().cloned());

        Ok(NotStarted {
            schedule: self.schedule.clone(),
            waited,
            leader: leader.map(|(_, owner)| owner),
            is_running,
            is_own_run: false,
            is_schedule: records.is_some(),
            waiting,
        })
    }
}

/// The request behind a manual run.
#[derive(Clone, Copy, Debug)]
enum Asked {
    Now(Request),
    Past(Backfill),
}

/// A run that was triggered manually.
#[derive(Clone, Debug)]
pub struct TriggeredRun {
    trigger: Trigger,
    request: Asked,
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
            Asked::Now(request) => request,
            Asked::Past(backfill) => return trigger.backfill_end(*backfill).await,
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
            trigger.client.shared().rest(POLL_INTERVAL).await;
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
    /// Whether that run has made the request itself.
    pub is_own_run: bool,
    /// Whether the store knows a schedule of this name.
    pub is_schedule: bool,
    /// What the leader waits for before it can start a run.
    pub waiting: Option<Waiting>,
}

impl fmt::Display for NotStarted {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { schedule, waited, leader, is_running, is_own_run, is_schedule, waiting } = self;
        if *is_own_run {
            return write!(
                f,
                "a run of \"{schedule}\" cannot trigger its own job, because the new run would wait for it, so nothing ran; \
                 repeat the work in a loop, or trigger the job from outside the run"
            );
        }
        if let Some(waiting) = waiting {
            return write!(f, "\"{schedule}\" is {waiting}, so nothing ran; wait longer than {waited:?}");
        }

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
                "{leader} leads \"{schedule}\" and has not started it within {waited:?}, so nothing ran; if the job has a lock or \
                 max_running, wait longer; a leader with an older version of simba, or with a clock minutes ahead, ignores triggers"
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
    /// The leader cannot run a [past time](Trigger::at). Nothing ran.
    #[error("cannot run \"{schedule}\" for a past time: its leader {leader} runs simba {}, which is too old for that; upgrade it", .leader.version)]
    LeaderTooOld {
        /// The schedule.
        schedule: LeaseName,
        /// Its leader.
        leader: Box<Owner>,
    },
    /// The time is in the future. Nothing ran.
    #[error("cannot run \"{schedule}\" for a time in the future; give a past time, or none to run it now")]
    NotPast {
        /// The schedule.
        schedule: LeaseName,
    },
    /// A [repair](Trigger::repair) was not needed, or not safe. Nothing ran for this request.
    #[error("{0}")]
    Refused(Box<Refused>),
}
