//! Compares each list of Simba's objects with the SQL files.

use std::{fs, path::Path};

use simba_backend::Backend;

use super::*;
use crate::{mysql, postgres, sqlite};

const SCHEMAS: [&str; 3] = [postgres::schema::sql(), mysql::schema::sql(), sqlite::schema::sql()];

fn names(sql: &'static str, kinds: &[&str]) -> BTreeSet<&'static str> {
    objects(sql).filter(|object| kinds.contains(&object.kind)).map(|object| object.name).collect()
}

fn all_tables() -> BTreeSet<&'static str> {
    SCHEMAS.into_iter().flat_map(|sql| names(sql, &["table"])).collect()
}

fn mentioned(text: &str) -> BTreeSet<&str> {
    let words = text.split(|c: char| !c.is_alphanumeric() && c != '_');
    words.filter(|word| word.starts_with("simba_") && *word != "simba_").collect()
}

fn read(path: &str) -> String {
    fs::read_to_string(Path::new(env!("CARGO_MANIFEST_DIR")).join("../../..").join(path)).unwrap()
}

/// The filter for Rails relies on the prefix.
#[test]
fn every_object_is_in_the_inventory_and_has_the_prefix() {
    for sql in SCHEMAS {
        let statements = sql.lines().filter(|line| line.trim_start().starts_with("create "));
        let created = statements.map(|line| {
            let mut words = line
                .split([' ', '('])
                .filter(|word| !["or", "replace", "if", "not", "exists"].contains(word));
            words.nth(2).unwrap()
        });

        assert_eq!(created.collect::<Vec<_>>(), objects(sql).map(|object| object.name).collect::<Vec<_>>());
    }
}

#[test]
fn the_grants_name_every_object_that_has_privileges() {
    let postgres = postgres::PostgresConfig::from_url("postgres://app@db/app").unwrap();
    let mysql = mysql::MysqlConfig::from_url("mysql://app@db/app").unwrap();
    let schemas = [
        postgres::PostgresBackend::new(postgres).unwrap().schema().unwrap(),
        mysql::MysqlBackend::new(mysql).unwrap().schema().unwrap(),
    ];
    for (sql, schema) in SCHEMAS.into_iter().zip(schemas) {
        assert_eq!(
            mentioned(&schema.grants.unwrap()),
            names(sql, &["table", "sequence", "function", "procedure"])
        );
    }
}

#[test]
fn each_script_records_the_revision_last() {
    for sql in SCHEMAS {
        let (_, last) = sql.rsplit_once("\n\n").unwrap();
        assert!(revision_of(last) > 0, "{last}");
    }

    let revision = revision_of(mysql::schema::sql());
    assert!(mysql::schema::RECORD_REVISION.contains(&format!("greatest(value + 0, {revision})")));
}

#[test]
fn the_filter_for_alembic_names_every_table() {
    assert_eq!(mentioned(&read("python/simba_lease/alembic.py")), all_tables());
}

#[test]
fn the_manual_lists_every_table() {
    let page = read("docs/stores/approving.md");
    let rows: String = page.lines().filter(|line| line.starts_with("| `simba_")).collect();

    assert_eq!(mentioned(&rows), all_tables());
}

#[test]
fn the_map_names_every_function() {
    let quoted = include_str!("../postgres/functions.md").split('`').skip(1).step_by(2);
    let mapped: BTreeSet<_> = quoted.filter(|name| !["simba_", "broadcast=off"].contains(name)).collect();
    let functions = names(postgres::schema::sql(), &["function"]);

    assert_eq!(mapped, functions.iter().map(|name| name.trim_start_matches("simba_")).collect());
}

#[test]
fn the_manual_removes_and_moves_every_object_by_name() {
    let block = |page: &str, start: &str| {
        read(page).split("```").find(|block| block.starts_with(start)).expect(start).to_owned()
    };

    // Stores of 0.1.10 have one more function.
    let mut all = names(postgres::schema::sql(), &["table", "sequence", "function"]);
    all.insert("simba_keyed_acquire");

    for sql in [block("docs/installing.md", "sql\n-- PostgreSQL"), block("docs/stores/postgresql.md", "sql")]
    {
        assert_eq!(mentioned(&sql), all);
    }
}
