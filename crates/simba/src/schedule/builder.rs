//! Starting a schedule.

use simba_backend::LeaseName;
use simba_core::schedule::{Missed, Run};
use simba_schedule::{ScheduleError, ScheduleOptions, When};
use std::{
    fmt,
    future::{Future, ready},
    num::NonZeroU32,
    sync::{Arc, Mutex, OnceLock},
    time::Duration,
};
use tokio_util::sync::CancellationToken;

use super::{
    alerts::callback,
    client_state::ClientState,
    metrics_source::MetricsSource,
    plan::{Context, Extras, Plan},
    queue::Member,
    runs::Runs,
    started::Started,
    stored::{definition, journal::Journal, last_seen::LastSeen, trigger_register::Requests},
    tick::Tick,
    work::{Check, OnOutcome, Work},
};
use crate::{
    blocking::block_on,
    client::Simba,
    election::{Election, ElectionBuilder, Interrupt, OnError, WorkOutput},
    error::Error,
    placement,
};

/// A job that runs at scheduled times, once for all nodes together.
///
/// Get one with [`Simba::schedule`], set its options, and start it with [`run_fn`](Self::run_fn) or
/// [`run`](Self::run). Start the same schedule on every node: one of them leads it, and another takes over if
/// that node fails.
///
/// # Examples
/// ```
/// use simba::{Simba, schedule::{Tick, When}};
/// use std::time::Duration;
///
/// async fn back_up(tick: Tick) -> std::io::Result<()> {
///     println!("backup of {:?} with token {}", tick.planned(), tick.token());
///     Ok(())
/// }
///
/// # #[tokio::main(flavor = "current_thread")]
/// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
/// let simba = Simba::connect("memory:").await?;
/// simba.set_grace(Duration::from_secs(60)); // a run may finish during a deploy
///
/// // With the feature `cron`: When::cron("0 3 * * *", "Europe/Berlin")?
/// let daily = When::every(Duration::from_secs(24 * 3_600))?;
/// simba.schedule("backup", daily)?.at_least_once().retries(3).run_fn(back_up)?.detach();
///
/// // Instead of waiting for midnight, run it now.
/// let run = simba.trigger("backup")?.start(Duration::from_secs(30)).await?;
/// assert!(run.end().await?.is_success());
/// simba.close().await;
/// # Ok(())
/// # }
/// ```
///
/// # Choosing options
///
/// | if | by default | change it with |
/// |---|---|---|
/// | the work fails | the run is not repeated | [`retries`](Self::retries) |
/// | a crash or a deploy interrupts a run | the run is not repeated | [`at_least_once`](Self::at_least_once), [`Simba::set_grace`] |
/// | scheduled times pass while no node leads | one run catches up | [`missed`](Self::missed) |
/// | the work hangs | no later run starts | [`timeout`](Self::timeout) |
/// | two jobs must not overlap | they can | [`lock`](Self::lock) |
/// | a newer run makes a failed one obsolete | the failed run stays owed | [`latest_only`](Self::latest_only) |
/// | one node should not run all jobs | the first node leads them all | [`balance`](Self::balance) |
///
/// The [module's page](crate::schedule) has the rules for each run. The examples below use the paused clock
/// of `simba::testing`, on which their minutes pass instantly.
#[derive(Debug)]
#[must_use = "a schedule does nothing until its work is given"]
pub struct Schedule {
    client: Simba,
    name: LeaseName,
    when: When,
    interrupt: Interrupt,
    options: ScheduleOptions,
    extras: Extras,
}

