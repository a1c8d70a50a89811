//! The watch, on the shared connection. A release, a close and an expiry all delete a node `held/<name>`, and
//! the servers report that to every watch of it. `follower.rs` has the requests.

use std::sync::Arc;

use simba_backend::{Effect, Failure, FailureKind, HintSink};
use simba_connect::{
    Deadline,
    queue::{Places, watch_queues},
};
use zookeeper_client::SessionState;

use crate::{
    failure::{Fault, unreadable},
    follower::{STEP, ZooKeeperQueues},
    free_leases::FreeLeases,
    shared::SharedConnection,
};

pub(crate) async fn watch(
    shared: &SharedConnection,
    free: &Arc<FreeLeases>,
    places: &Arc<Places>,
    sink: HintSink,
) -> Failure {
    let config = &shared.config;
    let deadline = Deadline::after(STEP);
    let connection = match shared.get(deadline).await {
        Ok(connection) => connection,
        Err(failure) => return failure,
    };

    let listen = async {
        let mut states = connection.states();
        if config.create {
            connection.directories(deadline).await?;
        }

        let layout = config.layout();
        let places = Arc::clone(places);
        let free = Arc::clone(free);
        let queues = ZooKeeperQueues { layout, places, free, connection: Arc::clone(&connection) };
        tokio::select! {
            () = connection.retired() => Ok(()),
            ended = watch_queues(queues, &sink) => {
                Err(ended.unwrap_or_else(|panic| Fault::Failed(unreadable(config, &panic))))
            }
            // The servers never report what becomes free while the connection is lost.
            () = async { while states.changed().await == SessionState::SyncConnected {} } => Ok(()),
        }
    };
    let ended = listen.await;

    // The library may remember watches that the server has lost.
    connection.retire();
    free.watch_ended();

    match ended {
        Ok(()) | Err(Fault::Over) => {
            let text = format!("{}: the watch was interrupted; restarting it", config.display_name());
            Failure::new(FailureKind::Unreachable, Effect::None, text)
        }
        Err(fault) => fault.failed(config),
    }
}
