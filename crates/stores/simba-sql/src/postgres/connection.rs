//! The connection to the primary. All calls share it, and it also listens for releases.

use std::{
    future::Future,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use simba_backend::{Effect, Failure, SessionId};
use simba_connect::{Checkout, Connector, Counted, Deadline, Demand, Link, Pool, no_answer};
use tokio::{
    runtime::Handle,
    time::{sleep, timeout, timeout_at},
};
use tokio_postgres::Row;

use super::{
    calls::{CANCELLING, MarkedClient},
    config::PostgresConfig,
    error::Error,
    failure::{before, doubts_tables, during, keeps_connection},
    login::{Logins, OnClose, OpenConnection},
    tables,
};

pub(crate) type ConnectionPool = Pool<PostgresConnector>;

pub(crate) struct PostgresConnector {
    pub(crate) logins: Arc<Logins>,
    /// Whether an error suggests that the tables or the privileges have changed.
    doubts_tables: AtomicBool,
}

impl PostgresConnector {
    pub(crate) fn new(config: PostgresConfig) -> Result<Self, Failure> {
        Ok(Self { logins: Arc::new(Logins::new(config)?), doubts_tables: AtomicBool::new(false) })
    }

    pub(crate) fn config(&self) -> &PostgresConfig {
        &self.logins.config
    }
}

impl Connector for PostgresConnector {
    type Connection = OpenConnection;
    type Error = Error;

    fn link(&self) -> &Link {
        &self.logins.link
    }

    fn shown(&self) -> String {
        self.config().display_name()
    }

    async fn dial(connector: &Arc<Self>, demand: Demand) -> Result<Counted<OpenConnection>, Failure> {
        connector.logins.to_primary(demand).await
    }

    fn primary(open: &OpenConnection) -> Option<&str> {
        Some(&open.server)
    }

    async fn is_open(open: &mut OpenConnection, _idle: Duration) -> bool {
        !open.client.is_closed()
    }

    fn failed(&self, error: Error) -> (Failure, bool) {
        self.doubts_tables.fetch_or(doubts_tables(&error), Ordering::Relaxed);
        (during(self.config(), &error), keeps_connection(&error))
    }
}

/// Runs `act` on the connection of a pool, within `limit`. A call for a new session needs the
/// whole schema, and may install it.
pub(crate) async fn call<T, F>(
    pool: &ConnectionPool,
    is_for_session: bool,
    limit: Duration,
    act: impl FnOnce(Arc<MarkedClient>) -> F,
) -> Result<T, Failure>
where
    F: Future<Output = Result<T, Error>>,
{
    let deadline = Deadline::after(limit);
    run(pool, checkout(pool, is_for_session, deadline).await?, deadline, act).await
}

/// As [`call`], for a query that changes nothing. On a new direct connection it shares the round trip of the
/// check of the tables.
pub(crate) async fn read(
    pool: &ConnectionPool,
    is_for_session: bool,
    limit: Duration,
    sql: &str,
) -> Result<Vec<Row>, Failure> {
    let deadline = Deadline::after(limit);
    let mut open = pool.checkout(deadline).await?;

    // The query also fails if the check has yet to create the tables.
    match check_tables(pool, &mut open, is_for_session, deadline, Some(sql)).await? {
        Some(rows) => open.finish(Ok(Ok(rows))),
        None => run(pool, open, deadline, |client| async move { client.query_typed(sql, &[]).await }).await,
    }
}

async fn run<T, F: Future<Output = Result<T, Error>>>(
    pool: &ConnectionPool,
    mut open: Checkout<'_, PostgresConnector>,
    deadline: Deadline,
    act: impl FnOnce(Arc<MarkedClient>) -> F,
) -> Result<T, Failure> {
    let running = RunningCall::new(pool, &open);
    if open.pipelines {
        open.pipeline();
    }

    let outcome = timeout_at(deadline.0, act(Arc::new(open.client.within(deadline.left())))).await;
    if outcome.is_ok() {
        running.finish();
    }

    open.finish(outcome)
}

/// Returns a connection that has found the tables.
pub(crate) async fn checkout(
    pool: &ConnectionPool,
    is_for_session: bool,
    deadline: Deadline,
) -> Result<Checkout<'_, PostgresConnector>, Failure> {
    let mut open = pool.checkout(deadline).await?;
    check_tables(pool, &mut open, is_for_session, deadline, None).await?;
    Ok(open)
}

