//! Connections to the master, each for one call at a time.
//!
//! A call takes the connection out of its slot, and returns it only when it has finished. A call that is dropped or times out
//! closes its connection. So no call reads the late answer of another, and the next one looks for the master again.

use std::{
    future::Future,
    sync::{Arc, Mutex as Lock, MutexGuard, PoisonError},
    time::Duration,
};

use redis::{RedisError, aio::MultiplexedConnection};
use simba_backend::{Effect, Failure, FailureKind};
use simba_store::{Deadline, Endpoint, LastUse, Line, no_answer};
use tokio::sync::Mutex;

use crate::{
    config::{RedisConfig, Topology},
    failure::{as_of_7, before, during, keeps_connection},
    locate::{self, Login},
};

/// A connection that is opened when a call needs it.
#[derive(Debug)]
pub(crate) struct ConnectionSlot {
    config: Arc<RedisConfig>,
    epoch: Arc<MasterEpoch>,
    line: Arc<Line>,
    open: Mutex<Option<OpenConnection>>,
}

#[derive(Debug)]
struct OpenConnection {
    epoch: u64,
    at: Endpoint,
    connection: MultiplexedConnection,
    last_use: LastUse,
}

/// The shortest time after which a server closes a quiet connection: its `timeout` is in whole seconds.
const SHORTEST_IDLE: Duration = Duration::from_millis(500);

impl OpenConnection {
    /// Returns whether the connection is still open. A server or proxy may have closed it because it was quiet.
    ///
    /// The library notices that at once, but says so only to the next command. This one costs no time, because nobody waits for its reply.
    async fn is_open(&mut self) -> bool {
        self.last_use.elapsed() < SHORTEST_IDLE
            || redis::cmd("PING").set_no_response(true).exec_async(&mut self.connection).await.is_ok()
    }
}

/// The connections of one epoch lead to the same master, as far as the store knows.
///
/// After a failover, the old master may resume and serve for a while. A connection from before the failover would then grant
/// leases that the new master has granted to others. So the epoch ends when a new connection finds another master, and when any
/// server reports that a session is over. Every connection of an earlier epoch is replaced.
#[derive(Debug, Default)]
pub(crate) struct MasterEpoch(Lock<MasterHistory>);

#[derive(Debug, Default)]
struct MasterHistory {
    epoch: u64,
    master: Option<Endpoint>,
    /// The one before, and until when it may still serve: a Sentinel that was cut off together with it still names it.
    deposed: Option<(Endpoint, Deadline)>,
}

/// Sentinels demote a master that is back after about ten seconds.
const DEPOSED_SERVES: Duration = Duration::from_secs(12);

impl MasterEpoch {
    fn history(&self) -> MutexGuard<'_, MasterHistory> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn end(&self) {
        self.history().epoch += 1;
    }

    /// The epoch of a new connection to the master `at`. The search for it began in the epoch `begun`. Returns none if another
    /// search has found another master meanwhile, because either may be the later one.
    fn found(&self, begun: u64, at: &Endpoint) -> Option<u64> {
        let mut history = self.history();
        if history.master.as_ref() == Some(at) {
            return Some(begun);
        }
        if history.master.is_some() {
            let deposed = history.deposed.as_ref();
            if history.epoch != begun
                || deposed.is_some_and(|(old, until)| old == at && !until.left().is_zero())
            {
                return None;
            }
            history.epoch += 1;
        }
        let before = history.master.replace(at.clone());
        history.deposed = before.map(|before| (before, Deadline::after(DEPOSED_SERVES)));
        Some(history.epoch)
    }

    fn has_replaced(&self, at: &Endpoint) -> bool {
        self.history().master.as_ref().is_some_and(|master| master != at)
    }
}

impl ConnectionSlot {
    pub(crate) fn new(config: Arc<RedisConfig>, epoch: Arc<MasterEpoch>, line: Arc<Line>) -> Self {
        Self { config, epoch, line, open: Mutex::new(None) }
    }

    /// A slot for a new connection beside this one.
    pub(crate) fn another(&self) -> Self {
        Self::new(Arc::clone(&self.config), Arc::clone(&self.epoch), Arc::clone(&self.line))
    }

