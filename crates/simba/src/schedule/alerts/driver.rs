//! Reads and writes what the alerts need, and hands each alert to the caller for delivery.

use std::{
    collections::BTreeMap,
    sync::{
        Arc, Mutex, OnceLock,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use simba_backend::{FencingToken, LeaseName, Owner, PlannedInstant, Record, RecordKind};
use simba_core::{
    Instant, SessionStatus, Timing,
    schedule::{Calendar, LastRun, Run, RunEnd, RunOutcome},
    semaphore::slot_of,
};
use tokio::sync::Semaphore;

use super::{
    advice::Advice,
    job::{Action, CHECK_INTERVAL, JUST_OVERDUE, JobState, Moment, Occasion, finish_sending},
    outage::{Access, Outage, Owed, UNREADABLE_AFTER},
    record::{AlertRecord, Change, Rules, View, missed_times},
    resend::Resend,
};
use crate::{
    client::{Inspector, Simba},
    clock::Clock,
    error::Error,
    job_status::{GRACE, between, earlier, later},
    schedule::{
        ScheduleRecord,
        started::Started,
        stored::{journal::Journal, last_seen::LastSeen},
    },
    wait::lock,
};

const ALERT: RecordKind = RecordKind::new("alert");

/// The alerts of a thousand jobs must not delay their claims.
const CONCURRENT_CALLS: usize = 4;

/// An alert about one job.
#[derive(Clone, Debug)]
pub struct JobAlert {
    /// What has happened. If earlier deliveries have failed, that may be long ago.
    pub change: Change,
    /// What applies now.
    pub advice: Advice,
    /// Who holds the lock that the job waits for.
    pub holders: Vec<Arc<Owner>>,
    /// Why the alert could not be recorded. The same cause may keep the job from running.
    pub store_error: Option<String>,
}

/// An alert about a whole node.
#[derive(Clone, Debug)]
pub enum NodeAlert {
    /// It has had no working session since this time.
    Unreachable(PlannedInstant),
    /// Its session works, but it cannot read the state of these jobs, each for this reason.
    Unreadable(Vec<(LeaseName, String)>),
    /// The store works again.
    Summary {
        /// The duration of the outage.
        lasted: Duration,
        /// `None` if the jobs could not be read.
        jobs: Option<Vec<JobBehind>>,
    },
}

/// A job that a summary names.
#[derive(Clone, Debug)]
pub struct JobBehind {
    /// The job.
    pub name: LeaseName,
    /// Whether a run was interrupted, has failed or was missed since the outage began.
    pub has_lost_run: bool,
    /// What applies now.
    pub advice: Advice,
    /// The alerts that the summary replaces.
    covered: Vec<Change>,
}

/// A job with alerts.
#[derive(Debug)]
pub struct WatchedJob {
    name: LeaseName,
    state: Mutex<JobState>,
    /// Held during a change of the alert record, so that a summary and a check do not both send one alert.
    updating: tokio::sync::Mutex<()>,
}

/// The alerts of one process.
#[derive(Debug)]
pub struct Alerts {
    clock: Arc<dyn Clock>,
    timing: Timing,
    /// The client, and a random number for this process. Empty until the first session.
    client: OnceLock<(Simba, u64)>,
    jobs: Mutex<BTreeMap<LeaseName, Arc<WatchedJob>>>,
    outage: Mutex<Outage>,
    calls: Semaphore,
    /// Whether a job may be unreadable. It saves a look at each job in every second.
    has_failed_reads: AtomicBool,
    /// When the last sweep began. Held during a sweep.
    swept_at: tokio::sync::Mutex<Option<Instant>>,
}

impl Alerts {
    /// Starts without a client, because a process may start during an outage.
    pub fn new(clock: Arc<dyn Clock>, timing: Timing) -> Self {
        Self {
            outage: Mutex::new(Outage::new(timing, clock.now())),
            clock,
            timing,
            client: OnceLock::new(),
            jobs: Mutex::default(),
            calls: Semaphore::new(CONCURRENT_CALLS),
            has_failed_reads: AtomicBool::new(false),
            swept_at: tokio::sync::Mutex::default(),
        }
    }

    /// Takes the client that runs the jobs.
    pub fn connected(&self, client: &Simba) {
        self.client.get_or_init(|| (client.clone(), client.shared().random()));
    }

    /// Adds a job, or changes its rules. A new definition may have repaired its hook.
    pub fn watch(&self, name: &LeaseName, rules: Rules) -> Arc<WatchedJob> {
        let mut jobs = lock(&self.jobs);
        let job = jobs.entry(name.clone()).or_insert_with(|| {
            let state = Mutex::new(JobState::new(self.wall(), self.clock.now()));
            Arc::new(WatchedJob { name: name.clone(), state, updating: tokio::sync::Mutex::default() })
        });

        let mut state = lock(&job.state);
        state.rules = rules;
        state.resend = Resend::default();
        Arc::clone(job)
    }

    /// Leaves the other jobs out of the node's alerts.
    pub fn retain(&self, is_watched: impl Fn(&LeaseName) -> bool) {
        lock(&self.jobs).retain(|name, _| is_watched(name));
    }

    /// The store, unless a call would only wait for its time limit.
    pub fn store(&self) -> Option<Inspector> {
        self.client().filter(|client| client.status() == SessionStatus::Live).map(Simba::inspect)
    }

    fn client(&self) -> Option<&Simba> {
        self.client.get().map(|(client, _)| client)
    }

    fn wall(&self) -> PlannedInstant {
        PlannedInstant::from_millis(self.clock.unix_millis()).unwrap_or_default()
    }

    fn moment(&self, occasion: Occasion) -> Moment {
        Moment {
            occasion,
            expects_summary: lock(&self.outage).expects_summary(),
            process: self.client.get().map_or(0, |(_, process)| *process),
            now: self.clock.now(),
            wall: self.wall(),
        }
    }
}

/// The alerts of each job.
impl Alerts {
    /// How long the caller may wait for an outcome before it calls [`check`](Self::check).
    pub fn time_until_check(&self, job: &WatchedJob) -> Duration {
        let term = self.term(job);
        let now = self.clock.now();

        // The ledger can only put a check off, and takes a search of the calendar.
        if lock(&job.state).time_until_check(term, Duration::ZERO, now) >= CHECK_INTERVAL {
            return CHECK_INTERVAL;
        }

        let safe_for = self.safe_until(job).map_or(Duration::ZERO, |until| between(self.wall(), until));
        lock(&job.state).time_until_check(term, safe_for, now).min(CHECK_INTERVAL)
    }

    fn term(&self, job: &WatchedJob) -> Option<FencingToken> {
        let started = Started::find(self.client()?.shared(), &job.name)?;
        Some(started.context.contender.get()?.leadership().term()?.token())
    }

    fn safe_until(&self, job: &WatchedJob) -> Option<PlannedInstant> {
        let started = Started::find(self.client()?.shared(), &job.name)?;
        let when = &started.plan().when;
        let last = LastRun::read(started.context.journal.last_seen.claim()?, Some(when))?;

        // Times of a former expression may have been missed since that run.
        if last.at < started.plan().started_at {
            return None;
        }

        later(when.next_after(last.at)?, JUST_OVERDUE).filter(|_| last.end == Some(RunEnd::Succeeded))
    }

    /// Reads the job's state if that is due, and sends what is owed. `deliver` returns whether an alert has
    /// reached somebody.
    pub async fn check(&self, job: &WatchedJob, deliver: impl AsyncFnMut(&JobAlert) -> bool) {
        // `mark_done` rewrites the pause, which the leader polls.
        if let Some(client) = self.client() {
            let version = LastSeen::of(client.shared(), &job.name).version(RecordKind::PAUSE);
            lock(&job.state).saw_pause(version);
        }

        if !self.time_until_check(job).is_zero() {
            return;
        }
        if lock(&job.state).is_quiet() {
            self.sweep().await;
        }

        if self.time_until_check(job).is_zero() {
            // Boxed, so that the jobs that wait for a sweep take little memory.
            Box::pin(self.read_and_send(job, Occasion::Timer, deliver)).await;
        }
    }

    /// Takes what [`on_outcome`](crate::schedule::Schedule::on_outcome) has reported, and sends what is owed.
    pub async fn on_outcome(&self, job: &WatchedJob, run: &Run, deliver: impl AsyncFnMut(&JobAlert) -> bool) {
        let Some(client) = self.client() else { return };
        if run.outcome == RunOutcome::Missed {
            // A hung run blocks these times.
            if run.error.is_some() {
                self.read_and_send(job, Occasion::Outcome, deliver).await;
            } else if self.leaves_overdue(client, job, run) {
                // The next run may succeed before the next check. The journal reports a failed write.
                drop(Journal::of(client.shared(), &job.name).saved().await);
                self.read_and_send(job, Occasion::Outcome, deliver).await;
            }
            return;
        }

        // Only the job's state shows whether this is a recovery.
        if run.backfill {
            lock(&job.state).hurry();
        }

        let history = Journal::of(client.shared(), &job.name).history();
        let view = View::of_outcome(&history.runs, run, self.wall());
        self.send_owed(job, Some(&view), Occasion::Outcome, deliver).await;
    }

    /// Whether these missed times are late enough for an alert, and no later run is about to catch up.
    fn leaves_overdue(&self, client: &Simba, job: &WatchedJob, missed: &Run) -> bool {
        let Some(started) = Started::find(client.shared(), &job.name) else { return false };
        let now = self.wall();

        let last_claimed = started.context.journal.last_seen.claim().map(|claim| claim.planned);

        // The times of a new expression from before its installation do not run.
        let installed = started.context.journal.history().plan.and_then(|plan| plan.installed);

        between(missed.scheduled, now) > GRACE
            && last_claimed < Some(missed.scheduled)
            && started.plan().when.last_until(now) <= installed.max(Some(missed.last_time()))
    }

    async fn read_and_send(
        &self,
        job: &WatchedJob,
        occasion: Occasion,
        deliver: impl AsyncFnMut(&JobAlert) -> bool,
    ) {
        // Before the read, so that a slow reply makes no job look overdue.
        let moment = self.moment(occasion);
        let term = self.term(job);
        let found = self.read(job).await;
        lock(&job.state).checked(found.as_ref(), term, moment);

        let view = found.as_ref().map(|found| View::of_store(found, self.timing.renew(), moment.wall));
        self.send_owed(job, view.as_ref(), occasion, deliver).await;
    }

    async fn send_owed(
        &self,
        job: &WatchedJob,
        view: Option<&View<'_>>,
        occasion: Occasion,
        mut deliver: impl AsyncFnMut(&JobAlert) -> bool,
    ) {
        while let Some((changes, store_error)) = self.take_owed(job, view, occasion).await {
            // Advice must be fresh, and needs the ledger.
            let found = self.read(job).await;
            let rules = lock(&job.state).rules;
            let leads = self.term(job).is_some();
            let advice = found.map_or(Advice::Unknown, |found| Advice::of(&found, rules, leads, self.wall()));
            let holders = self.holders(&advice).await.unwrap_or_default();

            let mut is_delivered = true;
            for change in &changes {
                let alert = JobAlert {
                    change: change.clone(),
                    advice: advice.clone(),
                    holders: holders.clone(),
                    store_error: store_error.clone(),
                };
                is_delivered &= deliver(&alert).await;
            }
            self.sent(job, &changes, is_delivered).await;
        }
    }

    /// Returns the alerts that this node must send now, and why it could not record that.
    async fn take_owed(
        &self,
        job: &WatchedJob,
        view: Option<&View<'_>>,
        occasion: Occasion,
    ) -> Option<(Vec<Change>, Option<String>)> {
        let mut action = Action::Rest;
        let decide = |state: &JobState, record: &mut AlertRecord, is_fresh| {
            action = state.decide(record, is_fresh, view, self.moment(occasion));
        };
        let store_error = self.update(job, decide).await;
        if action == Action::AwaitSummary {
            lock(&self.outage).want_summary(self.clock.now());
        }

        let mut state = lock(&job.state);
        state.decided(action, self.clock.now());
        (action == Action::Send).then(|| (state.record.undelivered.clone(), store_error))
    }

    async fn sent(&self, job: &WatchedJob, changes: &[Change], is_delivered: bool) {
        let Moment { process, now, .. } = self.moment(Occasion::Outcome);
        self.update(job, |_, record, _| finish_sending(record, changes, is_delivered, process)).await;
        lock(&job.state).resend.attempted(is_delivered, now);
    }

    /// Changes the alert record with compare-and-set, or else only this node's copy. `change` is told whether
    /// the store was read. Returns the store's error.
    async fn update(
        &self,
        job: &WatchedJob,
        mut change: impl FnMut(&JobState, &mut AlertRecord, bool),
    ) -> Option<String> {
        let _updating = job.updating.lock().await;
        let _turn = self.calls.acquire().await;
        let mut changed_from = |stored: Option<&AlertRecord>| {
            let state = lock(&job.state);
            let mut record = state.current(stored, self.wall());
            change(&state, &mut record, stored.is_some());
            record
        };

        let mut changed = None;
        let mut result = None;
        if let Some(store) = self.store() {
            let update = store.update_record(ALERT, &job.name, None, |found| {
                let stored = AlertRecord::parse(found);
                let record = changed.insert(changed_from(Some(&stored)));
                serde_json::to_string(record).ok().filter(|_| *record != stored)
            });
            result = Some(update.await);
        }

        let record = changed.unwrap_or_else(|| changed_from(None));
        lock(&job.state).set_record(record, matches!(result, Some(Ok(_))));
        match result {
            Some(Err(Error::Store(failure))) => Some(failure.to_string()),
            _ => None,
        }
    }

    async fn read(&self, job: &WatchedJob) -> Option<ScheduleRecord> {
        let _turn = self.calls.acquire().await;

        let read = self.store()?.schedule(job.name.as_str()).await;

        let mut state = lock(&job.state);
        let since = state.unreadable.as_ref().map_or(self.clock.now(), |(since, _)| *since);
        state.unreadable = read.as_ref().err().map(|error| (since, error.to_string()));
        self.has_failed_reads.fetch_or(read.is_err(), Ordering::SeqCst);
        drop(state);

        read.ok()?.map(|found| self.with_unsaved_runs(found))
    }

    /// Adds what this node has not written to the history yet, such as a run that an outage has interrupted.
    fn with_unsaved_runs(&self, mut found: ScheduleRecord) -> ScheduleRecord {
        if let Some(client) = self.client() {
            Journal::of(client.shared(), &found.name).add_unsaved_runs(&mut found.history);
        }
        found
    }

    async fn holders(&self, advice: &Advice) -> Option<Vec<Arc<Owner>>> {
        let Advice::Waits(waiting) = advice else { return None };
        let name = waiting.lock.as_ref()?.as_str();
        let is_meant = |lease: &str| lease == name || slot_of(lease).is_some_and(|(of, _)| of == name);

        let mut leases = self.store()?.leases(name).await.ok()?;
        leases.retain(|lease| is_meant(lease.name.as_str()));
        Some(leases.into_iter().filter_map(|lease| Some(lease.held?.owner)).collect())
    }
}

/// A check costs eight calls, and nearly always finds nothing. A sweep finds that for a whole batch of jobs
/// with four. It sends nothing: a job with any news keeps its own check.
impl Alerts {
    /// Covers the quiet jobs whose checks are due soon, unless a recent sweep has.
    async fn sweep(&self) {
        let due_at = self.clock.now();
        let mut swept_at = self.swept_at.lock().await;
        if swept_at.is_some_and(|at| due_at.saturating_since(at) < CHECK_INTERVAL / 2) {
            return;
        }
        let Some(store) = self.store().filter(|store| store.record_batch() > 1) else { return };
        *swept_at = Some(self.clock.now());

        let mut jobs: Vec<_> = lock(&self.jobs).values().cloned().collect();
        jobs.retain(|job| self.time_until_check(job) < CHECK_INTERVAL && lock(&job.state).is_quiet());

        for batch in jobs.chunks(store.record_batch()) {
            // The checks of the jobs report the failure.
            let Ok(()) = Box::pin(self.sweep_batch(&store, batch)).await else { break };
        }
    }

    async fn sweep_batch(&self, store: &Inspector, jobs: &[Arc<WatchedJob>]) -> Result<(), Error> {
        let moment = self.moment(Occasion::Timer);
        let terms: BTreeMap<_, _> =
            jobs.iter().filter_map(|job| Some((job.name.clone(), self.leader(job)?))).collect();

        let idle = store.idle_schedules(&terms).await?;
        let names: Vec<_> = idle.iter().map(|found| found.name.clone()).collect();
        let records = store.records_of(ALERT, &names).await?;

        for found in idle {
            let Some(job) = jobs.iter().find(|job| job.name == found.name) else { continue };
            let found = self.with_unsaved_runs(found);
            let view = View::of_store(&found, self.timing.renew(), moment.wall);

            let mut record = AlertRecord::parse(records.get(&job.name));
            if !record.has_begun() {
                let started = lock(&job.state).started;
                let begin = |stored: Option<&Record>| {
                    record = AlertRecord::parse(stored);
                    let is_new = !record.has_begun();
                    record.begin(&view, started);
                    serde_json::to_string(&record).ok().filter(|_| is_new)
                };
                store.update_record(ALERT, &job.name, None, begin).await?;
            }

            // A term that has begun since the read needs its own check.
            let own_term = self.term(job).filter(|own| *own == terms[&job.name]);
            let mut state = lock(&job.state);
            if state.has_no_news(&record, &view, moment) {
                state.set_record(record, true);
                state.checked(Some(&found), own_term, moment);
            }
        }
        Ok(())
    }

    /// This node's term, or else the one that has refused its last attempt.
    fn leader(&self, job: &WatchedJob) -> Option<FencingToken> {
        let started = Started::find(self.client()?.shared(), &job.name)?;
        let holder = started.context.contender.get()?.holder().borrow().token;
        self.term(job).or(holder)
    }
}

/// The alerts of the node.
impl Alerts {
    /// Follows the session without a call to the store. Call it about once a second. `cannot_connect` counts
    /// until there is a client.
    pub fn observe(&self, cannot_connect: bool) {
        let is_down = self.client().map_or(cannot_connect, |client| {
            matches!(client.status(), SessionStatus::Opening | SessionStatus::Suspended)
        });

        let access = if is_down {
            // The outage explains the reads that have failed just now.
            let now = self.clock.now();
            for job in lock(&self.jobs).values() {
                lock(&job.state)
                    .unreadable
                    .take_if(|(since, _)| now.saturating_since(*since) < UNREADABLE_AFTER);
            }
            Access::Unreachable
        } else if self.unreadable_jobs().is_empty() {
            Access::Works
        } else {
            Access::Unreadable
        };
        lock(&self.outage).observe(access, self.clock.now());
    }

    fn unreadable_jobs(&self) -> Vec<(LeaseName, String)> {
        let has_failed_reads = self.has_failed_reads.swap(false, Ordering::SeqCst);
        if !has_failed_reads {
            return Vec::new();
        }

        let now = self.clock.now();
        let unreadable = |job: &Arc<WatchedJob>| {
            let (since, why) = lock(&job.state).unreadable.clone()?;
            self.has_failed_reads.store(true, Ordering::SeqCst);
            (now.saturating_since(since) >= UNREADABLE_AFTER).then(|| (job.name.clone(), why))
        };
        lock(&self.jobs).values().filter_map(unreadable).collect()
    }

    /// Sends the node's alert, if one is owed. `deliver` returns the jobs whose recipients it has reached.
    /// Two calls must not overlap.
    pub async fn report(&self, is_exiting: bool, deliver: impl AsyncFnOnce(&NodeAlert) -> Vec<LeaseName>) {
        let Some(owed) = lock(&self.outage).owed(is_exiting, self.clock.now()) else { return };

        let is_delivered = match owed {
            Owed::Beginning(Access::Unreadable, _) => {
                !deliver(&NodeAlert::Unreadable(self.unreadable_jobs())).await.is_empty()
            }
            Owed::Beginning(_, lasted) => {
                !deliver(&NodeAlert::Unreachable(earlier(self.wall(), lasted))).await.is_empty()
            }
            Owed::Summary { lasted, was_reported } => self.summarize(lasted, was_reported, deliver).await,
        };
        lock(&self.outage).sent(owed, is_delivered, self.clock.now());
    }

    /// Returns whether the summary is not owed any more.
    async fn summarize(
        &self,
        lasted: Duration,
        was_reported: bool,
        deliver: impl AsyncFnOnce(&NodeAlert) -> Vec<LeaseName>,
    ) -> bool {
        let watched = lock(&self.jobs).clone();
        let began = earlier(self.wall(), lasted + self.timing.renew());
        let jobs = self.jobs_behind(&watched, began).await;

        let covered: Vec<_> = jobs.iter().flatten().filter(|job| !job.covered.is_empty()).cloned().collect();
        if covered.is_empty() && !was_reported {
            return true;
        }

        let reached = deliver(&NodeAlert::Summary { lasted, jobs }).await;
        for job in covered {
            self.sent(&watched[&job.name], &job.covered, reached.contains(&job.name)).await;
        }
        !reached.is_empty()
    }

    async fn jobs_behind(
        &self,
        watched: &BTreeMap<LeaseName, Arc<WatchedJob>>,
        began: PlannedInstant,
    ) -> Option<Vec<JobBehind>> {
        let renew = self.timing.renew();
        let at = self.wall();

        let mut behind = Vec::new();
        for found in self.store()?.schedules("").await.ok()? {
            let Some(job) = watched.get(&found.name) else { continue };
            let found = self.with_unsaved_runs(found);

            let grace = if missed_times(&found, at).is_some() { Duration::ZERO } else { renew };
            let view = View::of_store(&found, renew, at);
            let owed = self.take_owed(job, Some(&view), Occasion::Summary(grace)).await;
            let covered = owed.map(|(changes, _)| changes).unwrap_or_default();

            let status = found.status(at);
            let leads = self.term(job).is_some();
            let state = lock(&job.state);
            if !covered.is_empty() || status.failures > 0 || (status.overdue > grace && !status.is_running) {
                behind.push(JobBehind {
                    name: job.name.clone(),
                    has_lost_run: state.record.is_lost && state.record.since >= began,
                    advice: Advice::of(&found, state.rules, leads, at),
                    covered,
                });
            }
        }
        Some(behind)
    }
}

/// Forgets the alerts about a retired job, so that a new job of that name reports its first failure.
///
/// # Errors
/// As for [`Inspector::update_record`].
pub async fn forget(store: &Inspector, name: &LeaseName) -> Result<(), Error> {
    // A node may still be reporting the last run, and would take it for news beside an empty record.
    let mut healthy = AlertRecord::default();
    healthy.since = store.wall_clock();

    let text = serde_json::to_string(&healthy).ok();
    store.update_record(ALERT, name, None, |record| record.and(text.clone())).await.map(drop)
}
