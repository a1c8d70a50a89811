//! Reads and writes what the alerts need, and hands each alert to the caller for delivery on one route.

mod delivery;
mod jobs;
mod node;
mod sweep;

pub use delivery::JobAlert;
pub use node::{JobBehind, NodeAlert};

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, OnceLock, Weak},
    time::Duration,
};

use simba_backend::{FencingToken, LeaseName, PlannedInstant};
use simba_core::{Instant, SessionStatus, Timing};
use tokio::sync::Semaphore;

use super::{
    job::JobState,
    outage::{Access, Outage},
    route::Route,
    rules::Rules,
    view::{View, check_delay, with_alert},
};
use crate::{
    client::{Inspector, Simba},
    clock::{Clock, wall_time},
    driver::Shared,
    error::Error,
    runtime::wait::lock,
    schedule::{
        job_status::earlier,
        record::{Job, JobEvent, JobRecord, Reply},
        started::StartedSchedule,
    },
};
use node::Faults;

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
}

impl WatchedJob {
    /// Whether a route still lacks an alert, as far as this node knows.
    pub fn has_undelivered_alerts(&self) -> bool {
        lock(&self.state).lacking_routes().next().is_some()
    }

    /// Logs why the job sends no alert now.
    fn withhold(&self, time: PlannedInstant, why: &str) {
        let scheduled_ms = time.as_millis();
        tracing::debug!(name: "AlertWithheld", scheduled_ms, "no alert about \"{}\" now: {why}", self.name);
    }
}

type Jobs = Mutex<BTreeMap<LeaseName, Arc<WatchedJob>>>;

/// The jobs whose alerts a client delivers.
#[derive(Default)]
struct Connected(Mutex<Weak<Jobs>>);

/// The names of a job's routes on this node. The leader records them, so that an alert waits for each even if
/// the job recovers before any node has tried to deliver it.
pub(in crate::schedule) fn routes_of(shared: &Shared, name: &LeaseName) -> Vec<String> {
    let jobs = lock(&shared.extension::<Connected>().0).upgrade();
    let job = jobs.and_then(|jobs| lock(&jobs).get(name).cloned());
    job.map_or_default(|job| lock(&job.state).routes.iter().map(|route| route.name.to_owned()).collect())
}

/// Which kind of call has failed, and why.
type Failed = (Access, Error);

fn unreadable(error: Error) -> Failed {
    (Access::Unreadable, error)
}

/// The alerts of one process.
#[derive(Debug)]
pub struct Alerts {
    clock: Arc<dyn Clock>,
    timing: Timing,
    /// Empty until the first session.
    client: OnceLock<Simba>,
    jobs: Arc<Jobs>,
    /// A route that gets the node's alerts even if no job has it.
    pub(super) own_route: Option<Route>,
    outage: Mutex<Outage>,
    calls: Semaphore,
    checks: Semaphore,
    faults: Mutex<Faults>,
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
            jobs: Arc::default(),
            own_route: None,
            calls: Semaphore::new(CONCURRENT_JOBS),
            checks: Semaphore::new(CONCURRENT_CHECKS),
            faults: Mutex::default(),
            swept_at: tokio::sync::Mutex::default(),
        }
    }

    /// Takes the client that runs the jobs. They get some time to catch up before their first checks.
    pub fn connected(&self, client: &Simba) {
        self.client.get_or_init(|| client.clone());
        *lock(&client.shared().extension::<Connected>().0) = Arc::downgrade(&self.jobs);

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
        self.client.get()
    }

    fn wall(&self) -> PlannedInstant {
        wall_time(&*self.clock)
    }

    /// When the outage began whose summary is to come.
    fn outage_began(&self) -> Option<PlannedInstant> {
        lock(&self.outage).age(self.clock.now()).map(|age| earlier(self.wall(), age))
    }

    /// This node's term.
    fn term(&self, job: &WatchedJob) -> Option<FencingToken> {
        let started = StartedSchedule::find(self.client()?.shared(), &job.name)?;
        Some(started.context.contender.get()?.leadership().term()?.token())
    }

    fn leads(&self, job: &WatchedJob, record: &Job) -> bool {
        self.term(job) == Some(record.token)
    }

    /// The copy that this node's schedule keeps.
    fn own_copy(&self, job: &WatchedJob) -> Option<JobRecord> {
        JobRecord::find(self.client()?.shared(), &job.name)
    }

    /// Takes a record that this node has read or written, and plans the next check.
    fn saw(&self, job: &WatchedJob, record: &Job) {
        let leads = self.leads(job, record);
        let now = self.clock.now();

        let mut state = lock(&job.state);
        let elapsed = now.saturating_since(state.checked_at);
        state.check_delay = check_delay(record, state.rules, leads, self.wall(), elapsed);
        state.saw(&record.outbox, now);
    }

    /// Takes the time at which a check began.
    fn checked(job: &WatchedJob, at: Instant, next_after: Duration) {
        let mut state = lock(&job.state);
        state.checked_at = at;
        state.check_delay = next_after;
    }
}

/// The calls to the store.
impl Alerts {
    /// `None` if no node has written or converted the record yet.
    async fn read(&self, store: &Inspector, job: &WatchedJob) -> Result<Option<Arc<Job>>, Failed> {
        let found = store.job_record(&job.name).await.map_err(unreadable)?;
        let record = found.readable().map_err(unreadable)?.filter(|record| !record.is_converting);
        Ok(record.inspect(|record| self.saw(job, record)).cloned())
    }

    async fn view(
        store: &Inspector,
        job: &WatchedJob,
        record: &Arc<Job>,
        at: PlannedInstant,
    ) -> Result<View, Failed> {
        let lease = store.who(job.name.as_str()).await.map_err(unreadable)?;
        Ok(View::new(Arc::clone(record), lease, at))
    }

    /// Writes the event that `event` returns for the stored record.
    async fn send(
        &self,
        store: &Inspector,
        job: &WatchedJob,
        is_repeated: bool,
        event: impl FnMut(&Job) -> Option<JobEvent>,
    ) -> Result<(Option<Arc<Job>>, Reply), Failed> {
        let sent = store.send_event(&job.name, is_repeated, event).await;
        let sent = sent.map_err(|error| (Access::Unwritable, error))?;
        Ok((sent.job.inspect(|record| self.saw(job, record)), sent.reply))
    }

    /// Writes an event only if it adds an alert, by the clock `at` an earlier moment. Returns the record.
    async fn add_alert(
        &self,
        store: &Inspector,
        job: &WatchedJob,
        at: PlannedInstant,
        event: &JobEvent,
    ) -> Result<Option<Arc<Job>>, Failed> {
        let if_it_adds = |stored: &Job| with_alert(stored, at, event).map(|_| event.clone());
        Ok(self.send(store, job, false, if_it_adds).await?.0)
    }
}
