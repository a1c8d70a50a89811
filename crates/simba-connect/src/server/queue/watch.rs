//! Runs a follower for each place of this process, and executes its steps on the store.

use std::{future::pending, sync::Arc, time::Duration};

use simba_backend::{Hint, HintSink, SessionId, Turn};

use super::{
    Event, Place, Places, Reservation, View, Waiter,
    follower::{Follower, Step},
    places::Releases,
};
use crate::{Followers, pass_silent_sessions};

/// The queues of a store, on the connection of its watch. Any error ends the watch, and the engine starts it
/// again.
pub trait Queues: Send + Sync + 'static {
    /// Why a request failed.
    type Error: Send;
    /// The open watches of one follower.
    type Watches: Default + Send;
    /// A waiter that joins behind at least so many others looks for silent sessions at the front.
    const PASSES_BEHIND: usize;

    /// Two places ahead of the waiter, the nearer first, or all if there are fewer; and about how many there
    /// are in all.
    fn list(&self, waiter: &Waiter) -> impl Future<Output = Result<(Vec<Place>, usize), Self::Error>> + Send;

    /// Watches the places `ahead`, and the lease if `with_lease`. Then reads them and the waiter's own place.
    fn read(
        &self,
        waiter: &Waiter,
        ahead: &[Place],
        with_lease: bool,
        watches: &mut Self::Watches,
    ) -> impl Future<Output = Result<View, Self::Error>> + Send;

    /// Waits for the next event of the watches.
    fn next_event(&self, waiter: &Waiter, watches: &mut Self::Watches) -> impl Future<Output = Event> + Send;

    /// Removes the first place, as [`pass_silent_sessions`] describes.
    fn pass_first(
        &self,
        waiter: &Waiter,
        version: i64,
    ) -> impl Future<Output = Result<bool, Self::Error>> + Send;

    /// Runs before the first of a queue is notified, so that the store can prepare its acquire.
    fn prepare_acquire(&self, _waiter: &Waiter, _watches: &Self::Watches) {}

    /// Watches all leases, and all keyed locks if `with_keys`. Sends [`Hint::Missed`] when that has begun,
    /// and then reports each release of a lease for which this process is not [queued](Places::is_queued).
    fn report_releases(
        &self,
        with_keys: bool,
        sink: &HintSink,
    ) -> impl Future<Output = Result<!, Self::Error>> + Send;

    /// The places of this process.
    fn places(&self) -> &Places;
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
enum Task {
    Report(Releases),
    Follow(Waiter),
}

/// Notifies the sessions of this process until a request fails, and returns that error.
///
/// # Errors
/// The text of a panic.
pub async fn watch_queues<Q: Queues>(queues: Q, sink: &HintSink) -> Result<Q::Error, String> {
    let queues = Arc::new(queues);
    let start = |task| {
        let queues = Arc::clone(&queues);
        let sink = sink.clone();
        async move {
            let Err(error) = match task {
                Task::Report(Releases::None) => {
                    sink.send(Hint::Missed);
                    pending().await
                }
                Task::Report(releases) => queues.report_releases(releases == Releases::All, &sink).await,
                Task::Follow(waiter) => wait_in_queue(&*queues, &waiter, &sink).await,
            };
            error
        }
    };

    let mut changes = queues.places().changed.subscribe();
    let mut tasks = Followers::default();
    loop {
        let (releases, waiters) = queues.places().to_watch();
        tasks.follow(waiters.into_iter().map(Task::Follow).chain([Task::Report(releases)]).collect(), start);

        tokio::select! {
            _ = changes.changed() => {}
            ended = tasks.ended() => return ended,
        }
    }
}

async fn wait_in_queue<Q: Queues>(queues: &Q, waiter: &Waiter, sink: &HintSink) -> Result<!, Q::Error> {
    let (ahead, count) = queues.list(waiter).await?;
    let pass_first = |version| async move {
        let Some(version) = version else { return Ok(false) };
        queues.pass_first(waiter, version).await
    };
    let passing = pass_silent_sessions(count, || freed(queues, waiter), pass_first);
    tokio::select! {
        ended = follow(queues, waiter, ahead, sink) => ended,
        ended = passing, if count >= Q::PASSES_BEHIND => ended,
    }
}

/// Waits until the lease is free, and returns its version; `None` if something else happens first.
async fn freed<Q: Queues>(queues: &Q, waiter: &Waiter) -> Result<Option<i64>, Q::Error> {
    let mut watches = Q::Watches::default();
    let view = queues.read(waiter, &[], true, &mut watches).await?;
    if view.is_free {
        return Ok(Some(view.version));
    }
    let Event::Freed(version) = queues.next_event(waiter, &mut watches).await else { return Ok(None) };
    Ok(Some(version))
}

async fn follow<Q: Queues>(
    queues: &Q,
    waiter: &Waiter,
    ahead: Vec<Place>,
    sink: &HintSink,
) -> Result<!, Q::Error> {
    let places = queues.places();
    let mut follower = Follower::default();
    let mut watches = Q::Watches::default();
    let mut step = follower.on_list(ahead);

    loop {
        places.set_ahead(waiter, follower.ahead().first());
        step = match step {
            Step::List => follower.on_list(queues.list(waiter).await?.0),
            Step::Read => {
                let view =
                    queues.read(waiter, follower.ahead(), follower.is_at_front(), &mut watches).await?;
                follower.on_view(view)
            }
            Step::Wait => follower.on_event(queues.next_event(waiter, &mut watches).await),
            Step::Notify { version, is_first } => {
                if places.reserve(waiter, Reservation::new(version, is_first)) {
                    if is_first {
                        queues.prepare_acquire(waiter, &watches);
                    }
                    let session = SessionId::new(waiter.session.cast_unsigned().into());
                    let after = if is_first { Duration::ZERO } else { Turn::NEXT_AFTER };
                    sink.call(Turn { session, name: waiter.name.clone(), after });
                }
                Step::Wait
            }
            Step::Rejoin => {
                places.lost(waiter);
                sink.send(Hint::Freed(waiter.name.clone()));
                return pending().await;
            }
        };
    }
}
