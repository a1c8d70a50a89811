//! Logical replication of the database that holds Simba's tables.
//!
//! A publication of all tables, or of a whole schema, includes each new table. A subscriber that lacks the
//! table stops at the first write to it, and then applies none of the application's changes either.

use super::{
    calls::MarkedClient,
    catalog::{first_column, inventory},
    error::Error,
    schema,
};
use crate::inventory::objects;

/// The publications that would include a new table of Simba.
pub(crate) async fn of_new_tables(client: &MarkedClient) -> Result<Vec<String>, Error> {
    // PostgreSQL 14 has no catalog of published schemas, so this reads the dependencies of its rows.
    let sql = format!(
        "select pubname::text from pg_publication where puballtables or oid in ( \
            select publication.refobjid from pg_depend publication join pg_depend place using (classid, objid) \
            where classid = to_regclass('pg_catalog.pg_publication_namespace') and place.refobjid = (select {}))",
        schema::place(client.schema.as_ref())
    );
    first_column(client, &sql).await
}

/// Runs a change of the schema, and warns if it has added tables to a publication.
pub(crate) async fn change_and_warn(client: &MarkedClient, sql: &str) -> Result<(), Error> {
    // A server may hide these catalogs.
    let publications = of_new_tables(client).await.unwrap_or_default();
    if publications.is_empty() {
        return client.batch_execute(sql).await;
    }

    let before = inventory(client).await?;
    client.batch_execute(sql).await?;
    let after = inventory(client).await?;

    let tables = objects(schema::sql()).filter(|object| object.kind == "table").map(|table| table.name);
    let created: Vec<_> = tables.filter(|name| after.has(name) && !before.has(name)).collect();
    if !created.is_empty() {
        tracing::warn!(
            "created {}, which the publication {} includes; logical replication stops at a table that the subscriber lacks, so \
             run the matching `create table` of `simba schema print` on each subscriber, and refresh its subscription",
            created.join(", "),
            publications.join(", ")
        );
    }
    Ok(())
}
