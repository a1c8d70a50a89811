//! Reads from the system catalogs which of Simba's objects exist, and how its tables are defined.

use tokio_postgres::error::SqlState;

use super::{calls::MarkedClient, error::Error, failure::doubts_tables, schema};
use crate::inventory::{
    Inventory, is_relevant,
    requirements::{Fact, table_literals},
};

/// Takes one round trip on a direct connection. The functions' texts are long, and most logins need none.
pub(crate) async fn inventory(client: &MarkedClient, with_bodies: bool) -> Result<Inventory, Error> {
    let body = if with_bodies { "'$$' || prosrc || '$$'" } else { "null" };
    // A search path may find the functions in another schema than the tables. The last text counts.
    let sql = format!(
        "select name::text, body from (select relname as name, relnamespace as place, null::text as body, false as is_function from pg_class \
            union all select proname, pronamespace, {body}, true from pg_proc \
            union all select tgname, relnamespace, null, false from pg_trigger join pg_class c on c.oid = tgrelid where relname = 'simba_lease' \
         ) objects, (select {} as own) tables where {} \
            and (place = own or is_function and place = (select pronamespace from pg_proc where oid = to_regproc('simba_version'))) \
         order by place = own",
        schema::place(client.schema.as_ref()),
        is_relevant()
    );
    let (objects, meta) = tokio::join!(
        client.query_typed(&sql, &[]),
        client.query_typed("select key, value from simba_meta", &[])
    );

    let mut found = Inventory::default();
    for row in objects? {
        let name: String = row.try_get(0)?;
        found.bodies.extend(row.try_get::<_, Option<String>>(1)?.map(|body| (name.clone(), body)));
        found.names.insert(name);
    }

    let rows = match meta {
        // The table is missing, or this role may not read it, which leases do not need.
        Err(error) if doubts_tables(&error) || error.code() == Some(&SqlState::UNDEFINED_SCHEMA) => {
            Vec::new()
        }
        rows => rows?,
    };
    for row in rows {
        found.meta.insert(row.try_get(0)?, row.try_get(1)?);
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
