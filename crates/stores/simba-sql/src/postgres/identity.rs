//! The identity of the tables: the row `store` of `simba_meta`.
//!
//! Each schema of a database may have its own tables, and the URL or the role's `search_path` decides which
//! ones a process uses. So the place names the schema, and other schemas that have such tables.

use std::{sync::Arc, time::Duration};

use simba_backend::{Failure, FailureKind, Finding, Identity, IdentityState, StoreId};
use simba_connect::{Deadline, Demand, Need, Purpose, ServerIdentity, identity, survey, unreadable};
use tokio_postgres::{Row, types::Type};

use super::{
    calls::MarkedClient,
    connection::{self, ConnectionPool, call, call_server},
    error::Error,
    login::Logins,
    replies::column,
    tables::version,
};
use crate::server::{Parsed, needs_owner};

/// Selects the identity, whether there is no lease, the schema of the tables, and the other schemas that have
/// some.
const FIND: &str = "\
select (select value from simba_meta where key = 'store'), not exists (select 1 from simba_lease), \
    (select relnamespace::regnamespace::text from pg_class where oid = 'simba_meta'::regclass), \
    (select string_agg(relnamespace::regnamespace::text, ', ' order by relnamespace) from pg_class \
        where relname = 'simba_meta' and relkind = 'r' and oid <> 'simba_meta'::regclass)";

/// Waits for another client that writes an identity at the same time. A role may have the durability off.
const GIVE: &str = "\
insert into simba_meta (key, value) select 'store', $1 where set_config('synchronous_commit', 'on', true) <> '' \
on conflict do nothing returning key";

pub(crate) async fn identify(
    pool: &ConnectionPool,
    new: Option<StoreId>,
    limit: Duration,
) -> Result<Identity, Failure> {
    let deadline = Deadline::after(limit);
    let logins = &*pool.connector().logins;
    let config = &logins.config;

    // First, because tables must not be created on the wrong one of two.
    if let found @ Some(_) = compare_hosts(logins, Need::Most { own: None }, limit).await {
        return Ok(identity(format!("postgres://{}", config.place()), IdentityState::Unnamed, found));
    }

    let find = || connection::read(pool, new.is_some(), deadline.left(), FIND);
    let read =
        |rows: &[Row]| parse_identity(rows, new).map_err(|what| unreadable(config.display_name(), what));
    let rows = match find().await {
        Err(failure) if new.is_none() && failure.kind == FailureKind::Unsuitable => {
            let ask = |client| async move { version(&client).await };
            return match call_server(pool, deadline.left(), ask).await? {
                None => Ok(Identity::new(format!("postgres://{}", config.place()), IdentityState::Absent)),
                Some(_) => Err(failure),
            };
        }
        rows => rows?,
    };

    let (mut state, place) = read(&rows)?;
    if let (IdentityState::Unnamed, Some(new)) = (&state, new) {
        let id = new.to_string();
        let give =
            |client: Arc<MarkedClient>| async move { client.query_typed(GIVE, &[(&id, Type::TEXT)]).await };
        match call(pool, false, deadline.left(), give).await {
            Ok(_none) => state = read(&find().await?)?.0,
            // `simba schema apply`, by the owner of the tables, gives one.
            Err(failure) if failure.kind == FailureKind::Denied => {}
            Err(failure) => return Err(failure),
        }
    }

    Ok(Identity::new(format!("postgres://{}, {place}", config.place()), state))
}

pub(crate) async fn replace(pool: &ConnectionPool, new: StoreId, limit: Duration) -> Result<(), Failure> {
    let sql = format!(
        "insert into simba_meta (key, value) values ('store', '{new}') on conflict (key) do update set value = excluded.value"
    );
    call(pool, false, limit, |client| async move { client.batch_execute(&sql).await })
        .await
        .map_err(needs_owner)
}

fn parse_identity(rows: &[Row], new: Option<StoreId>) -> Parsed<(IdentityState, String)> {
    let row = rows.first().ok_or("no row")?;
    let id = column::<Option<&str>>(row, 0)?.map(str::parse).transpose();
    let id = id.map_err(|_| "the row `store` of simba_meta is not a valid store identity")?;

    let schema: &str = column(row, 2)?;
    let place = match column::<Option<&str>>(row, 3)? {
        None => format!("schema {schema}"),
        Some(others) => format!("schema {schema} (schema {others} has another one)"),
    };
    Ok((IdentityState::of(id, new, column(row, 1)?), place))
}

/// Compares the hosts of the URL that accept writes.
pub(crate) async fn compare_hosts(logins: &Logins, need: Need, limit: Duration) -> Option<Finding> {
    let hosts = 0..logins.config.hosts.len();
    survey(hosts.map(|host| (logins.config.address(host), of_host(logins, host, limit))), need, limit).await
}

async fn of_host(logins: &Logins, host: usize, limit: Duration) -> Result<ServerIdentity, Failure> {
    let open = logins.to_host(host, Demand::new(Purpose::Survey, limit)).await?;
    // It may have no tables yet.
    let store = read_id(&open.client).await.unwrap_or_default();
    Ok(ServerIdentity { store, primary: Some(open.server.clone()) })
}

async fn read_id(client: &MarkedClient) -> Result<Option<StoreId>, Error> {
    let rows = client.query_typed("select value from simba_meta where key = 'store'", &[]).await?;
    let text: Option<&str> = rows.first().map(|row| row.try_get(0)).transpose()?;
    Ok(text.and_then(|text| text.parse().ok()))
}
