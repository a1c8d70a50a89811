//! Whether a run of a schedule is in progress, and whether the next one may begin. The runner reports here,
//! and [`stop`](super::stop) reads it.

use simba_core::Instant;
use std::{
    any::Any,
    sync::{Arc, Mutex},
    time::Duration,
};
use tokio::sync::Notify;

use super::metrics_source::RunCounters;
use crate::{
    driver::{Registration, Shared},
    election::{Contender, Finisher},
    runtime::wait::lock,
};

/// How long the term stays valid for work that begins after a stop, unless the lease duration is shorter.
/// With the default handover after it, that fits into the 30 seconds of Kubernetes and gunicorn.
const LATE_RUN: Duration = Duration::from_secs(10);

fn late_run(shared: &Shared) -> Duration {
    LATE_RUN.min(shared.timing.lease())
}

/// The runs of a schedule: at most one at a time, and none while a handover is about to end the term.
#[derive(Debug, Default)]
pub(super) struct Runs {
    pub(super) counters: Arc<RunCounters>,
    /// Notified while the schedule should move to another node.
    pub(super) move_due: Notify,
    state: Mutex<RunState>,
    changed: Notify,
}

#[derive(Debug, Default)]
struct RunState {
    is_running: bool,
    /// Its start may be written, and the user's work has not been called yet.
    is_starting: bool,
    /// The end of the term would cost it nothing: its start has failed without an effect, or only the write
    /// of its end is left.
    is_expendable: bool,
    /// The handovers that hold runs back.
    handovers: u32,
    /// How often all handovers were called off.
    recalls: u64,
    /// The schedule is about to stop, which nobody can call off.
    is_stopping: bool,
    /// A stop waits for the run.
    is_stop_delayed: bool,
    /// When the first stop began.
    stopped_at: Option<Instant>,
    /// The retry for which the run waits.
    retry: Option<AwaitedRetry>,
    /// No retry starts that the next leader can start instead.
    passes_retries_on: bool,
}

impl RunState {
    fn passes_retry_on(&self) -> bool {
        self.passes_retries_on && self.retry.is_some_and(|retry| !retry.is_manual)
    }
}

#[derive(Clone, Copy, Debug)]
struct AwaitedRetry {
    due: Instant,
    is_manual: bool,
}

/// Why a node that stops does not start a retry.
#[doc(hidden)]
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LeftRetry {
    /// The next leader starts it.
    ForNextLeader,
    /// It belongs to a manual run, and is due after the grace period.
    TooLate,
}

/// When a stop ends the term of a schedule.
pub(super) enum StopTime {
    Now,
    AfterRun {
        is_starting: bool,
    },
    /// An earlier stop waits for the run, and its limit applies.
    Pending,
}

/// A run in progress.
#[derive(Debug)]
pub(super) struct RunGuard<'a>(&'a Runs);

impl Drop for RunGuard<'_> {
    fn drop(&mut self) {
        {
            let mut state = lock(&self.0.state);
            state.is_running = false;
            state.is_starting = false;
            state.is_expendable = false;
            state.retry = None;
        }
        self.0.changed.notify_waiters();
    }
}

impl RunCounters {
    /// The counters of a name in use, if that is a schedule.
    pub(crate) fn of(registration: &dyn Registration) -> Option<Arc<Self>> {
        let registration: &dyn Any = registration;
        let runs = Runs::of(registration.downcast_ref::<Contender>()?)?;
        Some(Arc::clone(&runs.counters))
    }
}

impl Runs {
    /// The runs of this election, if it is a schedule.
    pub(super) fn of(election: &Contender) -> Option<Arc<Self>> {
        let finisher: Arc<dyn Any + Send + Sync> = Arc::<dyn Finisher>::clone(election.finisher()?);
        finisher.downcast().ok()
    }

    /// Begins a run, unless runs are held back.
    pub(super) fn begin(&self) -> Option<RunGuard<'_>> {
        let mut state = lock(&self.state);
        if state.handovers > 0 || state.is_stopping {
            return None;
        }

