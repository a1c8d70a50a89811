//! The script of the tables and functions, and where they stand. `functions.md` beside this file is a map of
//! the functions.

use crate::{inventory::objects, postgres_schema::SchemaName};

/// The version of the tables and functions that this crate uses.
pub const VERSION: u32 = 3;

pub(crate) const RECORD_REVISION: &str = include_str!("revision.sql");
const SQL: &str = concat!(
    include_str!("schema.sql"),
    include_str!("floors.sql"),
    include_str!("broadcast_off.sql"),
    include_str!("keyed.sql"),
    include_str!("key_counts.sql"),
    include_str!("records.sql"),
    include_str!("queues.sql"),
    include_str!("revision.sql")
);

/// The statements that create or upgrade the tables and functions, for applying them manually. Unlike
/// `simba schema print`, they do not adjust the privileges on them.
///
/// ```
/// assert!(simba_sql::postgres::schema::sql().contains("create table if not exists simba_lease"));
/// ```
#[must_use]
pub const fn sql() -> &'static str {
    SQL
}

pub(crate) fn functions() -> impl Iterator<Item = &'static str> {
    objects(SQL).filter(|object| object.kind == "function").map(|object| object.name)
}

/// An expression for the OID of the schema in which the tables stand, or will. It is null if there is none.
pub(crate) fn place(named: Option<&SchemaName>) -> String {
    match named {
        Some(name) => format!("to_regnamespace('{name}')::oid"),
        None => "coalesce((select relnamespace from pg_class where oid = coalesce(to_regclass('simba_meta'), to_regclass('simba_lease'))), \
                 (select pronamespace from pg_proc where oid = to_regproc('simba_version')), \
                 to_regnamespace(quote_ident(current_schema()))::oid)"
            .to_owned(),
    }
}

/// Selects the schemas of the stores that were set up with the URL parameter `schema`.
pub(crate) const NAMED_STORES: &str = "select pronamespace from pg_proc where proname in ('simba_open', 'simba_close') \
                            and proconfig::text like '%search_path=%'";

/// Selects the schemas of the stores that keep a node from creating one. Hosts that differ in the parameter
/// `schema`, in their `search_path` or only in their user would otherwise use two stores.
pub(crate) fn other_stores(named: Option<&SchemaName>) -> String {
    format!(
        "select nspname::text from pg_namespace where oid is distinct from {} \
         and oid in (select relnamespace from pg_class where relname in ('simba_meta', 'simba_lease'))",
        place(named)
    )
}

/// Selects the functions that would look for the tables in the caller's search path. Functions in plain SQL
/// do not count: a setting would keep the server from inlining them, and they inherit that of their caller.
pub(crate) fn unbound_functions(named: Option<&SchemaName>) -> String {
    format!(
        "select oid::regprocedure::text from pg_proc where pronamespace = {} and proname = any('{{{}}}') \
         and prolang <> (select oid from pg_language where lanname = 'sql') \
         and format('search_path=%s, pg_temp', pronamespace::regnamespace) <> all(coalesce(proconfig, '{{}}'))",
        place(named),
        // Nodes of 0.1.10 may call this one, which only their stores have.
        functions().chain(["simba_keyed_acquire"]).collect::<Vec<_>>().join(",")
    )
}

/// Selects Simba's tables, sequences and functions in all schemas.
pub(crate) fn own_objects() -> String {
    let names: Vec<_> = objects(SQL).map(|object| object.name).collect();
    format!(
        "select * from (
            select oid, relname, relnamespace, relowner, 'table ' || oid::regclass from pg_class where relkind in ('r', 'S')
            union all select oid, proname, pronamespace, proowner, 'function ' || oid::regprocedure from pg_proc
        ) found (id, name, home, owner, target) where name = any('{{{}}}')",
        names.join(",")
    )
}
