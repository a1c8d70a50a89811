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

use super::connection::{ConnectionPool, call};

/// The prefix of the test notification. No lease name has this character.
const HELLO: &str = "?";

/// Sends a notification through `sender`, and returns whether it is `heard`. Sending and waiting may each
/// take `limit`.
pub(crate) async fn notification_arrives(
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