        state.is_running = true;
        state.is_starting = true;
        Some(RunGuard(self))
    }

    pub(super) fn is_running(&self) -> bool {
        lock(&self.state).is_running
    }

    pub(super) fn is_starting(&self) -> bool {
        lock(&self.state).is_starting
    }

    pub(super) fn set_expendable(&self, is_expendable: bool) {
        lock(&self.state).is_expendable = is_expendable;
        self.changed.notify_waiters();
    }

    /// The user's work is about to be called.
    pub(super) fn work_begins(&self) {
        lock(&self.state).is_starting = false;
        self.changed.notify_waiters();
    }

    pub(super) fn await_retry(&self, due: Instant, is_manual: bool) {
        lock(&self.state).retry = Some(AwaitedRetry { due, is_manual });
        self.changed.notify_waiters();
    }

    /// Ends that wait, unless a stop has decided to end the term during it.
    pub(super) fn end_wait_for_retry(&self) -> bool {
        let mut state = lock(&self.state);
        let is_passed_on = state.passes_retry_on();
        if !is_passed_on {
            state.retry = None;
        }
        !is_passed_on
    }

    pub(super) fn pass_retries_on(&self) {
        lock(&self.state).passes_retries_on = true;
    }

    pub(super) fn stopped_at(&self) -> Option<Instant> {
        lock(&self.state).stopped_at
    }

    /// Begins no further run, and decides what becomes of the one in progress.
    pub(super) fn begin_stop(&self, now: Instant, grace: Duration) -> StopTime {
        let mut state = lock(&self.state);
        state.stopped_at.get_or_insert(now);
        state.is_stopping = true;
        state.passes_retries_on = true;

        if state.is_stop_delayed {
            StopTime::Pending
        } else if state.is_starting || (state.is_running && !grace.is_zero()) {
            state.is_stop_delayed = true;
            StopTime::AfterRun { is_starting: state.is_starting }
        } else {
            StopTime::Now
        }
    }

    /// Whether a stop lets a run continue in its term.
    pub(super) fn continues_after_stop(&self, grace: Duration) -> bool {
        let state = lock(&self.state);
        state.is_running && (state.is_starting || state.is_stop_delayed || !grace.is_zero())
    }

    /// Resolves when a run that was starting has had its time, or the store has not confirmed its start by
    /// the deadline.
    pub(super) async fn late_run_expired(&self, shared: &Shared) {
        tokio::select! {
            biased;
            () = self.until(|state| !state.is_starting) => shared.sleep_on_clock(late_run(shared)).await,
            () = shared.sleep_on_clock(shared.time_to_deadline()) => {}
        }
    }

    /// Resolves when the run waits for a retry that it does not start in the time that a stop gives it.
    pub(super) async fn retry_is_left(
        &self,
        shared: &Shared,
        grace: Duration,
        is_starting: bool,
    ) -> LeftRetry {
        let mut limit = shared.clock.now().saturating_add(grace);
        if is_starting {
            self.until(|state| !state.is_starting).await;
            limit = limit.max(shared.clock.now().saturating_add(late_run(shared)));
        }

        tokio::select! {
            biased;
            () = self.until(RunState::passes_retry_on) => LeftRetry::ForNextLeader,
            () = self.until(|state| state.retry.is_some_and(|retry| retry.due >= limit)) => LeftRetry::TooLate,
        }
    }

    /// Waits until no run is in progress.
    pub(super) async fn idle(&self) {
        self.until(|state| !state.is_running).await;
    }

    /// Waits until the end of the term would cost no run.
    pub(super) async fn nothing_to_lose(&self) {
        self.until(|state| !state.is_running || state.is_expendable).await;
    }

    async fn until(&self, holds: impl Fn(&RunState) -> bool) {
        loop {
            // Subscribe before the check, so that no change is missed.
            let changed = self.changed.notified();
            if holds(&lock(&self.state)) {
                return;
            }
            changed.await;
        }
    }

    /// From now on no run begins.
    pub(super) fn hold_back(self: &Arc<Self>) -> RunsBlockedGuard {
        let mut state = lock(&self.state);
        state.handovers += 1;
        RunsBlockedGuard { runs: Arc::clone(self), recalls: state.recalls }
    }

    pub(super) fn hold_back_for_good(&self) {
        lock(&self.state).is_stopping = true;
    }

    /// Calls off all handovers that have not begun.
    pub(super) fn recall(&self) {
        {
            let mut state = lock(&self.state);
            state.handovers = 0;
            state.recalls += 1;
        }
        self.changed.notify_waiters();
    }
}

/// No run begins while this lives, unless the handover is called off.
#[derive(Debug)]
pub(super) struct RunsBlockedGuard {
    runs: Arc<Runs>,
    recalls: u64,
}

impl RunsBlockedGuard {
    /// Waits for the end of the current run. Returns `false` if the handover is called off before that.
    pub(super) async fn ended(&self) -> bool {
        loop {
            // Subscribe before the check, so that no change is missed.
            let changed = self.runs.changed.notified();
            {
                let state = lock(&self.runs.state);
                if state.recalls != self.recalls {
                    return false;
                }
                if !state.is_running {
                    return true;
                }
            }
            changed.await;
        }
    }
}

impl Drop for RunsBlockedGuard {
    fn drop(&mut self) {
        let mut state = lock(&self.runs.state);
        if state.recalls == self.recalls {
            state.handovers -= 1;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn no_run_begins_while_a_handover_waits() {
        let runs = Arc::new(Runs::default());
        let run = runs.begin();
        let one = runs.hold_back();
        let other = runs.hold_back();
        drop(run);
        assert!(one.ended().await);
        drop(one);
        assert!(runs.begin().is_none(), "the other one still hands over");
        runs.recall();
        assert!(!other.ended().await);
        drop(other);
        assert!(runs.begin().is_some(), "the handover was called off");
    }
}
