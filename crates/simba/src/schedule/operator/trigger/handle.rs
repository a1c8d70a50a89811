//! What a trigger asks for, and the reads that all kinds of request share.

use std::time::Duration;

use simba_backend::{FencingToken, LeaseName, Owner, PlannedInstant};
use simba_core::Instant;

use super::error::{NotStarted, TriggerError};
use crate::{
    client::Simba,
    error::Error,
    schedule::{
        operator::{
            listing::ScheduleRecord,
            repair::{self, Refused},
        },
        stored::{
            backfill::{Backfill, Backfills},
            repair::{Refusal, RepairPrecondition},
            trigger_register::{Request, RequestRegister, RequestState},
        },
    },
};

/// How often the sender reads its request: prompt for a person, and few calls for the store.
pub(super) const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// The first polls for a past time are quicker, because a bulk repair waits for each of its runs.
const FIRST_POLL: Duration = Duration::from_millis(25);

impl Simba {
    /// Returns a trigger for a schedule: it asks the leader to run the work once, now.
    ///
    /// The leader may be any process with a schedule of this name, on this client or on another host. It runs
    /// its own work between two scheduled runs, never concurrently with one. A manual run happens at most
    /// once, even in a schedule that is [`at_least_once`](crate::schedule::Schedule::at_least_once).
    ///
    /// # Examples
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
    /// simba.schedule("backup", nightly)?.run_fn(|tick| async move { assert!(tick.is_manual()) })?;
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

/// Asks the leader of a schedule for a run; see [`Simba::trigger`].
#[derive(Clone, Debug)]
#[must_use = "a trigger does nothing until it is started"]
pub struct Trigger {
    pub(super) client: Simba,
    pub(super) schedule: LeaseName,
    pub(super) register: RequestRegister,
    pub(super) backfill: Option<Backfill>,
}

impl Trigger {
    /// Asks for a run for a past time: [`Tick::planned`](crate::schedule::Tick::planned) is that time. If
    /// it succeeds, Simba does not catch up on that run. Each such request gets a run of its own, even if
    /// the time has succeeded before, so use [`repair`](Self::repair) for a failed time.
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
        let seen = repair::seen(job, &job.owed_list(self.client.shared().clock.wall()), scheduled);
        self.for_past_time(scheduled, Some(seen))
    }

    /// Call this after [`repair`](Self::repair), to also refuse a time that a manual run for the present has
    /// [cleared](crate::schedule::OwedList::cleared). That run may have done its work. The reason is then
    /// [`Refusal::Cleared`]. It has no effect on other triggers.
    pub fn unless_cleared(mut self) -> Self {
        if let Some(Backfill { repair: Some(seen), .. }) = &mut self.backfill {
            seen.is_cleared = false;
        }
        self
    }

    fn for_past_time(
        mut self,
        scheduled: PlannedInstant,
        repair: Option<RepairPrecondition>,
    ) -> Result<Self, TriggerError> {
        if scheduled > self.client.shared().clock.wall() {
            return Err(TriggerError::NotPast { schedule: self.schedule });
        }

        let id = getrandom::u64()
            .map_err(|error| Error::System { what: "random bytes", why: error.to_string().into() })?;
        self.backfill = Some(Backfill { id, scheduled, repair });
        Ok(self)
    }

    pub(super) fn backfills(&self) -> Backfills {
        Backfills::new(&self.client, &self.schedule)
    }

    /// Sleeps until the next poll of a wait that has begun at this time.
    pub(super) async fn sleep_until_poll(&self, began: Instant) {
        let waited = self.client.now().saturating_since(began);
        self.client.shared().sleep_on_clock((waited / 2).clamp(FIRST_POLL, POLL_INTERVAL)).await;
    }

    /// Reads the last request. If it has ended, waits until its senders have read that too.
    pub(super) async fn read_after_others(&self, limit: Duration) -> Result<Option<Request>, Error> {
        let last = self.register.read().await?;
        if last.is_some_and(|last| matches!(last.progress, RequestState::Ended(_))) {
            self.client.shared().sleep_on_clock((POLL_INTERVAL * 2).min(limit)).await;
        }
        Ok(last)
    }

    pub(super) async fn leader(&self) -> Result<Option<(FencingToken, Owner)>, Error> {
        let record = self.client.inspect().who(self.schedule.as_str()).await?;
        Ok(record.and_then(|record| record.held.map(|held| (record.token, (*held.owner).clone()))))
    }

    pub(super) fn lost(&self) -> TriggerError {
        TriggerError::Lost { schedule: self.schedule.clone() }
    }

    pub(super) async fn refused(&self, request: Backfill, reason: Refusal) -> TriggerError {
        let now = self.client.shared().clock.wall();
        match self.client.inspect().existing(self.schedule.as_str()).await {
            Ok(job) => TriggerError::Refused(Box::new(Refused::new(&job, request.scheduled, reason, now))),
            Err(error) => error.into(),
        }
    }

    pub(super) async fn reason(&self, waited: Duration) -> Result<NotStarted, TriggerError> {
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
