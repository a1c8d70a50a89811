//! The tables.

use rusqlite::{Connection, OptionalExtension};
use simba_backend::{Schema, SchemaState};

use crate::inventory::{Inventory, Object, is_relevant};

/// The version of the tables that this crate uses.
pub const VERSION: u32 = 2;

const RECORD_REVISION: &str = include_str!("revision.sql");
const SQL: &str = concat!(include_str!("schema.sql"), include_str!("revision.sql"));

/// The statements that create the tables, for applying them manually.
///
/// ```
/// assert!(simba_sql::sqlite::schema::sql().contains("create table if not exists simba_lease"));
/// ```
#[must_use]
pub const fn sql() -> &'static str {
    SQL
}

/// The tables in the common form of all stores. A file has no users, and so no grants.
#[must_use]
pub fn schema() -> Schema {
    Schema { version: VERSION, sql: SQL.to_owned(), grants: None }
}

fn has_table(conn: &Connection, name: &str) -> rusqlite::Result<bool> {
    let sql = "select exists (select 1 from sqlite_schema where type = 'table' and name = ?1)";
    conn.query_row(sql, [name], |row| row.get(0))
}

/// Checks the database of a connection.
pub(crate) fn find(conn: &Connection) -> rusqlite::Result<SchemaState> {
    if !has_table(conn, "simba_meta")? {
        return Ok(SchemaState::Missing);
    }
    let version: Option<String> = conn
        .query_row("select value from simba_meta where key = 'schema'", [], |row| row.get(0))
        .optional()?;
    Ok(match version {
        Some(version) if version == VERSION.to_string() => SchemaState::Present,
        Some(version) => SchemaState::Other(version),
        // A tool has recreated the tables, without their rows and triggers.
        None if !missing(&inventory(conn)?).is_empty() => SchemaState::Missing,
        None => SchemaState::Other("none".to_owned()),
    })
}

pub(crate) const MOVE_AWAY: &str = "give Simba a file of its own";

pub(crate) fn inventory(conn: &Connection) -> rusqlite::Result<Inventory> {
    let mut list = conn.prepare(&format!("select name from sqlite_schema where {}", is_relevant()))?;
    let names = list.query_map([], |row| row.get(0))?.collect::<Result<_, _>>()?;
    let mut found = Inventory { names, ..Inventory::default() };

    if found.has("simba_meta") {
        let mut list = conn.prepare("select key, value from simba_meta")?;
        found.meta = list.query_map([], |row| Ok((row.get(0)?, row.get(1)?)))?.collect::<Result<_, _>>()?;
    }
    Ok(found)
}

/// The objects that an incomplete schema lacks.
pub(crate) fn missing(found: &Inventory) -> Vec<Object> {
    if found.has_part_of(SQL, VERSION) { found.lacks(SQL) } else { Vec::new() }
}

/// Whether a new connection calls [`install`]. Any user of the file may write to it, so even a client that
/// creates no store adds the tables that an earlier release has left out.
pub(crate) fn is_due(conn: &Connection, create: bool) -> rusqlite::Result<bool> {
    Ok(match find(conn)? {
        SchemaState::Missing => create,
        SchemaState::Present => {
            let found = inventory(conn)?;
            found.is_upgradable(SQL) && (create || !found.lacks(SQL).is_empty())
        }
        SchemaState::NotNeeded | SchemaState::Other(_) => false,
    })
}

/// Creates whatever is missing, in the caller's transaction.
pub(crate) fn install(tx: &Connection) -> rusqlite::Result<()> {
    let found = inventory(tx)?;
    for statement in found.forget_owners("key") {
        tx.execute_batch(&statement)?;
    }

    let lacking = found.lacks(SQL);
    for object in &lacking {
        tx.execute_batch(object.sql)?;
    }
    tx.execute_batch(RECORD_REVISION)?;

    if !lacking.is_empty() {
        found.warn_after_creating(&missing(&found), MOVE_AWAY);
    }
    Ok(())
}
