//! The wait of a run for its turn: in the [queue](crate::schedule::queue) of its client, then for its lock.
//!
//! Nothing has started during the wait, so a crash or a handover leaves the time to the next leader.

use std::{pin::pin, sync::Arc, time::Duration};

use simba_backend::{LeaseName, PlannedInstant, Roughly};
use simba_core::{
    FailureStreak,
    schedule::{RunOutcome, Waiting},
};
use simba_parse::ScheduleError;

use super::{
    next::{Next, Ready},
    queue_progress::{LOOK_INTERVAL, QueueProgress},
    term_runner::{RunnerExit, TermRunner},
};
use crate::{
    driver::Event,
    election::Flow,
    lock::{LockError, LockTerm},
    runtime::wait::lock,
    schedule::{job_status::between, queue::QueueStage, record::JobEvent, runs::RunGuard},
};

/// A shorter wait is not recorded. A free lock takes less, so it costs no write.
const NOTICEABLE_WAIT: Duration = Duration::from_secs(1);
/// How long a run keeps its place while it asks for its lock. Even a distant store grants a free lock sooner.
const PLACE_KEPT: Duration = Duration::from_secs(2);
/// How long after its schedule's start a late run waits for the program to start its other schedules, which
/// takes no call to the store.
const STARTUP: Duration = Duration::from_millis(500);
/// When thousands of tenants wait at once, only this many are logged.
const LOGGED_WAITS: usize = 20;
const FURTHER_WAITS: &str = "further runs that wait now are not logged, but `simba jobs` shows them";

/// A run's position in the queue, and at last its place and its lock. Dropping it gives them up.
pub(super) struct Turn<'a> {
    lead: &'a TermRunner<'a>,
    ready: Ready,
    lock: Option<Arc<LockTerm>>,
    /// `None` if nothing restricts the schedule.
    waited: Option<Duration>,
}

impl Turn<'_> {
    pub(super) const fn lock(&self) -> Option<&Arc<LockTerm>> {
        self.lock.as_ref()
    }

    /// What the history says about the wait.
    pub(super) fn note(&self) -> Option<String> {
        let waited = self.waited.filter(|waited| *waited >= NOTICEABLE_WAIT)?;
        Some(format!("waited {} for its turn", Roughly(waited)))
    }
}

impl Drop for Turn<'_> {
    fn drop(&mut self) {
        self.lock = None;
        self.lead.plan.member.end_turn();
        // Its next missed time may still come before the runs that wait.
        self.lead.plan.member.set(QueueStage::Idle, self.ready.time);
    }
}

