//! Executes the engine's actions for waiting candidates: the watch, the store's queues, its turnstile and
//! the reads of owners.

use foldhash::HashMap;
use simba_backend::{Admission, DynBackend, LeaseName, SessionId, Turnstile};
use simba_core::{
    ElectionId, Inquiry, Visit, WaitAction,
    call_queue::{CallQueue, End, Kind},
};
use std::{collections::BTreeMap, sync::Arc, time::Duration};
use tokio::task::AbortHandle;
use tokio_util::sync::{CancellationToken, DropGuard};

use super::{
    hints,
    input::{Access, DirectCall, Input},
    shared::Shared,
    timeout::bounded,
};
use crate::runtime::wait::lock;

/// The most queues that one call leaves.
const MAX_LEAVES: usize = 100;

pub(super) struct Waits {
    backend: Arc<dyn DynBackend>,
    watch: Option<AbortHandle>,
    /// Dropping a guard ends the visit to the turnstile.
    visits: HashMap<ElectionId, DropGuard>,
    /// The queues to leave at the end of this turn.
    leaving: BTreeMap<SessionId, Vec<LeaseName>>,
}

impl Waits {
    pub(super) fn new(backend: &Arc<dyn DynBackend>) -> Self {
        Self {
            backend: Arc::clone(backend),
            watch: None,
            visits: HashMap::default(),
            leaving: BTreeMap::new(),
        }
    }

    pub(super) fn leave(&mut self, session: SessionId, name: LeaseName) {
        self.leaving.entry(session).or_default().push(name);
    }

    pub(super) fn carry_out(&mut self, shared: &Arc<Shared>, calls: &mut CallQueue<DirectCall>) {
        let next = || lock(&shared.engine).poll_wait();
        while let Some(action) = next() {
            match action {
                WaitAction::Watch => self.watch = Some(hints::watch(shared, &self.backend)),
                WaitAction::LeaveQueue { session, name } if self.backend.profile().keeps_queues => {
                    self.leave(session, name);
                }
                WaitAction::EnterTurnstile { election, name, wait } => {
                    let Some(turnstile) = self.backend.turnstile() else { continue };
                    let over = CancellationToken::new();
                    self.visits.insert(election, over.clone().drop_guard());
                    tokio::spawn(visit(Arc::clone(shared), turnstile, (election, name), wait, over));
                }
                WaitAction::LeaveTurnstile { election } => drop(self.visits.remove(&election)),
                WaitAction::ReadOwners(inquiry) => {
                    let shared = Arc::clone(shared);
                    calls.add(
                        Kind::ReadOwners,
                        Box::new(move |access| Box::pin(read_owners(shared, access, inquiry))),
                    );
                }
                WaitAction::Redial => {
                    let backend = Arc::clone(&self.backend);
                    let limit = shared.timing.renew();

                    // The keep-alive reports whatever is wrong with the store.
                    tokio::spawn(async move { bounded(limit, backend.redial(limit)).await });
                }
                _ => {}
            }
        }

        while let Some((session, names)) = self.leaving.pop_first() {
            for part in names.chunks(MAX_LEAVES) {
                let shared = Arc::clone(shared);
                let names = part.to_vec();
                calls.add(
                    Kind::Leave,
                    Box::new(move |access| Box::pin(leave_queues(shared, access, session, names))),
                );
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

/// Nobody waits for this. If it fails, the store notifies this client in vain, and then the next waiter.
async fn leave_queues(shared: Arc<Shared>, access: Access, session: SessionId, names: Vec<LeaseName>) -> End {
    let limit = shared.timing.renew();
    let left = bounded(limit, async { access?.0.leave_queues(session, &names, limit).await }).await;
    shared.with_engine(|engine, now| names.iter().for_each(|name| engine.handle_left_queue(now, name)));
    End::of(&left)
}

/// After a failure the candidates make an attempt, which reports whatever is wrong with the store.
async fn read_owners(shared: Arc<Shared>, access: Access, inquiry: Inquiry) -> End {
    let limit = shared.timing.renew();
    let owners = bounded(limit, async { access?.0.owners_of(&inquiry.names(), limit).await }).await;
    let end = End::of(&owners);

    shared.with_engine(|engine, now| engine.handle_owners(now, &inquiry, &owners.unwrap_or_default()));
    end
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
