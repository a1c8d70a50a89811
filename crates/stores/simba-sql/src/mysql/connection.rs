//! Connections to the primary. After an ordinary error a connection rolls back and stays open, because a full
//! server would give the node no other one to renew on.
//!
//! The server does not notice that a client has given up a call. The call would go on and hold its rows, or
//! wait for a backup or a replica, and the next ones would do the same until the server has no connection
//! left. So the connection that replaces its own kills it.
//!
//! A switchover sets `read_only` on the old primary, and leaves its connections open. A user with all
//! privileges may still write there. So each write also asks for the server's role, afterwards: a write that
//! counts was done before the switchover, and is replicated.

use std::{iter::once, sync::Arc, time::Duration};

use mysql_async::{Error, prelude::Queryable};
use simba_backend::{Effect, Failure, FailureKind};
use simba_connect::{Connector, Counted, Deadline, Demand, Link, Pool};
use tokio::{runtime::Handle, time::timeout_at};

use super::{
    access::Access,
    config::MysqlConfig,
    failure::{DEMOTED, during, is_blocked, is_ordinary},
    login::{self, HAS_BECOME_READ_ONLY, ResultSets, Server, log_in, read_only},
    privileges::{WRONG_ARGUMENTS, quoted},
    quitting::QuittingConn,
    tables, throttle,
};

/// After this pause a call first asks whether the server has ended the connection. The driver notices that
/// only when it sends something.
const PING_AFTER: Duration = Duration::from_secs(1);

/// How long a kill waits for a connection, and then for its reply: the default limit of a call.
const KILLING: Duration = Duration::from_secs(5);

/// The first pause. Another call of Simba usually holds a lock for less than this.
const FIRST_PAUSE: Duration = Duration::from_millis(10);

/// The longest pause between quick attempts, and so the delay of a run after the lock is gone.
const MAX_PAUSE: Duration = Duration::from_millis(500);

pub(crate) type ConnectionPool = Pool<MysqlConnector>;

pub(crate) struct MysqlConnector {
    pub(crate) config: MysqlConfig,
    /// The configuration for each host alone.
    pub(crate) hosts: Vec<Arc<MysqlConfig>>,
    link: Link,
}

impl MysqlConnector {
    pub(crate) fn new(config: MysqlConfig) -> Self {
        let alone = |server| {
            Arc::new(MysqlConfig { server, others: Vec::new(), offers_tls: Arc::default(), ..config.clone() })
        };
        let hosts = once(&config.server).chain(&config.others).cloned().map(alone).collect();
        Self { config, hosts, link: Link::default() }
    }
}

impl Connector for MysqlConnector {
    type Connection = OpenConnection;
    /// The failure, and whether the connection can be reused.
    type Error = (Failure, bool);

    fn link(&self) -> &Link {
        &self.link
    }

    fn shown(&self) -> String {
        self.config.display_name()
    }

    /// The only host of a URL may be a replica, for commands that only read.
    async fn dial(connector: &Arc<Self>, demand: Demand) -> Result<Counted<OpenConnection>, Failure> {
        let Self { hosts, link, .. } = &**connector;
        let attempt = |index: usize| async move {
            let host = Arc::clone(&hosts[index]);
            let open = log_in(link, &host, hosts.len() > 1, demand).await?;

            Ok(open.map(|(conn, server)| OpenConnection {
                conn,
                server: Arc::new(server),
                host,
                lock_wait: None,
                checked: None,
                has_written: false,
            }))
        };

        let names: Vec<_> = hosts.iter().map(|host| host.server.to_string()).collect();
        link.hosts.dial_primary(&names, attempt).await
    }

    fn primary(open: &OpenConnection) -> Option<&str> {
        open.server.primary.as_deref()
    }

    async fn is_open(open: &mut OpenConnection, idle: Duration) -> bool {
        idle < PING_AFTER || open.conn.ping().await.is_ok()
    }

    fn failed(&self, error: (Failure, bool)) -> (Failure, bool) {
        error
    }
}

