//! Notifies a session of this process when the lease that it waits for becomes free.
//!
//! The servers tell everybody of a release who watches the lease. So each waiting client watches only the two places
//! before its own, and the first two of a queue watch the lease. A release then reaches two clients, however many wait:
//! the first one tries at once, and the second one a little later, in case the first one is paused.

use std::{
    future::{Future, pending, poll_fn},
    pin::Pin,
    sync::Arc,
    task::Poll,
    time::Duration,
};

use simba_backend::{Effect, Hint, HintSink, Turn};
use simba_store::Deadline;
use zookeeper_client::{EventType, WatchedEvent};

use crate::{
    connection::{Connection, Read},
    failure::Fault,
    free_leases::FreeLeases,
    layout::{Layout, session_id},
    places::{Place, QueueNodes},
    queue::in_order,
    records::LeaseState,
};

/// Follows the queue from one place.
pub(crate) struct Follower {
    pub(crate) place: Place,
    pub(crate) layout: Layout,
    pub(crate) places: Arc<QueueNodes>,
    pub(crate) free: Arc<FreeLeases>,
    pub(crate) connection: Arc<Connection>,
    pub(crate) sink: HintSink,
}

/// The limit of each step.
pub(crate) const STEP: Duration = Duration::from_secs(5);

type Change = Pin<Box<dyn Future<Output = WatchedEvent> + Send>>;

impl Follower {
    /// Notifies the session until the place is given up, and this future is dropped. Returns why it cannot continue.
    pub(crate) async fn follow(self) -> Fault {
        let ended = async {
            let (before, ahead) = self.before().await?;
            tokio::select! {
                ended = self.move_up(before) => ended,
                Err(fault) = self.end_stalls(ahead) => Err(fault),
            }
        };
        if let Err(fault) = ended.await {
            return fault;
        }
        // The session has let its turn pass. Its next attempt joins the queue again.
        self.places.leave(self.place.session, &self.place.name);
        self.sink.send(Hint::Freed(self.place.name.clone()));
        pending().await
    }

    /// Returns when this place is gone.
    async fn move_up(&self, mut before: Vec<String>) -> Result<(), Fault> {
        let mut notified: Option<(i32, bool)> = None;
        loop {
            match self.step(&before, &mut notified).await? {
                Some(gone) if gone == self.place.path => return Ok(()),
                // Nobody joins a queue before others, and the list of a long one is costly.
                Some(_) if before.len() < 2 => before.clear(),
                Some(_) => before = self.before().await?.0,
                None => {}
            }
        }
    }

    /// The paths of the last two places before this one, and how many there are in all.
    async fn before(&self) -> Result<(Vec<String>, usize), Fault> {
        let queue: String = self.layout.lease(&self.place.name);
        let places: Vec<String> = in_order(self.connection.children(&queue, Deadline::after(STEP)).await?);
        let own: &str = self.place.path.rsplit('/').next().unwrap_or_default();
        // A server that lags does not list this place yet. If it is gone, the next step notices it.
        let at: usize = places.iter().position(|place| place == own).unwrap_or(places.len());
        Ok((places[at.saturating_sub(2)..at].iter().map(|place| format!("{queue}/{place}")).collect(), at))
    }

    /// Waits until the lease, this place or one of those `before` it changes. Returns the path of a place that is gone. `notified` is the
    /// last version of the lease for which the session was notified.
    async fn step(
        &self,
        before: &[String],
        notified: &mut Option<(i32, bool)>,
    ) -> Result<Option<String>, Fault> {
        let Place { name, path, .. } = &self.place;
        let queue = self.layout.lease(name);
        let deadline = Deadline::after(STEP);
        let mut watched: Vec<String> = before.to_vec();
        watched.push(path.clone());
        let held = self.layout.held(name);
        let is_near = before.len() < 2;
        if is_near {
            watched.push(held.clone());
        }
        let lease = [Read::Stat(queue)];
        let (found, lease) = tokio::join!(
            self.connection.changes(&watched, deadline),
            self.connection.read(&lease, Effect::None, deadline),
        );
        let (found, lease) = (found?, lease?);
        let lease = lease.first().and_then(|lease| lease.stat.as_ref()).map(LeaseState::of);
        let exists =
            |path: &String| watched.iter().zip(&found).any(|(of, (stat, _))| of == path && stat.is_some());
        if let Some(gone) = watched[..=before.len()].iter().rfind(|place| !exists(place)) {
            return Ok(Some(gone.clone()));
        }
        if is_near && !exists(&held) {
            self.notify(before.is_empty(), lease, notified);
        }
        let mut changes: Vec<Change> =
            found.into_iter().map(|(_, change)| Box::pin(change.changed()) as Change).collect();
        let event = first_of(&mut changes).await;
        match event.event_type {
            EventType::NodeDeleted if event.path == held => self.notify(before.is_empty(), lease, notified),
            EventType::NodeDeleted => return Ok(Some(event.path)),
            _ => {}
        }
        Ok(None)
    }

    /// The lease is free in this state, which no release changes.
    fn notify(&self, is_first: bool, lease: Option<LeaseState>, notified: &mut Option<(i32, bool)>) {
        let Some(lease) = lease else { return };
        // A follower ends a moment after its session has left.
        if !self.places.all().contains(&self.place) {
            return;
        }
        if notified.replace((lease.version, is_first)) == Some((lease.version, is_first)) {
            return;
        }
        let Place { session, name, .. } = &self.place;
        let (lasts, after) =
            if is_first { (Duration::ZERO, Duration::ZERO) } else { (Turn::LASTS, Turn::NEXT_AFTER) };
        self.places.turn(&self.place, lease.version, lasts);
        if is_first {
            // So its acquire needs no read.
            self.free.released(name, lease);
        }
        self.sink.call(Turn { session: session_id(*session), name: name.clone(), after });
    }
}

/// Waits for the first of several changes.
async fn first_of(changes: &mut [Change]) -> WatchedEvent {
    poll_fn(|context| {
        let ready = changes.iter_mut().find_map(|change| match change.as_mut().poll(context) {
            Poll::Ready(event) => Some(event),
            Poll::Pending => None,
        });
        ready.map_or(Poll::Pending, Poll::Ready)
    })
    .await
}
