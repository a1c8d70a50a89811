//! What a trigger asks for, and how it explains that nothing ran.

use std::{
    sync::{Arc, Mutex},
    time::Duration,
};

use simba_backend::{FencingToken, LeaseName, PlannedInstant};
use simba_core::{Instant, job::Wanted};

use super::{
    error::{NotStarted, TriggerError},
    request::Ticket,
};
use crate::{
    client::Simba,
    error::Error,
    schedule::{
        operator::{
            listing::ScheduleRecord,
            record::Terms,
            repair::{Refusal, Refused, Repair},
        },
        record::Job,
    },
};

/// How often the sender reads its request: prompt for a person, and few calls for the store.
const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// The first polls are quicker, because many runs are short.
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
        Ok(Trigger { client: self.clone(), schedule, runs: Runs::Now, by: None, ticket: Arc::default() })
    }
}

/// Asks the leader of a schedule for a run; see [`Simba::trigger`].
#[derive(Clone, Debug)]
#[must_use = "a trigger does nothing until it is started"]
pub struct Trigger {
    pub(super) client: Simba,
    pub(super) schedule: LeaseName,
    pub(super) runs: Runs,
    pub(super) by: Option<String>,
    /// The latest request of this trigger and its clones.
    pub(super) ticket: Arc<Mutex<Option<Ticket>>>,
}

/// What a trigger asks for.
#[derive(Clone, Debug)]
pub(super) enum Runs {
    Now,
    Backfill(PlannedInstant),
    /// With its first time.
    Repair(PlannedInstant, Repair),
}

impl Runs {
    pub(super) const fn first_time(&self) -> Option<PlannedInstant> {
        match self {
            Self::Now => None,
            Self::Backfill(time) | Self::Repair(time, _) => Some(*time),
        }
    }
}

impl Trigger {
    /// Sets who asks for the run, which the history shows. The first 100 bytes are kept.
    pub fn by(mut self, operator: &str) -> Self {
        self.by = Some(operator.to_owned());
        self
    }

    /// Asks for a run for a past time: [`Tick::planned`](crate::schedule::Tick::planned) is that time. If
    /// it succeeds, Simba does not catch up on that run. Each such request gets a run of its own, even if
    /// the time has succeeded before, so use [`repair`](Self::repair) for a failed time.
    ///
    /// # Errors
    /// [`TriggerError::NotPast`].
    pub fn at(self, scheduled: PlannedInstant) -> Result<Self, TriggerError> {
        self.for_past_time(Runs::Backfill(scheduled))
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
        let repair = Repair::of_time(job, scheduled, self.client.shared().clock.wall());
        self.for_past_time(Runs::Repair(scheduled, repair))
    }

    /// Repairs the owed times in a range that need no decision, oldest first, until a failure or a pause. It
    /// is one request, which continues without its sender after the first run. Follow it with
    /// [`start_of`](Self::start_of).
    #[doc(hidden)]
    pub fn repair_all(mut self, job: &ScheduleRecord, times: &[PlannedInstant], with_paused: bool) -> Self {
        let first = times.first().copied().unwrap_or_default();
        let last = times.last().copied().unwrap_or_default();
        self.runs = Runs::Repair(first, Repair::of_range(job, last, with_paused));
        self.ticket = Arc::default();
        self
    }

    /// Call this after [`repair`](Self::repair), to also refuse a time that a manual run for the present has
    /// [cleared](crate::schedule::OwedList::cleared). That run may have done its work. The reason is then
    /// [`Refusal::Cleared`]. It has no effect on other triggers.
    pub fn unless_cleared(mut self) -> Self {
        if let Runs::Repair(_, repair) = &mut self.runs {
            repair.if_cleared = false;
        }
        self
    }

    fn for_past_time(self, runs: Runs) -> Result<Self, TriggerError> {
        if runs.first_time() > Some(self.client.shared().clock.wall()) {
            return Err(TriggerError::NotPast { schedule: self.schedule });
        }
        Ok(Self { runs, ticket: Arc::default(), ..self })
    }

    /// Why this time must not run, by the viewed record. Only a repair is ever refused.
    pub(super) fn refusal(
        &self,
        job: &Job,
        ended: Option<FencingToken>,
        time: Option<PlannedInstant>,
    ) -> Option<Refusal> {
        let Runs::Repair(_, repair) = &self.runs else { return None };
        repair.refusal(job, ended, time?)
    }

    /// The request that begins with this time, unless it is refused.
    pub(super) fn wanted(
        &self,
        job: &Job,
        ended: Option<FencingToken>,
        time: Option<PlannedInstant>,
    ) -> Option<Wanted> {
        match &self.runs {
            Runs::Now => Some(Wanted::Trigger),
            Runs::Backfill(time) => Some(Wanted::Backfill(*time)),
            Runs::Repair(..) if self.refusal(job, ended, time).is_some() => None,
            Runs::Repair(_, repair) => Some(repair.wanted(job, time?)),
        }
    }

    /// Sleeps until the next poll of a wait that has begun at this time, or until its deadline.
    pub(super) async fn sleep_until_poll(&self, began: Instant, deadline: Option<Instant>) {
        let now = self.client.now();
        let interval = (now.saturating_since(began) / 2).clamp(FIRST_POLL, POLL_INTERVAL);
        let left = deadline.map_or(interval, |deadline| deadline.saturating_since(now));
        self.client.shared().sleep_on_clock(interval.min(left)).await;
    }

    pub(super) fn lost(&self) -> TriggerError {
        TriggerError::Lost { schedule: self.schedule.clone() }
    }

    pub(super) async fn refused(&self, time: Option<PlannedInstant>, reason: Refusal) -> TriggerError {
        // If the store has lost the end of that attempt, an idle leader must notice.
        if reason == Refusal::Running {
            drop(self.client.inspect().wake_leader(&self.schedule).await);
        }

        let now = self.client.shared().clock.wall();
        match self.client.inspect().existing(self.schedule.as_str()).await {
            Ok(job) => TriggerError::Refused(Box::new(Refused::new(&job, time.unwrap_or(now), reason, now))),
            Err(error) => error.into(),
        }
    }

    pub(super) async fn reason(&self, waited: Duration) -> Result<NotStarted, TriggerError> {
        let leader = Terms::read(&self.client.inspect(), &self.schedule).await?.leader;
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
