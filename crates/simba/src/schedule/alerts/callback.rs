//! Delivers the alerts of a program's jobs to its `on_alert` callback, which is their one route.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, Weak},
    time::Duration,
};

use futures_util::FutureExt;
use simba_backend::{BoxFuture, LeaseName};
use simba_core::schedule::Run;
use simba_parse::When;
use tokio::sync::{Semaphore, mpsc, oneshot};
use tokio_util::sync::{CancellationToken, DropGuard};

use super::{
    driver::{Alerts, JobAlert, NodeAlert, WatchedJob},
    message::{Alert, JobWording, NodeWording},
    route::Route,
    rules::Rules,
};
use crate::{
    client::{
        Simba,
        offer::{Idle, TaskSpawner},
    },
    driver::Shared,
    election::WorkOutput,
    error::Error,
    runtime::{
        self,
        executor::Executor,
        user_code::{Role, caught_sync, panic_text, within_sync},
        wait::lock,
    },
    schedule::{
        started::StartedSchedule,
        work::{OnOutcome, call_within},
    },
};

const ROUTE: &str = "on_alert";

/// How long one call may take. That is the default of the CLI's `hook_timeout`.
const CALL_TIMEOUT: Duration = Duration::from_secs(60);

/// If a thousand tenants fail together, their alerts must not take all connections or threads.
const CONCURRENT_ALERTS: usize = 16;

/// How long an alert waits for one of those places, before it is left to a retry.
const PLACE_TIMEOUT: Duration = Duration::from_secs(30);

/// How many outcomes of a job wait behind a slow callback. The next check finds their alerts in the record.
const BACKLOG: usize = 100;

/// How often the session's status is read. That needs no call.
const POLL_INTERVAL: Duration = Duration::from_millis(500);

impl Simba {
    /// Calls `callback` when a schedule of this client fails, is overdue, hangs or recovers, and when the
    /// store fails or returns, even if the client has no schedule. It replaces an earlier callback, and also
    /// covers the schedules that run already.
    ///
    /// Set it on every node. Alerts wait in the job's record, so that one of the nodes reports each incident,
    /// even if the job's leader has crashed. Without a callback a client does not check for them.
    ///
    /// If the callback returns an error, panics or takes longer than a minute, Simba drops it and sends the
    /// alert again: after a minute, and then at doubling intervals of up to an hour. A crash during a
    /// call can repeat an alert too. The alerts of one job come in order, and those of up to 16 jobs at once.
    ///
    /// It runs on the caller's runtime or the client's [executor](crate::Builder::executor), under no lease.
    /// A close waits for it, for a renew interval at most. After that, another node repeats the alert.
    ///
    /// # Examples
    /// ```
    /// use simba::{Simba, schedule::{Alert, AlertKind, When}};
    /// use std::time::Duration;
    ///
    /// # tokio::runtime::Builder::new_current_thread().build()?.block_on(async {
    /// let simba = Simba::connect("memory:").await?;
    /// let (pager, mut pages) = tokio::sync::mpsc::unbounded_channel();
    /// simba.on_alert(move |alert: Alert| std::future::ready(pager.send(alert)))?;
    ///
    /// let schedule = simba.schedule("backup", When::every(Duration::from_millis(50))?)?;
    /// schedule.run_fn(async |_| Err::<(), _>("the disk is full"))?.detach();
    ///
    /// let alert = pages.recv().await.expect("the client is open");
    /// assert_eq!(alert.kind, AlertKind::Failing);
    /// assert!(alert.to_string().contains("the disk is full"));
    /// # simba.close().await;
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// # })?;
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    ///
    /// # Errors
    /// [`Error::Closed`], [`Error::Forked`], [`Error::NoRuntime`].
    pub fn on_alert<F, Fut>(&self, callback: F) -> Result<(), Error>
    where
        F: Fn(Alert) -> Fut + Send + Sync + 'static,
        Fut: Future<Output: WorkOutput> + Send + 'static,
    {
        self.shared().check()?;

        let call = move |alert| callback(alert).map(|output| output.into_flow().map(drop)).boxed();
        self.set_callback(self.executor("on_alert")?, Arc::new(call))
    }

    /// Like [`on_alert`](Self::on_alert), for a callback that blocks. Each call has a dedicated thread, and
    /// the caller needs no runtime. Simba cannot interrupt a call that takes too long.
    ///
    /// # Errors
    /// [`Error::Closed`], [`Error::Forked`], and [`Error::System`] if the system refuses a thread.
    pub fn on_alert_blocking<R: WorkOutput>(
        &self,
        callback: impl Fn(Alert) -> R + Send + Sync + 'static,
    ) -> Result<(), Error> {
        self.shared().check()?;

        let client = self.shared().id;
        let callback = Arc::new(callback);
        let call = move |alert| {
            let callback = Arc::clone(&callback);
            let (reply, result) = oneshot::channel();
            let started = runtime::spawn("simba-alert", move || {
                let run = || within_sync(client, Role::Callback, || callback(alert)).into_flow().map(drop);
                drop(reply.send(caught_sync(run).map_err(|panic| panic_text(&panic))));
            });

            async move {
                started.map_err(|error| error.to_string())?;
                result.await.map_err(|_| "its thread has exited")??
            }
            .boxed()
        };

        let own = runtime::spawn_with_own("simba-alerts", self.shared().closed.clone().cancelled_owned())?;
        self.set_callback(Arc::new(own), Arc::new(call))
    }