impl Simba {
    /// Returns a schedule that runs at the scheduled times of `when`. Its name must differ from those of
    /// elections and locks.
    ///
    /// Use the same `when` on every node. If they differ, the current leader's applies, and the others emit
    /// [`Event::PatternsDiffer`](crate::Event::PatternsDiffer).
    ///
    /// # Examples
    /// ```
    /// use simba::schedule::When;
    /// use std::time::Duration;
    ///
    /// # #[tokio::main(flavor = "current_thread", start_paused = true)]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let simba = simba::testing::Cluster::paused().node("a").build()?;
    /// let every_minute = When::every(Duration::from_secs(60))?;
    /// let job = simba.schedule("clean-up", every_minute)?.run_fn(async |tick| {
    ///     println!("cleaning up for {:?}", tick.planned());
    /// })?;
    ///
    /// assert!(job.elected().await.is_some());
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// [`Error::Name`], [`Error::Closed`], [`Error::Forked`].
    pub fn schedule(&self, name: &str, when: When) -> Result<Schedule, Error> {
        self.shared().check()?;

        Ok(Schedule {
            client: self.clone(),
            name: LeaseName::new(name)?,
            when,
            interrupt: Interrupt::default(),
            options: ScheduleOptions::default(),
            extras: Extras::default(),
        })
    }
}

impl Schedule {
    /// Starts the schedule, and calls `work` for each run. It is [`run`](Self::run) without state.
    ///
    /// # Examples
    /// ```
    /// use simba::schedule::{Tick, When};
    /// use std::time::Duration;
    ///
    /// async fn send_digest(tick: Tick) {
    ///     println!("the digest for {:?}", tick.planned());
    /// }
    ///
    /// # #[tokio::main(flavor = "current_thread", start_paused = true)]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let simba = simba::testing::Cluster::paused().node("a").build()?;
    /// let every_minute = When::every(Duration::from_secs(60))?;
    /// simba.schedule("digest", every_minute)?.run_fn(send_digest)?.detach();
    ///
    /// tokio::time::sleep(Duration::from_secs(90)).await;
    /// assert!(simba.inspect().history("digest").await?.last_success.is_some());
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// As for [`run`](Self::run).
    pub fn run_fn<F, Fut>(self, work: F) -> Result<Election, Error>
    where
        F: Fn(Tick) -> Fut + Send + Sync + 'static,
        Fut: Future + Send + 'static,
        Fut::Output: WorkOutput,
    {
        self.run((), move |tick, ()| work(tick))
    }

    /// Starts the schedule. It runs `work` on the caller's runtime or the client's
    /// [executor](crate::Builder::executor), with a clone of `state` for each run.
    ///
    /// An error or a panic of the work does not stop the schedule. After several in a row the node
    /// [lets another one lead](crate::schedule#what-happens-to-a-run). Simba ignores a [`Flow`](crate::Flow)
    /// that the work returns.
    ///
    /// The schedule continues when you drop the handle, and keeps the client open; see
    /// [`Election::abort_on_drop`]. It stops automatically only when there are no more scheduled times.
    ///
    /// # Examples
    /// ```
    /// use simba::schedule::When;
    /// use std::time::Duration;
    ///
    /// # #[tokio::main(flavor = "current_thread", start_paused = true)]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let simba = simba::testing::Cluster::paused().node("a").build()?;
    /// let every_minute = When::every(Duration::from_secs(60))?;
    /// let (sender, mut runs) = tokio::sync::mpsc::unbounded_channel();
    /// let job = simba.schedule("digest", every_minute)?;
    /// job.run(sender, async |tick, sender| sender.send(tick.planned()))?.detach();
    ///
    /// let first = runs.recv().await.unwrap();
    /// let second = runs.recv().await.unwrap();
    /// assert_eq!(second.duration_since(first)?, Duration::from_secs(60));
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// [`Error::AlreadyStarted`], [`Error::Closed`], [`Error::Forked`], [`Error::NoRuntime`],
    /// [`Error::Schedule`].
    pub fn run<S, F, Fut>(self, state: S, work: F) -> Result<Election, Error>
    where
        S: Clone + Send + Sync + 'static,
        F: Fn(Tick, S) -> Fut + Send + Sync + 'static,
        Fut: Future + Send + 'static,
        Fut::Output: WorkOutput,
    {
        let work = Work::new(move |tick| work(tick, state.clone()));
        self.start(work, false, |election, started| {
            election.run_while_leader(started, |term, started| started.lead(term))
        })
    }

