//! What a store supplies to the pool.

use std::{
    future::{Future, ready},
    sync::Arc,
    time::Duration,
};

use simba_backend::{Effect, Failure, FailureKind};
use tokio::{
    sync::{Notify, watch},
    task::yield_now,
};

use crate::server::{
    dial::{Counted, Demand, Dialer},
    failure::no_answer,
    hosts::Hosts,
    line::Line,
    primary::Primary,
};

/// The state that all connections of a store share.
#[derive(Debug, Default)]
pub struct Link {
    /// The logins, and how long replies take.
    pub line: Arc<Line>,
    /// Which host to try first.
    pub hosts: Hosts,
    /// Which server the connections lead to.
    pub primary: Primary,
    /// Notified by a store that [reports lost connections](simba_backend::Backend::connection_lost).
    pub lost: Notify,
    /// Tells all pools to close their idle connections.
    pub(super) disconnects: watch::Sender<()>,
}

impl Link {
    /// For a server that bans no host, and spends little on an abandoned login. A silent login is then
    /// awaited for at most 30 s instead of 90 s.
    #[must_use]
    pub fn with_cheap_logins() -> Self {
        Self { line: Arc::new(Line::new(Dialer::with_cheap_logins())), ..Self::default() }
    }

    /// Every login of the store goes through this.
    #[must_use]
    pub fn dialer(&self) -> &Dialer {
        &self.line.dialer
    }

    /// Closes the idle connections of all pools. It implements
    /// [`Backend::disconnect`](simba_backend::Backend::disconnect).
    pub async fn disconnect(&self) {
        self.disconnects.send_replace(());

        // A few tasks wake one another to send the goodbye, and none waits for a reply.
        for _ in 0..4 {
            yield_now().await;
        }
    }
}

/// The store-specific part of a connection. Implement either `connect` or `dial`.
pub trait Connector: Send + Sync + 'static {
    /// A connection that closes when it is dropped.
    type Connection: Send + 'static;
    /// The driver's error.
    type Error;

    /// The state that the connections share.
    fn link(&self) -> &Link;

    /// The store, as messages name it.
    fn shown(&self) -> String;

    /// Logs in to a server that can serve calls. It needs no timeout. All hosts count as one address, so a
    /// store with several implements [`dial`](Self::dial) instead.
    fn connect(&self) -> impl Future<Output = Result<Self::Connection, Failure>> + Send {
        let text = format!("{}: its connector must implement `connect` or `dial`", self.shown());
        ready(Err(Failure::new(FailureKind::Unsuitable, Effect::None, text)))
    }

    /// Searches a server that can serve calls, with [`Hosts::dial`], and logs in with [`Link::dialer`]. The
    /// pool may drop the search and start it again, which abandons no login.
    fn dial(
        connector: &Arc<Self>,
        demand: Demand,
    ) -> impl Future<Output = Result<Counted<Self::Connection>, Failure>> + Send {
        let login = move || {
            let connector = Arc::clone(connector);
            async move { connector.connect().await }
        };
        connector.link().dialer().log_in(connector.shown(), demand, login)
    }

    /// What distinguishes the connection's primary from other servers; `None` if any server of the store will
    /// do.
    fn primary(_connection: &Self::Connection) -> Option<&str> {
        None
    }

    /// Whether the server has left a connection open that was idle for this time.
    fn is_open(_connection: &mut Self::Connection, _idle: Duration) -> impl Future<Output = bool> + Send {
        ready(true)
    }

    /// Translates the error of a call. Also returns whether the connection can be used again.
    fn failed(&self, error: Self::Error) -> (Failure, bool);

    /// The failure of a call that has reached its limit.
    fn timed_out(&self, effect: Effect) -> Failure {
        no_answer(self.shown(), effect)
    }
}
