//! The task of a set on one node: it calls the loader, and applies each result.

use std::{
    sync::{Arc, Mutex},
    time::Duration,
};

use futures_util::{FutureExt, StreamExt, stream::FuturesUnordered};
use simba_backend::{BoxFuture, LeaseName};
use tokio::sync::Notify;
use tokio_util::sync::CancellationToken;

use super::{
    entries::{Entries, Job},
    problems::{Applied, BadEntry, LogEntry, ProblemTracker},
};
use crate::{
    client::Simba,
    driver::{Event, Shared},
    election::{Election, Flow},
    error::Error,
    runtime::{
        executor::Executor,
        user_code::{caught_sync, panic_text},
        wait::lock,
    },
    schedule::{
        alerts::{AlertKind, callback, resend::Resend},
        builder::Schedule,
        roster::{Roster, Starter},
        tick::Tick,
        work::call_within,
    },
};

/// The longest wait after a failed load. A node whose first load fails has no jobs until the next one.
const RETRY_DELAY: Duration = Duration::from_secs(10);

/// A load that blocks cannot be dropped, and keeps a thread and probably a connection.
const MAX_STUCK_LOADS: usize = 3;

type Loaded<K> = Result<Entries<K>, String>;
pub(super) type Load<K> = dyn Fn() -> BoxFuture<'static, Loaded<K>> + Send + Sync;
pub(super) type Configure = dyn Fn(Schedule) -> Result<Schedule, Error> + Send + Sync;
type Work<K> = dyn Fn(Tick, K) -> BoxFuture<'static, Result<Flow<()>, String>> + Send + Sync;

pub(super) struct Loader<K> {
    pub(super) shared: Arc<Shared>,
    pub(super) executor: Arc<dyn Executor>,
    /// Each call has a clone until it has ended.
    pub(super) load: Arc<Load<K>>,
    pub(super) refresh: Duration,
    pub(super) timeout: Duration,
}

impl<K: Send + 'static> Loader<K> {
    async fn load_after(&self, delay: Duration) -> Loaded<K> {
        if !delay.is_zero() {
            self.shared.sleep_on_clock(delay).await;
        }
        if is_ending(&self.shared) {
            return Err(Error::ShuttingDown.to_string());
        }
        if Arc::strong_count(&self.load) > MAX_STUCK_LOADS {
            return Err(format!("{MAX_STUCK_LOADS} earlier calls have not returned yet"));
        }

        let load = Arc::clone(&self.load);
        call_within(&self.shared, &*self.executor, self.timeout, async move || load().await).await
    }
}

fn is_ending(shared: &Shared) -> bool {
    shared.check().is_err() || shared.is_shutting_down()
}

/// Makes the schedule of each key.
pub(super) struct Template<K> {
    client: Simba,
    configure: Box<Configure>,
    work: Arc<Work<K>>,
    stopped: CancellationToken,
    /// Each returns the name of a job when that has ended.
    ends: FuturesUnordered<BoxFuture<'static, LeaseName>>,
}

pub(super) struct Handle {
    election: Election,
    removed: CancellationToken,
}

impl<K: Clone + Send + Sync + 'static> Template<K> {
    pub(super) fn new(
        client: Simba,
        configure: Box<Configure>,
        work: Arc<Work<K>>,
        stopped: CancellationToken,
    ) -> Self {
        Self { client, configure, work, stopped, ends: FuturesUnordered::new() }
    }

    /// Passes the job's schedule and work to `begin`. `configure` and a key's `clone` may panic.
    fn define<T>(
        &self,
        job: &Job<K>,
        begin: impl FnOnce(Schedule, (Arc<Work<K>>, K)) -> Result<T, Error>,
    ) -> Result<T, String> {
        let define = || {
            let schedule =
                self.client.schedule(job.name.as_str(), job.when.clone())?.in_set(self.stopped.clone());
            let schedule = (self.configure)(schedule.options(job.options.clone()))?;
            begin(schedule, (Arc::clone(&self.work), job.key.clone()))
        };
        caught_sync(define).map_err(|panic| panic_text(&panic))?.map_err(|error| error.to_string())
    }
}

impl<K: Clone + Send + Sync + 'static> Starter for Template<K> {
    type Job = Job<K>;
    type Handle = Handle;
    type Error = String;

    fn is_same(former: &Job<K>, job: &Job<K>) -> bool {
        former.is_same(job)
    }

    fn start(&mut self, job: &Job<K>) -> Result<Handle, String> {
        let election =
            self.define(job, |schedule, state| schedule.run(state, |tick, (work, key)| work(tick, key)))?;
        let handle = Handle { election: election.clone(), removed: CancellationToken::new() };

        let removed = handle.removed.clone();
        let end = async move {
            tokio::select! {
                biased;
                () = election.ended() => {}
                () = removed.cancelled() => election.stop_after_run().await,
            }
            election.name().clone()
        };
        self.ends.push(end.boxed());
        Ok(handle)
    }

    fn replace(&self, handle: &Handle, job: &Job<K>) -> Result<(), String> {
        self.define(job, |schedule, state| {
            schedule.replace(&handle.election, state, |tick, (work, key)| work(tick, key))
        })
    }

    fn stop_after_run(&self, handle: &Handle) {
        handle.removed.cancel();
    }
}