    /// Starts the schedule with work that blocks. It is [`run_blocking`](Self::run_blocking) without state.
    ///
    /// # Errors
    /// As for [`run_blocking`](Self::run_blocking).
    pub fn run_blocking_fn<R: WorkOutput>(
        self,
        work: impl Fn(Tick) -> R + Send + Sync + 'static,
    ) -> Result<Election, Error> {
        self.run_blocking((), move |tick, ()| work(tick))
    }

    /// Like [`run`](Self::run), for work that blocks. The schedule has a dedicated thread, and the caller
    /// needs no runtime.
    ///
    /// Simba cannot interrupt the work: check [`Tick::term`] and [`Tick::stop_reason`] before each step. The
    /// client releases the lease only after the work has returned, but not later than the deadline.
    ///
    /// # Examples
    /// ```
    /// use simba::{Simba, blocking::wait, schedule::When};
    /// use std::time::Duration;
    ///
    /// let simba = wait(Simba::connect("memory:"))??;
    /// let (sender, runs) = std::sync::mpsc::channel();
    /// let job = simba.schedule("poll", When::every(Duration::from_millis(50))?)?;
    /// job.run_blocking(sender, |tick, sender| sender.send(tick.planned()))?.detach();
    ///
    /// assert!(runs.recv()? < runs.recv()?);
    /// wait(simba.close())?;
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    ///
    /// # Errors
    /// As for [`run`](Self::run), and [`Error::System`] if the system refuses a thread.
    pub fn run_blocking<S, F, R>(self, state: S, work: F) -> Result<Election, Error>
    where
        S: Clone + Send + Sync + 'static,
        F: Fn(Tick, S) -> R + Send + Sync + 'static,
        R: WorkOutput,
    {
        // The schedule's own thread calls it.
        let work = Work::new(move |tick| ready(work(tick, state.clone())));
        self.start(work, true, |election, started| {
            election.run_while_leader_blocking(started, |term, started| block_on(started.lead(term)))
        })
    }

    /// Repeats a run that returns an error or panics, at most this often. The default is 0.
    ///
    /// A retry has the same term and scheduled time, and its own entry in the history. None starts at or
    /// after the next scheduled time, and a pause cancels those of a scheduled run. If the term ends between
    /// two attempts, the run counts as interrupted. Retries stay on one node, so only
    /// [`at_least_once`](Self::at_least_once) carries the run over a deploy.
    ///
    /// With [`up_to`](super::up_to), a run that catches up is retried although later runs are due, as long as
    /// it is among the last ones. Those wait for it, for at most one period and one attempt.
    ///
    /// # Examples
    /// ```
    /// # use std::time::Duration;
    /// # #[tokio::main(flavor = "current_thread", start_paused = true)]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let simba = simba::testing::Cluster::paused().node("a").build()?;
    /// # let every_minute = simba::schedule::When::every(Duration::from_secs(60))?;
    /// let (sender, mut attempts) = tokio::sync::mpsc::unbounded_channel();
    /// let job = simba.schedule("export", every_minute)?.retries(2).retry_delay(Duration::from_secs(5));
    /// job.run(sender, async |tick, sender| {
    ///     sender.send(tick.retry()).ok();
    ///     Err::<(), _>("the server is down")
    /// })?
    /// .detach();
    ///
    /// for retry in [0, 1, 2] {
    ///     assert_eq!(attempts.recv().await, Some(retry));
    /// }
    /// # Ok(())
    /// # }
    /// ```
    pub const fn retries(mut self, retries: u32) -> Self {
        self.options.retries = Some(retries);
        self
    }

    /// Sets the time from a failed attempt to its [retry](Self::retries). The default is 10 seconds.
    pub const fn retry_delay(mut self, delay: Duration) -> Self {
        self.options.retry_delay = Some(delay);
        self
    }

