//! Reads from the system catalogs which of Simba's objects exist.

use tokio_postgres::error::SqlState;

use super::{calls::MarkedClient, error::Error, schema};
use crate::inventory::{Inventory, is_relevant};

pub(crate) async fn inventory(client: &MarkedClient) -> Result<Inventory, Error> {
    // A search path may find the functions in another schema than the tables.
    let sql = format!(
        "select name::text from (select relname as name, relnamespace as place from pg_class \
            union all select proname, pronamespace from pg_proc \
            union all select tgname, relnamespace from pg_trigger join pg_class c on c.oid = tgrelid where relname = 'simba_lease' \
         ) objects where place = (select {}) and {} \
         union select proname::text from pg_proc \
         where proname like 'simba%' and pronamespace = (select pronamespace from pg_proc where oid = to_regproc('simba_version'))",
        schema::place(client.schema.as_ref()),
        is_relevant()
    );
    let names = first_column(client, &sql).await?.into_iter().collect();
    let mut found = Inventory { names, ..Inventory::default() };

    if found.has("simba_meta") {
        let rows = match client.query_typed("select key, value from simba_meta", &[]).await {
            // Named leases work without this privilege.
            Err(error) if error.code() == Some(&SqlState::INSUFFICIENT_PRIVILEGE) => Vec::new(),
            rows => rows?,
        };
        for row in rows {
            found.meta.insert(row.try_get(0)?, row.try_get(1)?);
        }
    }
    Ok(found)
}

pub(crate) async fn first_column(client: &MarkedClient, sql: &str) -> Result<Vec<String>, Error> {
    client.query_typed(sql, &[]).await?.iter().map(|row| Ok(row.try_get(0)?)).collect()
}
