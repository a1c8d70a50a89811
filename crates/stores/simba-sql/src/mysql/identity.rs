//! Which store this is. Its identity is the row `store` of `simba_meta`.

use std::{sync::Arc, time::Duration};

use mysql_async::prelude::Queryable;
use simba_backend::{Failure, FailureKind, Finding, Identity, IdentityState, SchemaState, StoreId};
use simba_connect::{
    Connector, Deadline, Demand, Endpoint, Link, Need, Purpose, ServerIdentity, survey, unreadable,
};

use super::{
    access::Access,
    config::MysqlConfig,
    connection::{ConnectionPool, MysqlConnector, run},
    login::{ResultSets, log_in},
    replies::{column, only},
    schema,
};
use crate::server::{Parsed, needs_owner};

/// Selects the identity, and whether there is no lease.
const FIND: &str = "\
select (select value from simba_meta where name = 'store'), not exists (select 1 from simba_lease)";

pub(crate) async fn identify(
    pool: &ConnectionPool,
    new: Option<StoreId>,
    limit: Duration,
) -> Result<Identity, Failure> {
    let config = &pool.connector().config;
    let deadline = Deadline::after(limit);
    let place = match &config.server {
        Endpoint::Tcp(_) => format!("mysql://{}/{}", config.hosts(), config.database),
        Endpoint::Socket(_) => config.plain_url(),
    };

    // Tables must not be made on the wrong one of two.
    if let Some(found) = compare_hosts(pool.connector(), Need::Most { own: None }, limit).await {
        return Ok(simba_connect::identity(place, IdentityState::Unnamed, Some(found)));
    }
    if new.is_none() && find_schema(pool, deadline.left()).await? == SchemaState::Missing {
        return Ok(Identity::new(place, IdentityState::Absent));
    }

    let access = if new.is_some() && config.create { Access::Session } else { Access::Read };
    let find = || async {
        let results = run(pool, FIND.to_owned(), access, deadline.left()).await?;
        found(&results, new).map_err(|what| unreadable(config.display_name(), what))
    };

    let mut state = find().await?;
    if let (IdentityState::Unnamed, Some(new)) = (&state, new) {
        // Waits for another client that writes an identity at the same time.
        let give = format!("insert ignore into simba_meta (name, value) values ('store', '{new}')");
        match run(pool, give, Access::Write, deadline.left()).await {
            Ok(_none) => state = find().await?,
            // `simba schema apply`, by the owner of the tables, gives one.
            Err(failure) if failure.kind == FailureKind::Denied => {}
            Err(failure) => return Err(failure),
        }
    }

    Ok(Identity::new(place, state))
}

pub(crate) async fn replace(pool: &ConnectionPool, new: StoreId, limit: Duration) -> Result<(), Failure> {
    let sql = format!("replace into simba_meta (name, value) values ('store', '{new}')");
    run(pool, sql, Access::Write, limit).await.map(drop).map_err(needs_owner)
}

fn found(results: &ResultSets, new: Option<StoreId>) -> Parsed<IdentityState> {
    let row = only(results)?;
    let id = column::<Option<String>>(row, 0)?.map(|text| text.parse()).transpose();
    let id = id.map_err(|_| "the row `store` of simba_meta is not a valid store identity")?;
    Ok(IdentityState::of(id, new, column(row, 1)?))
}

pub(crate) async fn find_schema(pool: &ConnectionPool, limit: Duration) -> Result<SchemaState, Failure> {
    let deadline = Deadline::after(limit);
    let there = "select count(*) from information_schema.tables \
                 where table_schema = database() and table_name = 'simba_meta'";
    let results = run(pool, there.to_owned(), Access::Server, deadline.left()).await?;
    let count = results.first().and_then(|rows| rows.first()).and_then(|row| row.get::<i64, _>(0));
    if count != Some(1) {
        return Ok(SchemaState::Missing);
    }
    let version = "select value from simba_meta where name = 'schema'";
    let results = run(pool, version.to_owned(), Access::Server, deadline.left()).await?;
    let found = results.first().and_then(|rows| rows.first()).and_then(|row| row.get::<String, _>(0));
    Ok(match found {
        Some(version) if version == schema::VERSION.to_string() => SchemaState::Present,
        Some(version) => SchemaState::Other(version),
        // The last statement of the schema records the version.
        None => SchemaState::Missing,
    })
}

/// Compares the hosts of the URL that accept writes.
pub(crate) async fn compare_hosts(
    connector: &MysqlConnector,
    need: Need,
    limit: Duration,
) -> Option<Finding> {
    let asks: Vec<_> = connector
        .hosts
        .iter()
        .map(|host| (host.server.to_string(), of_host(connector.link(), host, limit)))
        .collect();
    survey(asks.into_iter(), need, limit).await
}

async fn of_host(link: &Link, host: &Arc<MysqlConfig>, limit: Duration) -> Result<ServerIdentity, Failure> {
    let mut open = log_in(link, host, true, Demand::new(Purpose::Survey, limit)).await?;
    let (conn, server) = &mut *open;

    // It may have no tables yet.
    let store: Option<String> =
        conn.query_first("select value from simba_meta where name = 'store'").await.unwrap_or_default();
    Ok(ServerIdentity { store: store.and_then(|text| text.parse().ok()), primary: server.primary.take() })
}
