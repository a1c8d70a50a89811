//! Starting a schedule.

use simba_backend::{LeaseName, Repeat};
use simba_core::schedule::{Missed, Run};
use simba_schedule::When;
use std::{
    fmt,
    future::{Future, ready},
    num::NonZeroU32,
    sync::{Arc, Mutex},
    time::Duration,
};

use super::{
    companion::Companion,
    journal::Journal,
    request::Requests,
    runner::{Options, Plan},
    tick::Tick,
    work::{Check, OnOutcome, Work},
};
use crate::{
    blocking::block_on,
    client::Simba,
    election::{Election, ElectionBuilder, Interrupt, OnError, WorkOutput},
    error::Error,
};

/// A schedule that has not started yet: choose its options, then start it with its work.
#[derive(Debug)]
#[must_use = "a schedule does nothing until its work is given"]
pub struct Schedule {
    client: Simba,
    name: LeaseName,
    when: When,
    interrupt: Interrupt,
    options: Options,
}

impl Simba {
    /// Returns a schedule that runs at the scheduled times of `when`. Its name must differ from those of
    /// elections and locks.
    ///
    /// Use the same `when` on every node. If they differ, the current leader's applies, and the others emit
    /// [`Event::PatternsDiffer`](crate::Event::PatternsDiffer).
    ///
    /// # Errors
    /// [`Error::Name`], [`Error::Closed`], [`Error::Forked`].
    pub fn schedule(&self, name: &str, when: When) -> Result<Schedule, Error> {
        self.shared().check()?;
        let name = LeaseName::new(name)?;
        let (interrupt, options) = Default::default();
        Ok(Schedule { client: self.clone(), name, when, interrupt, options })
    }
}

impl Schedule {
    /// Sets what happens to scheduled times that passed without a run. The default is [`Missed::Once`]. It
    /// has no effect with [`When::after`], which misses nothing.
    pub const fn missed(mut self, missed: Missed) -> Self {
        self.options.policy.missed = missed;
        self
    }

