//! Reads which of Simba's objects exist, and how its tables are defined. A user sees only the objects on
//! which it has a privilege.

use mysql_async::Row;

use super::{login::ResultSets, schema};
use crate::inventory::{
    Inventory, Object, is_relevant, objects,
    requirements::{self, Fact, Flaw, table_literals},
};

pub(crate) const LIST_META: &str = "select name, value from simba_meta";

/// Selects the names of an inventory, and perhaps the texts of the procedures. The server shows those only to
/// their creator and to administrators.
pub(crate) fn list_objects(with_bodies: bool) -> String {
    let list = |column: &str, body: &str, view: &str, schema: &str| {
        format!(
            "select convert({column} using utf8mb4) as name, convert({body} using utf8mb4) as body \
             from information_schema.{view} where {schema} = database()"
        )
    };
    let body = if with_bodies { "concat('invoker', nullif(routine_definition, ''), '$$')" } else { "null" };
    let lists = [
        list("table_name", "null", "tables", "table_schema"),
        list("routine_name", body, "routines", "routine_schema"),
        list("index_name", "null", "statistics", "table_name = 'simba_lease' and table_schema"),
    ];
    format!("select name, body from ({}) objects where {}", lists.join(" union all "), is_relevant())
}

/// The rows of [`list_objects`] and [`LIST_META`] as an inventory.
pub(crate) fn inventory(objects: &[Row], meta: &[Row]) -> Inventory {
    let pair = |row: &Row| (text(row, 0), text(row, 1));
    Inventory {
        names: objects.iter().map(|row| text(row, 0)).collect(),
        meta: meta.iter().map(pair).collect(),
        bodies: objects.iter().map(pair).filter(|(_, body)| !body.is_empty()).collect(),
    }
}

/// The objects that an incomplete schema lacks.
pub(crate) fn missing(found: &Inventory) -> Vec<Object> {
    if !found.has_part_of(schema::sql(), schema::VERSION) {
        return Vec::new();
    }

    // The table's own statement creates the index.
    let sql = "create index simba_lease_session on simba_lease (session)";
    let index = Object { kind: "index", name: "simba_lease_session", sql };
    let mut missing = found.lacks(schema::sql());
    if found.has("simba_lease") && !found.has(index.name) {
        missing.push(index);
    }
    missing
}

/// Whether a procedure has survived a table that is created before it. An installation that was interrupted
/// leaves no such store, but a migration tool does, and the forgotten owners may still be working.
pub(crate) fn has_dropped_tables(found: &Inventory) -> bool {
    objects(schema::sql())
        .skip_while(|object| object.kind != "table" || found.has(object.name))
        .any(|object| object.kind == "procedure" && found.has(object.name))
}

fn is_ours() -> String {
    format!("table_schema = database() and table_name in ({})", table_literals().join(", "))
}

/// Selects the facts that each connection checks.
pub(crate) fn keys_and_engines() -> String {
    let is_ours = is_ours();
    format!(
        "select table_name, 'table', '', concat('alter table ', table_name, ' add ', if(table_name in ( \
                select table_name from information_schema.statistics where {is_ours} and index_name = 'PRIMARY' \
            ), 'unique simba_key', 'primary key')) \
         from information_schema.tables where {is_ours} and engine is not null; \
         select table_name, 'key', group_concat(coalesce(column_name, '?') order by column_name separator ', '), '' \
         from information_schema.statistics where {is_ours} and non_unique = 0 group by table_name, index_name; \
         select table_name, 'engine', engine, concat('alter table ', table_name, ' engine = InnoDB') \
         from information_schema.tables where {is_ours} \
            and engine in (select engine from information_schema.engines where transactions = 'NO')"
    )
}

/// Selects the facts that are only worth a warning.
pub(crate) fn collations() -> String {
    format!(
        "select table_name, 'collation', column_name, concat('alter table ', table_name, ' modify ', column_name, \
            ' varchar(', if(column_name = 'kind', 16, 257), ') character set ascii collate ascii_bin not null') \
         from information_schema.columns where {} and column_name in ('name', 'kind') and collation_name <> 'ascii_bin'",
        is_ours()
    )
}

pub(crate) fn flaws(results: &ResultSets) -> Vec<Flaw> {
    let facts: Vec<Fact> = results.iter().flatten().map(|row| [0, 1, 2, 3].map(|at| text(row, at))).collect();
    requirements::flaws(&facts, "name")
}

pub(crate) fn text(row: &Row, column: usize) -> String {
    row.get_opt(column).and_then(Result::ok).unwrap_or_default()
}
