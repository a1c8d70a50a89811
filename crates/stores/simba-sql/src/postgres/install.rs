//! Creates, upgrades and repairs the schema, in one transaction.

use simba_backend::Schema;

use super::{
    calls::MarkedClient,
    config::PostgresConfig,
    error::Error,
    privileges,
    schema::{self, NAMED_STORES, own_objects, place, unbound_functions},
    sequence_sql,
};
use crate::{inventory::Inventory, postgres_schema::SchemaName};

pub(crate) const MOVE_AWAY: &str = "give Simba a schema of its own (schema=simba in the URL; the manual's page on PostgreSQL explains the move)";

/// A condition for [`install`]. After the wait for the lock, `to_regclass` might still remember that there is
/// no such table.
pub(crate) const LACKS_TABLES: &str =
    "not exists (select from pg_class where relname = 'simba_meta' and relnamespace = place)";

/// Runs those statements of the script whose objects are missing or outdated, if the condition holds. It
/// leaves out the others, because even `create index if not exists` would block the renewals.
pub(crate) async fn install(client: &MarkedClient, found: &Inventory, condition: &str) -> Result<(), Error> {
    let lacking = found.lacks(schema::sql());
    let mut statements = found.forget_owners("key");
    statements
        .extend(lacking.iter().chain(&found.outdated(schema::sql())).map(|object| object.sql.to_owned()));
    statements.push(schema::RECORD_REVISION.to_owned());

    // A sequence that was dropped must not issue its tokens again.
    if lacking.iter().any(|object| object.kind == "sequence") {
        statements.push(sequence_sql::advance());
    }
    client.batch_execute(&change(client.schema.as_ref(), condition, &statements.join(";\n"))).await?;

    let is_repair = found.has_part_of(schema::sql(), schema::VERSION);
    found.warn_after_creating(if is_repair { &lacking } else { &[] }, MOVE_AWAY);
    Ok(())
}

/// Runs statements in the schema of the tables, in one transaction, if the condition holds. An advisory lock
/// orders several clients. The condition sees the variable `place`, and what the client before has done.
fn change(named: Option<&SchemaName>, condition: &str, statements: &str) -> String {
    // Even with `if not exists`, this needs a privilege on the database.
    let create = named.map(|name| format!("if place is null then create schema {name}; end if;"));

    format!(
        "set transaction isolation level read committed;
        select pg_advisory_xact_lock(7821402657123);
        do $change$
        declare
            place oid := (select oid from pg_namespace where oid = {});
            existing oid[] := array(select id from ({}) own);
        begin
            if {condition} then
                {}
                perform set_config('search_path', concat_ws(', ', place::regnamespace, current_setting('search_path')), true);
                execute $statements$\n{statements};\n{}\n$statements$;
                {}
            end if;
        end $change$",
        place(named),
        own_objects(),
        create.unwrap_or_default(),
        bind_functions(named),
        privileges::on_new_objects(named, "existing")
    )
}

/// What `simba schema print` and `simba schema grants` show.
pub(crate) fn script(config: &PostgresConfig) -> Schema {
    let named = config.schema();
    let mut sql = format!(
        "{}\ndo $privileges$\n{}\n$privileges$;\n",
        schema::sql(),
        privileges::on_new_objects(named, "'{}'")
    );

    if let Some(name) = named {
        sql = format!(
            "begin;\ncreate schema if not exists {name};\nset local search_path = {name};\n\n{sql}\n{};\ncommit;\n",
            bind_functions(named)
        );
    }

    Schema { version: schema::VERSION, sql, grants: Some(privileges::grants(config)) }
}

/// Binds the functions to their schema, if any client names it.
fn bind_functions(named: Option<&SchemaName>) -> String {
    format!(
        "do $bind$
declare
    place oid := {};
    signature text;
begin
    if {} or place in ({NAMED_STORES}) then
        for signature in {} loop
            execute format('alter function %s set search_path = %s, pg_temp', signature, place::regnamespace);
        end loop;
    end if;
end $bind$",
        place(named),
        named.is_some(),
        unbound_functions(named)
    )
}
