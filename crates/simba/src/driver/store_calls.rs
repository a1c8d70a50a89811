//! The engine's calls to the store. Each is a task that reports exactly once, whatever becomes of the
//! backend's code.

use simba_backend::{DynBackend, Effect, Failure, FailureKind, LeaseName, Owner, Roughly};
use simba_core::{CallId, Reply, Request, batch::Call};
use std::{mem::take, pin::pin, sync::Arc, time::Duration};

use super::{input::Input, measured::Measured, shared::Shared, timeout::bounded};

/// Reports the result of one call. Dropped without one, it reports that the call's effect is unknown.
struct Report {
    id: CallId,
    shared: Arc<Shared>,
    measured: Measured,
    result: Option<Result<Reply, Failure>>,
}

impl Report {
    fn send(mut self, result: Result<Reply, Failure>) {
        self.result = Some(result);
    }
}

impl Drop for Report {
    fn drop(&mut self) {
        let result = self.result.take().unwrap_or_else(|| {
            let text = "the call was dropped before the store replied";
            Err(Failure::new(FailureKind::Unreachable, Effect::Unknown, text))
        });

        self.measured.end(&self.shared, &result);
        self.shared.report(Input::Reply { id: self.id, result });
    }
}

/// Makes a call of the engine's. `once`: the names for which nobody waits.
pub(super) fn make(
    shared: &Arc<Shared>,
    backend: &Arc<dyn DynBackend>,
    owner: &Arc<Owner>,
    Call { id, request, patience }: Call,
    once: Vec<LeaseName>,
) {
    let measured = Measured::begin(shared, &request);
    let report = Report { id, shared: Arc::clone(shared), measured, result: None };

    let shared = Arc::clone(shared);
    let backend = Arc::clone(backend);
    let owner = Arc::clone(owner);
    let limit = if matches!(request, Request::Open { .. }) { patience * OPEN_LIMIT_FACTOR } else { patience };

    tokio::spawn(async move {
        // Pinned here, because each layer around it would hold another copy.
        let call = pin!(call_store(&shared, &*backend, &owner, request, &once, patience));
        report.send(bounded(limit, call).await);
    });
}

/// How much longer than a call the first connection may take, which needs several round trips. A store far
/// away would otherwise never open a session.
const OPEN_LIMIT_FACTOR: u32 = 5;

async fn call_store(
    shared: &Shared,
    backend: &dyn DynBackend,
    owner: &Owner,
    request: Request,
    once: &[LeaseName],
    limit: Duration,
) -> Result<Reply, Failure> {
    Ok(match request {
        Request::Open { lease } => {
            let begun = shared.clock.now();
            let check = shared.store.check(backend, || shared.clock.wall(), limit * (OPEN_LIMIT_FACTOR - 1));
            // In a box, because every call would carry its size.
            let (id, event) = Box::pin(check).await?;
            if let Some(event) = event {
                shared.events.publish(event);
            }

            if shared.clock.now().saturating_since(begun) >= limit {
                // The engine has given this call up, and the next one finds the connection open.
                let text = format!("connecting took longer than {}; trying again", Roughly(limit));
                return Err(Failure::new(FailureKind::TimedOut, Effect::None, text));
            }

            shared.store.use_answer();
            let opened = backend.open(lease, owner, limit).await?;
            shared.store.begin_restart_wait(shared.clock.now(), opened.granted);
            shared.report(Input::StoreIdentity(id));
            Reply::Opened(opened)
        }
        Request::KeepAlive { session, known } => {
            Reply::KeepAlive(backend.keep_alive(session, known, limit).await?)
        }
        Request::Acquire { session, names } => {
            let counts = shared.wanted_counts(&names);
            let report = backend.acquire(session, &names, once, &counts, limit).await?;
            if !counts.is_empty() {
                shared.deliver_counts(session, &names, &report);
            }
            Reply::Acquired(report.acquired)
        }
        Request::Release(release) => {
            let mut report = backend.release(release.session(), release.grants(), limit).await?;
            if !report.lost.is_empty() {
                // Ahead of the reply, which completes the handovers.
                shared.report(Input::LostGrants(take(&mut report.lost)));
            }
            Reply::Released(report.into_result()?)
        }
        Request::Close { session } => {
            backend.close(session, limit).await?;
            Reply::Closed
        }
    })
}
