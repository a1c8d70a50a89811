//! `simba schema check` and `apply`: compares each object and the text of each procedure with the script.

use simba_backend::{Effect, Failure, FailureKind, Finding, MissingObjects};
use simba_connect::Deadline;

use super::{
    access::Access,
    catalog::{self, LIST_META, list_objects},
    connection::{ConnectionPool, run},
    privileges::probe,
    schema,
};
use crate::inventory::{Inventory, describe, describe_outdated, requirements::Flaw};

pub(crate) const REPLACE_PROCEDURES: &str = "run `simba schema apply` as an administrator who may read mysql.procs_priv and \
    grant, or apply `simba schema print` and then `simba schema grants`";

pub(crate) async fn inventory(pool: &ConnectionPool, deadline: Deadline) -> Result<Inventory, Failure> {
    let objects = run(pool, list_objects(true), Access::Server, deadline.left()).await?.concat();
    let found = catalog::inventory(&objects, &[]);
    if !found.has("simba_meta") {
        return Ok(found);
    }

    let meta = run(pool, LIST_META.to_owned(), Access::Server, deadline.left()).await?.concat();
    let mut found = catalog::inventory(&objects, &meta);

    // MySQL's catalog ignores a role's privileges on single procedures.
    for object in found.lacks(schema::sql()) {
        if object.kind == "procedure" {
            match run(pool, probe(object.name), Access::Probe, deadline.left()).await {
                Ok(_) => drop(found.names.insert(object.name.to_owned())),
                Err(failure) if matches!(failure.kind, FailureKind::Denied | FailureKind::Unsuitable) => {}
                Err(failure) => return Err(failure),
            }
        }
    }
    Ok(found)
}

pub(crate) fn missing(found: &Inventory) -> MissingObjects {
    let mut missing = describe(&catalog::missing(found));
    if found.has_part_of(schema::sql(), schema::VERSION) {
        missing.extend(describe_outdated(&found.wrong(schema::sql())));
    }
    missing
}

pub(crate) async fn flaws(pool: &ConnectionPool, deadline: Deadline) -> Result<Vec<Flaw>, Failure> {
    let sql = format!("{}; {}", catalog::keys_and_engines(), catalog::collations());
    Ok(catalog::flaws(&run(pool, sql, Access::Server, deadline.left()).await?))
}

/// A finding for each requirement that a table does not meet.
pub(crate) async fn check_tables(pool: &ConnectionPool, deadline: Deadline) -> Result<Vec<Finding>, Failure> {
    let as_text = |column: &str| if column == "id" { "hex(id)" } else { column }.to_owned();

    let mut findings = Vec::new();
    for flaw in flaws(pool, deadline).await? {
        let results = match flaw.select_duplicates(as_text) {
            // The finding also stands for a user who may not read the table.
            Some(sql) => run(pool, sql, Access::Server, deadline.left()).await.unwrap_or_default(),
            None => Vec::new(),
        };
        let duplicates: Vec<String> = results.iter().flatten().map(|row| catalog::text(row, 0)).collect();
        findings.push(flaw.finding(&duplicates));
    }
    Ok(findings)
}

/// Creates the schema, or whatever it lacks. The pool must be new, because a connection checks the tables
/// once.
pub(crate) async fn apply(pool: &ConnectionPool, deadline: Deadline) -> Result<(), Failure> {
    let found = inventory(pool, deadline).await?;
    let is_complete = found.meta.contains_key("schema") && missing(&found).is_empty();

    // A complete store works without its upgrade.
    let access = if is_complete && found.has_floors() { Access::Session } else { Access::Repair };
    match run(pool, "do 0".to_owned(), access, deadline.left()).await {
        Err(failure) if is_complete && access == Access::Repair && failure.kind == FailureKind::Denied => {}
        applied => drop(applied?),
    }

    let found = inventory(pool, deadline).await?;
    if let Some(Finding { text, advice, .. }) = found.without_floors(schema::sql(), REPLACE_PROCEDURES) {
        tracing::warn!("{text}; {advice}");
    }

    let outdated = describe(&found.wrong(schema::sql()));
    if outdated.is_empty() {
        return Ok(());
    }
    let text = format!(
        "{}: cannot replace the outdated {}, because MySQL would delete the grants on it; {REPLACE_PROCEDURES}",
        pool.connector().config.display_name(),
        outdated.join(", ")
    );
    Err(Failure::new(FailureKind::Denied, Effect::None, text))
}
