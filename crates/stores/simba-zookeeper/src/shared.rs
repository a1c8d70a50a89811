//! The connection for calls that need no session of the contract. It is made when a call needs it.

use std::{sync::Arc, time::Duration};

use simba_backend::{Effect, Failure, FailureKind};
use simba_connect::Deadline;
use tokio::sync::Mutex;

use crate::{
    config::ZooKeeperConfig,
    connection::Connection,
    failure::{Fault, timed_out},
    layout::Layout,
    names::Names,
};

/// The timeout of this connection's ZooKeeper session.
const SESSION_TIMEOUT: Duration = Duration::from_secs(10);

#[derive(Debug)]
pub(crate) struct SharedConnection {
    pub(crate) config: Arc<ZooKeeperConfig>,
    pub(crate) layout: Layout,
    pub(crate) names: Names,
    pub(crate) keyed_names: Names,
    connection: Mutex<Option<Arc<Connection>>>,
}

/// One call on that connection.
pub(crate) struct Call<'a> {
    pub(crate) shared: &'a SharedConnection,
    pub(crate) connection: Arc<Connection>,
    pub(crate) deadline: Deadline,
}

impl SharedConnection {
    pub(crate) fn new(config: Arc<ZooKeeperConfig>) -> Self {
        let (names, keyed_names, connection) = Default::default();
        Self { layout: config.layout(), config, names, keyed_names, connection }
    }

    pub(crate) async fn get(&self, deadline: Deadline) -> Result<Arc<Connection>, Failure> {
        let late = |_| timed_out(&self.config, Effect::None);
        let mut open = tokio::time::timeout_at(deadline.0, self.connection.lock()).await.map_err(late)?;
        if let Some(connection) = open.as_ref().filter(|connection| !connection.is_over()) {
            return Ok(Arc::clone(connection));
        }
        *open = None;
        let connection = Connection::connect(&self.config, SESSION_TIMEOUT, deadline).await;
        Ok(Arc::clone(open.insert(Arc::new(connection.map_err(|fault| fault.failed(&self.config))?))))
    }

    pub(crate) async fn call<'a, T, F: Future<Output = Result<T, Fault>>>(
        &'a self,
        limit: Duration,
        act: impl FnOnce(Call<'a>) -> F,
    ) -> Result<T, Failure> {
        let deadline = Deadline::after(limit);
        let connection = self.get(deadline).await?;
        let result = act(Call { shared: self, connection: Arc::clone(&connection), deadline }).await;
        result.map_err(|fault| self.failed(&connection, fault))
    }

    /// Makes an idempotent call. If its connection breaks, retries once within the same limit.
    pub(crate) async fn call_with_retry<'a, T, F: Future<Output = Result<T, Fault>>>(
        &'a self,
        limit: Duration,
        act: impl Fn(Call<'a>) -> F + Copy,
    ) -> Result<T, Failure> {
        let deadline = Deadline::after(limit);
        match self.call(limit, act).await {
            Err(failure) if failure.kind == FailureKind::Unreachable && !deadline.left().is_zero() => {}
            answered => return answered,
        }
        self.call(deadline.left(), act).await
    }

    /// Makes a call that cannot be repeated. It first tests the connection, and replaces one that fails.
    pub(crate) async fn call_after_test<'a, T, F: Future<Output = Result<T, Fault>>>(
        &'a self,
        limit: Duration,
        act: impl FnOnce(Call<'a>) -> F,
    ) -> Result<T, Failure> {
        let deadline = Deadline::after(limit);
        let connection = self.get(deadline).await?;
        if connection.sync(deadline).await.is_err() {
            connection.retire();
        }
        self.call(deadline.left(), act).await
    }

    /// The failure of a call. The next call connects again: this connection may belong to a runtime that has
    /// ended, and then it would stay silent.
    pub(crate) fn failed(&self, connection: &Connection, fault: Fault) -> Failure {
        if matches!(fault, Fault::Over | Fault::Failed(_)) {
            connection.retire();
        }
        fault.failed(&self.config)
    }
}
