//! Listens through a pooler, if that passes notifications on.
//!
//! Behind a pooler in transaction mode `LISTEN` succeeds, but stays on a server connection that the pooler
//! gives to other clients. They get the notifications, and `UNLISTEN` may never reach that connection. So a
//! client first checks that it has a server process to itself, which leaves no trace. Then it listens, and
//! sends itself a notification from another connection.

use std::{collections::BTreeSet, sync::atomic::Ordering, time::Duration};

use simba_backend::{Effect, Failure};
use simba_connect::{new_session_id, no_answer};
use tokio::sync::mpsc::UnboundedReceiver;
use tokio_postgres::types::Type;

use super::{
    calls::MarkedClient,
    connection::{ConnectionPool, call, step},
    error::Error,
};

/// Subscribes a connection to the releases of all leases.
pub(crate) const LISTEN: &str = "listen simba_freed";

/// The prefix of the test notification. No lease name has this character.
const HELLO: &str = "?";

/// The limit of a step that holds up the listener's calls. It allows for a round trip to another continent.
const MAX_PAUSE: Duration = Duration::from_secs(1);

/// Makes `listener` listen, and returns `true`, if it hears the notifications that `sender` sends. Each step
/// may take `limit`.
pub(crate) async fn try_listen(
    sender: &ConnectionPool,
    listener: &MarkedClient,
    heard: &mut UnboundedReceiver<String>,
    limit: Duration,
) -> Result<bool, Failure> {
    let config = sender.connector().config();
    let is_multiplexed = &listener.exchange.is_multiplexed;
    if is_multiplexed.load(Ordering::Relaxed) || !keep_their_processes(sender, listener, limit).await? {
        is_multiplexed.store(true, Ordering::Relaxed);
        return Ok(false);
    }

    step(config, listener.run_short(LISTEN)).await?;
    let arrives = notification_arrives(sender, listener, heard, limit).await;
    if arrives != Ok(true) {
        step(config, listener.run_short("unlisten simba_freed")).await?;
    }
    arrives
}

/// Whether two connections each stay with a server process of their own. A pooler that reuses its last server
/// connection gives both the same one. One that rotates them changes it between two statements.
async fn keep_their_processes(
    sender: &ConnectionPool,
    listener: &MarkedClient,
    limit: Duration,
) -> Result<bool, Failure> {
    let mut own = BTreeSet::new();

    for statements in [1, 2, 1, 2] {
        for _ in 0..statements {
            own.insert(step(sender.connector().config(), process_id(listener)).await?);
        }

        let other = call(sender, false, limit, |client| async move { process_id(&client).await }).await?;
        if own.len() > 1 || own.contains(&other) {
            return Ok(false);
        }
    }
    Ok(true)
}

async fn process_id(client: &MarkedClient) -> Result<Option<i32>, Error> {
    let rows = client.query_typed("select pg_backend_pid()", &[]).await?;
    Ok(rows.first().map(|row| row.try_get(0)).transpose()?)
}

async fn notification_arrives(
    sender: &ConnectionPool,
    listener: &MarkedClient,
    heard: &mut UnboundedReceiver<String>,
    limit: Duration,
) -> Result<bool, Failure> {
    if !send_and_wait(sender, heard, limit).await? {
        return Ok(false);
    }

    // A call may just have borrowed the server connection that listens. So a second notification must arrive
    // while no call runs.
    let _no_calls = listener.exchange.pause().await;
    send_and_wait(sender, heard, limit.min(MAX_PAUSE)).await
}

async fn send_and_wait(
    sender: &ConnectionPool,
    heard: &mut UnboundedReceiver<String>,
    limit: Duration,
) -> Result<bool, Failure> {
    let hello: String = format!("{HELLO}{}", new_session_id()?);
    let word: String = hello.clone();
    call(sender, false, limit, |client| async move {
        client.query_typed("select pg_notify('simba_freed', $1)", &[(&word, Type::TEXT)]).await.map(drop)
    })
    .await?;

    let arrives = async {
        while let Some(word) = heard.recv().await {
            if word == hello {
                return Ok(true);
            }
        }
        Err(no_answer(sender.connector().config().display_name(), Effect::None))
    };
    tokio::time::timeout(limit, arrives).await.unwrap_or(Ok(false))
}
