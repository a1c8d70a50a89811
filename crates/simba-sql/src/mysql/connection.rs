//! Connections to the primary. A call that fails closes its connection, which also ends an open transaction.
//!
//! The server does not notice that a client has given up a call. The call would go on and hold its rows, or
//! wait for a backup or a replica, and the next ones would do the same until the server has no connection
//! left. So another connection kills it.
//!
//! A switchover sets `read_only` on the old primary, and leaves its connections open. A user with all
//! privileges may still write there. So each write also asks for the server's role, afterwards: a write that
//! counts was done before the switchover, and is replicated.

use std::{iter::once, sync::Arc, time::Duration};

use mysql_async::{Conn, Error, prelude::Queryable};
use simba_backend::{Effect, Failure};
use simba_store::{Connector, Deadline, Link, Pool};
use tokio::{
    runtime::Handle,
    time::{timeout, timeout_at},
};

use super::{
    config::MysqlConfig,
    failure::during,
    login::{self, HAS_BECOME_READ_ONLY, ResultSets, Server, log_in, read_only},
    tables,
};

/// After this pause a call first asks whether the server has ended the connection. The driver notices that
/// only when it sends something.
const QUIET: Duration = Duration::from_secs(1);

/// How long the attempt to kill a call may take.
const KILLING: Duration = Duration::from_secs(5);

pub(crate) type ConnectionPool = Pool<MysqlConnector>;

pub(crate) struct MysqlConnector {
    pub(crate) config: MysqlConfig,
    /// The configuration for each host alone.
    pub(crate) hosts: Vec<Arc<MysqlConfig>>,
    link: Link,
}

impl MysqlConnector {
    pub(crate) fn new(config: MysqlConfig) -> Self {
        let alone = |server| Arc::new(MysqlConfig { server, others: Vec::new(), ..config.clone() });
        let hosts = once(&config.server).chain(&config.others).cloned().map(alone).collect();
        Self { config, hosts, link: Link::default() }
    }
}

impl Connector for MysqlConnector {
    type Connection = OpenConnection;
    type Error = Failure;

    fn link(&self) -> &Link {
        &self.link
    }

    fn shown(&self) -> String {
        self.config.shown()
    }

    /// The only host of a URL may be a replica, for commands that only read.
    async fn connect(&self) -> Result<OpenConnection, Failure> {
        let attempt = |index: usize| async move {
            let host = Arc::clone(&self.hosts[index]);
            let (conn, server) = log_in(&host).await?;
            if server.primary.is_none() && self.hosts.len() > 1 {
                return Err(read_only(&host, Effect::None));
            }
            let runtime = Handle::current();
            Ok(OpenConnection {
                conn,
                server,
                host,
                runtime,
                lock_wait: None,
                has_tables: false,
                is_calling: false,
            })
        };
        self.link.hosts.dial(self.hosts.len(), attempt).await
    }

    fn primary(open: &OpenConnection) -> Option<&str> {
        open.server.primary.as_deref()
    }

    async fn is_open(open: &mut OpenConnection, idle: Duration) -> bool {
        idle < QUIET || open.conn.ping().await.is_ok()
    }

    fn failed(&self, failure: Failure) -> (Failure, bool) {
        (failure, false)
    }
}

/// Closes when this is dropped. If a call runs, the server kills it.
pub(crate) struct OpenConnection {
    conn: Conn,
    server: Server,
    host: Arc<MysqlConfig>,
    runtime: Handle,
    /// The present limit of a wait for a lock, in seconds.
    lock_wait: Option<u64>,
    /// Whether the version of the tables was checked.
    has_tables: bool,
    is_calling: bool,
}

impl OpenConnection {
    /// Runs statements. They wait for a lock no longer than `limit`, in whole seconds.
    async fn run(&mut self, mut text: String, limit: Duration) -> Result<ResultSets, Error> {
        let seconds = limit.as_secs().clamp(1, 3_600);
        if self.lock_wait.replace(seconds) != Some(seconds) {
            text = format!("set innodb_lock_wait_timeout = {seconds}, lock_wait_timeout = {seconds}; {text}");
        }
        self.is_calling = true;
        let results = login::run(&mut self.conn, text).await;
        self.is_calling = false;
        results
    }
}

impl Drop for OpenConnection {
    fn drop(&mut self) {
        if self.is_calling {
            let (host, id, server) = (Arc::clone(&self.host), self.conn.id(), self.server.clone());
            // If it fails, the server is out of reach, or the call has ended.
            self.runtime.spawn(async move { timeout(KILLING, kill(&host, id, &server)).await });
        }
    }
}

/// Kills a connection of the same user, unless the address leads to another server now, or to one that has
/// restarted.
async fn kill(host: &MysqlConfig, id: u32, server: &Server) -> Option<()> {
    let (mut conn, found) = log_in(host).await.ok()?;
    if found.is_same_process(server) {
        conn.query_drop(format!("kill {id}")).await.ok()?;
    }
    conn.disconnect().await.ok()
}

/// What statements need of the server.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Access {
    /// Not even the tables.
    Server,
    Read,
    Write,
    /// As `Write`, and missing tables are created.
    Create,
}

/// Runs statements on the connection of a pool, within `limit`.
pub(crate) async fn run(
    pool: &ConnectionPool,
    text: String,
    access: Access,
    limit: Duration,
) -> Result<ResultSets, Failure> {
    let (connector, deadline) = (pool.connector(), Deadline::after(limit));
    let mut checkout = pool.checkout(deadline).await?;
    let open: &mut OpenConnection = &mut checkout;
    let writes = access >= Access::Write;
    if writes && open.server.primary.is_none() {
        return Err(read_only(&open.host, Effect::None));
    }
    if access >= Access::Read && !open.has_tables {
        // In a box, because every call would carry its size.
        let find = Box::pin(tables::find(&open.host, &mut open.conn, access == Access::Create, deadline));
        timeout_at(deadline.0, find).await.map_err(|_| connector.timed_out(Effect::None))??;
        open.has_tables = true;
    }
    let call = async {
        let text = if writes { format!("{text}; {HAS_BECOME_READ_ONLY}") } else { text };
        let mut results = open.run(text, limit).await.map_err(|error| during(&connector.config, &error))?;
        if writes && results.pop().and_then(|rows| rows.first()?.get::<i64, _>(0)) != Some(0) {
            return Err(read_only(&open.host, Effect::Unknown));
        }
        Ok(results)
    };
    let outcome = timeout_at(deadline.0, call).await;
    checkout.finish(outcome)
}

/// A text as an SQL literal, independent of the server's settings.
pub(crate) fn literal(text: &str) -> String {
    let hex: String = text.bytes().map(|byte| format!("{byte:02x}")).collect();
    format!("convert(x'{hex}' using utf8mb4)")
}
