//! Finds, creates and upgrades the tables and functions.

use std::time::Duration;

use simba_backend::{Effect, Failure, FailureKind, SchemaState};
use simba_store::{Deadline, no_answer};
use tokio_postgres::error::SqlState;

use super::{calls::MarkedClient, error::Error, failure::before, login::Logins, schema};
use crate::server::not_made;

/// Checks that the functions are those of this version. Returns whether there are queues that the user may
/// use.
pub(crate) async fn find(logins: &Logins, client: &MarkedClient, create: bool) -> Result<bool, Failure> {
    let config = &logins.config;
    let unsuitable = |what: &str| {
        Err(Failure::new(FailureKind::Unsuitable, Effect::None, format!("{}: {what}", config.shown())))
    };
    // On a direct connection the server gets all three at once.
    let (found, mut queues, ()) =
        tokio::join!(version(client), find_queues(client), logins.cancel_overdue(client));
    let found: u32 = match found.map_err(|error| before(config, &error))? {
        Some(found) => found,
        None if create => apply(client).await.map_err(|error| not_made(before(config, &error)))?,
        None => {
            return unsuitable(
                "Simba's tables are missing; run `simba schema apply`, or check the user's search_path",
            );
        }
    };
    if found != schema::VERSION {
        return unsuitable(&format!(
            "the tables have schema version {found}, but this version of Simba needs version {}; use a matching version of Simba, or \
             another schema in the search_path",
            schema::VERSION
        ));
    }
    if create && queues != Some(Functions::Newest) {
        queues = add_queues(client).await;
    }
    Ok(queues.is_some())
}

/// The version of the functions, or `None` if there are none.
pub(crate) async fn version(client: &MarkedClient) -> Result<Option<u32>, Error> {
    match client.query_typed("select simba_version()", &[]).await {
        Ok(rows) => {
            let found: Option<i32> = rows.first().map(|row| row.try_get(0)).transpose()?;
            Ok(found.and_then(|found| u32::try_from(found).ok()))
        }
        Err(error) if error.code() == Some(&SqlState::UNDEFINED_FUNCTION) => Ok(None),
        Err(error) => Err(error),
    }
}

/// The functions of the queues.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Functions {
    /// Those of an earlier version, which give the same results.
    Older,
    Newest,
}

/// Looks for queues that this user may use. An error means that there are none.
async fn find_queues(client: &MarkedClient) -> Option<Functions> {
    let rows = client.query_typed(&schema::find_queues(), &[]).await.ok()?;
    let is_newest: bool = rows.first()?.try_get(0).ok()?;
    Some(if is_newest { Functions::Newest } else { Functions::Older })
}

/// Adds queues to the tables, or replaces their functions, if this user may. Returns what can be used then.
async fn add_queues(client: &MarkedClient) -> Option<Functions> {
    // An error leaves the tables as they are, and they also work without queues.
    client.batch_execute(&schema::add_queues()).await.ok();
    find_queues(client).await
}

/// Creates missing tables and functions, and returns their version, or 0 without them.
pub(crate) async fn apply(client: &MarkedClient) -> Result<u32, Error> {
    client.batch_execute(&schema::apply()).await?;
    Ok(version(client).await?.unwrap_or(0))
}

/// Looks for the tables on a connection of its own, and changes nothing.
pub(crate) async fn find_schema(logins: &Logins, limit: Duration) -> Result<SchemaState, Failure> {
    let deadline = Deadline::after(limit);
    let open = logins.until(deadline).await?;
    let found = tokio::time::timeout(deadline.left(), version(&open.client)).await;
    let found = found.map_err(|_| no_answer(logins.config.shown(), Effect::None))?;
    Ok(match found.map_err(|error| before(&logins.config, &error))? {
        None => SchemaState::Missing,
        Some(schema::VERSION) => SchemaState::Present,
        Some(other) => SchemaState::Other(other.to_string()),
    })
}
