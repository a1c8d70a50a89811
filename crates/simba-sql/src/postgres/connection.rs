//! The connection to the primary. All calls share it, and it also listens for releases.

use std::{
    future::Future,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use simba_backend::{Effect, Failure};
use simba_store::{Checkout, Connector, Deadline, Link, Pool, no_answer};
use tokio::time::timeout_at;
use tokio_postgres::Error;

use super::{
    calls::MarkedClient,
    config::PostgresConfig,
    failure::{before, during, keeps_connection},
    login::{Logins, OpenConnection, RunningCall},
    tables,
};

pub(crate) type ConnectionPool = Pool<PostgresConnector>;

pub(crate) struct PostgresConnector {
    pub(crate) logins: Arc<Logins>,
    /// Whether the last connection found tables without queues, or none that its user may use.
    lacks_queues: AtomicBool,
}

impl PostgresConnector {
    pub(crate) fn new(config: PostgresConfig) -> Result<Self, Failure> {
        Ok(Self { logins: Arc::new(Logins::new(config)?), lacks_queues: AtomicBool::new(false) })
    }

    pub(crate) fn config(&self) -> &PostgresConfig {
        &self.logins.config
    }

    /// Whether waiting clients are notified from queues, as far as is known.
    pub(crate) fn keeps_queues(&self) -> bool {
        self.config().broadcast && !self.lacks_queues.load(Ordering::Relaxed)
    }
}

impl Connector for PostgresConnector {
    type Connection = OpenConnection;
    type Error = Error;

    fn link(&self) -> &Link {
        &self.logins.link
    }

    fn shown(&self) -> String {
        self.config().shown()
    }

    async fn connect(&self) -> Result<OpenConnection, Failure> {
        self.logins.to_primary().await
    }

    fn primary(open: &OpenConnection) -> Option<&str> {
        Some(&open.server)
    }

    async fn is_open(open: &mut OpenConnection, _idle: Duration) -> bool {
        !open.client.is_closed()
    }

    fn failed(&self, error: Error) -> (Failure, bool) {
        (during(self.config(), &error), keeps_connection(&error))
    }
}

/// Runs `act` on the connection of a pool, within `limit`. `create` says whether a new connection may create
/// missing tables.
pub(crate) async fn call<T, F>(
    pool: &ConnectionPool,
    create: bool,
    limit: Duration,
    act: impl FnOnce(Arc<MarkedClient>) -> F,
) -> Result<T, Failure>
where
    F: Future<Output = Result<T, Error>>,
{
    let deadline = Deadline::after(limit);
    let mut open = checkout(pool, create, deadline).await?;
    let running = RunningCall::new(&pool.connector().logins, &open);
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
    create: bool,
    deadline: Deadline,
) -> Result<Checkout<'_, PostgresConnector>, Failure> {
    let (connector, mut open) = (pool.connector(), pool.checkout(deadline).await?);
    if open.checked < Some(create) {
        let running = RunningCall::new(&connector.logins, &open);
        let client = open.client.within(deadline.left());
        // In a box, because every call would carry its size.
        let found = timeout_at(deadline.0, Box::pin(tables::find(&connector.logins, &client, create))).await;
        let found = found.map_err(|_| connector.timed_out(Effect::None))?;
        running.finish();
        let has_queues = found?;
        connector.lacks_queues.store(!has_queues, Ordering::Relaxed);
        (open.checked, open.client.has_queues) = (Some(create), has_queues && connector.config().broadcast);
    }
    Ok(open)
}

/// The limit of each statement on the listening connection.
pub(crate) const STEP: Duration = Duration::from_secs(5);

pub(crate) async fn step<T>(
    config: &PostgresConfig,
    call: impl Future<Output = Result<T, Error>>,
) -> Result<T, Failure> {
    let result =
        tokio::time::timeout(STEP, call).await.map_err(|_| no_answer(config.shown(), Effect::None))?;
    result.map_err(|error| before(config, &error))
}
