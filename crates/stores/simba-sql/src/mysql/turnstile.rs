//! The turnstile of a lease is a named lock of the server, which wakes only the connection that has waited
//! longest.
//!
//! | the client inside | what admits the next one |
//! |---|---|
//! | leaves | `release_lock` |
//! | is killed, or drops its admission | the end of its connection |
//! | is paused or cut off | the server, which closes the connection after a quiet second |

use std::{collections::HashMap, fmt, sync::Arc, time::Duration};

use parking_lot::Mutex;
use simba_backend::{Admission, BoxFuture, Failure, LeaseName, Turnstile};
use simba_connect::{Purpose, Stays, unreadable};

use super::{
    access::Access,
    connection::{ConnectionPool, LockWait, repeat},
    replies,
};
use crate::names::StoredNames;

/// The most names at a time. Each costs a connection.
const MAX_NAMES: usize = 2;

/// The limit of a call, besides its wait.
const CALL_TIMEOUT: Duration = Duration::from_secs(1);

/// The connection for one name. It is here only while it has no named lock.
type LockConnection = Arc<tokio::sync::Mutex<Option<ConnectionPool>>>;

pub(super) struct NamedLocks {
    /// The pool of the node, which kills a wait that was given up.
    node: ConnectionPool,
    names: StoredNames,
    connections: Mutex<HashMap<LeaseName, LockConnection>>,
}

impl NamedLocks {
    pub(super) fn new(node: &ConnectionPool) -> Self {
        let names = StoredNames(node.connector().config.namespace.clone());
        Self { node: node.clone(), names, connections: Mutex::default() }
    }

    /// Returns `None` if other names use all connections.
    fn connection_for(&self, name: &LeaseName) -> Option<LockConnection> {
        let mut connections = self.connections.lock();
        if connections.len() == MAX_NAMES && !connections.contains_key(name) {
            let (_, unused) =
                connections.extract_if(|_, connection| Arc::strong_count(connection) == 1).next()?;
            connections.insert(name.clone(), unused);
        }
        Some(Arc::clone(connections.entry(name.clone()).or_default()))
    }

    /// The name of the lock, as an expression. All databases of a server share these names, which have 64
    /// characters at most.
    fn lock_of(&self, name: &LeaseName) -> String {
        format!("concat('simba_', sha2(concat(database(), ' {}'), 224))", self.names.key(name))
    }

    async fn admit(&self, name: &LeaseName, wait: Duration) -> Result<Option<Admission>, Failure> {
        // MySQL waits whole seconds.
        let seconds @ 1.. = wait.as_secs() else { return Ok(None) };
        let Some(connection) = self.connection_for(name) else { return Ok(None) };
        let Ok(mut connection) = tokio::time::timeout(CALL_TIMEOUT, connection.lock_owned()).await else {
            return Ok(None);
        };
        let pool = connection.take().unwrap_or_else(|| {
            ConnectionPool::with_purpose(self.node.connector(), Purpose::Turnstile, Stays::Briefly)
        });
        let lock = self.lock_of(name);
        let enter = format!(
            "set wait_timeout = 1; select is_used_lock({lock}) is not null, get_lock({lock}, {seconds}) <=> 1"
        );
        let results = repeat(
            &pool,
            &self.node,
            &enter,
            Access::Server,
            LockWait::WithinLimit,
            wait.saturating_add(CALL_TIMEOUT),
        )
        .await?;
        let (has_waited, is_admitted) = replies::admission(&results)
            .map_err(|what| unreadable(self.node.connector().config.display_name(), what))?;

        let node = self.node.clone();
        let leave: BoxFuture<'static, ()> = Box::pin(async move {
            let leave = format!("do release_lock({lock}); set wait_timeout = default");
            let left =
                repeat(&pool, &node, &leave, Access::Server, LockWait::WithinLimit, CALL_TIMEOUT).await;
            // After a failure the connection closes, which frees the lock too.
            *connection = left.is_ok().then_some(pool);
        });
        if !is_admitted {
            // So the next visit finds the connection open.
            leave.await;
            return Ok(None);
        }
        Ok(Some(Admission { has_waited, leave }))
    }
}

impl Turnstile for NamedLocks {
    fn enter<'a>(
        &'a self,
        name: &'a LeaseName,
        wait: Duration,
    ) -> BoxFuture<'a, Result<Option<Admission>, Failure>> {
        Box::pin(self.admit(name, wait))
    }
}

impl fmt::Debug for NamedLocks {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "NamedLocks({})", self.node.connector().config.display_name())
    }
}
