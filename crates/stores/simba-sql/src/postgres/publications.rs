//! Logical replication of the database that holds Simba's tables.
//!
//! A publication of all tables, or of a whole schema, includes each new table. A subscriber that lacks the
//! table stops at the first write to it, and then applies none of the application's changes either. So
//! only `simba schema apply` creates such a table, and a node never does.

use super::{calls::MarkedClient, catalog::first_column, error::Error, schema};
use crate::inventory::Inventory;

/// How to add tables without stopping a subscriber.
pub(crate) const STEPS: &str = "run the `create table` statements of `simba schema print` on each subscriber, then \
    `simba schema apply` on the publisher, and refresh the subscriptions";

/// The publications that would include a new table of Simba.
async fn of_new_tables(client: &MarkedClient) -> Result<Vec<String>, Error> {
    // PostgreSQL 14 has no catalog of published schemas, so this reads the dependencies of its rows.
    let sql = format!(
        "select pubname::text from pg_publication where puballtables or oid in ( \
            select publication.refobjid from pg_depend publication join pg_depend place using (classid, objid) \
            where classid = to_regclass('pg_catalog.pg_publication_namespace') and place.refobjid = (select {}))",
        schema::place(client.schema.as_ref())
    );
    first_column(client, &sql).await
}

/// Says which missing tables a publication would include, if any.
pub(crate) async fn obstacle(client: &MarkedClient, found: &Inventory) -> Result<Option<String>, Error> {
    let missing = found.lacks(schema::sql());
    let tables: Vec<_> =
        missing.iter().filter(|object| object.kind == "table").map(|table| table.name).collect();
    if tables.is_empty() {
        return Ok(None);
    }

    let publications = of_new_tables(client).await?;
    Ok((!publications.is_empty()).then(|| {
        format!(
            "the publication {} would include {}, and logical replication stops at a table that the subscriber lacks",
            publications.join(", "),
            tables.join(", ")
        )
    }))
}
