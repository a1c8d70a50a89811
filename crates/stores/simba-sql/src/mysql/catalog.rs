//! Reads how Simba's tables are defined. Any privilege on a table shows that.

use mysql_async::Row;

use super::login::ResultSets;
use crate::inventory::requirements::{self, Fact, Flaw, table_literals};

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
