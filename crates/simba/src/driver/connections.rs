//! The connections of a store: renews after one is lost, and closes them for an exit or for a full server.

use simba_backend::{ConnectionUse, DynBackend};
use std::{sync::Arc, time::Duration};
use tokio::time::sleep;

use super::{input::Input, shared::Shared, timeout::bounded};
use crate::runtime::{user_code::caught_call, wait::lock};

/// With more of the server's connections in use, only the front of a queue stays connected.
const MOST_PERCENT: u64 = 50;

/// With so many in use, no waiting command stays connected.
const LAST_PERCENT: u64 = 80;

/// The front of a queue: the waiter that a release notifies, and the one that stands by for it.
const FRONT: u64 = 2;

/// The least pause before a command asks a server again that had enough connections.
const RECHECK: Duration = Duration::from_secs(1);

/// The limit of a disconnect, which waits for no reply.
const DISCONNECT: Duration = Duration::from_secs(1);

/// Disconnects after each call while the client holds no lease and the server is short of connections.
pub(super) async fn spare(shared: Arc<Shared>, backend: Arc<dyn DynBackend>) {
    let mut awaited = shared.waiting_command.awaited.subscribe();
    let limit = shared.timing.renew();
    let is_waiting = || !lock(&shared.engine).has_terms();

    while awaited.changed().await.is_ok() {
        let name = awaited.borrow_and_update().clone().filter(|_| is_waiting());
        let session = lock(&shared.engine).session().id;
        let used = match session.zip(name) {
            Some((session, name)) => bounded(limit, backend.connection_use(session, &name, limit)).await.ok(),
            None => None,
        };

        // The lease may have been won meanwhile.
        let must_leave = used.is_some_and(is_short_of_connections) && is_waiting();
        lock(&shared.engine).set_disconnected(must_leave);
        shared.waiting_command.is_disconnected.send_replace(must_leave);

        if must_leave { disconnect(&*backend).await } else { sleep(RECHECK).await }
    }
}

fn is_short_of_connections(ConnectionUse { percent, ahead, .. }: ConnectionUse) -> bool {
    let is_at_front = ahead.is_some_and(|ahead| ahead < FRONT);
    percent >= LAST_PERCENT || (percent > MOST_PERCENT && !is_at_front)
}

/// A server logs each connection that ends without a goodbye, and nothing worse follows from a failure.
pub(super) async fn disconnect(backend: &dyn DynBackend) {
    if backend.profile().keeps_connections {
        bounded(DISCONNECT, backend.disconnect(DISCONNECT)).await.ok();
    }
}

/// Tells the engine of each lost connection.
pub(super) async fn report_losses(shared: Arc<Shared>, backend: Arc<dyn DynBackend>) {
    while caught_call(backend.connection_lost(shared.timing.lease())).await.is_ok() {
        // A reply that came just before the loss must reach the engine first.
        sleep(shared.timing.min_backoff()).await;
        shared.report(Input::ConnectionLost);
    }
}
