//! The script of the tables and procedures.

/// The version of the tables and procedures that this crate uses.
pub const VERSION: u32 = 3;

pub(crate) const RECORD_FLOORS: &str = include_str!("floors.sql");
pub(crate) const RECORD_REVISION: &str = include_str!("revision.sql");
const SQL: &str = concat!(
    include_str!("schema.sql"),
    include_str!("keyed.sql"),
    include_str!("records.sql"),
    include_str!("floors.sql"),
    include_str!("revision.sql")
);

/// The statements that create the tables and procedures, for applying them manually.
///
/// ```
/// assert!(simba_sql::mysql::schema::sql().contains("create table if not exists simba_lease"));
/// ```
#[must_use]
pub const fn sql() -> &'static str {
    SQL
}
