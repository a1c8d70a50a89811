//! The connections for the calls of a node: one, and more while that one is blocked or half-open.
//!
//! Calls check a connection out in the order of their arrival. If the driver matches replies to requests, a
//! call [passes it on](Checkout::pipeline) at once. Otherwise it returns it when it has finished.
//!
//! A call that is dropped or times out *retires* its connection. The other calls in flight still get their
//! replies, and the last one closes it.
//!
//! The pool never logs in. A call without a connection asks the [`Dialer`](super::Dialer), and takes
//! whichever comes first: a new connection, or an open one that answers again.

mod checkout;
mod connections;
mod connector;
mod routing;
#[cfg(test)]
mod tests;

use std::{fmt, future::Future, sync::Arc, time::Duration};

use parking_lot::Mutex;
use simba_backend::{Effect, Failure};
use tokio::{
    sync::Notify,
    time::{timeout, timeout_at},
};

pub use self::{
    checkout::Checkout,
    connector::{Connector, Link},
};
use self::{
    connections::Connections,
    routing::{Call, Renewal, Role, Routing},
};
use super::{
    call::{Deadline, now},
    dial::Purpose,
    line::Stays,
};

/// A connection for calls. Clones share it.
pub struct Pool<C: Connector> {
    connections: Arc<Connections<C>>,
    /// That of the calls through this handle.
    role: Role,
}

/// Pools and their handles.
impl<C: Connector> Pool<C> {
    /// A pool without a connection.
    pub fn new(connector: &Arc<C>, stays: Stays) -> Self {
        Self::with_purpose(connector, Purpose::Call, stays)
    }

    /// A pool whose connection has another claim than that of calls.
    pub fn with_purpose(connector: &Arc<C>, purpose: Purpose, stays: Stays) -> Self {
        let connections = Connections {
            connector: Arc::clone(connector),
            queue: tokio::sync::Mutex::default(),
            routing: Mutex::new(Routing::new(purpose, stays)),
            changed: Notify::new(),
        };
        Self { connections: Arc::new(connections), role: Role::Ordinary { may_use_spare: false } }
    }

    /// A pool that keeps one connection, and opens a second one while a call blocks the first. That helps on
    /// an SQL server, which runs the calls of a connection one after the other.
    pub fn with_spare(connector: &Arc<C>) -> Self {
        Self::new(connector, Stays::Long).with_role(Role::Ordinary { may_use_spare: true })
    }

    /// A handle whose calls pass those that wait, and never use the spare connection.
    #[must_use]
    pub fn urgent(&self) -> Self {
        self.with_role(Role::Urgent)
    }

    /// A handle for cancelling an abandoned call. It goes after the renewal, on a connection without other
    /// calls.
    #[must_use]
    pub fn cancelling(&self) -> Self {
        self.with_role(Role::Cancel)
    }

    /// A handle for asking why a renewal is late, on a connection without other calls. It gets no new one
    /// from a server whose logins are slow.
    #[must_use]
    pub fn diagnosing(&self) -> Self {
        self.with_role(Role::Diagnosis)
    }

    fn with_role(&self, role: Role) -> Self {
        Self { connections: Arc::clone(&self.connections), role }
    }

    /// The connector.
    #[must_use]
    pub fn connector(&self) -> &Arc<C> {
        &self.connections.connector
    }
}

/// Calls.
impl<C: Connector> Pool<C> {
    /// Waits for the connection, or opens one.
    ///
    /// # Errors
    /// A failure without effect.
    pub async fn checkout(&self, deadline: Deadline) -> Result<Checkout<'_, C>, Failure> {
        let link = self.connector().link();
        let since = self.role.renewal().map_or_else(now, |renewal| renewal.since);
        let late_after = link.line.pace.late(deadline.0 - since);
        let call = Call { role: self.role, since, deadline: deadline.0, late_after, was_refused: false };

        let checkout = timeout_at(deadline.0, self.wait_for_open(call)).await;
        checkout.map_err(|_| {
            let refusal = link.hosts.take_refusal().filter(|_| self.connections.routing.lock().is_empty());
            refusal.unwrap_or_else(|| self.connector().timed_out(Effect::None))
        })?
    }

    async fn wait_for_open(&self, call: Call) -> Result<Checkout<'_, C>, Failure> {
        let is_ordinary = matches!(call.role, Role::Ordinary { .. });
        loop {
            let first_in_queue = if is_ordinary { Some(self.connections.queue.lock().await) } else { None };
            let (open, sent) = self.connections.take(call).await?;
            drop(first_in_queue);

            let is_new = open.logged_in_at > call.since;
            let mut checkout = Checkout::new(&self.connections, open, sent);
            if is_new {
                return Ok(checkout);
            }

            // Half of the time remains for another connection. A renewal has its hedge for that.
            let left = call.deadline - now();
            let limit = if call.role.renewal().is_some() { left } else { left / 2 };
            let is_open = timeout(limit, C::is_open(&mut checkout, sent.idle)).await;
            if is_open == Ok(true) {
                return Ok(checkout);
            }
        }
    }

    /// Makes a keep-alive, ahead of the calls that wait. If its reply is late, makes it again on another
    /// connection, and keeps the connection that answers first.
    ///
    /// # Errors
    /// The failure of the first call, if neither succeeds.
    pub async fn hedged<T, F>(
        &self,
        limit: Duration,
        call: impl Fn(Self, Duration) -> F,
    ) -> Result<T, Failure>
    where
        F: Future<Output = Result<T, Failure>>,
    {
        let renewal = Renewal { id: self.connections.routing.lock().next_id(), since: now() };

        let first = |limit| call(self.with_role(Role::Renewal(renewal)), limit);
        let again = |limit| {
            self.connections.change(|routing| routing.retire_unheard(renewal.since));
            call(self.with_role(Role::Hedge(renewal)), limit)
        };
        self.connector().link().line.renew(limit, first, again).await
    }

    /// Looks at the connection if it is open and idle, and keeps it open for a call that comes within
    /// `expected`.
    pub fn with_idle<T>(&self, expected: Duration, look: impl FnOnce(&C::Connection) -> T) -> Option<T> {
        self.connections.routing.lock().touch_first(expected, now()).map(|open| look(open))
    }
}

impl<C: Connector> Clone for Pool<C> {
    fn clone(&self) -> Self {
        self.with_role(self.role)
    }
}

impl<C: Connector> fmt::Debug for Pool<C> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Pool({})", self.connector().shown())
    }
}
