//! A set of schedules that follows a table.
//!
//! # The problem
//! Each tenant needs a job of its own, and tenants come, change and go while the replicas run.
//!
//! # The idea
//! Each replica calls the loader, and reconciles its [roster](super::roster) with the result. The store knows
//! nothing of the set. Each key is an ordinary job, so replicas that disagree are like hosts with different
//! jobs files: the claims prevent a repetition, and any replica that has the key can lead it.
//!
//! # Wrong answers
//! * *Take a failed load for an empty table.* An outage of that table would stop every job.
//! * *Retire a job whose key is gone.* The result of one replica may be stale, and a retirement forgets what
//!   the job owes.

mod entries;
mod follower;
mod problems;

use std::{fmt, sync::Arc, time::Duration};

use futures_util::FutureExt;
use simba_backend::LeaseName;
use simba_parse::ScheduleError;
use tokio_util::sync::CancellationToken;

pub use entries::SetEntry;

use self::follower::{Configure, Follower, Load, Loader, Template};
use super::{builder::Schedule, tick::Tick};
use crate::{
    client::{
        Simba,
        offer::{Idle, TaskSpawner},
    },
    election::{WorkOutput, end_of_grace},
    error::Error,
    runtime::wait::Completion,
};

const DEFAULT_REFRESH: Duration = Duration::from_secs(60);
const DEFAULT_LOAD_TIMEOUT: Duration = Duration::from_secs(30);

impl Simba {
    /// Returns a set of schedules that follows a table: one job `NAME.KEY` for each key that `load` returns.
    ///
    /// Every node calls `load` at the start and then once per [refresh interval](ScheduleEach::refresh), and
    /// starts, replaces and stops its schedules to match. An [entry](SetEntry) is a [`When`](super::When), or
    /// the `Result` of parsing one. A key must print as letters, digits and `. _ : -`.
    ///
    /// | the loader | result |
    /// |---|---|
    /// | returns an entry unchanged | Simba does not touch its job. |
    /// | changes or drops an entry | The run in progress finishes, and a run that waits is passed on. A pending retry is cancelled, so its run has failed. |
    /// | returns an error, panics or hangs | Nothing changes. |
    /// | returns a bad entry, or two different ones for a key | That key keeps its last definition. The others apply. |
    /// | drops every key | All their jobs stop. |
    ///
    /// Each node reports the last three in its log and to [`on_alert`](Self::on_alert). A set never
    /// [retires](crate::Inspector::retire_schedule) a job. Do that where you delete the tenant, once every
    /// node has dropped its key.
    ///
    /// # Examples
    /// ```
    /// use simba::{Simba, schedule::When};
    /// use std::time::Duration;
    ///
    /// # tokio::runtime::Builder::new_current_thread().build()?.block_on(async {
    /// let simba = Simba::connect("memory:").await?;
    /// let tenants = async || {
    ///     let rows = [("acme", 50), ("globex", 80)]; // from your database
    ///     let entry = |(slug, millis)| (slug, When::every(Duration::from_millis(millis)));
    ///     Ok::<_, std::io::Error>(rows.map(entry))
    /// };
    ///
    /// let (billed, mut bills) = tokio::sync::mpsc::unbounded_channel();
    /// let invoices = simba
    ///     .schedule_each("invoices", tenants)?
    ///     .configure(|job| Ok(job.at_least_once().retries(3)))
    ///     .run(billed, |tick, slug, billed| async move { billed.send((slug, tick.planned())) })?;
    ///
    /// while bills.recv().await.is_some_and(|(slug, _)| slug != "globex") {}
    /// invoices.stop().await;
    /// # simba.close().await;
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// # })?;
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    ///
    /// # Errors
    /// [`Error::Name`], [`Error::Closed`], [`Error::Forked`].
    pub fn schedule_each<F, Fut, I, K, V, E>(&self, name: &str, load: F) -> Result<ScheduleEach<K>, Error>
    where
        F: Fn() -> Fut + Send + Sync + 'static,
        Fut: Future<Output = Result<I, E>> + Send + 'static,
        I: IntoIterator<Item = (K, V)>,
        K: fmt::Display + Clone + Send + Sync + 'static,
        V: Into<SetEntry>,
        E: fmt::Display,
    {
        self.shared().check()?;
        let name = LeaseName::new(name)?;

        let set = name.clone();
        let load = move || {
            let set = set.clone();
            let read = move |rows: Result<I, E>| match rows {
                Ok(rows) => Ok(entries::read(&set, rows.into_iter().map(|(key, entry)| (key, entry.into())))),
                Err(error) => Err(format!("{error:#}")),
            };
            load().map(read).boxed()
        };

        Ok(ScheduleEach {
            client: self.clone(),
            name,
            load: Arc::new(load),
            refresh: DEFAULT_REFRESH,
            load_timeout: DEFAULT_LOAD_TIMEOUT,
            configure: Box::new(Ok),
        })
    }
}

/// A set of schedules that has not started yet; see [`Simba::schedule_each`].
#[must_use = "a set of schedules does nothing until its work is given"]
pub struct ScheduleEach<K> {
    client: Simba,
    name: LeaseName,
    load: Arc<Load<K>>,
    refresh: Duration,
    load_timeout: Duration,
    configure: Box<Configure>,
}

