//! Calls that the server can find, and that it cancels when the client gives them up.
//!
//! The server does not notice that a client has left. The call would go on, hold its rows, or wait for a
//! standby for ever, and the next ones would do the same until the server has no connection left. So each
//! statement begins with a comment that names the call and its limit, by which others find it, also behind a
//! pooler:
//!
//! * A client that gives up a call cancels it over another connection, once the other calls on that
//!   connection are over.
//! * A client that has ended cannot do that. So each new client cancels the calls whose limits have passed,
//!   as does each new connection after a call was given up.
//!
//! The protocol has a request for this, but `PgBouncer` 1.18 crashes on it.

use std::{
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

use simba_backend::{Failure, SessionId};
use simba_connect::new_session_id;
use tokio_postgres::{Client, Row, SimpleQueryRow};

use super::{
    config::PostgresConfig,
    error::Error,
    exchange::{Exchange, Form},
    replies::Param,
};
use crate::postgres_schema::SchemaName;

/// How long the attempt to cancel a call may take: as long as a call with the default timing.
pub(crate) const CANCELLING: Duration = Duration::from_secs(5);

/// A client whose statements begin with a comment.
#[derive(Clone)]
pub(crate) struct MarkedClient {
    pub(crate) exchange: Arc<Exchange>,
    pub(crate) id: SessionId,
    limit: Duration,
    /// The connection's `lock_timeout` in seconds, or 0 while it has the default.
    lock_timeout: Arc<AtomicU64>,
    broadcast: bool,
    pub(crate) schema: Option<SchemaName>,
}

/// A statement for `broadcast=off`, and the one that uses the queues. Both have the same parameters.
#[derive(Clone, Copy)]
pub(crate) struct StatementPair(pub(crate) &'static str, pub(crate) &'static str);

impl MarkedClient {
    pub(crate) fn new(client: Client, config: &PostgresConfig) -> Result<Self, Failure> {
        let id = new_session_id()?;
        // These 62 random bits leave room to count up.
        let first_number = i64::try_from(id.get() >> 66).unwrap_or_default();
        let exchange = Arc::new(Exchange::new(client, first_number));

        let (broadcast, schema) = (config.broadcast, config.schema.clone());
        Ok(Self { exchange, id, limit: CANCELLING, lock_timeout: Arc::default(), broadcast, schema })
    }

    /// The same client for a call.
    pub(crate) fn within(&self, limit: Duration) -> Self {
        Self { limit, ..self.clone() }
    }

    fn marked(&self, sql: &str) -> String {
        format!("/* simba {} {} ms */ {sql}", self.id, self.limit.as_millis())
    }

    /// The marked statement, with the URL's schema before Simba's tables and functions.
    fn qualified(&self, sql: &str) -> String {
        let qualified = self.schema.as_ref().map(|schema| schema.qualify(sql));
        self.marked(qualified.as_deref().unwrap_or(sql))
    }

    pub(crate) fn is_closed(&self) -> bool {
        self.exchange.is_closed()
    }

    /// Whether the login has proved that no pooler is in between.
    pub(crate) fn is_direct(&self) -> bool {
        self.exchange.is_direct()
    }

    /// Runs a `select`, or a write with `returning`. Each row has
    /// [more columns](super::exchange::PROOF_COLUMNS) behind its own.
    pub(crate) async fn query_typed(&self, sql: &str, params: &[Param<'_>]) -> Result<Vec<Row>, Error> {
        self.query_with(&format!("with reply as materialized ({sql})"), params).await
    }

    /// Runs a `with` clause, and returns the rows of its query `reply`. A clause with a write cannot be
    /// nested.
    pub(crate) async fn query_with(&self, clause: &str, params: &[Param<'_>]) -> Result<Vec<Row>, Error> {
        self.query(Form::WithReply, clause, params).await
    }

    pub(crate) async fn query_either(
        &self,
        StatementPair(without, with): StatementPair,
        params: &[Param<'_>],
    ) -> Result<Vec<Row>, Error> {
        self.query_typed(if self.broadcast { with } else { without }, params).await
    }

    /// Like [`query_either`](Self::query_either), for the frequent statements in [`Form::OneRow`].
    pub(crate) async fn query_one_row(
        &self,
        StatementPair(without, with): StatementPair,
        params: &[Param<'_>],
    ) -> Result<Vec<Row>, Error> {
        let sql = if self.broadcast { with } else { without };

        self.query(Form::OneRow, sql, params).await
    }

    /// Runs a statement in [`Form::Function`].
    pub(crate) async fn query_function(&self, sql: &str, params: &[Param<'_>]) -> Result<Vec<Row>, Error> {
        self.query(Form::Function, sql, params).await
    }

    async fn query(&self, form: Form, sql: &str, params: &[Param<'_>]) -> Result<Vec<Row>, Error> {
        self.exchange.query(form, &self.qualified(sql), params).await
    }

    /// Runs one statement in the simple query protocol, which returns every value as text.
    pub(crate) async fn query_simple(&self, sql: &str) -> Result<Vec<SimpleQueryRow>, Error> {
        self.exchange.batch(&self.qualified(sql)).await
    }

    /// Runs statements in one transaction, so a search path for it also works behind a pooler.
    pub(crate) async fn batch_execute(&self, sql: &str) -> Result<(), Error> {
        // A change of the schema must wait for another client that makes the same one.
        let is_limited = self.lock_timeout.load(Ordering::Relaxed) > 0;
        let reset = if is_limited { "set local lock_timeout to default; " } else { "" };

        let path = self.schema.as_ref().map(|schema| format!("set local search_path = {schema}; "));
        let path = path.unwrap_or_default();

        self.run_short(&self.marked(&format!("{reset}{path}{sql}"))).await
    }

    /// Makes the next statements fail at a locked table, because a timeout would close the connection that
    /// renews. A statement locks the tables that it names before it can change a setting, so this needs one
    /// of the session. Behind a pooler that would reach other clients.
    pub(crate) async fn limit_lock_waits(&self, wait: Duration) -> Result<(), Error> {
        if !self.is_direct() {
            return Ok(());
        }

        // In whole seconds, so that it rarely changes.
        let seconds = wait.as_secs().clamp(1, 3_600);
        let before = self.lock_timeout.swap(seconds, Ordering::Relaxed);
        if before == seconds {
            return Ok(());
        }

        self.run_short(&format!("set lock_timeout = '{seconds}s'")).await
    }

    /// Cancels the running call of another connection. Returns whether there was one.
    pub(crate) async fn cancel(&self, connection: SessionId) -> Result<bool, Error> {
        self.cancel_where(&format!("starts_with(query, '/* simba {connection} ')")).await
    }

    /// Cancels the calls whose limits have passed for a second, if the user may.
    pub(crate) async fn cancel_overdue(&self) {
        let overdue = r"clock_timestamp() - query_start - interval '1 s'
            > substring(query from '^/\* simba [0-9a-f]+ ([0-9]+) ms \*/')::float8 * interval '1 ms'";
        self.cancel_where(overdue).await.ok();
    }

    /// Returns whether it found any. Only the role of the login sees and cancels its calls, not a role that
    /// it has taken.
    async fn cancel_where(&self, condition: &str) -> Result<bool, Error> {
        let sql = format!(
            "set local role none; select pg_cancel_backend(pid) from pg_stat_activity \
             where usename = session_user and datname = current_database() and state = 'active' and {condition}"
        );

        Ok(!self.exchange.batch(&self.marked(&sql)).await?.is_empty())
    }

    /// Runs a statement that waits for nothing, without the comment.
    pub(crate) async fn run_short(&self, sql: &str) -> Result<(), Error> {
        self.exchange.batch(sql).await.map(drop)
    }
}
