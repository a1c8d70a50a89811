//! Finds out whether notifications reach a connection.
//!
//! Behind a pooler in transaction mode `LISTEN` succeeds, but no notification arrives, because the pooler
//! gives the listening server connection to other clients. So a client sends itself a notification from
//! another connection. It skips that on a direct connection, because each notification wakes the server
//! processes of all listeners.

use std::time::Duration;

use simba_backend::{Effect, Failure};
use simba_store::{new_session_id, no_answer};
use tokio::sync::mpsc::UnboundedReceiver;
use tokio_postgres::types::Type;

use super::{
    calls::MarkedClient,
    connection::{ConnectionPool, call},
};

/// The prefix of the test notification. No lease name has this character.
const HELLO: &str = "?";

/// The limit of a step that holds up the listener's calls. It allows for a round trip to another continent.
const LONGEST_PAUSE: Duration = Duration::from_secs(1);

/// Whether `listener` hears the notifications that `sender` sends. Each step may take `limit`.
pub(crate) async fn notification_arrives(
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
    send_and_wait(sender, heard, limit.min(LONGEST_PAUSE)).await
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
        Err(no_answer(sender.connector().config().shown(), Effect::None))
    };
    tokio::time::timeout(limit, arrives).await.unwrap_or(Ok(false))
}