    fn set_callback(&self, executor: Arc<dyn Executor>, call: Arc<Call>) -> Result<(), Error> {
        let shared = self.shared();
        let name = LeaseName::new(ROUTE)?;
        let callback = Arc::new(Callback { name, executor, call, places: Semaphore::new(CONCURRENT_ALERTS) });

        // Dropping it runs user code.
        let _former = lock(&shared.extension::<AlertState>().0).callback.replace(Arc::clone(&callback));

        let _alerts = self.running_alerts(&callback);
        StartedSchedule::all(shared).iter().for_each(|started| watch(started));
        Ok(())
    }

    /// Starts the client's alerts if no task has them: at first, and after an executor has dropped its tasks.
    fn running_alerts(&self, callback: &Callback) -> Arc<Alerts> {
        let shared = self.shared();
        let state = shared.extension::<AlertState>();
        let mut watching = lock(&state.0);
        if let Some(alerts) = watching.alerts.upgrade() {
            return alerts;
        }

        let mut alerts = Alerts::new(shared.clock.to_dyn(), shared.timing);
        alerts.own_route = Some(Route::new(ROUTE, (), ()));
        alerts.connected(&self.unowned());
        let alerts = Arc::new(alerts);
        watching.alerts = Arc::downgrade(&alerts);
        drop(watching);

        let task = watch_store(Arc::clone(shared), Arc::clone(&alerts)).boxed();
        let offer = TaskSpawner::new(Arc::clone(&callback.executor), shared, &callback.name);
        offer.spawn(Box::new(Idle { task, stopped: shared.closed.clone() }));
        alerts
    }
}

type Call = dyn Fn(Alert) -> BoxFuture<'static, Result<(), String>> + Send + Sync;

struct Callback {
    /// Names the task that watches the store, if the executor drops it.
    name: LeaseName,
    executor: Arc<dyn Executor>,
    call: Arc<Call>,
    places: Semaphore,
}

#[derive(Default)]
struct AlertState(Mutex<Watching>);

/// The callback of one client, and the jobs that it covers.
#[derive(Default)]
struct Watching {
    callback: Option<Arc<Callback>>,
    /// Weak, because it refers to the client. The tasks have it until the close.
    alerts: Weak<Alerts>,
    jobs: BTreeMap<LeaseName, Job>,
}

struct Job {
    when: When,
    remind_after: Option<Duration>,
    has_time_limit: bool,
    /// That of a stopped schedule may outlast the start of the next one.
    tasks: usize,
}

/// Passes an alert to the client's callback. Returns whether that has delivered it.
pub(in crate::schedule) async fn deliver(shared: &Arc<Shared>, alert: Alert) -> bool {
    let Some(callback) = lock(&shared.extension::<AlertState>().0).callback.clone() else { return false };
    let subject = alert.subject.clone();

    let _open = keep_open(shared);
    let place = tokio::select! {
        biased;
        place = callback.places.acquire() => place.ok(),
        () = shared.sleep_on_clock(PLACE_TIMEOUT) => None,
    };

    let call = Arc::clone(&callback.call);
    let result = match place {
        Some(_) => call_within(shared, &*callback.executor, CALL_TIMEOUT, move || call(alert)).await,
        None => Err(format!("{CONCURRENT_ALERTS} earlier calls have not returned yet")),
    };

    if let Err(why) = &result {
        tracing::error!(node = %shared.node, "on_alert has not delivered {subject:?}, and gets it again: {why}");
    }
    result.is_ok()
}

/// A close waits until this is dropped. After a renew interval the client's timers end, and so does each
/// call.
struct DelayedClose {
    _engine: oneshot::Sender<()>,
    _open: Option<Arc<DropGuard>>,
}

fn keep_open(shared: &Arc<Shared>) -> DelayedClose {
    let (engine, dropped) = oneshot::channel();
    shared.finish_before_close(dropped.map(drop));
    DelayedClose { _engine: engine, _open: lock(&shared.open).clone() }
}