/// Closes when this is dropped.
pub(crate) struct OpenConnection {
    conn: QuittingConn,
    server: Arc<Server>,
    host: Arc<MysqlConfig>,
    /// The current limit of a wait for a lock, in seconds.
    lock_wait: Option<u64>,
    /// Whether the version of the tables was checked, and if so, whether that check was for a session.
    checked: Option<bool>,
    /// Whether a write has succeeded, so that a session may depend on this connection.
    has_written: bool,
}

impl OpenConnection {
    /// Runs statements. They wait for a lock no longer than `lock_wait`, rounded down to whole seconds.
    async fn run(&mut self, mut text: String, lock_wait: Duration) -> Result<ResultSets, Error> {
        let seconds = lock_wait.as_secs().min(3_600);

        if self.lock_wait != Some(seconds) {
            // Only MariaDB accepts zero, and runs this comment.
            let value = if seconds == 0 { "1 /*M! - 1 */".to_owned() } else { seconds.to_string() };
            text = format!("set innodb_lock_wait_timeout = {value}, lock_wait_timeout = {value}; {text}");
            self.lock_wait = Some(seconds);
        }

        login::run(&mut self.conn, text).await
    }

    /// Cleans up after an error. Returns whether the connection can be used again.
    async fn recover(&mut self, error: &Error, failure: &Failure) -> bool {
        // A new role or global privilege needs a new login.
        let needs_login = failure.kind == FailureKind::Denied && !self.has_written;
        if needs_login || !is_ordinary(error) {
            return false;
        }

        if failure.kind == FailureKind::Unsuitable {
            self.checked = None;
        }
        self.lock_wait = None;

        // `use` makes new privileges on the database count.
        let clean_up = format!("rollback; use {}", quoted(&self.host.database));
        login::run(&mut self.conn, clean_up).await.is_ok()
    }
}

/// A running call. If this is dropped before the call has finished, a call on `killer` kills it.
struct RunningCall<'a> {
    killer: Option<&'a ConnectionPool>,
    id: u32,
    server: Arc<Server>,
    runtime: Handle,
}

impl<'a> RunningCall<'a> {
    fn new(killer: &'a ConnectionPool, open: &OpenConnection) -> Self {
        let server = Arc::clone(&open.server);
        Self { killer: Some(killer), id: open.conn.id(), server, runtime: Handle::current() }
    }

    fn finish(mut self) {
        self.killer = None;
    }
}

impl Drop for RunningCall<'_> {
    fn drop(&mut self) {
        if let Some(killer) = self.killer {
            // If it fails, the server is out of reach, or the call has ended.
            self.runtime.spawn(kill(killer.clone(), self.id, Arc::clone(&self.server)));
        }
    }
}

/// Kills a connection of the same user, unless the pool leads to another server now, or to one that has
/// restarted.
async fn kill(pool: ConnectionPool, id: u32, server: Arc<Server>) -> Result<(), Failure> {
    let mut open = pool.checkout(Deadline::after(KILLING)).await?;
    if !open.server.is_same_process(&server) {
        return open.finish(Ok(Ok(())));
    }

    let failed = |error: Error| (during(&pool.connector().config, &error), is_ordinary(&error));
    let killed = timeout_at(Deadline::after(KILLING).0, open.conn.query_drop(format!("kill {id}"))).await;
    open.finish(killed.map(|result| result.map_err(failed)))
}

/// Runs statements on the connection of a pool, within `limit`.
pub(crate) async fn run(
    pool: &ConnectionPool,
    text: String,
    access: Access,
    limit: Duration,
) -> Result<ResultSets, Failure> {
    repeat(pool, &pool.cancelling(), &text, access, LockWait::WithinLimit, limit).await
}

/// Runs statements, and repeats them within `limit` while they find a lock or lose a conflict. If the call is
/// given up, a call on `killer` kills it.
pub(crate) async fn repeat(
    pool: &ConnectionPool,
    killer: &ConnectionPool,
    text: &str,
    access: Access,
    lock_wait: LockWait<'_>,
    limit: Duration,
) -> Result<ResultSets, Failure> {
    let deadline = Deadline::after(limit);
    let mut backoff = FIRST_PAUSE;

    loop {
        let left = deadline.left();
        let failure = match attempt(pool, killer, text.to_owned(), access, lock_wait, left).await? {
            Attempt::Done(results) => return Ok(results),
            Attempt::Blocked(failure) => failure,
        };

        // Most of the connection's time remains for other calls.
        let took = left.saturating_sub(deadline.left());
        let pause = backoff.max(took * 3);

        // An attempt that runs out of time would close the connection.
        if deadline.left() < pause + took + limit / 4 {
            return Err(failure);
        }

        tokio::time::sleep(pause).await;
        backoff = MAX_PAUSE.min(backoff * 2);
    }
}

