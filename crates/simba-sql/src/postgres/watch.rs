//! Learns of releases through `LISTEN`.
//!
//! The connection of the sessions listens, because a server counts each connection. The first watch uses the open one, because a login
//! costs the server as much as dozens of calls. A later watch opens a new one and gives it to the sessions, so no renewal waits for that.
//!
//! A connection that was lost without notice looks like a quiet store. Renewals notice that, and after a quiet time the watch pings
//! the server.
//!
//! # Poolers
//! Behind a pooler in transaction mode `LISTEN` succeeds, but no notification arrives, because the pooler gives the listening
//! server connection to other clients. So a watch first sends itself a notification from another connection, and fails if it does
//! not arrive. It skips that on a direct connection, because each notification wakes the server processes of all listeners.

use std::time::Duration;

use simba_backend::{Effect, Failure, FailureKind, Hint, HintSink};
use simba_store::{CallAddress, Deadline, Listener, new_session_id, no_answer, read_turn};
use tokio::sync::mpsc::UnboundedReceiver;
use tokio_postgres::{Error, types::Type};

use super::{
    calls::MarkedClient,
    config::PostgresConfig,
    connection::{ConnectionSlot, Listening, OpenConnection},
    failure::{before, during},
};
use crate::names::StoredNames;

/// The limit of each step.
const STEP: Duration = Duration::from_secs(5);
/// The quiet time before a ping.
const QUIET: Duration = Duration::from_secs(20);
/// A server that ends the connection sooner has another reason than a quiet time.
const SOON: Duration = Duration::from_secs(1);
/// The prefix of the first notification. No lease name has this character.
const HELLO: &str = "?";

/// The number of the channel on which the store calls this client from queues.
pub(crate) type CallNumber = CallAddress<i64>;

/// `spare` returns a connection for a short call.
pub(crate) async fn watch<'a>(
    sessions: &ConnectionSlot,
    spare: impl Fn() -> &'a ConnectionSlot + Send,
    calls: &CallNumber,
    names: &StoredNames,
    sink: &HintSink,
) -> Failure {
    loop {
        let soon = Deadline::after(SOON);
        if let Err(failure) = listen(sessions, &spare, calls, names, sink).await {
            return failure;
        }
        // Servers and poolers end quiet connections.
        if !soon.left().is_zero() {
            let text = format!(
                "{}: the listening connection ended; listening again",
                sessions.connector.config.shown()
            );
            return Failure::new(FailureKind::Unreachable, Effect::None, text);
        }
    }
}

/// Returns when the connection has ended.
async fn listen<'a>(
    sessions: &ConnectionSlot,
    spare: &(impl Fn() -> &'a ConnectionSlot + Send),
    calls: &CallNumber,
    names: &StoredNames,
    sink: &HintSink,
) -> Result<(), Failure> {
    let config = &sessions.connector.config;
    let Some(((client, mut heard), new)) = connection(sessions).await? else { return Ok(()) };
    step(config, client.run_short("listen simba_freed")).await?;
    if !is_direct(config, &client).await {
        check_listening(config, spare(), &mut heard).await?;
    }
    let _listener =
        if client.has_queues { Some(listen_for_calls(config, &client, calls).await?) } else { None };
    if let Some(new) = new {
        sessions.replace(new).await;
    }
    // Releases before this moment were not heard.
    sink.send(Hint::Missed);
    loop {
        match tokio::time::timeout(QUIET, heard.recv()).await {
            Ok(Some(word)) => pass_on(&word, names, sink),
            Ok(None) => return Ok(()),
            Err(_) => match ping(config, &client).await {
                Ok(()) => sessions.expect_call(QUIET),
                Err(_) if client.is_closed() => return Ok(()),
                Err(failure) => return Err(failure),
            },
        }
    }
}

/// Returns the connection to listen on, and the connection itself if it is a new one. Returns `None` if that has ended at once.
async fn connection(
    sessions: &ConnectionSlot,
) -> Result<Option<(Listening, Option<OpenConnection>)>, Failure> {
    if let Some(listening) = sessions.listen(STEP) {
        return Ok(Some((listening, None)));
    }
    let new: OpenConnection = sessions.connect_to_tables(false, Deadline::after(STEP)).await?;
    Ok(new.listen(STEP).map(|listening| (listening, Some(new))))
}

async fn step<T>(
    config: &PostgresConfig,
    call: impl Future<Output = Result<T, Error>>,
) -> Result<T, Failure> {
    let result =
        tokio::time::timeout(STEP, call).await.map_err(|_| no_answer(config.shown(), Effect::None))?;
    result.map_err(|error| before(config, &error))
}

/// Whether the options of this client's login have reached the server process. A pooler logs in with its own.
async fn is_direct(config: &PostgresConfig, client: &MarkedClient) -> bool {
    let sql = "select from pg_settings where name = 'default_transaction_isolation' and source = 'client'";
    // The user may lack the right to this view.
    step(config, client.query_typed(sql, &[])).await.is_ok_and(|rows| !rows.is_empty())
}

/// Listens to a channel of its own. `queues.sql` says what the lock and the setting are for.
async fn listen_for_calls<'a>(
    config: &PostgresConfig,
    client: &MarkedClient,
    calls: &'a CallNumber,
) -> Result<Listener<'a>, Failure> {
    // Half of a random id.
    let new = i64::try_from(new_session_id()?.get() >> 65).unwrap_or_default();
    let number = calls.get_or(new);
    let sql = format!(
        "listen simba_turn_{number}; \
         select pg_advisory_lock_shared({number}), set_config('simba.listener', '{number}', false)"
    );
    step(config, client.run_short(&sql)).await?;
    Ok(calls.listen())
}

fn pass_on(word: &str, names: &StoredNames, sink: &HintSink) {
    if word.is_empty() {
        sink.send(Hint::Missed);
    } else if let Some(turn) = read_turn(word, |key| names.name(key)) {
        sink.call(turn);
    } else if let Some(name) = names.name(word) {
        sink.send(Hint::Freed(name));
    }
}

async fn check_listening(
    config: &PostgresConfig,
    spare: &ConnectionSlot,
    heard: &mut UnboundedReceiver<String>,
) -> Result<(), Failure> {
    let hello = format!("{HELLO}{}", new_session_id()?);
    let word = hello.clone();
    spare
        .call(false, STEP, |client| async move {
            client.query_typed("select pg_notify('simba_freed', $1)", &[(&word, Type::TEXT)]).await.map(drop)
        })
        .await?;
    let arrives = async {
        while let Some(word) = heard.recv().await {
            if word == hello {
                return true;
            }
        }
        false
    };
    match tokio::time::timeout(STEP, arrives).await {
        Ok(true) => Ok(()),
        Ok(false) => Err(no_answer(config.shown(), Effect::None)),
        Err(_) => {
            let text = format!(
                "{}: notifications do not arrive, as behind a pooler; add ?broadcast=off to the URL, and waiting clients find free \
                 leases by polling",
                config.shown()
            );
            Err(Failure::new(FailureKind::Unsuitable, Effect::None, text))
        }
    }
}

/// Renewals use the same connection meanwhile, and do not wait for this.
async fn ping(config: &PostgresConfig, client: &MarkedClient) -> Result<(), Failure> {
    let sign = tokio::time::timeout(STEP, client.run_short("")).await;
    sign.map_err(|_| no_answer(config.shown(), Effect::None))?.map_err(|error| during(config, &error))
}
