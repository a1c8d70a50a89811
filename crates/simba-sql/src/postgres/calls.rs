//! Calls that the server can find, and that it cancels when the client gives them up.
//!
//! The server does not notice that a client has left. The call would go on, hold its rows, or wait for a standby for ever, and the next ones
//! would do the same until the server has no connection left. So each statement begins with a comment that names the call and its
//! limit, by which others find it, also behind a pooler:
//!
//! * A client that gives up a call cancels it over another connection.
//! * A client that has ended cannot do that. So each new connection cancels the calls whose limits have passed.
//!
//! The protocol has a request for this, but `PgBouncer` 1.18 crashes on it.

use std::{sync::Arc, time::Duration};

use simba_backend::{Failure, SessionId};
use simba_store::{Deadline, new_session_id};
use tokio::{runtime::Handle, time::timeout};
use tokio_postgres::{Client, Error, Row, types::Type};

use super::{connection::Connector, failure::before, replies::Param};

/// How long the attempt to cancel a call may take.
const CANCELLING: Duration = Duration::from_secs(5);

/// A client whose statements begin with a comment.
pub(crate) struct MarkedClient {
    client: Arc<Client>,
    id: SessionId,
    limit: Duration,
    /// Whether the tables have queues that the user may use.
    pub(crate) has_queues: bool,
}

/// A statement for tables without queues, and the one for tables with them. Both have the same parameters.
pub(crate) struct Either(pub(crate) &'static str, pub(crate) &'static str);

impl MarkedClient {
    pub(crate) fn new(client: Client) -> Result<Self, Failure> {
        Ok(Self { client: Arc::new(client), id: new_session_id()?, limit: CANCELLING, has_queues: false })
    }

    /// The same client for a call.
    pub(crate) fn within(&self, limit: Duration) -> Self {
        Self { client: Arc::clone(&self.client), limit, ..*self }
    }

    fn marked(&self, sql: &str) -> String {
        format!("/* simba {} {} ms */ {sql}", self.id, self.limit.as_millis())
    }

    pub(crate) fn is_closed(&self) -> bool {
        self.client.is_closed()
    }

    pub(crate) async fn query_typed(&self, sql: &str, params: &[Param<'_>]) -> Result<Vec<Row>, Error> {
        self.client.query_typed(&self.marked(sql), params).await
    }

    pub(crate) async fn query_either(
        &self,
        Either(without, with): Either,
        params: &[Param<'_>],
    ) -> Result<Vec<Row>, Error> {
        self.query_typed(if self.has_queues { with } else { without }, params).await
    }

    pub(crate) async fn batch_execute(&self, sql: &str) -> Result<(), Error> {
        self.client.batch_execute(&self.marked(sql)).await
    }

    /// Runs a statement that waits for nothing, without the comment.
    pub(crate) async fn run_short(&self, sql: &str) -> Result<(), Error> {
        self.client.batch_execute(sql).await
    }
}

/// A running call. If this is dropped before the call has finished, the server cancels the call.
pub(crate) struct RunningCall {
    connector: Arc<Connector>,
    client: Arc<MarkedClient>,
    runtime: Handle,
    has_finished: bool,
}

impl RunningCall {
    pub(crate) fn new(connector: &Arc<Connector>, client: &Arc<MarkedClient>) -> Self {
        let (connector, client) = (Arc::clone(connector), Arc::clone(client));
        Self { connector, client, runtime: Handle::current(), has_finished: false }
    }

    pub(crate) fn finish(mut self) {
        self.has_finished = true;
    }
}

impl Drop for RunningCall {
    fn drop(&mut self) {
        if !self.has_finished {
            let (connector, client) = (Arc::clone(&self.connector), Arc::clone(&self.client));
            self.runtime.spawn(async move {
                // If it fails, the server is out of reach.
                timeout(CANCELLING, cancel(&connector, client.id)).await.ok();
            });
        }
    }
}

async fn cancel(connector: &Connector, id: SessionId) -> Result<(), Failure> {
    // One after another, because a server that answers late may have too many connections.
    let _turn = connector.cancelling.lock().await;
    let open = connector.connect(Deadline::after(CANCELLING)).await?.driven();
    let sql = "select pg_cancel_backend(pid) from pg_stat_activity \
               where usename = current_user and state = 'active' and starts_with(query, $1)";
    let cancelled = open.client.query_typed(sql, &[(&format!("/* simba {id} "), Type::TEXT)]).await;
    cancelled.map(drop).map_err(|error| before(&connector.config, &error))
}

/// Selects the version of the functions, and cancels the calls whose limits have passed for a second.
pub(crate) const VERSION: &str = r"select simba_version(), (
    select count(pg_cancel_backend(pid)) from pg_stat_activity
    where usename = current_user and state = 'active' and clock_timestamp() - query_start - interval '1 s'
        > substring(query from '^/\* simba [0-9a-f]+ ([0-9]+) ms \*/')::float8 * interval '1 ms'
)";
