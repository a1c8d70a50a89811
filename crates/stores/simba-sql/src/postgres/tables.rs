//! Finds, creates and upgrades the tables and functions.

use simba_backend::{Effect, Failure, FailureKind};
use tokio_postgres::error::SqlState;

use super::{
    calls::MarkedClient,
    catalog::{KEYS, facts, first_column, inventory},
    config::PostgresConfig,
    error::Error,
    failure::before,
    login::Logins,
    publications, schema,
};
use crate::{
    inventory::{
        describe,
        requirements::{flaws, require},
    },
    server::not_made,
};

pub(crate) const MOVE_AWAY: &str = "give Simba a schema of its own (schema=simba in the URL; the manual's page on PostgreSQL explains the move)";

/// Checks that the functions are those of this version, and that the tables have their keys. Returns whether
/// there are queues that the user may use.
pub(crate) async fn find(logins: &Logins, client: &MarkedClient, create: bool) -> Result<bool, Failure> {
    let config = &logins.config;
    let failed = |error: Error| before(config, &error);

    // On a direct connection the server gets all of these at once.
    let (found, mut keys, is_bound, mut queues, ()) = tokio::join!(
        version(client),
        facts(client, KEYS),
        is_bound(client),
        find_queues(client),
        logins.cancel_overdue(client)
    );
    let mut found = found.map_err(failed)?;

    if found.is_none() && create {
        create_first_store(client).await.map_err(|error| not_made(failed(error)))?;
        found = version(client).await.map_err(failed)?;
        keys = facts(client, KEYS).await;
    }

    let Some(found) = found else {
        return Err(unsuitable(config, &why_missing(client).await.map_err(failed)?));
    };
    if found != schema::VERSION {
        let text = format!(
            "the tables have schema version {found}, but this version of Simba needs version {}; use a matching version of Simba, or \
             another schema",
            schema::VERSION
        );
        return Err(unsuitable(config, &text));
    }

    if let Some(keys) = keys.map_err(failed)? {
        require(&flaws(&keys, "key"), &config.display_name())?;

        // A restore may be about to create this table, without its key.
        if !keys.iter().any(|[table, ..]| table == "simba_lease") {
            return Err(unsuitable(config, &why_missing(client).await.map_err(failed)?));
        }
    }
    if !is_bound.map_err(failed)? {
        let text = "Simba's functions were not set up for the parameter `schema`, and could use other tables; run \
                    `simba schema apply` with this URL, as their owner";
        return Err(unsuitable(config, text));
    }

    if create && queues != Some(Functions::Newest) {
        queues = add_queues(client).await;
    }
    Ok(queues.is_some())
}

fn unsuitable(config: &PostgresConfig, what: &str) -> Failure {
    Failure::new(FailureKind::Unsuitable, Effect::None, format!("{}: {what}", config.display_name()))
}

/// Creates the tables, unless the database has a part of them, another store, or a publication that would
/// include them. Those cases need an operator.
async fn create_first_store(client: &MarkedClient) -> Result<(), Error> {
    let named = client.schema.as_ref();
    let found = inventory(client).await?;
    if found.has_part_of(schema::BASE, schema::VERSION)
        || publications::obstacle(client, schema::BASE).await?.is_some()
    {
        return Ok(());
    }

    let condition =
        format!("{} and not exists ({})", schema::lacks_table("simba_meta"), schema::other_stores(named));
    client.batch_execute(&schema::change(named, &condition, schema::BASE)).await?;

    if version(client).await?.is_some() {
        found.warn_after_creating(&[], MOVE_AWAY);
    }
    Ok(())
}

pub(crate) async fn why_missing(client: &MarkedClient) -> Result<String, Error> {
    if let Some(other) = first_column(client, &schema::other_stores(client.schema.as_ref())).await?.first() {
        return Ok(format!(
            "Simba's tables are in the schema {other}, where this URL does not lead, and a second store would give each lease two \
             owners; to share that store, set schema={other} in every URL and run `simba schema apply` as its owner; for a \
             separate store, run `simba schema apply` with this URL"
        ));
    }

    let found = inventory(client).await?;
    Ok(if found.has_part_of(schema::BASE, schema::VERSION) {
        let missing = describe(&found.lacks(schema::BASE)).join(", ");
        format!("Simba's schema is incomplete; run `simba schema apply`, which creates {missing}")
    } else if let Some(why) = publications::obstacle(client, schema::BASE).await? {
        format!(
            "Simba's tables are missing, and a node does not create them, because {why}; {}",
            publications::STEPS
        )
    } else {
        "Simba's tables are missing; run `simba schema apply`, or check the user's search_path".to_owned()
    })
}

/// Whether the functions use the tables that this client's statements use.
pub(crate) async fn is_bound(client: &MarkedClient) -> Result<bool, Error> {
    let Some(named) = &client.schema else { return Ok(true) };
    Ok(first_column(client, &schema::unbound_functions(Some(named))).await?.is_empty())
}

/// The version of the functions, or `None` if there are none.
pub(crate) async fn version(client: &MarkedClient) -> Result<Option<u32>, Error> {
    match client.query_typed("select simba_version()", &[]).await {
        Ok(rows) => {
            let found: Option<i32> = rows.first().map(|row| row.try_get(0)).transpose()?;
            Ok(found.and_then(|found| u32::try_from(found).ok()))
        }
        Err(error) if error.code() == Some(&SqlState::UNDEFINED_FUNCTION) => Ok(None),
        Err(error) if error.code() == Some(&SqlState::UNDEFINED_SCHEMA) => Ok(None),
        Err(error) => Err(error),
    }
}

/// The functions of the queues.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Functions {
    /// The functions of an earlier version, which give the same results.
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
    if let Ok(None) = publications::obstacle(client, schema::queues()).await {
        client.batch_execute(&schema::add_queues(client.schema.as_ref())).await.ok();
    }
    find_queues(client).await
}
