//! Passes the next run on when a leader gives up its term: for a stop, a drain, a step-down or a move.
//!
//! The runner keeps the time of its next run here. If that time has come, the run only waits: for its lock,
//! its jitter or a manual run. When the term ends gracefully, the time goes into the history before the lease
//! is released. After a crash nothing does, and the next leader follows its policy for missed runs.
//!
//! If that policy could drop the run, or a retry is pending, a failed write is repeated for as long as the
//! engine keeps the lease. Otherwise a pooler that restarts during a deploy would be enough to lose it.
//!
//! A store that forgets writes in a crash also gets a note of each graceful end. Without it, a new process
//! could not tell a host that was shut down from a run whose claim the store has lost.

use std::sync::{
    Arc, Mutex,
    atomic::{AtomicBool, Ordering},
};

use simba_backend::PlannedInstant;
use simba_core::{
    FailureStreak, Instant,
    schedule::{Missed, Moved},
};

use super::{
    runs::Runs,
    stored::journal::{Change, Journal},
};
use crate::{election::Term, runtime::wait::lock, schedule::job_status::between};

/// The next run of one term, whichever definitions of the schedule lead in it.
pub(super) struct NextRun {
    term: Term,
    time: Mutex<Option<PlannedInstant>>,
    /// Whether the next leader would run that time even without a record.
    catches_up: AtomicBool,
}

impl NextRun {
    /// Returns that of this term. `latest` is that of the schedule's latest term so far.
    pub(super) fn of(
        latest: &Mutex<Option<Arc<Self>>>,
        journal: &Arc<Journal>,
        runs: &Arc<Runs>,
        term: &Term,
        missed: Missed,
    ) -> Arc<Self> {
        let catches_up = matches!(missed, Missed::Once | Missed::UpTo(_));
        let mut current = lock(latest);
        if let Some(next_run) = current.as_ref().filter(|next_run| next_run.term.id() == term.id()) {
            next_run.catches_up.store(catches_up, Ordering::Relaxed);
            return Arc::clone(next_run);
        }

        let next_run =
            Arc::new(Self { term: term.clone(), time: Mutex::default(), catches_up: catches_up.into() });
        let handover = Arc::clone(&next_run);
        let journal = Arc::clone(journal);
        let runs = Arc::clone(runs);

        // The runner may be dropped with its term, so a task of its own keeps the lease for the write.
        let work = term.enter();
        term.shared().spawn(async move {
            handover.pass_on(&journal, &runs).await;
            drop(work);
        });
        Arc::clone(current.insert(next_run))
    }

    pub(super) fn get(&self) -> Option<PlannedInstant> {
        *lock(&self.time)
    }

    pub(super) fn set(&self, time: Option<PlannedInstant>) {
        *lock(&self.time) = time;
    }

    /// Notes the first time after a run, unless an earlier one waits or the next leader catches up anyway.
    pub(super) fn set_after_run(&self, time: Option<PlannedInstant>) {
        if !self.catches_up.load(Ordering::Relaxed) {
            self.set(self.get().or(time));
        }
    }

    async fn pass_on(&self, journal: &Arc<Journal>, runs: &Runs) {
        if self.term.revoked().await.is_loss() {
            return;
        }

        if self.term.shared().store.is_volatile() {
            journal.change(Change::Stops(self.term.token()));
        }

        // The program may exit before the journal repeats a write that has failed.
        journal.flush();

        // The work may never return, so the first record does not wait for it.
        let deadline = lock(&self.term.shared().engine).session().deadline;
        let was_running = runs.is_running();
        self.record(journal, deadline).await;

        // The work keeps the lease until it returns, and the next run may become due meanwhile.
        if was_running {
            runs.idle().await;
            self.record(journal, deadline).await;
        }

        // Otherwise the next leader could run a time that this one has reported as missed, skip the first
        // times of a new expression, or drop a retry. The journal reports a failure.
        while journal.has_unsaved_decision() {
            drop(journal.saved().await);
            if !journal.has_unsaved_retry() || !self.may_repeat_write(journal, deadline).await {
                return;
            }
        }
    }

    /// Pauses after a failed write, and returns whether another one may succeed in time.
    async fn may_repeat_write(&self, journal: &Journal, deadline: Option<Instant>) -> bool {
        let shared = self.term.shared();
        if !journal.awaits_store() {
            return false;
        }

        shared.sleep_on_clock(shared.timing.renew() / 10).await;
        Some(shared.clock.now()) < deadline
    }

    async fn record(&self, journal: &Arc<Journal>, deadline: Option<Instant>) {
        // A run that is further ahead needs no write, because a standby takes over in time.
        let shared = self.term.shared();
        let renew = shared.timing.renew();
        let is_near =
            |time: &PlannedInstant| between(shared.clock.wall(), *time) < FailureStreak::cooldown(renew);

        while let Some(time) = self.get().filter(is_near) {
            journal.change(Change::HandsOver(self.term.token(), Moved::new(shared.clock.wall(), time)));
            // The journal reports a failure.
            drop(journal.saved().await);
            if self.catches_up.load(Ordering::Relaxed) || !self.may_repeat_write(journal, deadline).await {
                return;
            }
        }
    }
}
