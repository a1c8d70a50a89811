//! `simba schema check` and `apply`: compares each object of the schema, which a node's login does not.

use simba_backend::Failure;
use simba_store::Deadline;

use super::{
    additions::{self, lock_schema, may_create},
    connection::{Access, ConnectionPool, run},
    tables::{self, LIST_META, MOVE_AWAY, list_objects},
};
use crate::{
    inventory::{Inventory, Object},
    server::needs_owner,
};

pub(crate) async fn inventory(pool: &ConnectionPool, deadline: Deadline) -> Result<Inventory, Failure> {
    let listed = run(pool, list_objects(), Access::Server, deadline.left()).await?;
    let names = listed.iter().flatten().filter_map(|row| row.get(0)).collect();
    let mut found = Inventory { names, ..Inventory::default() };

    if found.has("simba_meta") {
        let listed = run(pool, LIST_META.to_owned(), Access::Server, deadline.left()).await?;
        found.meta = listed.iter().flatten().filter_map(|row| row.get(0).zip(row.get(1))).collect();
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