impl TermRunner<'_> {
    /// Admits a run that has its turn, unless a handover is about to end the term. Steps down if the user's
    /// check fails.
    pub(super) async fn admit(&self, turn: &Turn<'_>) -> Result<RunGuard<'_>, RunnerExit> {
        if turn.ready.is_restart {
            self.wait_for_fresh_term(turn.ready.time).await?;
        }
        self.wait_for_overdue_renewal().await?;

        let guard = self.run_guard().await?;
        if let Some(why) = self.plan.extras.check.failure() {
            return Err(self.cannot_run(turn.ready.scheduled(), &why));
        }
        lock(&self.context.failure_streak).fit();
        Ok(guard)
    }

    /// Steps down because this node cannot do the work. Nothing has started, so the next leader can run it.
    fn cannot_run(&self, planned: Option<PlannedInstant>, why: &str) -> RunnerExit {
        // Otherwise nobody would report a job that no node can start.
        if let Some(planned) = planned
            && lock(&self.context.failed_check_for).replace(planned) != Some(planned)
        {
            self.report(&self.unrecorded(planned, RunOutcome::Failed, format!("cannot run: {why}")).into());
        }

        self.held_up(format!(
            "cannot run: {why}; stepping down so that another node can run it, then retrying"
        ));
        self.give_up(lock(&self.context.failure_streak).unfit(self.shared.timing.renew()))
    }

    /// Waits while a handover is about to end the term, so that it interrupts no run.
    async fn run_guard(&self) -> Result<RunGuard<'_>, RunnerExit> {
        while !self.plan.replaced.is_cancelled() {
            if let Some(guard) = self.context.runs.begin() {
                return Ok(guard);
            }
            self.sleep(self.short_wait()).await?;
        }
        Err(RunnerExit(Flow::Again))
    }

    /// Waits until this attempt may start. Returns `None` if it is not wanted any more.
    pub(super) async fn wait_for_turn(&self, ready: Ready) -> Result<Option<Turn<'_>>, RunnerExit> {
        let time = ready.time;
        let mut turn = Turn { lead: self, ready, lock: None, waited: None };
        if !self.plan.member.is_restricted() {
            // A limit may come during the run, and then its end moves the queue.
            self.plan.member.set(QueueStage::Running, time);
            self.plan.member.begin_turn(self.shared.clock.now());
            return Ok(Some(turn));
        }

        // A drain waits for the retries of a run, so it must let them take their lock.
        let needs_lock = ready.is_retry && self.options.lock.is_some();
        let _exemption = needs_lock.then(|| Arc::clone(&self.shared.drain_exemptions));

        let begun = self.shared.clock.now();
        let reported_time = ready.scheduled().filter(|_| !ready.is_retry);
        // Boxed, so that a schedule without a lock takes little memory.
        turn.lock = tokio::select! {
            biased;
            () = self.plan.replaced.cancelled() => return Err(RunnerExit(Flow::Again)),
            lock = Box::pin(self.take_place_and_lock(time, reported_time)) => lock?.map(Arc::new),
            unwanted = Box::pin(self.show_wait(ready)) => return unwanted.map(|()| None),
        };

        let now = self.shared.clock.now();
        let usual = self.record.job().map_or_default(|job| job.health.usual_duration());
        self.plan.member.begin_turn(now.saturating_add(usual));
        turn.waited = Some(now.saturating_since(begun));
        Ok(Some(turn))
    }

    async fn take_place_and_lock(
        &self,
        time: PlannedInstant,
        reported_time: Option<PlannedInstant>,
    ) -> Result<Option<LockTerm>, RunnerExit> {
        let member = &self.plan.member;
        if time < self.began_at {
            member.set(QueueStage::Idle, time);
            self.wait_for_other_jobs(time).await?;
        }

        loop {
            member.pass(QueueStage::Queued { needs_place: self.options.lock.is_none() }, time).await;
            let Some(name) = &self.options.lock else { return Ok(None) };

            let mut acquire = pin!(self.acquire(name));
            let acquired = tokio::select! {
                biased;
                acquired = &mut acquire => acquired,
                () = self.shared.sleep_on_clock(PLACE_KEPT) => {
                    member.set(QueueStage::Locking { has_place: false }, time);
                    acquire.await
                }
            };

            match acquired {
                // That run has joined the line while this one waited at the store, such as after a reload.
                Ok(lock) if member.has_earlier_rival(time) => drop(lock),
                // If the lock is lost before there is a place, the wait starts again.
                Ok(lock) => tokio::select! {
                    biased;
                    _ = lock.revoked() => {}
                    () = member.pass(QueueStage::Locked, time) => return Ok(Some(lock)),
                },
                // The term ends with a client that closes, and with an outage that lasts.
                Err(error) if error.is_store_unavailable() || self.shared.check().is_err() => {
                    self.sleep(self.short_wait()).await?;
                }
                Err(error) => return Err(self.cannot_run(reported_time, &error.to_string())),
            }
        }
    }

    async fn acquire(&self, name: &LeaseName) -> Result<LockTerm, LockError> {
        let client = &self.context.client;
        match self.options.slots {
            Some(slots) => Ok(client.semaphore(name.as_str(), slots)?.acquire().await?.into_lock()),
            None => client.lock(name.as_str())?.acquire().await,
        }
    }

    /// Makes a late run wait until this node knows what its other jobs have missed. It wins their leases one
    /// by one, so a job that it does not lead yet may owe an earlier run. The wait ends once every candidate
    /// has tried: that job may be paused, or busy on another node.
    async fn wait_for_other_jobs(&self, time: PlannedInstant) -> Result<(), RunnerExit> {
        self.sleep(STARTUP.saturating_sub(between(self.plan.started_at, self.now()))).await?;

        let max_wait = FailureStreak::cooldown(self.shared.timing.renew());
        let left = max_wait.saturating_sub(between(self.began_at, self.now()));
        let deadline = self.shared.clock.now().saturating_add(left);
        while self.shared.clock.now() < deadline && self.plan.member.may_overtake_standby(time, self.now()) {
            self.sleep(self.short_wait()).await?;
        }
        Ok(())
    }

    /// Records what the run waits for, and the times that arrive meanwhile, until it is not wanted any more.
    async fn show_wait(&self, first: Ready) -> Result<(), RunnerExit> {
        let since = self.now();
        let mut is_logged = false;
        let mut pace = QueueProgress::new(self, first.time < self.began_at);

        self.sleep(NOTICEABLE_WAIT).await?;
        // A later time that displaces the first one keeps its position.
        while let Next::Run(ready) = self.look(first.is_retry)? {
            let reported_time = ready.scheduled().filter(|_| !ready.is_retry);
            let stage = self.plan.member.stage();
            if matches!(stage, QueueStage::Locking { .. }) {
                self.refuse_lock_of_a_job(reported_time).await?;
            }

            let needs_place = matches!(stage, QueueStage::Queued { needs_place: true } | QueueStage::Locked);
            let mut waiting = Waiting::new(since, self.options.lock.clone().filter(|_| !needs_place));
            waiting.scheduled = reported_time;
            waiting.behind = self.plan.member.retry_ahead();
            waiting.is_moving = pace.is_moving(waiting.lock.as_ref()).await;
            if !std::mem::replace(&mut is_logged, true) {
                match self.plan.member.count_wait() {
                    ..LOGGED_WAITS => self.report_wait(reported_time, &waiting.to_string()),
                    LOGGED_WAITS => self.report_wait(reported_time, &format!("{waiting}; {FURTHER_WAITS}")),
                    _ => {}
                }
            }

            let wait = JobEvent::Wait { term: self.tenure.describe(), waiting: Some(waiting.clone()) };
            if self.record.draft(&wait).job.as_ref() != self.record.job().as_deref() {
                self.send_wait(Some(waiting)).await?;
            }

            tokio::select! {
                biased;
                () = self.record.changed() => {}
                slept = self.sleep(self.shared.timing.renew().min(LOOK_INTERVAL)) => slept?,
            }
        }
        Ok(())
    }

    fn report_wait(&self, planned: Option<PlannedInstant>, what: &str) {
        self.publish(Event::RunWaits { name: self.term.name().clone(), planned, what: what.into() });
    }

    /// The leader of another program's job would never release the lock.
    async fn refuse_lock_of_a_job(&self, reported_time: Option<PlannedInstant>) -> Result<(), RunnerExit> {
        let Some(lock) = self.options.lock.as_ref().filter(|_| self.options.slots.is_none()) else {
            return Ok(());
        };
        let store = self.context.client.inspect_unchecked();
        if store.is_schedule(lock.as_str()).await != Ok(true) {
            return Ok(());
        }

        // The name may only have been that of a job in the past.
        match store.schedule(lock.as_str()).await {
            Ok(Some(job)) if job.is_recorded_by_leader() => {
                Err(self.cannot_run(reported_time, &ScheduleError::LockIsJob(lock.clone()).to_string()))
            }
            _ => Ok(()),
        }
    }
}