/// Checks the tables if that is due. Returns the rows of the query `behind`, if it has run with that check.
async fn check_tables(
    pool: &ConnectionPool,
    open: &mut OpenConnection,
    is_for_session: bool,
    deadline: Deadline,
    behind: Option<&str>,
) -> Result<Option<Vec<Row>>, Failure> {
    let connector = pool.connector();
    let is_in_doubt = connector.doubts_tables.swap(false, Ordering::Relaxed);
    if !is_in_doubt && open.checked >= Some(is_for_session) {
        return Ok(None);
    }

    let running = RunningCall::new(pool, open);
    let client = open.client.within(deadline.left());
    let query = async { client.query_typed(behind.filter(|_| client.is_direct())?, &[]).await.ok() };
    // Boxed, or these rarely used futures would enlarge that of every call.
    let both =
        Box::pin(async { tokio::join!(tables::find(&connector.logins, &client, is_for_session), query) });
    let (found, rows) = timeout_at(deadline.0, both).await.map_err(|_| connector.timed_out(Effect::None))?;
    running.finish();

    found?;
    open.checked = Some(is_for_session);
    Ok(rows)
}

/// Runs a statement about other connections. It does not look at the tables, which may be locked.
pub(crate) async fn call_server<T, F>(
    pool: &ConnectionPool,
    limit: Duration,
    act: impl FnOnce(MarkedClient) -> F,
) -> Result<T, Failure>
where
    F: Future<Output = Result<T, Error>>,
{
    let deadline = Deadline::after(limit);
    let open = pool.checkout(deadline).await?;

    let outcome = timeout_at(deadline.0, act(open.client.within(deadline.left()))).await;
    open.finish(outcome)
}

/// A running call. If this is dropped before the call has finished, the server cancels the call when the
/// connection closes: see `calls.rs`.
struct RunningCall<'a> {
    pool: &'a ConnectionPool,
    connection: SessionId,
    runtime: Handle,
    /// `None` once the call has finished.
    on_close: Option<OnClose>,
}

impl<'a> RunningCall<'a> {
    fn new(pool: &'a ConnectionPool, open: &OpenConnection) -> Self {
        let on_close = Some(Arc::clone(&open.cancellation));
        Self { pool, connection: open.client.id, runtime: Handle::current(), on_close }
    }

    fn finish(mut self) {
        self.on_close = None;
    }
}

impl Drop for RunningCall<'_> {
    fn drop(&mut self) {
        let Some(on_close) = &self.on_close else { return };
        self.pool.connector().logins.may_be_overdue.store(true, Ordering::Relaxed);

        let pool = self.pool.cancelling();
        let runtime = self.runtime.clone();
        on_close.get_or_init(|| Box::new(Cancellation { pool, connection: self.connection, runtime }));
    }
}

/// Cancels the calls of a connection when it is dropped.
struct Cancellation {
    pool: ConnectionPool,
    connection: SessionId,
    runtime: Handle,
}

impl Drop for Cancellation {
    fn drop(&mut self) {
        self.runtime.spawn(cancel(self.pool.clone(), self.connection));
    }
}

/// The time that the server gets to stop a cancelled call, and to start the next one that it has received.
const NEXT_CANCEL: Duration = Duration::from_millis(50);

/// If it fails, the server is out of reach, and the next connection cancels what is overdue.
async fn cancel(pool: ConnectionPool, connection: SessionId) {
    let deadline = Deadline::after(CANCELLING);
    while !deadline.left().is_zero() {
        let found =
            call_server(&pool, CANCELLING, |client| async move { client.cancel(connection).await }).await;
        if found != Ok(true) {
            return;
        }
        sleep(NEXT_CANCEL).await;
    }
}

/// The limit of each statement on the listening connection.
pub(crate) const STEP: Duration = Duration::from_secs(5);

pub(crate) async fn step<T>(
    config: &PostgresConfig,
    call: impl Future<Output = Result<T, Error>>,
) -> Result<T, Failure> {
    let result = timeout(STEP, call).await.map_err(|_| no_answer(config.display_name(), Effect::None))?;
    result.map_err(|error| before(config, &error))
}
