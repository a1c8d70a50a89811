//! Executes the engine's actions for waiting candidates: the watch, the store's queues and its turnstile.

use foldhash::HashMap;
use simba_backend::{Admission, DynBackend, LeaseName, Turnstile};
use simba_core::{ElectionId, Visit, WaitAction};
use std::{sync::Arc, time::Duration};
use tokio::task::AbortHandle;
use tokio_util::sync::{CancellationToken, DropGuard};

use super::{hints, input::Input, shared::Shared, store_calls};
use crate::wait::lock;

pub(super) struct Waits {
    backend: Arc<dyn DynBackend>,
    seed: u64,
    watch: Option<AbortHandle>,
    /// Dropping a guard ends the visit to the turnstile.
    visits: HashMap<ElectionId, DropGuard>,
}

impl Waits {
    pub(super) fn new(backend: &Arc<dyn DynBackend>, seed: u64) -> Self {
        Self { backend: Arc::clone(backend), seed, watch: None, visits: HashMap::default() }
    }

    pub(super) fn carry_out(&mut self, shared: &Arc<Shared>) {
        let next = || lock(&shared.engine).poll_wait();
        while let Some(action) = next() {
            match action {
                WaitAction::Watch => self.watch = Some(hints::watch(shared, &self.backend, self.seed)),
                WaitAction::LeaveQueue { session, name } if self.backend.profile().keeps_queues => {
                    store_calls::leave_queue(shared, &self.backend, session, name);
                }
                WaitAction::EnterTurnstile { election, name, wait } => {
                    let Some(turnstile) = self.backend.turnstile() else { continue };
                    let over = CancellationToken::new();
                    self.visits.insert(election, over.clone().drop_guard());
                    tokio::spawn(visit(Arc::clone(shared), turnstile, (election, name), wait, over));
                }
                WaitAction::LeaveTurnstile { election } => drop(self.visits.remove(&election)),
                _ => {}
            }
        }
    }

    pub(super) fn close(&mut self) {
        if let Some(watch) = self.watch.take() {
            watch.abort();
        }
        self.visits.clear();
    }
}

async fn visit(
    shared: Arc<Shared>,
    turnstile: Arc<dyn Turnstile>,
    (election, name): (ElectionId, LeaseName),
    wait: Duration,
    over: CancellationToken,
) {
    let Some(entered) = over.run_until_cancelled(turnstile.enter(&name, wait)).await else { return };
    let visit = match &entered {
        Ok(Some(admission)) => Visit::Admitted { has_waited: admission.has_waited },
        Ok(None) => Visit::Missed,
        Err(_) => Visit::Failed,
    };
    lock(&shared.engine).handle_admission(shared.clock.now(), election, visit);
    shared.report(Input::Nudge);
    if let Ok(Some(admission)) = entered {
        over.run_until_cancelled(tokio::time::sleep(Admission::LASTS)).await;
        admission.leave.await;
    }
}
