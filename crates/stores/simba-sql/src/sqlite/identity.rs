//! The identity of the file: the row `store` of `simba_meta`. A copy of the file
//! has the same one.

use rusqlite::Connection;
use simba_backend::{Failure, Identity, IdentityState, SchemaState, StoreId};

use super::{
    clock::Limit,
    config::SqliteConfig,
    connection::{Create, Durability, LazyConnection},
    doctor::find_schema,
    statements::bad_column,
};

pub(crate) fn identify(
    config: &SqliteConfig,
    connection: &mut LazyConnection,
    new: Option<StoreId>,
    limit: Limit,
) -> Result<Identity, Failure> {
    let state = match new {
        None if find_schema(&config.followed(), limit)? == SchemaState::Missing => IdentityState::Absent,
        None => connection.read(limit, |conn| find(conn, None))?,
        Some(new) => give(connection, new, limit)?,
    };
    Ok(Identity::new(format!("sqlite:{}", config.leads_to().display()), state))
}

pub(crate) fn replace(connection: &mut LazyConnection, new: StoreId, limit: Limit) -> Result<(), Failure> {
    let sql = "replace into simba_meta (key, value) values ('store', ?1)";
    connection.write(Create::No, Durability::Synced, limit, |tx| tx.execute(sql, [new.to_string()]).map(drop))
}

fn find(conn: &Connection, new: Option<StoreId>) -> rusqlite::Result<IdentityState> {
    let sql =
        "select (select value from simba_meta where key = 'store'), not exists (select 1 from simba_lease)";
    let (found, is_empty): (Option<String>, bool) =
        conn.query_row(sql, [], |row| Ok((row.get(0)?, row.get(1)?)))?;
    let found = found.map(|text| text.parse().map_err(|_| bad_column("value"))).transpose()?;
    Ok(IdentityState::of(found, new, is_empty))
}

/// Gives the identity to a store that has none, in one transaction. A missing file or table is created first.
fn give(connection: &mut LazyConnection, new: StoreId, limit: Limit) -> Result<IdentityState, Failure> {
    // Most stores have one, and reading it waits for nobody. If the read fails, the transaction reports why.
    match connection.read(limit, |conn| find(conn, Some(new))) {
        Ok(IdentityState::Unnamed) | Err(_) => {}
        Ok(found) => return Ok(found),
    }
    connection.write(Create::Yes, Durability::Synced, limit, |tx| insert(tx, new))
}

/// Another process may have given the identity since this one read that there is none.
fn insert(tx: &Connection, new: StoreId) -> rusqlite::Result<IdentityState> {
    let sql = "insert or ignore into simba_meta (key, value) values ('store', ?1)";
    tx.execute(sql, [new.to_string()])?;
    find(tx, Some(new))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_first_identity_stays() {
        let conn = Connection::open_in_memory().unwrap();
        conn.execute_batch(crate::sqlite::schema::sql()).unwrap();
        let [first, second] = [1, 2].map(StoreId::new);
        assert_eq!(insert(&conn, first).unwrap(), IdentityState::Born(first));
        assert_eq!(insert(&conn, second).unwrap(), IdentityState::Known(first));
    }
}
