//! The identity of the tables: the row `store` of `simba_meta`, which older versions ignore.
//!
//! Each schema of a database may have its own tables, and the role's `search_path` decides which ones a process uses. So the
//! place names the schema, and other schemas that have such tables.

use std::{sync::Arc, time::Duration};

use simba_backend::{Failure, FailureKind, Finding, Identity, IdentityState, SchemaState, StoreId};
use simba_store::{Deadline, Need, identity, other_store, unreadable};
use tokio_postgres::{Error, Row, error::SqlState, types::Type};

use super::{
    calls::MarkedClient,
    config::PostgresConfig,
    connection::{ConnectionSlot, Connector, find_schema},
    failure::before,
    hosts::only,
    replies::column,
};
use crate::server::Parsed;

/// Selects the identity, whether there is no lease, the schema of the tables, and the other schemas that have some.
const FIND: &str = "\
select (select value from simba_meta where key = 'store'), not exists (select 1 from simba_lease), \
    (select relnamespace::regnamespace::text from pg_class where oid = 'simba_meta'::regclass), \
    (select string_agg(relnamespace::regnamespace::text, ', ' order by relnamespace) from pg_class \
        where relname = 'simba_meta' and relkind = 'r' and oid <> 'simba_meta'::regclass)";

/// Waits for another client that writes an identity at the same time. A role may have the durability off.
const GIVE: &str = "\
insert into simba_meta (key, value) select 'store', $1 where set_config('synchronous_commit', 'on', true) <> '' \
on conflict do nothing";

pub(crate) async fn identify(
    slot: &ConnectionSlot,
    new: Option<StoreId>,
    limit: Duration,
) -> Result<Identity, Failure> {
    let (config, deadline) = (&slot.connector.config, Deadline::after(limit));
    let create = new.is_some() && config.create;
    let find =
        || slot.call(create, deadline.left(), |client| async move { client.query_typed(FIND, &[]).await });
    let read = |rows: &[Row]| found(rows, new).map_err(|what| unreadable(config.shown(), what));
    let rows = match find().await {
        Err(failure) if new.is_none() && failure.kind == FailureKind::Unsuitable => {
            return match find_schema(&slot.connector, deadline.left()).await? {
                SchemaState::Missing => {
                    Ok(Identity::new(format!("postgres://{}", config.place()), IdentityState::Absent))
                }
                _ => Err(failure),
            };
        }
        rows => rows?,
    };
    let (mut state, place) = read(&rows)?;
    if let (IdentityState::Unnamed, Some(new)) = (&state, new) {
        let id = new.to_string();
        let give =
            |client: Arc<MarkedClient>| async move { client.query_typed(GIVE, &[(&id, Type::TEXT)]).await };
        match slot.call(false, deadline.left(), give).await {
            Ok(_none) => state = read(&find().await?)?.0,
            // `simba schema apply`, by the owner of the tables, gives one.
            Err(failure) if failure.kind == FailureKind::Denied => {}
            Err(failure) => return Err(failure),
        }
    }
    let place = format!("postgres://{}, {place}", config.place());
    let own = state.id();
    let split = split(config, Need::Most { own }, deadline.left() / 2).await;
    Ok(identity(place, state, split))
}

fn found(rows: &[Row], new: Option<StoreId>) -> Parsed<(IdentityState, String)> {
    let row = rows.first().ok_or("no row")?;
    let id = column::<Option<&str>>(row, 0)?.map(str::parse).transpose();
    let id = id.map_err(|_| "the row `store` of simba_meta is no identity")?;
    let schema: &str = column(row, 2)?;
    let place = match column::<Option<&str>>(row, 3)? {
        None => format!("schema {schema}"),
        Some(others) => format!("schema {schema} (schema {others} has another one)"),
    };
    Ok((IdentityState::of(id, new, column(row, 1)?), place))
}

/// Compares the hosts of the URL that accept writes. A standby has the identity of its primary.
pub(crate) async fn split(config: &PostgresConfig, need: Need, limit: Duration) -> Option<Finding> {
    if config.server.get_hosts().len() < 2 {
        return None;
    }
    let asks = each_host(config).map(|config| (config.place(), of_host(config, limit)));
    other_store(asks, need, limit).await
}

/// The configuration for each host of the URL alone.
fn each_host(config: &PostgresConfig) -> impl Iterator<Item = PostgresConfig> {
    let hosts = 0..config.server.get_hosts().len();
    hosts.map(|index| PostgresConfig { server: only(&config.server, index, None), ..config.clone() })
}

async fn of_host(config: PostgresConfig, limit: Duration) -> Result<Option<StoreId>, Failure> {
    let connector = Connector::new(config)?;
    let open = connector.connect(Deadline::after(limit)).await?.driven();
    match id(&open.client).await {
        Ok(id) => Ok(id),
        // The host has no tables.
        Err(error) if error.code() == Some(&SqlState::UNDEFINED_TABLE) => Ok(None),
        Err(error) => Err(before(&connector.config, &error)),
    }
}

async fn id(client: &MarkedClient) -> Result<Option<StoreId>, Error> {
    let rows = client.query_typed("select value from simba_meta where key = 'store'", &[]).await?;
    let text: Option<&str> = rows.first().map(|row| row.try_get(0)).transpose()?;
    Ok(text.and_then(|text| text.parse().ok()))
}