    /// Runs a scheduled time again if its term ended before its run returned.
    ///
    /// So some work may be done twice, even all of it if the store was unreachable at the end of the run. A
    /// run that returned an error or panicked in a valid term does not run again, except for its
    /// [`retries`](Self::retries). Work that notices the end of its term
    /// [runs again](crate::schedule#the-outcome-of-a-run), whatever it returns. So does a run whose last
    /// attempt fails during the [grace period](Simba::set_grace) of a stop.
    ///
    /// It has no effect with [`When::after`].
    ///
    /// # Examples
    /// ```
    /// # use std::time::Duration;
    /// # #[tokio::main(flavor = "current_thread", start_paused = true)]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let simba = simba::testing::Cluster::paused().node("a").build()?;
    /// # let every_minute = simba::schedule::When::every(Duration::from_secs(60))?;
    /// let (sender, mut runs) = tokio::sync::mpsc::unbounded_channel();
    /// let job = simba.schedule("payouts", every_minute)?.at_least_once().max_restarts(5);
    /// let job = job.run(sender, async |tick, sender| {
    ///     sender.send(tick.planned()).ok();
    ///     tokio::time::sleep(Duration::from_secs(20)).await;
    /// })?;
    ///
    /// let interrupted = runs.recv().await;
    /// job.step_down(Duration::from_secs(1)).await;
    ///
    /// // The next leader, here the same node, starts the same scheduled time again.
    /// assert_eq!(runs.recv().await, interrupted);
    /// # Ok(())
    /// # }
    /// ```
    pub const fn at_least_once(mut self) -> Self {
        self.options.at_least_once = true;
        self
    }

    /// Limits how often an [`at_least_once`](Self::at_least_once) schedule restarts one interrupted run. By
    /// default there is no limit, so a run that kills its host does so forever.
    ///
    /// At the limit the leader emits [`Event::RunAbandoned`](crate::Event::RunAbandoned), and continues with
    /// the next scheduled time. Restarts are counted in the [history](crate::Inspector::history). While that
    /// cannot be written, they are not limited.
    pub const fn max_restarts(mut self, restarts: u32) -> Self {
        self.options.max_restarts = Some(restarts);
        self
    }

    /// Sets what happens to scheduled times that passed without a run. The default is [`Missed::Once`]. It
    /// has no effect with [`When::after`], which misses nothing.
    ///
    /// # Examples
    /// ```
    /// use simba::schedule::up_to;
    ///
    /// # use std::time::Duration;
    /// # #[tokio::main(flavor = "current_thread", start_paused = true)]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let simba = simba::testing::Cluster::paused().node("a").build()?;
    /// # let every_minute = simba::schedule::When::every(Duration::from_secs(60))?;
    /// let (sender, mut runs) = tokio::sync::mpsc::unbounded_channel();
    /// let job = simba.schedule("billing", every_minute)?.missed(up_to(30));
    /// let job = job.run(sender, async |tick, sender| sender.send(tick.planned()))?;
    /// let first = runs.recv().await.unwrap();
    ///
    /// // Nobody leads for three minutes, but no scheduled time is skipped.
    /// job.step_down(Duration::from_secs(200)).await;
    /// for minutes in 1..=3 {
    ///     assert_eq!(runs.recv().await, Some(first + Duration::from_secs(60 * minutes)));
    /// }
    /// # Ok(())
    /// # }
    /// ```
    pub const fn missed(mut self, missed: Missed) -> Self {
        self.options.missed = missed;
        self
    }

    /// Says that only the latest run counts, as for a poller or a backup. A successful run, whether
    /// scheduled, repaired or manual, then supersedes all earlier runs, so they are no longer
    /// [owed](super::OwedList). By default each run is owed until it has succeeded or is marked as done.
    ///
    /// It does not change which runs start, and the history keeps its entries.
    ///
    /// # Examples
    /// ```
    /// # use std::time::Duration;
    /// # #[tokio::main(flavor = "current_thread", start_paused = true)]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let simba = simba::testing::Cluster::paused().node("a").build()?;
    /// # let every_minute = simba::schedule::When::every(Duration::from_secs(60))?;
    /// # use std::sync::{Arc, atomic::{AtomicBool, Ordering}};
    /// let is_broken = Arc::new(AtomicBool::new(true));
    /// let job = simba.schedule("backup", every_minute)?.latest_only();
    /// job.run(is_broken, async |_tick, is_broken| {
    ///     if is_broken.swap(false, Ordering::Relaxed) { Err("the disk is full") } else { Ok(()) }
    /// })?
    /// .detach();
    ///
    /// // The first run fails, and the second one supersedes it.
    /// tokio::time::sleep(Duration::from_secs(150)).await;
    /// let backup = simba.inspect().schedule("backup").await?.unwrap();
    /// assert_eq!(backup.owed_list(simba.inspect().wall_clock()).count(), 0);
    /// # Ok(())
    /// # }
    /// ```
    pub const fn latest_only(mut self) -> Self {
        self.options.latest_only = true;
        self
    }

