//! Reads and writes what the alerts need, and hands each alert to the caller for delivery on one route.

mod jobs;
mod node;
mod sweep;

pub use jobs::JobAlert;
pub use node::{JobBehind, NodeAlert};

use std::{
    collections::BTreeMap,
    sync::{
        Arc, Mutex, OnceLock,
        atomic::{AtomicBool, Ordering},
    },
};

use simba_backend::{FencingToken, LeaseName, PlannedInstant, RecordKind};
use simba_core::{Instant, SessionStatus, Timing, group::key_hash};
use tokio::sync::{Semaphore, SemaphorePermit};

use super::{
    job::{Action, CheckContext, CheckReason, Delivery, JobState},
    outage::Outage,
    record::AlertRecord,
    route::Route,
    rules::Rules,
    view::View,
};
use crate::{
    client::{Inspector, Simba},
    clock::{Clock, wall_time},
    error::Error,
    runtime::wait::lock,
    schedule::{ScheduleRecord, job_status::earlier, started::StartedSchedule, stored::journal::Journal},
};

const ALERT: RecordKind = RecordKind::new("alert");

/// How many jobs use the store at a time. Their reads share calls, and the driver lets claims go first.
const CONCURRENT_JOBS: usize = 100;

/// How many of them may be routine checks.
const CONCURRENT_CHECKS: usize = 4;

/// A job with alerts.
#[derive(Debug)]
pub struct WatchedJob {
    name: LeaseName,
    state: Mutex<JobState>,
    /// Held from a decision until its deliveries have ended, so that a summary and a check do not both send
    /// one alert.
    sending: tokio::sync::Mutex<()>,
    /// Held during a change of the alert record. Routes report their results at any time.
    updating: tokio::sync::Mutex<()>,
}

impl WatchedJob {
    /// Whether a route still lacks an alert, as far as this node knows.
    pub fn has_undelivered_alerts(&self) -> bool {
        let state = lock(&self.state);
        state.lacking_routes(&state.record).next().is_some()
    }
}

/// The alerts of one process.
#[derive(Debug)]
pub struct Alerts {
    clock: Arc<dyn Clock>,
    timing: Timing,
    /// The client, and a random number for this process. Empty until the first session.
    client: OnceLock<(Simba, u64)>,
    jobs: Mutex<BTreeMap<LeaseName, Arc<WatchedJob>>>,
    /// A route that gets the node's alerts even if no job has it.
    pub(super) own_route: Option<Route>,
    outage: Mutex<Outage>,
    calls: Semaphore,
    checks: Semaphore,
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
            own_route: None,
            calls: Semaphore::new(CONCURRENT_JOBS),
            checks: Semaphore::new(CONCURRENT_CHECKS),
            has_failed_reads: AtomicBool::new(false),
            swept_at: tokio::sync::Mutex::default(),
        }
    }

    /// Takes the client that runs the jobs. They get some time to catch up before their first checks.
    pub fn connected(&self, client: &Simba) {
        // The nodes of a test may have one seed.
        let process = || client.shared().random() ^ key_hash(client.node().as_str().as_bytes());
        self.client.get_or_init(|| (client.clone(), process()));

        for job in lock(&self.jobs).values() {
            lock(&job.state).checked_at = self.clock.now();
        }
    }

    /// Adds a job, or changes its rules and routes. No two of its routes may have the same name.
    pub fn watch(&self, name: &LeaseName, rules: Rules, routes: Vec<Route>) -> Arc<WatchedJob> {
        let mut jobs = lock(&self.jobs);
        let job = jobs.entry(name.clone()).or_insert_with(|| {
            Arc::new(WatchedJob {
                name: name.clone(),
                state: Mutex::new(JobState::new(self.clock.now())),
                sending: tokio::sync::Mutex::default(),
                updating: tokio::sync::Mutex::default(),
            })
        });

        lock(&job.state).define(rules, routes);
        let job = Arc::clone(job);
        drop(jobs);

        lock(&self.outage).may_have_new_routes = true;
        job
    }

    /// Leaves the other jobs out of the node's alerts.
    pub fn retain(&self, is_watched: impl Fn(&LeaseName) -> bool) {
        lock(&self.jobs).retain(|name, _| is_watched(name));
    }

    /// Leaves this job out of the node's alerts.
    pub(super) fn unwatch(&self, name: &LeaseName) {
        lock(&self.jobs).remove(name);
    }

    /// The store, unless a call would only wait for its time limit.
    pub fn store(&self) -> Option<Inspector> {
        let client = self.client()?;
        let is_reachable = match client.status() {
            SessionStatus::Live => true,
            // A delivery during a close must be recorded, or the other nodes wait for it, and then repeat it.
            SessionStatus::Closed => client.shared().session.borrow().last_failure.is_none(),
            _ => false,
        };
        is_reachable.then(|| client.inspect_through_close())
    }

    fn client(&self) -> Option<&Simba> {
        self.client.get().map(|(client, _)| client)
    }

    fn wall(&self) -> PlannedInstant {
        wall_time(&*self.clock)
    }

    fn moment(&self, occasion: CheckReason) -> CheckContext {
        let now = self.clock.now();
        let wall = self.wall();
        CheckContext {
            occasion,
            outage_began: lock(&self.outage).age(now).map(|age| earlier(wall, age)),
            process: self.client.get().map_or(0, |(_, process)| *process),
            now,
            wall,
        }
    }

    fn started(&self, job: &WatchedJob) -> Option<Arc<StartedSchedule>> {
        StartedSchedule::find(self.client()?.shared(), &job.name)
    }

    fn term(&self, job: &WatchedJob) -> Option<FencingToken> {
        Some(self.started(job)?.context.contender.get()?.leadership().term()?.token())
    }

    /// `wall` is from before the read, so that a slow reply makes no job look overdue.
    fn view<'a>(&self, job: &WatchedJob, found: &'a ScheduleRecord, wall: PlannedInstant) -> View<'a> {
        View::of_store(found, self.timing.renew(), self.term(job).is_some(), wall)
    }
}

