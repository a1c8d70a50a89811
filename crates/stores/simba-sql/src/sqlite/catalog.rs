//! Reads how Simba's tables are defined.

use rusqlite::Connection;
use simba_backend::{Finding, SchemaState};

use super::schema;
use crate::inventory::{
    Object, objects,
    requirements::{self, Fact, Flaw, table_literals},
};

pub(crate) fn flaws(conn: &Connection) -> rusqlite::Result<Vec<Flaw>> {
    if matches!(schema::find(conn)?, SchemaState::Other(_)) {
        return Ok(Vec::new());
    }

    let mut select = conn.prepare(&format!(
        "with tables as (select name as t from sqlite_schema where type = 'table' and name in ({})), \
         keys as (select t, i.name as k from tables, pragma_index_list(t) i where i.\"unique\" and not i.partial) \
         select t, 'table', '', printf('create unique index %s_key on %s', t, t) from tables \
         union all select t, 'key', \
            (select group_concat(c, ', ') from (select coalesce(name, '?') as c from pragma_index_info(k) order by 1)), '' from keys \
         union all select t, 'collation', name, '' from keys, pragma_index_xinfo(k) \
            where key and name in ('name', 'kind') and upper(coll) <> 'BINARY'",
        table_literals().join(", ")
    ))?;
    let rows = select.query_map([], |row| Ok([row.get(0)?, row.get(1)?, row.get(2)?, row.get(3)?]))?;
    let mut facts: Vec<Fact> = rows.collect::<Result<_, _>>()?;

    for [table, aspect, _, statement] in &mut facts {
        if aspect == "collation" {
            *statement = rebuild(table);
        }
    }
    Ok(requirements::flaws(&facts, "key"))
}

/// SQLite cannot alter a column. These statements replace the table with its index and triggers.
fn rebuild(table: &str) -> String {
    let in_one_line = |object: Object| {
        let code = object.sql.lines().filter_map(|line| line.split("--").next());
        code.flat_map(str::split_whitespace).collect::<Vec<_>>().join(" ") + "\n"
    };
    let create: String =
        objects(schema::sql()).filter(|object| object.name.starts_with(table)).map(in_one_line).collect();

    format!(
        "begin immediate; create temp table copy as select * from {table}; drop table {table};\n{create}\
         insert into {table} select * from temp.copy; drop table temp.copy; commit"
    )
}

/// A finding for each requirement that a table does not meet.
pub(crate) fn check_tables(conn: &Connection) -> rusqlite::Result<Vec<Finding>> {
    let mut findings = Vec::new();
    for flaw in flaws(conn)? {
        let duplicates = match flaw.select_duplicates(|column| format!("cast({column} as text)")) {
            Some(sql) => conn.prepare(&sql)?.query_map([], |row| row.get(0))?.collect::<Result<_, _>>()?,
            None => Vec::new(),
        };
        findings.push(flaw.finding(&duplicates));
    }
    Ok(findings)
}