    /// Limits how long each attempt may take, not counting the wait for its turn. Simba then
    /// [stops](Tick::stopped) the work. The attempt has timed out, even if the work returns a success later.
    ///
    /// # Examples
    /// ```
    /// use simba::schedule::RunOutcome;
    ///
    /// # use std::time::Duration;
    /// # #[tokio::main(flavor = "current_thread", start_paused = true)]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let simba = simba::testing::Cluster::paused().node("a").build()?;
    /// # let every_minute = simba::schedule::When::every(Duration::from_secs(60))?;
    /// let (sender, mut outcomes) = tokio::sync::mpsc::unbounded_channel();
    /// simba
    ///     .schedule("export", every_minute)?
    ///     .timeout(Duration::from_secs(10))
    ///     .on_outcome(move |run| sender.send(run.outcome).unwrap_or_default())
    ///     .run_fn(async |_tick| std::future::pending::<()>().await)? // it hangs
    ///     .detach();
    ///
    /// assert_eq!(outcomes.recv().await, Some(RunOutcome::TimedOut));
    /// # Ok(())
    /// # }
    /// ```
    pub const fn timeout(mut self, timeout: Duration) -> Self {
        self.options.timeout = Some(timeout);
        self
    }

    /// Makes each attempt hold this [lock](Simba::lock), so that jobs which share it never overlap, on any
    /// node. No schedule may have the lock's name.
    ///
    /// A run waits for the lock before it is claimed, and does not count as missed for that. Scheduled times
    /// that pass meanwhile collapse into one run. The waiting runs of one client start in the order of their
    /// scheduled times. If the lock is lost, the run is interrupted.
    ///
    /// # Examples
    /// ```
    /// # use std::time::Duration;
    /// # #[tokio::main(flavor = "current_thread", start_paused = true)]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let simba = simba::testing::Cluster::paused().node("a").build()?;
    /// # let every_minute = simba::schedule::When::every(Duration::from_secs(60))?;
    /// let (sender, mut locks) = tokio::sync::mpsc::unbounded_channel();
    /// let job = simba.schedule("vacuum", every_minute)?.lock("database")?;
    /// job.run(sender, async |tick, sender| sender.send(tick.lock().unwrap().name().to_string()))?.detach();
    ///
    /// assert_eq!(locks.recv().await.unwrap(), "database");
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// [`Error::Name`].
    pub fn lock(mut self, name: &str) -> Result<Self, Error> {
        self.options.lock = Some(LeaseName::new(name)?);
        Ok(self)
    }

    /// Makes the [lock](Self::lock) a [semaphore](Simba::semaphore), so that this many jobs run at a time.
    pub const fn slots(mut self, slots: u32) -> Self {
        self.options.slots = Some(slots);
        self
    }

    /// Short for [`interrupt`](Self::interrupt) with [`Interrupt::Graceful`].
    pub const fn graceful(self) -> Self {
        self.interrupt(Interrupt::Graceful)
    }

    /// Sets what happens to an async run when its term ends. The default is [`Interrupt::Drop`].
    pub const fn interrupt(mut self, interrupt: Interrupt) -> Self {
        self.interrupt = interrupt;
        self
    }

    /// Delays each run by a random time below `jitter`, so that many schedules do not start at the same
    /// moment. A run always starts before the next scheduled time.
    ///
    /// The leader claims the scheduled time only after the delay. If it dies in between, the scheduled time
    /// is missed. So with [`Missed::Skip`] keep the jitter short: such a scheduled time is lost, and so is
    /// the next one if the run is still in progress by then.
    pub const fn jitter(mut self, jitter: Duration) -> Self {
        self.options.jitter = Some(jitter);
        self
    }