/// The calls to the store.
impl Alerts {
    /// Routine checks wait here, so that only a few are ahead of an outcome, a delivery or a summary.
    async fn give_way(&self, occasion: CheckReason) -> Option<SemaphorePermit<'_>> {
        if occasion == CheckReason::Timer { self.checks.acquire().await.ok() } else { None }
    }

    /// Returns the alerts that this node must send now, and why it could not record that.
    async fn take_undelivered(
        &self,
        job: &WatchedJob,
        view: Option<&View<'_>>,
        occasion: CheckReason,
    ) -> (Vec<Delivery>, Option<String>) {
        let _turn = self.give_way(occasion).await;

        let mut action = Action::Idle;
        let decide = |state: &JobState, record: &mut AlertRecord, is_fresh| {
            action = state.decide(record, is_fresh, view, self.moment(occasion));
        };
        let store_error = self.update(job, decide).await;
        if action == Action::AwaitSummary {
            lock(&self.outage).want_summary(self.clock.now());
        }

        let mut state = lock(&job.state);
        state.decided(action);
        (state.deliveries(&state.record, action, self.clock.now()), store_error)
    }

    /// Records the result of a delivery. Once this process `is_done`, a node whose routes work can take over.
    async fn sent(&self, job: &WatchedJob, is_done: bool, note: impl Fn(&mut AlertRecord)) {
        let CheckContext { process, wall, .. } = self.moment(CheckReason::Outcome);
        let change = |_: &JobState, record: &mut AlertRecord, _| {
            note(record);
            if record.sender.is_some_and(|(sender, _)| sender == process) {
                record.sender = (!is_done).then_some((process, wall));
            }
        };
        self.update(job, change).await;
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
            let mut record = state.current(stored);
            change(&state, &mut record, stored.is_some());
            record
        };

        let mut stored = None;
        let mut changed = None;
        let mut result = None;
        if let Some(store) = self.store() {
            let update = store.update_record(ALERT, &job.name, None, |found| {
                let stored = stored.insert(AlertRecord::parse(found, &lock(&job.state).routes));
                let record = changed.insert(changed_from(Some(stored)));
                if record == stored { None } else { record.to_text() }
            });
            result = Some(update.await);
        }

        let record = changed.unwrap_or_else(|| changed_from(None));
        lock(&job.state).set_record(record, stored, matches!(result, Some(Ok(_))), self.clock.now());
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
}

/// Forgets the alerts about a retired job, so that a new job of that name reports its first failure.
pub(in crate::schedule) async fn forget(store: &Inspector, name: &LeaseName) -> Result<(), Error> {
    // A node may still be reporting the last run, and would take it for news beside an empty record.
    let last_token = store.who(name.as_str()).await?.map_or(FencingToken::FIRST, |lease| lease.token);

    // Even without a record: a node may have a copy that it could not save, which this one must overrule.
    let text = AlertRecord::retired_after(last_token).to_text();
    store.update_record(ALERT, name, None, |_| text.clone()).await.map(drop)
}
