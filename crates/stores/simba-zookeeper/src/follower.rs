//! The requests with which a waiter follows a queue. [`simba_connect::queue`] decides when to make them.
//!
//! A watch of a place or of a lease reports one event. So after each event the follower reads again, which
//! opens new watches.

use std::{future::poll_fn, pin::Pin, sync::Arc, task::Poll, time::Duration};

use simba_backend::{Hint, HintSink};
use simba_connect::{
    Deadline,
    queue::{Event, Place, Places, Queues, View, Waiter},
};
use zookeeper_client::{EventType, SessionState, WatchedEvent};

use crate::{
    connection::Connection,
    failure::Fault,
    free_leases::FreeLeases,
    layout::{Layout, name_of},
    queue::{list, pass_first},
    records::LeaseState,
};

/// The time limit of each step of the watch.
pub(crate) const STEP: Duration = Duration::from_secs(5);

pub(crate) struct ZooKeeperQueues {
    pub(crate) layout: Layout,
    pub(crate) places: Arc<Places>,
    pub(crate) free: Arc<FreeLeases>,
    pub(crate) connection: Arc<Connection>,
}

#[derive(Default)]
pub(crate) struct Watches {
    events: Vec<Pin<Box<dyn Future<Output = WatchedEvent> + Send>>>,
    /// The lease's node when it was read. A release does not change it.
    lease: Option<LeaseState>,
}

impl Watches {
    fn version(&self) -> i64 {
        self.lease.map_or(0, |lease| lease.version.into())
    }
}

impl Queues for ZooKeeperQueues {
    type Error = Fault;
    type Watches = Watches;
    // The second waiter keeps its reservation until a term begins.
    const PASSES_BEHIND: usize = 2;

    async fn list(&self, waiter: &Waiter) -> Result<(Vec<Place>, usize), Fault> {
        let mut paths =
            list(&self.connection, &self.layout.lease(&waiter.name), Deadline::after(STEP)).await?;
        // If the place is gone, the next read notices it.
        paths.truncate(paths.iter().position(|path| *path == waiter.place.key).unwrap_or(paths.len()));
        let count: usize = paths.len();
        Ok((paths.into_iter().rev().take(2).map(|key| Place { key, created: 0 }).collect(), count))
    }

    async fn read(
        &self,
        waiter: &Waiter,
        ahead: &[Place],
        with_lease: bool,
        watches: &mut Watches,
    ) -> Result<View, Fault> {
        let mut paths: Vec<String> =
            ahead.iter().chain([&waiter.place]).map(|place| place.key.clone()).collect();
        if with_lease {
            // These are separate reads. If a term begins between them, the watch of the first one reports it.
            paths.extend([self.layout.lease(&waiter.name), self.layout.held(&waiter.name)]);
        }

        let mut stats = Vec::new();
        let mut events = Vec::new();
        for (stat, watch) in self.connection.changes(&paths, Deadline::after(STEP)).await? {
            stats.push(stat);
            events.push(Box::pin(watch.changed()) as _);
        }

        let mut stats = stats.into_iter();
        let mut next = || stats.next().flatten();
        let ahead = ahead.iter().filter(|_| next().is_some()).cloned().collect();
        let own = next();
        let lease = next();
        let held = next();

        *watches = Watches { events, lease: lease.as_ref().map(LeaseState::of) };
        let is_free = lease.is_some() && held.is_none();
        Ok(View { ahead, has_place: own.is_some(), is_free, version: watches.version() })
    }

    async fn next_event(&self, waiter: &Waiter, watches: &mut Watches) -> Event {
        let mut events = std::mem::take(&mut watches.events);
        if events.is_empty() {
            return Event::Changed;
        }
        // In the order of the reads, so that a release is reported only if the rest is unchanged.
        let first = poll_fn(|context| {
            let mut polled = events.iter_mut().map(|event| event.as_mut().poll(context));
            polled.find(Poll::is_ready).unwrap_or(Poll::Pending)
        });
        let WatchedEvent { event_type, path, .. } = first.await;
        match event_type {
            EventType::NodeDeleted if path == self.layout.held(&waiter.name) => {
                Event::Freed(watches.version())
            }
            EventType::NodeDeleted => Event::Left(path),
            _ => Event::Changed,
        }
    }

    async fn pass_first(&self, waiter: &Waiter, version: i64) -> Result<bool, Fault> {
        let queue: String = self.layout.lease(&waiter.name);
        pass_first(&self.connection, &queue, &waiter.place.key, version, Deadline::after(STEP)).await
    }

    /// Caches the lease's state, so that the acquire needs no read.
    fn prepare_acquire(&self, waiter: &Waiter, watches: &Watches) {
        if let Some(lease) = watches.lease {
            self.free.released(&waiter.name, lease);
        }
    }

    async fn report_releases(&self, with_keys: bool, sink: &HintSink) -> Result<!, Fault> {
        let deadline = Deadline::after(STEP);
        let [_, keys] = self.layout.keyed_directories();
        let mut named = self.connection.watch(&self.layout.all_held(), deadline).await?;
        let mut keys = if with_keys { Some(self.connection.watch(&keys, deadline).await?) } else { None };
        sink.send(Hint::Missed);

        loop {
            let event: WatchedEvent = tokio::select! {
                event = named.changed() => event,
                Some(event) = async { Some(keys.as_mut()?.changed().await) } => event,
            };
            match (event.event_type, name_of(&event.path)) {
                (EventType::NodeDeleted, Some(name)) if self.places.is_queued(&name) => {}
                (EventType::NodeDeleted, Some(name)) => {
                    self.free.reported(&name, true);
                    sink.send(Hint::Freed(name));
                }
                (EventType::NodeCreated, Some(name)) => self.free.reported(&name, false),
                // A watch of this kind misses the events during a reconnection, and zookeeper-client before
                // 0.11.3 does not register it again. So the watch ends with its connection.
                (EventType::Session, _) if event.session_state != SessionState::SyncConnected => {
                    return Err(Fault::Over);
                }
                (EventType::NodeDeleted | EventType::Session, _) => sink.send(Hint::Missed),
                (EventType::NodeCreated | EventType::NodeDataChanged | EventType::NodeChildrenChanged, _) => {
                }
            }
        }
    }

    fn places(&self) -> &Places {
        &self.places
    }
}