    /// Sets how long a new leader waits before its first run, in every term. The default is zero, or the
    /// delay between two runs with [`When::after`].
    pub const fn initial_delay(mut self, delay: Duration) -> Self {
        self.options.initial_delay = Some(delay);
        self
    }

    /// Sets a precondition for running on this node, such as that a program or a disk is present. Simba calls
    /// it before it claims a scheduled time.
    ///
    /// If it returns an error or panics, the node claims nothing and steps down at once, so that another node
    /// can run the scheduled time. It competes again after two renew intervals, and later after 20 seconds if
    /// that is longer. Events report the error.
    ///
    /// Keep the check short: it must not block. With [`balance`](Self::balance) or a
    /// [`priority`](Self::priority), every node also calls it once per renew interval, and no leader hands
    /// over to a node on which it fails.
    ///
    /// # Examples
    /// ```
    /// # use std::time::Duration;
    /// # #[tokio::main(flavor = "current_thread", start_paused = true)]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let simba = simba::testing::Cluster::paused().node("a").build()?;
    /// # let every_minute = simba::schedule::When::every(Duration::from_secs(60))?;
    /// let has_disk = || std::fs::metadata("/no/such/disk").map(drop);
    /// simba.schedule("backup", every_minute)?.check(has_disk).run_fn(async |_tick| {})?.detach();
    ///
    /// tokio::time::sleep(Duration::from_secs(90)).await;
    /// assert!(simba.inspect().history("backup").await?.last_success.is_none());
    /// # Ok(())
    /// # }
    /// ```
    pub fn check<E: fmt::Display>(
        mut self,
        check: impl Fn() -> Result<(), E> + Send + Sync + 'static,
    ) -> Self {
        self.extras.check = Check::new(check);
        self
    }

    /// Makes this node step down if a run does not call [`Term::progress`](crate::Term::progress) at least
    /// this often, counted from its start. The run is then interrupted. See
    /// [`ElectionBuilder::progress_timeout`].
    pub const fn progress_timeout(mut self, timeout: Duration) -> Self {
        self.options.progress_timeout = Some(timeout);
        self
    }

    /// Calls `report` with the final outcome of each run. The schedule waits for it, so it must not
    /// block.
    ///
    /// | outcome | reported by |
    /// |---|---|
    /// | succeeded, failed, timed out, cancelled | the node that ran it, after the last attempt |
    /// | interrupted | the next leader, unless it restarts the run |
    /// | abandoned, missed | the leader that finds it |
    /// | missed, because an async run [hangs](super::Status::is_hung) | its node, once, while it hangs |
    /// | failed, without a start | each node whose [`check`](Self::check) fails, once per scheduled time; another node may still run it |
    ///
    /// If more times are missed after a hung run has ended or crashed, a second report counts them all.
    ///
    /// Times that a pause skips are not reported. A crash can lose a report. While the history cannot be
    /// written, several leaders may report the same interrupted or missed run.
    ///
    /// # Examples
    /// ```
    /// # use std::time::Duration;
    /// # #[tokio::main(flavor = "current_thread", start_paused = true)]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let simba = simba::testing::Cluster::paused().node("a").build()?;
    /// # let every_minute = simba::schedule::When::every(Duration::from_secs(60))?;
    /// let (sender, mut errors) = tokio::sync::mpsc::unbounded_channel();
    /// simba
    ///     .schedule("backup", every_minute)?
    ///     .on_outcome(move |run| sender.send(run.error.clone()).unwrap_or_default())
    ///     .run_fn(async |_tick| Err::<(), _>("the disk is full"))?
    ///     .detach();
    ///
    /// assert_eq!(errors.recv().await.unwrap().as_deref(), Some("the disk is full"));
    /// # Ok(())
    /// # }
    /// ```
    pub fn on_outcome(mut self, report: impl Fn(&Run) + Send + Sync + 'static) -> Self {
        self.extras.on_outcome = Some(OnOutcome(Box::new(report)));
        self
    }

