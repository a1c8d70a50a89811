//! The connection of the watch. A release, a close and an expiry all delete a node `held/<name>`, and the servers report that to every
//! watch of it. `follower.rs` has the requests.

use std::{sync::Arc, time::Duration};

use simba_backend::{Effect, Failure, FailureKind, HintSink};
use simba_store::{
    Deadline,
    queue::{Places, watch_queues},
};
use zookeeper_client::SessionState;

use crate::{
    config::ZooKeeperConfig,
    connection::Connection,
    failure::{Fault, unreadable},
    follower::{STEP, ZooKeeperQueues},
    free_leases::FreeLeases,
};

/// The timeout of the watch's session on the servers.
const TIMEOUT: Duration = Duration::from_secs(10);

pub(crate) async fn watch(
    config: &Arc<ZooKeeperConfig>,
    free: &Arc<FreeLeases>,
    places: &Arc<Places>,
    sink: HintSink,
) -> Failure {
    let listen = async {
        let deadline = Deadline::after(STEP);
        let connection = Connection::connect(config, TIMEOUT, deadline).await?;
        let mut states = connection.states();
        if config.create {
            connection.directories(deadline).await?;
        }
        let (layout, places, free) = (config.layout(), Arc::clone(places), Arc::clone(free));
        tokio::select! {
            ended = watch_queues(ZooKeeperQueues { layout, places, free, connection }, &sink) => {
                Err(ended.unwrap_or_else(|panic| Fault::Failed(unreadable(config, &panic))))
            }
            // The servers never report what becomes free while the connection is lost.
            () = async { while states.changed().await == SessionState::SyncConnected {} } => Ok(()),
        }
    };
    let ended = listen.await;
    free.watch_ended();
    match ended {
        Ok(()) | Err(Fault::Over) => {
            let text = format!("{}: the watch was interrupted; restarting it", config.shown());
            Failure::new(FailureKind::Unreachable, Effect::None, text)
        }
        Err(fault) => fault.failed(config),
    }
}
