//! A connection during one call.

use std::ops::{Deref, DerefMut};

use simba_backend::{Effect, Failure, FailureKind};
use tokio::time::error::Elapsed;

use super::{
    connections::Connections,
    connector::Connector,
    routing::{Ending, Sent},
};
use crate::server::{call::now, dial::Counted};

/// A connection during one call. Dropping this retires it.
#[expect(missing_debug_implementations, reason = "the drivers' connections have none")]
pub struct Checkout<'a, C: Connector> {
    open: Counted<C::Connection>,
    /// Whether other calls wait for this one.
    is_exclusive: bool,
    call: InFlight<'a, C>,
}

/// Reports the end of a call when it is dropped.
struct InFlight<'a, C: Connector> {
    connections: &'a Connections<C>,
    sent: Sent,
    ending: Ending,
}

impl<C: Connector> Drop for InFlight<'_, C> {
    fn drop(&mut self) {
        self.connections.change(|routing| routing.end(&self.sent, self.ending, now()));
    }
}

impl<'a, C: Connector> Checkout<'a, C> {
    pub(super) const fn new(
        connections: &'a Connections<C>,
        open: Counted<C::Connection>,
        sent: Sent,
    ) -> Self {
        Self { open, is_exclusive: true, call: InFlight { connections, sent, ending: Ending::Abandoned } }
    }

    /// Lets the next call use the connection before this one has its reply. It must close when its last clone
    /// is dropped.
    pub fn pipeline(&mut self)
    where
        C::Connection: Clone,
    {
        if self.is_exclusive {
            self.is_exclusive = false;
            self.call.connections.change(|routing| routing.put_back(self.call.sent.slot, self.open.clone()));
        }
    }

    /// Returns the connection to its pool if the outcome of the call allows it.
    ///
    /// # Errors
    /// The call has failed or timed out, or its server is not the primary any more.
    pub fn finish<T>(self, outcome: Result<Result<T, C::Error>, Elapsed>) -> Result<T, Failure> {
        let Self { open, is_exclusive, mut call } = self;
        let connector = &call.connections.connector;
        let is_replaced = |server| connector.link().primary.has_replaced(server);

        let (result, ending) = match outcome {
            // A frozen primary answers its old calls when it resumes, after its replacement.
            Ok(Ok(_)) if C::primary(&open).is_some_and(is_replaced) => {
                let text = format!("{}: the primary was replaced during the call", connector.shown());
                (Err(Failure::new(FailureKind::Unreachable, Effect::Unknown, text)), Ending::Broken)
            }
            Ok(Ok(answer)) => (Ok(answer), Ending::Answered),
            Ok(Err(error)) => {
                let (failure, is_reusable) = connector.failed(error);
                (Err(failure), if is_reusable { Ending::Answered } else { Ending::Broken })
            }
            Err(_) => (Err(connector.timed_out(Effect::Unknown)), Ending::Abandoned),
        };

        call.ending = ending;
        if is_exclusive && ending == Ending::Answered {
            call.connections.routing.lock().put_back(call.sent.slot, open);
        }
        result
    }
}

impl<C: Connector> Deref for Checkout<'_, C> {
    type Target = C::Connection;

    fn deref(&self) -> &C::Connection {
        &self.open
    }
}

impl<C: Connector> DerefMut for Checkout<'_, C> {
    fn deref_mut(&mut self) -> &mut C::Connection {
        &mut self.open
    }
}