    /// Sets how late a run may start before the schedule is [overdue](super::State::Overdue) in the views and
    /// metrics. By default that is a minute, or an hour while the run waits in a queue that keeps moving. It
    /// does not change when runs start.
    pub const fn overdue_after(mut self, lateness: Duration) -> Self {
        self.options.overdue_after = Some(lateness);
        self
    }

    /// Repeats an [alert](crate::Simba::on_alert) at this interval while the schedule is still failing,
    /// overdue or hung. By default each incident is reported once.
    pub const fn remind_after(mut self, interval: Duration) -> Self {
        self.options.remind_after = Some(interval);
        self
    }

    /// Spreads this schedule and the other balanced ones over the nodes that have them. By default the first
    /// node to start leads them all.
    ///
    /// A schedule moves only between two runs. Its new leader skips the
    /// [`initial_delay`](Self::initial_delay), and runs every time that has passed during the move. Simba
    /// counts schedules, and does not measure their load. Nodes with the same label split one share.
    pub const fn balance(mut self) -> Self {
        self.options.balance = true;
        self
    }

    /// Gives this node a [priority](ElectionBuilder::priority). The schedule moves as with
    /// [`balance`](Self::balance), which then spreads it over the nodes with the highest one.
    pub const fn priority(mut self, priority: u32) -> Self {
        self.options.priority = Some(priority);
        self
    }

    /// Sets the [preemption delay](ElectionBuilder::preempt_delay) for [`balance`](Self::balance) and
    /// [`priority`](Self::priority). The default is 60 seconds.
    pub const fn preempt_delay(mut self, delay: Duration) -> Self {
        self.options.preempt_delay = Some(delay);
        self
    }

    /// Sets all options at once, such as those from a settings file. It overwrites earlier calls of their
    /// methods.
    pub fn options(mut self, options: ScheduleOptions) -> Self {
        self.options = options;
        self
    }

    /// Describes the job by a text that should be equal on all nodes, such as its command and settings.
    /// Operators [see the standbys](super::ScheduleRecord::other_definitions) whose text differs from the
    /// leader's. The store gets only 16 bits of a hash, too few to identify a password in the text.
    pub fn definition(mut self, text: impl AsRef<[u8]>) -> Self {
        self.extras.definition_hash = Some(definition::hash(text.as_ref()));
        self
    }

    /// Tells operators how long a run may take. The work must enforce that itself, and can report it with
    /// [`Tick::set_timed_out`].
    #[cfg_attr(not(simba_interface), doc(hidden))]
    pub const fn record_timeout(mut self, timeout: Duration) -> Self {
        self.extras.recorded_timeout = Some(timeout);
        self
    }

    /// Says that the work stops itself this long before the term's deadline. While renewals fail, Simba then
    /// claims no run that would be stopped at once.
    #[doc(hidden)]
    pub const fn stop_margin(mut self, margin: Duration) -> Self {
        self.extras.stop_margin = margin;
        self
    }

    /// Says that the work passes each run on, and calls [`Tick::begin`] just before the user's code.
    #[doc(hidden)]
    pub const fn reports_begin(mut self) -> Self {
        self.extras.reports_begin = true;
        self
    }

    /// Says that a stop cannot affect the work while its term is valid, as with a command in its own process.
    /// So a run that fails then has failed, even with [`at_least_once`](Self::at_least_once).
    #[doc(hidden)]
    pub const fn keep_failures(mut self) -> Self {
        self.extras.keeps_failures = true;
        self
    }

    /// Says that this definition runs the same work with the same options as the one that it
    /// [replaces](Self::replace). So a run in progress keeps its retries.
    #[doc(hidden)]
    pub const fn keep_retries(mut self, keeps: bool) -> Self {
        self.extras.keeps_retries = keeps;
        self
    }

