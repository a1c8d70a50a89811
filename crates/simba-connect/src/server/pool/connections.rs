//! Follows the routes: waits for a connection, searches a new one, and closes idle ones.

use std::{
    sync::{Arc, Weak},
    time::Duration,
};

use parking_lot::Mutex;
use simba_backend::{Effect, Failure, FailureKind};
use tokio::{
    sync::{Notify, watch},
    time::{Instant, sleep_until, timeout},
};

use super::{
    connector::Connector,
    routing::{Call, Id, Route, Routing, Sent},
};
use crate::server::{
    call::{now, wait_until},
    dial::{Counted, Demand, Purpose},
};

/// A search that waits for a silent host starts again after this time, because a standby may have been
/// promoted. That is twice within a default call limit.
const SEARCH_AGAIN: Duration = Duration::from_secs(2);

/// The round trips of a typical login.
const LOGIN_ROUND_TRIPS: u32 = 4;

type Open<C> = Counted<<C as Connector>::Connection>;

/// The state that the handles of a pool share.
pub(super) struct Connections<C: Connector> {
    pub(super) connector: Arc<C>,
    /// Ordinary calls wait here in the order of their arrival, so that a change wakes only the first.
    pub(super) queue: tokio::sync::Mutex<()>,
    pub(super) routing: Mutex<Routing<Open<C>>>,
    pub(super) changed: Notify,
}

/// A call that waits for a connection, until this is dropped.
struct Waiter<'a, C: Connector> {
    connections: &'a Connections<C>,
    id: Id,
}

impl<C: Connector> Drop for Waiter<'_, C> {
    fn drop(&mut self) {
        self.connections.change(|routing| routing.leave(self.id));
    }
}

impl<C: Connector> Connections<C> {
    pub(super) fn change<T>(&self, change: impl FnOnce(&mut Routing<Open<C>>) -> T) -> T {
        let result = change(&mut self.routing.lock());
        self.changed.notify_waiters();
        result
    }

    /// Waits for a connection, without a timeout. The caller must report the end of the call.
    pub(super) async fn take(self: &Arc<Self>, mut call: Call) -> Result<(Open<C>, Sent), Failure> {
        let mut waiter = self.join(call);
        loop {
            let changed = self.changed.notified();
            let route = {
                let now = now();
                let mut routing = self.routing.lock();
                routing.retire_outdated(self.connector.link().primary.epoch(), now);

                let route = routing.route(waiter.id, &call, now);
                if let Route::Use(index) = route {
                    return routing
                        .send(index, call, now)
                        .ok_or_else(|| self.connector.timed_out(Effect::None));
                }
                route
            };

            if let Route::Wait(until) = route {
                wait_until(until, changed).await;
            }
            let Route::Dial(purpose) = route else { continue };

            // In a box, because every call would carry its size.
            let dialed = Box::pin(self.dial_while_needed(waiter.id, &call, purpose)).await;
            match dialed {
                Ok(()) => {}
                Err(failure) if self.routing.lock().is_empty() => return Err(failure),
                Err(_) => {
                    call.was_refused = true;
                    waiter = self.join(call);
                }
            }
        }
    }

    fn join(&self, call: Call) -> Waiter<'_, C> {
        Waiter { connections: self, id: self.routing.lock().join(call) }
    }

    /// Adds a connection, unless the call's route changes first.
    async fn dial_while_needed(
        self: &Arc<Self>,
        waiter: Id,
        call: &Call,
        purpose: Purpose,
    ) -> Result<(), Failure> {
        // A call with a later claim may be dialing, and must stop.
        self.changed.notify_waiters();

        let route_changes = async {
            loop {
                let changed = self.changed.notified();
                if self.routing.lock().route(waiter, call, now()) != Route::Dial(purpose) {
                    return;
                }
                changed.await;
            }
        };

        let search = async {
            // The last search gets enough time to learn of a refusal, which says more than a timeout.
            while call.deadline - now() > SEARCH_AGAIN + SEARCH_AGAIN / 4 {
                if let Ok(result) = timeout(SEARCH_AGAIN, self.search(call.demand(purpose))).await {
                    return result;
                }
            }
            self.search(call.demand(purpose)).await
        };

        tokio::select! {
            biased;
            () = route_changes => Ok(()),
            result = search => result,
            // A silent host must not hide a wrong password. If it is only slow, the next call gets its login.
            refusal = self.connector.link().hosts.final_refusal() => Err(refusal),
        }
    }

    async fn search(self: &Arc<Self>, demand: Demand) -> Result<(), Failure> {
        let link = self.connector.link();
        let mut epoch = link.primary.epoch();

        let open = C::dial(&self.connector, demand).await?;
        link.line.pace.took(open.login_took / LOGIN_ROUND_TRIPS);

        if let Some(server) = C::primary(&open) {
            epoch = link.primary.found(epoch, server).ok_or_else(|| {
                let at = self.connector.shown();
                let text = format!("{at}: the server has just been replaced as primary; retrying");
                Failure::new(FailureKind::Busy, Effect::None, text)
            })?;
        }

        let heard_at = open.logged_in_at;
        self.add(open, epoch, heard_at);
        Ok(())
    }

    pub(super) fn add(self: &Arc<Self>, open: Open<C>, epoch: u64, heard_at: Instant) {
        let slot = self.change(|routing| routing.add(open, epoch, heard_at, now()));
        let disconnects = self.connector.link().disconnects.subscribe();
        tokio::spawn(close_when_idle(Arc::downgrade(self), slot, disconnects));
    }
}

async fn close_when_idle<C: Connector>(
    connections: Weak<Connections<C>>,
    slot: Id,
    mut disconnects: watch::Receiver<()>,
) {
    let mut immediately = false;
    loop {
        let close = |routing: &mut Routing<_>| routing.close_if_idle(slot, immediately, now());
        let Some(next) = connections.upgrade().and_then(|all| all.change(close)) else { return };

        immediately = tokio::select! {
            biased;
            Ok(()) = disconnects.changed() => true,
            () = sleep_until(next) => false,
        };
    }
}
