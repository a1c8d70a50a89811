//! What a new connection checks, and when a node installs the schema.

use std::sync::atomic::Ordering;

use simba_backend::{Effect, Failure, FailureKind};
use tokio_postgres::error::SqlState;

use super::{
    calls::MarkedClient,
    catalog::{KEYS, facts, first_column, inventory},
    config::PostgresConfig,
    error::Error,
    failure::before,
    install::{LACKS_TABLES, install},
    login::Logins,
    publications, schema,
};
use crate::{
    inventory::{
        Inventory, Object, describe,
        requirements::{Fact, flaws, require},
    },
    server::{APPLY_AND_GRANT, not_made},
};

/// What a connection finds of the schema.
struct Found {
    version: Option<u32>,
    keys: Option<Vec<Fact>>,
    is_bound: bool,
    /// Only for a session, and if the role may read the catalogs.
    objects: Option<Inventory>,
}

impl Found {
    /// On a direct connection the server gets all queries together.
    async fn read(client: &MarkedClient, is_for_session: bool) -> Result<Self, Error> {
        let objects = async { if is_for_session { Some(inventory(client, false).await) } else { None } };
        let (version, keys, is_bound, objects) =
            tokio::join!(version(client), facts(client, KEYS), is_bound(client), objects);

        let objects = match objects {
            Some(Err(error)) if error.code() == Some(&SqlState::INSUFFICIENT_PRIVILEGE) => None,
            objects => objects.transpose()?,
        };
        Ok(Self { version: version?, keys: keys?, is_bound: is_bound?, objects })
    }

    /// The functions of all releases have the same arguments and results, so it is enough that they exist.
    fn is_complete(&self) -> bool {
        self.version.is_some()
            // A restore may be about to create this table, without its key.
            && self.keys.as_ref().is_none_or(|keys| keys.iter().any(|[table, ..]| table == "simba_lease"))
            && self.objects.as_ref().is_none_or(|found| !found.needs(schema::sql()).iter().any(Object::is_required))
    }

    /// Refuses another version, and tables without their keys.
    fn require_safe(&self, config: &PostgresConfig) -> Result<(), Failure> {
        if let Some(found) = self.version.filter(|found| *found != schema::VERSION) {
            let text = format!(
                "the tables have schema version {found}, but this version of Simba needs version {}; use a matching version of \
                 Simba, or another schema",
                schema::VERSION
            );
            return Err(unsuitable(config, &text));
        }

        require(&flaws(self.keys.as_deref().unwrap_or_default(), "key"), &config.display_name())
    }
}

/// Checks that the functions are those of this version, and that the tables have their keys. A session also
/// needs every table and function, and installs them if it may.
pub(crate) async fn find(
    logins: &Logins,
    client: &MarkedClient,
    is_for_session: bool,
) -> Result<(), Failure> {
    let config = &logins.config;
    let failed = |error: Error| before(config, &error);

    let (found, ()) = tokio::join!(Found::read(client, is_for_session), logins.cancel_overdue(client));
    let mut found = found.map_err(failed)?;
    found.require_safe(config)?;

    let is_due = !found.is_complete()
        || found.objects.as_ref().is_some_and(|objects| objects.is_behind(schema::sql()));
    if is_for_session && config.create && is_due {
        let installed = install_as_node(client).await;

        // A complete store also works without its upgrade, which an event trigger may forbid.
        if !found.is_complete() || !found.is_bound {
            installed.map_err(|error| not_made(failed(error)))?;
            found = Found::read(client, true).await.map_err(failed)?;
            found.require_safe(config)?;
        }
    }

    if !found.is_complete() {
        return Err(unsuitable(config, &why_missing(client).await.map_err(failed)?));
    }
    if !found.is_bound {
        let text = "Simba's functions were not set up for the parameter `schema`, and could use other tables; run \
                    `simba schema apply` with this URL, as their owner";
        return Err(unsuitable(config, text));
    }

    if let Some(objects) = found.objects {
        logins.is_upgraded.store(objects.revision() > 0, Ordering::Relaxed);
    }
    Ok(())
}

fn unsuitable(config: &PostgresConfig, what: &str) -> Failure {
    Failure::new(FailureKind::Unsuitable, Effect::None, format!("{}: {what}", config.display_name()))
}

/// Selects a row if the tables exist, and this role may not upgrade them.
const IS_NOT_OWNER: &str = "select '' from pg_class where oid = to_regclass('simba_meta') \
    and not (pg_has_role(relowner, 'usage') and has_schema_privilege(relnamespace, 'create'))";

/// Creates a database's first store, or upgrades one of an earlier release. A damaged store, a second one, or
/// a table that a publication would include needs an operator.
async fn install_as_node(client: &MarkedClient) -> Result<(), Error> {
    if !first_column(client, IS_NOT_OWNER).await?.is_empty() {
        return Ok(());
    }

    // Of several nodes that start together, only the first finds its condition true.
    let found = inventory(client, true).await?;
    let condition = if !found.has_part_of(schema::sql(), schema::VERSION) {
        let other_stores = schema::other_stores(client.schema.as_ref());
        if !first_column(client, &other_stores).await?.is_empty() {
            return Ok(());
        }
        format!("{LACKS_TABLES} and not exists ({other_stores})")
    } else if found.is_upgradable(schema::sql()) {
        format!(
            "not exists (select from simba_meta where key = 'revision' and value::int > {})",
            found.revision()
        )
    } else {
        return Ok(());
    };

    if publications::obstacle(client, &found).await?.is_some() {
        return Ok(());
    }
    install(client, &found, &condition).await
}

pub(crate) async fn why_missing(client: &MarkedClient) -> Result<String, Error> {
    let found = inventory(client, false).await?;
    let has_part = found.has_part_of(schema::sql(), schema::VERSION);

    let other_stores = first_column(client, &schema::other_stores(client.schema.as_ref())).await?;
    if let Some(other) = other_stores.first().filter(|_| !found.has("simba_meta")) {
        return Ok(format!(
            "Simba's tables are in the schema {other}, where this URL does not lead, and a second store would give each lease two \
             owners; to share that store, set schema={other} in every URL and run `simba schema apply` as its owner; for a \
             separate store, run `simba schema apply` with this URL"
        ));
    }

    Ok(if let Some(why) = publications::obstacle(client, &found).await? {
        format!(
            "Simba's schema lacks tables, and a node does not create them, because {why}; {}",
            publications::STEPS
        )
    } else if has_part {
        let missing = describe(&found.needs(schema::sql())).join(", ");
        format!("Simba's schema is incomplete; {APPLY_AND_GRANT}; it lacks {missing}")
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