    /// Like [`run`](Self::run), but replaces the definition of a schedule that `run` has started. A leader
    /// keeps its lease, so the job does not move to a node that still has the old definition.
    ///
    /// An attempt in progress finishes first, and is not retried. Then Simba drops the old work, state and
    /// callbacks. Only the [`interrupt`](Self::interrupt) of the first definition stays. A fixed delay that
    /// is the same in both does not start again.
    ///
    /// # Errors
    /// [`Error::Schedule`], also if `election` is not such a schedule of this name, or has ended. The old
    /// definition continues then.
    pub fn replace<S, F, Fut>(self, election: &Election, state: S, work: F) -> Result<(), Error>
    where
        S: Clone + Send + Sync + 'static,
        F: Fn(Tick, S) -> Fut + Send + Sync + 'static,
        Fut: Future + Send + 'static,
        Fut::Output: WorkOutput,
    {
        let contender = election.contender();
        let started = Started::find(self.client.shared(), &self.name)
            .filter(|started| started.context.contender.get().is_some_and(|own| Arc::ptr_eq(own, contender)))
            .filter(|started| !started.is_blocking && !contender.over.is_cancelled())
            .ok_or_else(|| Error::Schedule(ScheduleError::NotReplaceable(self.name.clone())))?;

        let work = Work::new(move |tick| work(tick, state.clone()));
        let former = started.plan().ending.clone();
        let is_continued = self.extras.keeps_retries && !former.is_cancelled();
        let ending = if is_continued { former } else { CancellationToken::new() };

        started.replace(contender, self.into_plan(work, ending)?);
        callback::watch(&started);
        Ok(())
    }

    pub(super) const fn in_set(mut self) -> Self {
        self.extras.is_in_set = true;
        self
    }

    fn start(
        self,
        work: Work,
        is_blocking: bool,
        run: fn(ElectionBuilder, Arc<Started>) -> Result<Election, Error>,
    ) -> Result<Election, Error> {
        let journal = Journal::of(self.client.shared(), &self.name);
        let context = Context {
            client: self.client.clone(),
            interrupt: self.interrupt,
            contender: OnceLock::new(),
            metrics: MetricsSource::new(&self.when, &journal),
            journal,
            failure_streak: Mutex::default(),
            started_at: self.client.shared().clock.wall(),
            for_alerts: OnceLock::new(),
            next_run: Mutex::default(),
            runs: Arc::default(),
            requests: Requests::new(&self.client, &self.name),
        };
        context.runs.counters.status.get_or_init(|| Arc::downgrade(&context.metrics));

        let mut election = ElectionBuilder::new(self.client.clone(), self.name.clone())
            .finisher(Arc::<Runs>::clone(&context.runs))
            .interrupt(self.interrupt)
            .on_error(OnError::Restart);
        if let Some(timeout) = self.options.progress_timeout {
            election = election.progress_timeout(timeout);
        }

        let plan = self.into_plan(work, CancellationToken::new())?;
        let started = Started::new(context, plan, is_blocking);
        let election = run(election, Arc::clone(&started))?;
        started.attach(election.contender());
        callback::watch(&started);
        Ok(election)
    }

    fn into_plan(self, work: Work, ending: CancellationToken) -> Result<Plan, Error> {
        let Self { client, name, when, options, extras, .. } = self;
        options.check().map_err(Error::Schedule)?;
        placement::check_store(&client, options.balance || options.priority.is_some())?;

        let shared = client.shared();
        let replaced = CancellationToken::new();
        let last_seen = LastSeen::of(shared, &name);
        let queue = Arc::clone(&ClientState::of(shared).queue);
        let member =
            Member::join(queue, name, &when, &options, last_seen, ending.clone()).map_err(Error::Schedule)?;
        Ok(Plan { when, started_at: shared.clock.wall(), options, extras, work, member, replaced, ending })
    }
}

/// Runs at most this many of the missed scheduled times: short for [`Missed::UpTo`].
///
/// # Panics
/// If the number is zero. Use [`Missed::Skip`] instead.
///
/// ```
/// use simba::schedule::{Missed, up_to};
///
/// assert!(matches!(up_to(3), Missed::UpTo(most) if most.get() == 3));
/// ```
#[must_use]
pub const fn up_to(runs: u32) -> Missed {
    match NonZeroU32::new(runs) {
        Some(runs) => Missed::UpTo(runs),
        None => panic!("up_to(0) runs nothing; use Missed::Skip"),
    }
}
