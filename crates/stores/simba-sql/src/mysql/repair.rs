//! `simba schema check` and `apply`: compares each object of the schema, which a node's login does not.

use simba_backend::{Failure, Finding};
use simba_connect::Deadline;

use super::{
    additions::{self, is_usable, lock_schema, may_create},
    catalog,
    connection::{Access, ConnectionPool, run},
    schema,
    tables::{self, LIST_META, MOVE_AWAY, list_objects},
};
use crate::{
    inventory::{Inventory, Object, requirements::Flaw},
    server::needs_owner,
};

pub(crate) async fn inventory(pool: &ConnectionPool, deadline: Deadline) -> Result<Inventory, Failure> {
    let listed = run(pool, list_objects(), Access::Server, deadline.left()).await?;
    let names = listed.iter().flatten().filter_map(|row| row.get(0)).collect();
    let mut found = Inventory { names, ..Inventory::default() };

    if found.has("simba_meta") {
        let listed = run(pool, LIST_META.to_owned(), Access::Server, deadline.left()).await?;
        found.meta = listed.iter().flatten().filter_map(|row| row.get(0).zip(row.get(1))).collect();

        for object in found.lacks(schema::sql()) {
            if object.kind == "procedure" && is_usable(pool, object, deadline).await? {
                found.names.insert(object.name.to_owned());
            }
        }
    }
    Ok(found)
}

pub(crate) async fn missing(pool: &ConnectionPool, found: &Inventory, deadline: Deadline) -> Vec<Object> {
    let mut missing = tables::missing(found);

    // Another user may just lack privileges on an addition, and gets a warning about that.
    let lost: Vec<Object> = additions::ALL.iter().flat_map(|addition| addition.lost(found)).collect();
    if !lost.is_empty() && may_create(pool, deadline).await {
        missing.extend(lost);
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

pub(crate) async fn repair(pool: &ConnectionPool, deadline: Deadline) -> Result<(), Failure> {
    let own = lock_schema(pool, deadline.left()).await?;
    let found = inventory(&own, deadline).await?;
    let missing = missing(&own, &found, deadline).await;
    if missing.is_empty() {
        return Ok(());
    }

    let statements = tables::repair(&found, &missing).join(";\n");
    run(&own, statements, Access::Write, deadline.left()).await.map_err(needs_owner)?;
    found.warn_after_creating(&missing, MOVE_AWAY);
    Ok(())
}
