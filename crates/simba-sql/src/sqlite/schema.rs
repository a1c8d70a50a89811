//! The tables.

use rusqlite::{Connection, OptionalExtension};
use simba_backend::{Schema, SchemaState};

/// The version of the tables that this crate uses.
pub const VERSION: u32 = 2;

const SQL: &str =
    concat!(include_str!("schema.sql"), include_str!("records.sql"), include_str!("queues.sql"));

/// The part that tables of earlier programs lack.
pub(crate) const QUEUES: &str = include_str!("queues.sql");

/// The statements that create the tables, for applying them manually.
///
/// ```
/// assert!(simba_sql::sqlite::schema::sql().contains("create table simba_lease"));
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

pub(crate) fn has_table(conn: &Connection, name: &str) -> rusqlite::Result<bool> {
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
        None => SchemaState::Other("none".to_owned()),
    })
}