    pub(crate) fn is_busy(&self) -> bool {
        self.open.try_lock().is_err()
    }

    /// Runs `act` on the connection, within `limit`.
    pub(crate) async fn call<T, F>(
        &self,
        limit: Duration,
        act: impl FnOnce(MultiplexedConnection) -> F + Send,
    ) -> Result<T, Failure>
    where
        F: Future<Output = Result<T, RedisError>> + Send,
        T: Send,
    {
        let late = |effect| no_answer(self.config.shown(), effect);
        let deadline = Deadline::after(limit);
        let Ok(mut slot) = tokio::time::timeout_at(deadline.0, self.open.lock()).await else {
            return Err(late(Effect::None));
        };
        let epoch = self.epoch.history().epoch;
        let kept = match slot.take() {
            Some(mut open) if open.epoch == epoch && self.line.is_fresh(open.last_use) => {
                open.is_open().await.then_some(open)
            }
            Some(_) | None => None,
        };
        let mut open = match kept {
            Some(open) => open,
            // In a box, because every call would carry its size.
            None => Box::pin(self.connect(epoch, deadline)).await?,
        };
        match tokio::time::timeout_at(deadline.0, act(open.connection.clone())).await {
            // A frozen master answers its old questions when it resumes, after its replacement.
            Ok(Ok(_)) if self.epoch.has_replaced(&open.at) => {
                let text = format!("{}: {} was replaced during the call", self.config.shown(), open.at);
                Err(Failure::new(FailureKind::Unreachable, Effect::Unknown, text))
            }
            Ok(Ok(answer)) => {
                open.last_use = self.line.used();
                *slot = Some(open);
                Ok(answer)
            }
            Ok(Err(error)) => {
                let error = as_of_7(error);
                if keeps_connection(&error) {
                    *slot = Some(open);
                }
                Err(during(&self.config, &error))
            }
            Err(_) => Err(late(Effect::Unknown)),
        }
    }

    async fn connect(&self, begun: u64, deadline: Deadline) -> Result<OpenConnection, Failure> {
        let (at, connection) = connect_to_master(&self.config, deadline).await?;
        match self.epoch.found(begun, &at) {
            Some(epoch) => Ok(OpenConnection { epoch, at, connection, last_use: self.line.used() }),
            None => Err(replaced(&self.config, &at)),
        }
    }
}

/// Connects to the master, and asks it something first. If the server is frozen or wants a password, the caller learns that
/// before it sends its call.
async fn connect_to_master(
    config: &RedisConfig,
    deadline: Deadline,
) -> Result<(Endpoint, MultiplexedConnection), Failure> {
    let at = locate::master(config, deadline.left()).await?;
    let mut connection = locate::connect(config, &at, Login::UserInDatabase, deadline.left()).await?;
    let alone = config.topology == Topology::Alone;
    let first = redis::cmd(if alone { "PING" } else { "ROLE" });
    let answer = first.query_async::<redis::Value>(&mut connection);
    let answer = tokio::time::timeout_at(deadline.0, answer).await;
    let answer = answer
        .map_err(|_| no_answer(config.shown(), Effect::None))?
        .map_err(|error| before(config, &error))?;
    // The Sentinel or node that named it may be behind.
    if !alone && !is_master(&answer) {
        let text = format!("{}: {at} is not the master yet; retrying", config.shown());
        return Err(Failure::new(FailureKind::Busy, Effect::None, text));
    }
    // A frozen server answers when it resumes, and may have been replaced meanwhile.
    if !alone && locate::master(config, deadline.left()).await? != at {
        return Err(replaced(config, &at));
    }
    Ok((at, connection))
}

fn replaced(config: &RedisConfig, at: &Endpoint) -> Failure {
    let text = format!("{}: {at} has just been replaced; retrying", config.shown());
    Failure::new(FailureKind::Busy, Effect::None, text)
}

fn is_master(role: &redis::Value) -> bool {
    let redis::Value::Array(parts) = role else { return false };
    matches!(parts.first(), Some(redis::Value::BulkString(word)) if word == b"master")
}