    /// Runs a scheduled time again if its term ended before its run returned.
    ///
    /// So some work may be done twice, even all of it if the store was unreachable at the end of the run. A
    /// run that returned an error or panicked in a valid term does not run again, except for its
    /// [`retries`](Self::retries). Work that notices the end of its term and gives up half-way should return
    /// an error, so that it runs again.
    ///
    /// It has no effect with [`When::after`].
    pub const fn at_least_once(mut self) -> Self {
        self.options.policy.repeat = Repeat::Unfinished;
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

    /// Repeats a run that returns an error or panics, at most this often. The default is 0.
    ///
    /// A retry has the same term and scheduled time, and its own entry in the history. None starts at or
    /// after the next scheduled time, and a pause cancels those of a scheduled run. If the term ends between
    /// two attempts, the run counts as interrupted.
    pub const fn retries(mut self, retries: u32) -> Self {
        self.options.retries.limit = retries;
        self
    }

    /// Sets the time from a failed attempt to its [retry](Self::retries). The default is 10 seconds.
    pub const fn retry_delay(mut self, delay: Duration) -> Self {
        self.options.retries.delay = delay;
        self
    }

    /// Calls `report` with the final outcome of each run. It is called between the runs, so it must not
    /// block.
    ///
    /// | outcome | reported by |
    /// |---|---|
    /// | succeeded, failed, timed out | the node that ran it, after the last attempt |
    /// | interrupted | the next leader, unless it restarts the run |
    /// | abandoned, missed | the leader that finds it |
    /// | failed, without a start | each node whose [`check`](Self::check) fails, once per scheduled time; another node may still run it |
    ///
    /// Times that a pause skips are not reported. A crash can lose a report. While the history cannot be
    /// written, several leaders may report the same interrupted or missed run.
    pub fn on_outcome(mut self, report: impl Fn(&Run) + Send + Sync + 'static) -> Self {
        self.options.on_outcome = Some(OnOutcome(Box::new(report)));
        self
    }

    /// Tells operators how long a run may take. The work must enforce that itself, and can report it with
    /// [`Tick::set_timed_out`].
    pub const fn record_timeout(mut self, timeout: Duration) -> Self {
        self.options.timeout = Some(timeout);
        self
    }

    /// Delays each run by a random time below `jitter`, so that many schedules do not start at the same
    /// moment. A run always starts before the next scheduled time.
    ///
    /// The leader claims the scheduled time only after the delay. If it dies in between, the scheduled time
    /// is missed. So with [`Missed::Skip`] keep the jitter short: such a scheduled time is lost, and so is
    /// the next one if the run is still in progress by then.
    pub const fn jitter(mut self, jitter: Duration) -> Self {
        self.options.jitter = jitter;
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
    /// Keep the check short: it must not block.
    pub fn check<E: fmt::Display>(
        mut self,
        check: impl Fn() -> Result<(), E> + Send + Sync + 'static,
    ) -> Self {
        self.options.check = Check::new(check);
        self
    }

    /// Makes this node step down if a run does not call [`Term::progress`](crate::Term::progress) at least
    /// this often, counted from its start. The run then counts as interrupted. See
    /// [`ElectionBuilder::progress_timeout`].
    pub const fn progress_timeout(mut self, timeout: Duration) -> Self {
        self.options.progress.timeout = Some(timeout);
        self
    }

    /// Sets what happens to an async run when its term ends. The default is [`Interrupt::Drop`].
    pub const fn interrupt(mut self, interrupt: Interrupt) -> Self {
        self.interrupt = interrupt;
        self
    }

    /// Short for [`interrupt`](Self::interrupt) with [`Interrupt::Graceful`].
    pub const fn graceful(self) -> Self {
        self.interrupt(Interrupt::Graceful)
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
    /// # Errors
    /// [`Error::AlreadyStarted`], [`Error::Closed`], [`Error::Forked`], [`Error::NoRuntime`].
    pub fn run<S, F, Fut>(self, state: S, work: F) -> Result<Election, Error>
    where
        S: Clone + Send + Sync + 'static,
        F: Fn(Tick, S) -> Fut + Send + Sync + 'static,
        Fut: Future + Send + 'static,
        Fut::Output: WorkOutput,
    {
        let work = Work::new(move |tick| work(tick, state.clone()));
        self.start(work, |election, plan| election.run_while_leader(plan, |term, plan| plan.lead(term)))
    }

    /// Like [`run`](Self::run), for work that blocks. The schedule has a dedicated thread, and the caller
    /// needs no runtime.
    ///
    /// Simba cannot interrupt the work: check [`Tick::term`] before each step. The client releases the lease
    /// only after the work has returned, but not later than the deadline.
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
        self.start(work, |election, plan| {
            election.run_while_leader_blocking(plan, |term, plan| block_on(plan.lead(term)))
        })
    }

    fn start(
        self,
        work: Work,
        run: fn(ElectionBuilder, Arc<Plan>) -> Result<Election, Error>,
    ) -> Result<Election, Error> {
        let Self { client, name, when, interrupt, options } = self;
        let requests = Arc::new(Requests::new(&client, &name));
        let journal = Journal::new(client.shared(), &name);
        let (failure_streak, runs) = (Mutex::default(), Arc::default());
        let mut election = ElectionBuilder::new(client.clone(), name).runs(Arc::clone(&runs));
        election.progress_timeout = options.progress.timeout;
        let started_at = client.shared().clock.wall();
        let plan =
            Arc::new(Plan { when, started_at, options, journal, failure_streak, runs, requests, work });
        let started = run(election.interrupt(interrupt).on_error(OnError::Restart), Arc::clone(&plan))?;
        Companion::start(&client, started.contender(), &plan);
        Ok(started)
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
