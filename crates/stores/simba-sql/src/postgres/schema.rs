//! The tables and functions. `functions.md` beside this file is a map of the functions.

use simba_backend::Schema;

use crate::{
    inventory::{Object, objects},
    postgres_schema::SchemaName,
};

/// The version of the tables and functions that this crate uses.
pub const VERSION: u32 = 3;

pub(crate) const BASE: &str = concat!(include_str!("schema.sql"), include_str!("superseded_by_queues.sql"));
const QUEUES: &str = include_str!("queues.sql");
const SQL: &str = concat!(
    include_str!("schema.sql"),
    include_str!("superseded_by_queues.sql"),
    include_str!("superseded_by_key_counts.sql"),
    include_str!("keyed.sql"),
    include_str!("key_counts.sql"),
    include_str!("records.sql"),
    include_str!("queues.sql")
);

/// The functions run with the privileges of the calling role, except those of `definers.rs`.
const GRANTS: &str = "\
-- A role with exactly the privileges that Simba needs. An existing role keeps its password. If your search_path finds the tables in
-- another schema than the one below, write its name there, and run: alter role simba set search_path = SCHEMA.
do $$ begin
    create role simba login; -- set a password with: \\password simba
exception when duplicate_object or insufficient_privilege then
    if sqlstate = '42501' and to_regrole('simba') is null then raise; end if;
end $$;
grant usage on schema public to simba;
grant select, insert on simba_meta to simba;
grant select, insert, update, delete on simba_session to simba;
grant select, insert, update on simba_lease to simba;
grant select, insert, update on simba_fire to simba;
grant select, insert, update, delete on simba_queue to simba;
grant select, insert, update on simba_record to simba;
grant select, insert, update, delete on simba_key_count to simba;
grant usage on sequence simba_keyed_token to simba;
";

/// The statements that create the tables and functions, for applying them manually. Unlike
/// `simba schema print`, they do not revoke what default privileges give to the roles of a public API.
///
/// ```
/// assert!(simba_sql::postgres::schema::sql().contains("create table simba_lease"));
/// ```
#[must_use]
pub const fn sql() -> &'static str {
    SQL
}

/// The last part of [`sql`]: the queues of waiting clients. Tables of earlier programs lack it, and work
/// without it.
///
/// ```
/// use simba_sql::postgres::schema;
///
/// assert!(schema::sql().ends_with(schema::queues()));
/// ```
#[must_use]
pub const fn queues() -> &'static str {
    QUEUES
}

pub(crate) fn schema(named: Option<&SchemaName>) -> Schema {
    let mut sql = format!("{SQL}\ndo $revoke$\n{}\n$revoke$;\n", revoke_public_roles(named, "'{}'"));
    let mut grants = GRANTS.to_owned();
    grants.extend(functions().map(|name| format!("grant execute on function {name} to simba;\n")));

    if let Some(name) = named {
        sql = format!(
            "begin;\ncreate schema if not exists {name};\nset local search_path = {name};\n\n{sql}\n{};\ncommit;\n",
            bind_functions(named)
        );
        grants = name.qualify(&grants).replace("on schema public", &format!("on schema {name}"));
    }

    Schema { version: VERSION, sql, grants: Some(grants) }
}

fn functions() -> impl Iterator<Item = &'static str> {
    objects(SQL).filter(|object| object.kind == "function").map(|object| object.name)
}

/// An expression for the OID of the schema in which the tables stand, or will. It is null if there is none.
pub(crate) fn place(named: Option<&SchemaName>) -> String {
    match named {
        Some(name) => format!("to_regnamespace('{name}')::oid"),
        None => "coalesce((select relnamespace from pg_class where oid = coalesce(to_regclass('simba_meta'), to_regclass('simba_lease'))), \
                 (select pronamespace from pg_proc where oid = to_regproc('simba_version')), \
                 to_regnamespace(quote_ident(current_schema()))::oid)"
            .to_owned(),
    }
}

/// Selects the schemas of the stores that were set up with the URL parameter `schema`.
pub(crate) const NAMED_STORES: &str = "select pronamespace from pg_proc where proname in ('simba_open', 'simba_close') \
                            and proconfig::text like '%search_path=%'";

/// Selects the schemas of the stores that keep a node from creating one. Hosts that differ in the parameter
/// `schema`, in their `search_path` or only in their user would otherwise use two stores.
pub(crate) fn other_stores(named: Option<&SchemaName>) -> String {
    format!(
        "select nspname::text from pg_namespace where oid is distinct from {} \
         and oid in (select relnamespace from pg_class where relname in ('simba_meta', 'simba_lease'))",
        place(named)
    )
}