/// How long the server lets statements wait for a lock.
#[derive(Clone, Copy)]
pub(crate) enum LockWait<'a> {
    /// It fails them shortly before the client gives up, because an error keeps the connection.
    WithinLimit,
    /// As `WithinLimit`, after a short wait for a [slot](throttle) of this lease.
    Throttled(&'a str),
    /// Not at all on MariaDB, and for a second on MySQL.
    Shortest,
}

pub(crate) enum Attempt {
    Done(ResultSets),
    /// Another transaction holds a lock, or has won a conflict. Nothing has changed.
    Blocked(Failure),
}

/// One attempt of [`repeat`].
pub(crate) async fn attempt(
    pool: &ConnectionPool,
    killer: &ConnectionPool,
    text: String,
    access: Access,
    lock_wait: LockWait<'_>,
    limit: Duration,
) -> Result<Attempt, Failure> {
    let connector = pool.connector();
    let deadline = Deadline::after(limit);

    let mut checkout = pool.checkout(deadline).await?;
    let open: &mut OpenConnection = &mut checkout;
    let writes = access >= Access::Write;
    if writes && open.server.primary.is_none() {
        return Err(read_only(&open.host));
    }

    let check = Some(access >= Access::Session);
    if access >= Access::Read && open.checked < check {
        // Boxed, or this rarely used future would enlarge that of every call.
        let find = Box::pin(tables::find(&connector.link, &open.host, &mut open.conn, access, deadline));
        timeout_at(deadline.0, find).await.map_err(|_| connector.timed_out(Effect::None))??;
        open.checked = check;
    }

    let text = match lock_wait {
        LockWait::Throttled(key) if open.server.is_throttled => throttle::around(key, &text),
        _ => text,
    };
    let lock_wait = match lock_wait {
        LockWait::WithinLimit | LockWait::Throttled(_) => {
            (deadline.left() / 10 * 9).max(Duration::from_secs(1))
        }
        LockWait::Shortest => Duration::ZERO,
    };

    let call = async {
        let text = if writes { format!("{text}; {HAS_BECOME_READ_ONLY}") } else { text };
        let running = RunningCall::new(killer, open);
        let results = open.run(text, lock_wait).await;
        running.finish();

        let mut results = match results {
            Ok(results) => results,
            Err(Error::Server(error)) if access == Access::Probe && error.code == WRONG_ARGUMENTS => {
                Vec::new()
            }
            // No transaction has begun, so there is nothing to clean up.
            Err(error) if throttle::is_rejection(&error) => {
                return Ok(Attempt::Blocked(during(&connector.config, &error)));
            }
            Err(error) => {
                let failure = during(&connector.config, &error);
                let is_reusable = Box::pin(open.recover(&error, &failure)).await;
                if is_reusable && is_blocked(&error) {
                    return Ok(Attempt::Blocked(failure));
                }
                return Err((failure, is_reusable));
            }
        };

        if writes && results.pop().and_then(|rows| rows.first()?.get::<i64, _>(0)) != Some(0) {
            let text = format!("{}: {DEMOTED}", open.host.display_name());
            return Err((Failure::new(FailureKind::Busy, Effect::Unknown, text), false));
        }
        open.has_written |= writes;
        Ok(Attempt::Done(results))
    };
    let outcome = timeout_at(deadline.0, call).await;
    checkout.finish(outcome)
}

/// A text as an SQL literal, independent of the server's settings.
pub(crate) fn literal(text: &str) -> String {
    let hex: String = text.bytes().map(|byte| format!("{byte:02x}")).collect();
    format!("convert(x'{hex}' using utf8mb4)")
}
