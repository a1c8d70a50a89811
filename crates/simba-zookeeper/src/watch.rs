//! Notifies the engine of releases. A release, a close and an expiry all delete a node `held/<name>`, and the servers
//! report that to every watch.
//!
//! A client whose sessions wait in queues hears only of its turns, see `follower.rs`. Others hear of every release, and the
//! engine spreads the attempts that follow.

use std::{sync::Arc, time::Duration};

use simba_backend::{Effect, Failure, FailureKind, Hint, HintSink};
use simba_store::{Deadline, Followers};
use zookeeper_client::{EventType, PersistentWatcher, SessionState, WatchedEvent};

use crate::{
    config::ZooKeeperConfig,
    connection::Connection,
    failure::{Fault, unreadable},
    follower::Follower,
    free_leases::FreeLeases,
    layout::name_of,
    places::QueueNodes,
};

/// The longest time for the beginning of the watch.
const BEGIN: Duration = Duration::from_secs(5);
/// The timeout of the watch's session on the servers.
const TIMEOUT: Duration = Duration::from_secs(10);

pub(crate) async fn watch(
    config: &Arc<ZooKeeperConfig>,
    free: &Arc<FreeLeases>,
    places: &Arc<QueueNodes>,
    sink: HintSink,
) -> Failure {
    let ended = listen(config, free, places, &sink).await;
    free.watch_ended();
    match ended {
        Ok(()) => {
            let text = format!("{}: the watch was interrupted; restarting it", config.shown());
            Failure::new(FailureKind::Unreachable, Effect::None, text)
        }
        Err(fault) => fault.failed(config),
    }
}

async fn listen(
    config: &Arc<ZooKeeperConfig>,
    free: &Arc<FreeLeases>,
    places: &Arc<QueueNodes>,
    sink: &HintSink,
) -> Result<(), Fault> {
    let deadline = Deadline::after(BEGIN);
    let connection = Arc::new(Connection::connect(config, TIMEOUT, deadline).await?);
    let mut states = connection.states();
    let layout = config.layout();
    if config.create {
        connection.directories(deadline).await?;
    }
    let (mut all, mut keys, mut has_begun) = (None, None, false);
    let (mut changes, mut followers) = (places.changes(), Followers::default());
    let follower = |place| {
        let follower = Follower {
            place,
            layout: layout.clone(),
            places: Arc::clone(places),
            free: Arc::clone(free),
            connection: Arc::clone(&connection),
            sink: sink.clone(),
        };
        follower.follow()
    };
    loop {
        changes.mark_unchanged();
        if !places.hear_all() {
            all = None;
        } else if all.is_none() {
            all = Some(connection.watch(&layout.all_held(), Deadline::after(BEGIN)).await?);
            has_begun = false;
        }
        if keys.is_none() && places.overflows() {
            let [_, held] = layout.keyed_directories();
            keys = Some(connection.watch(&held, Deadline::after(BEGIN)).await?);
            has_begun = false;
        }
        if !has_begun {
            // Nobody has heard of earlier releases.
            sink.send(Hint::Missed);
            has_begun = true;
        }
        followers.follow(places.all(), follower);
        loop {
            tokio::select! {
                _ = changes.changed() => break,
                event = next(&mut all) => {
                    if !report(&event, free, places, sink) {
                        return Ok(());
                    }
                }
                event = next(&mut keys) => {
                    if !report(&event, free, places, sink) {
                        return Ok(());
                    }
                }
                // The servers never report what becomes free while the connection is lost.
                state = states.changed() => {
                    if state != SessionState::SyncConnected {
                        return Ok(());
                    }
                }
                ended = followers.ended() => return Err(match ended {
                    Ok(fault) => fault,
                    Err(panic) => Fault::Failed(unreadable(config, &panic)),
                }),
            }
        }
    }
}

/// The next event, if there is a watch.
async fn next(watch: &mut Option<PersistentWatcher>) -> WatchedEvent {
    match watch {
        Some(watch) => watch.changed().await,
        None => std::future::pending().await,
    }
}

/// Reports what has happened to a lease. Returns whether the watch goes on.
fn report(event: &WatchedEvent, free: &FreeLeases, places: &QueueNodes, sink: &HintSink) -> bool {
    let name = name_of(&event.path);
    match event.event_type {
        EventType::NodeDeleted => match name {
            // It is called when it is its turn.
            Some(name) if places.has(&name) => {}
            Some(name) => {
                free.reported(&name, true);
                sink.send(Hint::Freed(name));
            }
            None => sink.send(Hint::Missed),
        },
        EventType::NodeCreated => {
            if let Some(name) = &name {
                free.reported(name, false);
            }
        }
        // Whatever its documentation says, the library does not register a watch of this kind with the next server. So the
        // watch ends with its connection.
        EventType::Session if event.session_state != SessionState::SyncConnected => return false,
        EventType::Session => sink.send(Hint::Missed),
        EventType::NodeDataChanged | EventType::NodeChildrenChanged => {}
    }
    true
}
