//! Reads from the system catalogs which of Simba's objects exist, and how its tables are defined.

use tokio_postgres::error::SqlState;

use super::{calls::MarkedClient, error::Error, schema};
use crate::inventory::{
    Inventory, is_relevant,
    requirements::{Fact, table_literals},
};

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

/// Selects the facts of the table `c` that each connection checks. It waits for no lock on the table.
pub(crate) const KEYS: &str = "\
select case when relkind in ('r', 'p') then 'table' else 'view' end, '', \
    case when exists (select from pg_index where indrelid = c.oid and indisprimary) \
        then format('add constraint %s_key unique', relname) else 'add primary key' end \
union all select 'key', array_to_string(array(select attname from pg_attribute \
        where attrelid = c.oid and attnum = any(indkey[0:indnkeyatts - 1]) order by 1), ', '), '' \
    from pg_index where indrelid = c.oid and indisunique and indisvalid and indimmediate and indpred is null and indexprs is null";

/// Selects the facts that are only worth a warning.
pub(crate) const WEAKNESSES: &str = "\
select 'unlogged', '', 'set logged' where relpersistence = 'u' \
union all select 'collation', attname::text, format('alter column %s type text collate \"C\"', attname) from pg_attribute \
    where attrelid = c.oid and attname in ('name', 'kind') and attcollation <> 'pg_catalog.\"C\"'::regcollation";

/// Returns `None` if this role may not read the catalogs, which leases do not need.
pub(crate) async fn facts(client: &MarkedClient, select: &str) -> Result<Option<Vec<Fact>>, Error> {
    let tables = table_literals().map(|table| format!("to_regclass({table})")).join(", ");
    let sql = format!(
        "select relname::text, aspect, detail, format('alter table %s.%I %s', relnamespace::regnamespace, relname, change) \
         from pg_class c, lateral ({select}) f (aspect, detail, change) where c.oid = any(array[{tables}]::oid[])"
    );

    let rows = match client.query_typed(&sql, &[]).await {
        Err(error) if error.code() == Some(&SqlState::INSUFFICIENT_PRIVILEGE) => return Ok(None),
        rows => rows?,
    };
    rows.iter()
        .map(|row| Ok(Some([row.try_get(0)?, row.try_get(1)?, row.try_get(2)?, row.try_get(3)?])))
        .collect()
}