impl<K: Clone + Send + Sync + 'static> ScheduleEach<K> {
    /// Sets the time from the end of one load to the next. The default is 60 seconds. After a failed load it
    /// is at most 10 seconds.
    pub const fn refresh(mut self, interval: Duration) -> Self {
        self.refresh = interval;
        self
    }

    /// Sets how long a load may take before Simba drops it, and reports that. The default is 30 seconds.
    pub const fn load_timeout(mut self, timeout: Duration) -> Self {
        self.load_timeout = timeout;
        self
    }

    /// Sets the options that all jobs share. Simba calls `configure` for each new or changed entry, on a
    /// schedule that has the entry's own options. An error makes that a bad entry.
    pub fn configure(
        mut self,
        configure: impl Fn(Schedule) -> Result<Schedule, Error> + Send + Sync + 'static,
    ) -> Self {
        self.configure = Box::new(configure);
        self
    }

    /// Starts the set, and returns before the first load. Each run is as for [`Schedule::run`], and also gets
    /// its key. The loader runs on the same runtime or executor.
    ///
    /// Simba compares keys by their text, and keeps the first value while its entry is unchanged. So read a
    /// tenant's other columns in the run, and not from its key.
    ///
    /// The set continues when you drop the handle, and keeps the client open.
    ///
    /// # Errors
    /// [`Error::Closed`], [`Error::ShuttingDown`], [`Error::Forked`], [`Error::NoRuntime`], and
    /// [`Error::Schedule`] if the refresh interval or the timeout is zero.
    pub fn run<S, F, Fut>(self, state: S, work: F) -> Result<ScheduleSet, Error>
    where
        S: Clone + Send + Sync + 'static,
        F: Fn(Tick, K, S) -> Fut + Send + Sync + 'static,
        Fut: Future<Output: WorkOutput> + Send + 'static,
    {
        let Self { client, name, load, refresh, load_timeout, configure } = self;
        let shared = Arc::clone(client.shared());
        shared.check()?;
        if shared.is_shutting_down() {
            return Err(Error::ShuttingDown);
        }

        for (key, time) in [("refresh", refresh), ("load_timeout", load_timeout)] {
            if time.is_zero() {
                let why = format!("a set of schedules cannot have {key}=0; give a longer one, or omit it");
                return Err(Error::Schedule(ScheduleError::Option { key, why: why.into() }));
            }
        }

        let executor = client.executor("the run of a set of schedules")?;
        let offer = TaskSpawner::new(Arc::clone(&executor), &shared, &name);
        let loader = Loader { shared: Arc::clone(&shared), executor, load, refresh, timeout: load_timeout };

        let work = move |tick, key| work(tick, key, state.clone()).map(WorkOutput::into_flow).boxed();
        let stopped = shared.closed.child_token();
        let follower =
            Follower::new(&name, Template::new(client, configure, Arc::new(work), stopped.clone()));

        let set = ScheduleSet {
            name,
            client: shared.id,
            stopped: stopped.clone(),
            stop_requested: shared.shutdown_requested(),
            over: CancellationToken::new(),
        };

        let over = [&set.stop_requested, &set.over].map(|token| token.clone().drop_guard());
        let task =
            follower.run(loader, stopped.clone(), set.stop_requested.clone()).map(|()| drop(over)).boxed();
        offer.spawn(Box::new(Idle { task, stopped }));
        Ok(set)
    }

    /// Like [`run`](Self::run), for work without state.
    ///
    /// # Errors
    /// As for [`run`](Self::run).
    pub fn run_fn<F, Fut>(self, work: F) -> Result<ScheduleSet, Error>
    where
        F: Fn(Tick, K) -> Fut + Send + Sync + 'static,
        Fut: Future<Output: WorkOutput> + Send + 'static,
    {
        self.run((), move |tick, key, ()| work(tick, key))
    }
}

impl<K> fmt::Debug for ScheduleEach<K> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "ScheduleEach({})", self.name)
    }
}

/// A started set of schedules. Clones are handles to the same set, which continues if you drop them all.
#[derive(Clone, Debug)]
pub struct ScheduleSet {
    name: LeaseName,
    client: u64,
    stopped: CancellationToken,
    /// Cancelled once its jobs have been told to stop, also by a shutdown.
    stop_requested: CancellationToken,
    over: CancellationToken,
}

impl ScheduleSet {
    /// Returns the name with which those of its jobs begin.
    #[must_use]
    pub const fn name(&self) -> &LeaseName {
        &self.name
    }

    /// Stops loading, and [stops](crate::Election::stop) all its jobs on this node. The stop starts
    /// whether or not you await the result.
    pub fn stop(&self) -> Completion {
        self.stopped.cancel();
        Completion::new(self.over.clone(), self.client)
    }

    /// Resolves when the set and its jobs have stopped: after a stop, or when the client closes.
    ///
    /// In work of the same client it resolves as soon as that stop or close is [requested](Completion).
    pub fn ended(&self) -> Completion {
        let (requested, over) = (self.stop_requested.clone(), self.over.clone());
        Completion::on_request(requested, over, self.client, end_of_grace)
    }
}