/// Selects the functions that would look for the tables in the caller's search path. Functions in plain SQL
/// do not count: a setting would keep the server from inlining them, and they inherit that of their caller.
pub(crate) fn unbound_functions(named: Option<&SchemaName>) -> String {
    format!(
        "select oid::regprocedure::text from pg_proc where pronamespace = {} and proname = any('{{{}}}') \
         and prolang <> (select oid from pg_language where lanname = 'sql') \
         and format('search_path=%s, pg_temp', pronamespace::regnamespace) <> all(coalesce(proconfig, '{{}}'))",
        place(named),
        functions().collect::<Vec<_>>().join(",")
    )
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

/// The roles that Supabase, Neon and PostgREST give to the callers of a public API.
pub(crate) const PUBLIC_ROLES: &str = "'anon', 'authenticated', 'anonymous', 'web_anon'";

/// Selects Simba's tables, sequences and functions in all schemas.
fn own_objects() -> String {
    let names: Vec<_> = objects(SQL).map(|object| object.name).collect();
    format!(
        "select * from (
            select oid, relname, relnamespace, relowner, 'table ' || oid::regclass from pg_class where relkind in ('r', 'S')
            union all select oid, proname, pronamespace, proowner, 'function ' || oid::regprocedure from pg_proc
        ) found (id, name, home, owner, target) where name = any('{{{}}}')",
        names.join(",")
    )
}

/// A block that takes back what default privileges have given to [`PUBLIC_ROLES`]. It spares the objects in
/// the array `existing`, whose grants an administrator may have chosen.
fn revoke_public_roles(named: Option<&SchemaName>, existing: &str) -> String {
    format!(
        "declare
    item record;
begin
    for item in select target, rolname from ({}) own, pg_roles r
        where home = {} and id <> all({existing}) and rolname in ({PUBLIC_ROLES}) and r.oid <> owner
    loop
        execute format('revoke all on %s from %I', item.target, item.rolname);
    end loop;
end;",
        own_objects(),
        place(named)
    )
}

/// Runs statements in the schema of the tables, in one transaction, if the condition holds. An advisory lock
/// orders several clients. The condition sees the variable `place`, and what the client before has done.
pub(crate) fn change(named: Option<&SchemaName>, condition: &str, statements: &str) -> String {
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
        revoke_public_roles(named, "existing")
    )
}

/// Statements for [`change`] that replace a function. It keeps its owner and its grants, but loses its search
/// path, which one that runs with its owner's privileges must have.
pub(crate) fn replace(Object { name, sql, .. }: &Object) -> String {
    if !sql.contains("security definer") {
        return (*sql).to_owned();
    }

    format!(
        "{sql} do $path$ begin \
         execute format('alter function {name} set search_path = %I, pg_temp', current_schema()); end $path$;"
    )
}

/// A condition for [`change`]. After the wait for the lock, `to_regclass` might still remember that there is
/// no such table.
pub(crate) fn lacks_table(table: &str) -> String {
    format!("not exists (select from pg_class where relname = '{table}' and relnamespace = place)")
}

/// Whether the functions of the queues are those of this program, or newer. Their number stands at the end of
/// `queues.sql`.
const IS_NEWEST: &str = "exists (select from simba_meta where key = 'queue_functions' and value::int >= 7)";

/// Selects a row if the tables have queues of version 1, and the user may use them: whether their functions
/// are those of this program, or newer.
pub(crate) fn find_queues() -> String {
    format!(
        "select {IS_NEWEST} \
         from simba_meta, (select to_regclass('simba_queue') as queue) q where key = 'queues' and value = '1' \
         and has_table_privilege(queue, 'select') and has_table_privilege(queue, 'insert') \
         and has_table_privilege(queue, 'update') and has_table_privilege(queue, 'delete') \
         and has_function_privilege(to_regproc('simba_call'), 'execute')"
    )
}

/// Adds the queues to tables without them, or replaces their older functions, if the user may.
pub(crate) fn add_queues(named: Option<&SchemaName>) -> String {
    let condition = format!(
        "has_schema_privilege(place, 'create') and has_table_privilege('simba_meta', 'insert, update') and ({} or not {IS_NEWEST})",
        lacks_table("simba_queue")
    );
    change(named, &condition, QUEUES)
}