/// Covers a schedule that has started or has a new definition, if its client has a callback.
pub(in crate::schedule) fn watch(started: &StartedSchedule) {
    let client = &started.context.client;
    let shared = client.shared();
    let Some(contender) = started.context.contender.get() else { return };
    let name = &contender.name;

    let state = shared.extension::<AlertState>();
    let Some(callback) = lock(&state.0).callback.clone() else { return };
    let alerts = client.running_alerts(&callback);
    let mut watching = lock(&state.0);

    let (sender, outcomes) = mpsc::channel(BACKLOG);
    let closing = Arc::clone(shared);
    let report = move |run: &Run| drop(sender.try_send(Box::new((run.clone(), keep_open(&closing)))));
    let is_new = started.context.for_alerts.set(OnOutcome(Box::new(report))).is_ok();
    if !is_new && !watching.jobs.contains_key(name) {
        return;
    }

    let plan = started.plan();
    let rules = Rules { delivery_time: Some(PLACE_TIMEOUT + CALL_TIMEOUT), ..Rules::of(&plan.options) };
    let job = alerts.watch(name, rules, vec![Route::new(ROUTE, (), ())]);

    let tasks = watching.jobs.get(name).map_or(0, |job| job.tasks) + usize::from(is_new);
    let has_time_limit = plan.time_limit().is_some();
    let remind_after = rules.remind_after;
    watching.jobs.insert(name.clone(), Job { when: plan.when.clone(), remind_after, has_time_limit, tasks });
    drop(watching);

    if is_new {
        let watcher = JobWatcher { client: client.clone(), alerts, name: name.clone(), job };
        let task = watcher.run(outcomes, contender.over.clone()).boxed();
        let offer = TaskSpawner::new(Arc::clone(&callback.executor), shared, name);
        offer.spawn(Box::new(Idle { task, stopped: contender.over.clone() }));
    }
}

struct JobWatcher {
    client: Simba,
    alerts: Arc<Alerts>,
    name: LeaseName,
    job: Arc<WatchedJob>,
}

impl JobWatcher {
    /// Runs until the schedule is `over`, and its last outcome is handled.
    async fn run(self, mut outcomes: mpsc::Receiver<Box<(Run, DelayedClose)>>, over: CancellationToken) {
        // From a delivery until it is recorded.
        let unrecorded: Mutex<Option<DelayedClose>> = Mutex::default();
        let send = |_: Route, alert: JobAlert| {
            lock(&unrecorded).get_or_insert_with(|| keep_open(self.client.shared()));

            let alert = self.word(&alert);
            let shared = Arc::clone(self.client.shared());
            async move { deliver(&shared, alert).await }
        };

        loop {
            let is_open = self.client.shared().check().is_ok();

            // Boxed, so that an idle job takes little memory.
            tokio::select! {
                biased;
                Some(outcome) = outcomes.recv() => {
                    Box::pin(self.alerts.on_outcome(&self.job, &outcome.0, send)).await;
                }
                () = over.cancelled() => return,
                () = self.client.shared().sleep_on_clock(self.alerts.time_until_check(&self.job)), if is_open => {
                    Box::pin(self.alerts.check(&self.job, send)).await;
                }
            }
            *lock(&unrecorded) = None;
        }
    }

    fn word(&self, alert: &JobAlert) -> Alert {
        let state = self.client.shared().extension::<AlertState>();
        let watching = lock(&state.0);
        let job = &watching.jobs[&self.name];

        let wording = JobWording {
            node: self.client.node(),
            name: &self.name,
            when: &job.when,
            remind_after: job.remind_after,
            is_command: false,
            has_time_limit: job.has_time_limit,
            now: self.client.shared().clock.wall(),
        };
        wording.alert(alert)
    }
}

impl Drop for JobWatcher {
    fn drop(&mut self) {
        let state = self.client.shared().extension::<AlertState>();
        let mut watching = lock(&state.0);
        let Some(job) = watching.jobs.get_mut(&self.name) else { return };

        job.tasks -= 1;
        if job.tasks == 0 {
            watching.jobs.remove(&self.name);
            self.alerts.unwatch(&self.name);
        }
    }
}

/// Reports outages until the client closes.
async fn watch_store(shared: Arc<Shared>, alerts: Arc<Alerts>) {
    // Apart from the alerts, so that a slow callback does not falsify the times.
    let follow_session = async {
        while shared.check().is_ok() {
            alerts.observe(false);
            shared.sleep_on_clock(POLL_INTERVAL).await;
        }
    };

    // From the delivery of a summary until its jobs have recorded it.
    let unrecorded: Mutex<Option<DelayedClose>> = Mutex::default();
    let send = |_: Route, _: Vec<LeaseName>, alert: NodeAlert| {
        lock(&unrecorded).get_or_insert_with(|| keep_open(&shared));

        let alert = word_node_alert(&shared, &alert);
        let shared = Arc::clone(&shared);
        async move { deliver(&shared, alert).await }
    };
    let report = async {
        while shared.check().is_ok() {
            alerts.report(false, send).await;
            *lock(&unrecorded) = None;
            shared.sleep_on_clock(POLL_INTERVAL).await;
        }
    };

    tokio::join!(follow_session, report);
}

fn word_node_alert(shared: &Shared, alert: &NodeAlert) -> Alert {
    let wording = NodeWording { node: &shared.node, lease: shared.timing.lease() };

    match alert {
        NodeAlert::Unreachable(since) => {
            let cause = shared.session.borrow().last_failure.as_ref().map(ToString::to_string);
            wording.unreachable(*since, cause.as_deref())
        }
        NodeAlert::Unreadable { jobs, cause } => wording.unreadable(jobs, cause),
        NodeAlert::Unwritable { jobs, cause } => wording.unwritable(jobs, cause),
        NodeAlert::Summary { lasted, jobs } => wording.summary(*lasted, jobs.as_deref()),
    }
}