pub(super) struct Follower<K: Clone + Send + Sync + 'static> {
    name: LeaseName,
    shared: Arc<Shared>,
    roster: Roster<Template<K>>,
    has_loaded: bool,
}

impl<K: Clone + Send + Sync + 'static> Follower<K> {
    pub(super) fn new(name: &LeaseName, template: Template<K>) -> Self {
        let client = template.client.clone();
        Self {
            name: name.clone(),
            shared: Arc::clone(client.shared()),
            roster: Roster::new(&client, template),
            has_loaded: false,
        }
    }

    /// Runs until the set is `stopped` or the client shuts down, and then until its jobs have ended. It
    /// cancels `stopping` when it has told them to stop.
    pub(super) async fn run(
        mut self,
        loader: Loader<K>,
        stopped: CancellationToken,
        stopping: CancellationToken,
    ) {
        let tracker = Mutex::new(ProblemTracker::new(self.name.clone(), self.shared.node.clone()));
        let loads = Notify::new();

        tokio::select! {
            biased;
            () = stopped.cancelled() => {}
            () = self.follow(&loader, &tracker, &loads) => {}
            () = deliver_alerts(&loader.shared, &tracker, &loads) => {}
        }

        self.roster.started().for_each(|(_, handle)| drop(handle.election.stop()));
        stopping.cancel();
        while self.roster.starter.ends.next().await.is_some() {}
    }

    async fn follow(&mut self, loader: &Loader<K>, tracker: &Mutex<ProblemTracker>, loads: &Notify) {
        let mut delay = Duration::ZERO;
        loop {
            let loaded = self.restart_jobs_during(loader.load_after(delay)).await;
            if is_ending(&self.shared) {
                return;
            }
            delay = if loaded.is_ok() { loader.refresh } else { loader.refresh.min(RETRY_DELAY) };

            let applied = loaded.map(|entries| self.apply(entries));
            // A shutdown refuses every new job.
            if is_ending(&self.shared) {
                return;
            }

            let news = match applied {
                Ok(applied) => lock(tracker).applied(applied),
                Err(why) => lock(tracker).failed(&why),
            };
            if let Some(news) = news {
                self.log(news);
            }
            loads.notify_waiters();
        }
    }

    /// Awaits a load. Meanwhile it starts the keys that have returned during their last run.
    async fn restart_jobs_during(&mut self, load: impl Future<Output = Loaded<K>>) -> Loaded<K> {
        let mut load = std::pin::pin!(load);
        loop {
            tokio::select! {
                biased;
                // If the job should run and does not, the next load starts it or reports why it cannot.
                Some(name) = self.roster.starter.ends.next() => drop(self.roster.ended(&name)),
                loaded = &mut load => return loaded,
            }
        }
    }

    fn apply(&mut self, Entries { jobs, bad_keys }: Entries<K>) -> Applied {
        let before = self.roster.wanted().len();
        let changes = self.roster.reconcile(jobs);

        if !changes.is_empty() || !self.has_loaded {
            tracing::info!(node = %self.shared.node, "loaded the set \"{}\": {changes}", self.name);
        }
        self.has_loaded = true;

        let key_of = |job: &LeaseName| job.as_str()[self.name.as_str().len() + 1..].to_owned();
        let refused = changes.refused.into_iter().map(|(job, why)| BadEntry {
            key: key_of(&job),
            why,
            has_job: self.roster.wanted().contains_key(&job),
        });
        let bad_keys = bad_keys.into_iter().map(|(key, why)| BadEntry { key, why, has_job: false });

        Applied {
            dropped_all: (before > 0 && changes.removed.len() == before).then_some(before),
            is_empty: self.roster.wanted().is_empty(),
            bad_entries: refused.chain(bad_keys).collect(),
        }
    }

    fn log(&self, LogEntry { alert, more }: LogEntry) {
        if alert.kind == AlertKind::SetRecovered {
            return tracing::info!(node = %self.shared.node, "{}", alert.subject);
        }

        let what = format!("{}. {}", alert.subject, alert.details.replace('\n', "; ")).into();
        self.shared.events.publish(Event::ScheduleNotice { name: self.name.clone(), planned: None, what });

        for text in more {
            tracing::warn!(node = %self.shared.node, "the set {} has a bad entry. {text}", self.name);
        }
    }
}

/// Runs in the task of the loads, until the client closes. The client may get its callback only later.
async fn deliver_alerts(shared: &Arc<Shared>, tracker: &Mutex<ProblemTracker>, loads: &Notify) {
    let mut resend = Resend::default();

    while shared.check().is_ok() {
        let Some(report) = lock(tracker).undelivered() else {
            loads.notified().await;
            continue;
        };

        if !callback::deliver(shared, report.alert.clone()).await {
            resend.failed(shared.clock.now());
            shared.sleep_on_clock(resend.delay()).await;
            continue;
        }
        resend = Resend::default();
        lock(tracker).delivered(&report);

        // Thousands of bad entries must not flood the pager.
        if report.is_partial {
            loads.notified().await;
        }
    }
}
