//! What a leader says about itself in each event, and what it writes when it gives up its term.
//!
//! When a term ends gracefully, the end of its last attempt is written before the lease is released. So is a
//! handover, which keeps a waiting run from the next leader's policy for missed runs. A failed write is
//! repeated for as long as the engine keeps the lease. Otherwise a pooler that restarts during a deploy would
//! be enough to lose a run, or to repeat one.
//!
//! A store that forgets writes in a crash gets every handover. Without it, a new process could not tell a
//! host that was shut down from a run whose start the store has lost.

use std::sync::{Arc, Mutex, MutexGuard};

use simba_backend::{FailureKind, PlannedInstant};
use simba_core::{
    Instant,
    job::{self, HANDOVER},
    schedule::{Calendar, Missed},
};
use simba_parse::When;
use tokio_util::sync::CancellationToken;

use super::{
    alerts,
    job_status::between,
    record::{Job, JobEvent, JobRecord},
    runs::Runs,
};
use crate::{election::Term, error::Error, runtime::wait::lock};

/// One term of a schedule, whichever definitions lead in it.
pub(super) struct Tenure {
    term: Term,
    record: JobRecord,
    state: Mutex<State>,
}

/// The newest definition, as the record gets it.
pub(super) struct Definition {
    pub(super) plan: job::Plan<When>,
    pub(super) enabled_since: PlannedInstant,
    pub(super) defined_since: PlannedInstant,
    /// Once it is cancelled, no retry starts.
    pub(super) ending: CancellationToken,
}

pub(super) struct State {
    definition: Definition,
    /// See [`job::Term::awake_since`].
    pub(super) awake_since: PlannedInstant,
    /// The end of the initial delay.
    pub(super) delayed_until: Option<Instant>,
    /// Whether the term has read the record, and may send events.
    pub(super) has_begun: bool,
    /// It steps down for a fault that may last for days, so the policy for missed runs decides.
    pub(super) has_given_up: bool,
}

impl Tenure {
    /// Returns that of this term, with this definition. `latest` is that of the schedule's latest term so
    /// far.
    pub(super) fn of(
        latest: &Mutex<Option<Arc<Self>>>,
        record: &JobRecord,
        runs: &Arc<Runs>,
        term: &Term,
        definition: Definition,
    ) -> Arc<Self> {
        let mut current = lock(latest);
        if let Some(tenure) = current.as_ref().filter(|tenure| tenure.term.id() == term.id()) {
            tenure.define(definition);
            return Arc::clone(tenure);
        }

        let state = State {
            definition,
            awake_since: term.shared().clock.wall(),
            delayed_until: None,
            has_begun: false,
            has_given_up: false,
        };
        let tenure = Arc::new(Self { term: term.clone(), record: record.clone(), state: Mutex::new(state) });

        // The runner may be dropped with its term, so a task of its own keeps the lease for the writes.
        let work = term.enter();
        let leaving = Arc::clone(&tenure);
        let runs = Arc::clone(runs);
        term.shared().spawn(async move {
            if !leaving.term.revoked().await.is_loss() {
                Box::pin(leaving.hand_over(&runs)).await;
            }
            drop(work);
        });
        Arc::clone(current.insert(tenure))
    }

    pub(super) fn state(&self) -> MutexGuard<'_, State> {
        lock(&self.state)
    }

    pub(super) fn define(&self, definition: Definition) {
        self.state().definition = definition;
    }

    /// Writes the newest definition now, because the runner is busy with an attempt or waits for its retry.
    pub(super) fn announce(&self) {
        if self.term.is_valid() && self.state().has_begun {
            self.record.post(JobEvent::Lead(self.describe()));
        }
    }

    /// This leader, for an event.
    pub(super) fn describe(&self) -> job::Term<When> {
        let shared = self.term.shared();
        let routes = alerts::routes_of(shared, self.term.name());
        let mut state = self.state();
        // After a clock that was ahead, the times until then must not be missed.
        state.awake_since = state.awake_since.min(shared.clock.wall());

        let mut plan = state.definition.plan.clone();
        if state.definition.ending.is_cancelled() {
            plan.options.retries = 0;
        }
        job::Term {
            token: self.term.token(),
            node: shared.node.clone(),
            plan,
            routes,
            enabled_since: state.definition.enabled_since,
            defined_since: state.definition.defined_since,
            awake_since: state.awake_since,
            is_delayed: state.delayed_until > Some(shared.clock.now()),
            writes_lost_until: shared.store.forgotten_until(),
        }
    }

    async fn hand_over(&self, runs: &Runs) {
        if !self.state().has_begun {
            return;
        }

        // The work may never return, so the first write does not wait for it.
        let deadline = lock(&self.term.shared().engine).session().deadline;
        let was_running = runs.is_running();
        self.write(deadline).await;

        // The work keeps the lease until it returns, and the next run may become due meanwhile.
        if was_running {
            runs.idle().await;
            self.write(deadline).await;
        }
    }

    async fn write(&self, deadline: Option<Instant>) {
        let shared = self.term.shared();
        let left = deadline.map_or_default(|deadline| deadline.saturating_since(shared.clock.now()));
        tokio::select! {
            biased;
            () = self.write_until_done() => {}
            // In a block, so that a handover without a write sets no timer.
            () = async { shared.sleep_on_clock(left).await } => {}
        }
    }

    async fn write_until_done(&self) {
        let shared = self.term.shared();
        loop {
            let event = JobEvent::HandOver(self.describe());
            let mut written = Ok(());
            if self.is_worth_a_write(&event) {
                written = self.record.send(event).await.map(drop);
            }
            self.record.repeat_switch_off();
            if written.is_ok() && self.record.has_posted_decision() {
                written = self.record.flush().await;
            }

            // The record reports a failure.
            let Err(Error::Store(failure)) = written else { return };
            if matches!(failure.kind, FailureKind::Denied | FailureKind::Unsuitable) {
                return;
            }
            shared.sleep_on_clock(shared.timing.renew() / 10).await;
        }
    }

    /// Whether the next leader would do something else without this handover. A node may leave thousands of
    /// jobs at once.
    fn is_worth_a_write(&self, handover: &JobEvent) -> bool {
        let shared = self.term.shared();
        let stored = self.record.job();
        let Some(job) = self.record.draft(handover).job.filter(|job| job.token == self.term.token()) else {
            return false;
        };
        if stored.as_ref().is_some_and(|stored| stored.token == job.token && stored.has_moved) {
            return false;
        }

        let now = shared.clock.wall();
        let is_near = job.plan.when.next_after(now).is_some_and(|next| between(now, next) < HANDOVER);
        let catches_up =
            stored.is_some() && matches!(job.plan.options.missed, Missed::Once | Missed::UpTo(_));
        let passes_run_on = !job.open.is_empty() || (is_near && !catches_up);
        let has_retry = |job: &Job| job.run.as_ref().is_some_and(|run| run.retry.is_some());
        let has_decided = stored.is_some_and(|stored| {
            (&stored.plan.when, stored.cursor, has_retry(&stored))
                != (&job.plan.when, job.cursor, has_retry(&job))
        });

        let is_needed = passes_run_on || has_decided || shared.store.is_volatile();
        is_needed && !self.state().has_given_up
    }
}
