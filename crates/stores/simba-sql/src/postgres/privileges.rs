//! The privileges that nodes need: how a role gets them, and which ones it lacks.
//!
//! The functions run with the privileges of the calling role, except `simba_keyed_delete` and
//! `simba_key_delete`. Those two check their caller, because everybody may execute a function by default.

use super::{config::PostgresConfig, schema};
use crate::postgres_schema::SchemaName;

/// The roles that Supabase, Neon and PostgREST give to the callers of a public API.
pub(crate) const PUBLIC_ROLES: &str = "'anon', 'authenticated', 'anonymous', 'web_anon'";

/// What a session needs on each table.
const TABLES: [(&str, &str); 6] = [
    ("simba_session", "select, insert, update, delete"),
    ("simba_lease", "select, insert, update"),
    ("simba_fire", "select, insert, update"),
    ("simba_queue", "select, insert, update, delete"),
    ("simba_record", "select, insert, update"),
    ("simba_key_count", "select, insert, update, delete"),
];

/// The statements that give the role `simba` exactly the privileges that Simba needs. The URL is usually the
/// owner's, so its user does not matter.
pub(crate) fn grants(config: &PostgresConfig) -> String {
    let place = config.schema().map_or_else(|| "public".to_owned(), ToString::to_string);
    let prefix = config.schema().map_or_default(|name| format!("{name}."));

    let mut grants = format!(
        "-- Gives the role simba the privileges that Simba needs. For another role, replace that name. An existing role keeps its password;
-- set that of a new one with \\password. If your search_path finds the tables in another schema than the one below, write its name
-- there, and run: alter role simba set search_path = SCHEMA.
do $role$ begin
    if to_regrole('simba') is null then create role simba login; end if;
end $role$;
grant usage on schema {place} to simba;
grant select, insert on {prefix}simba_meta to simba;
grant usage on sequence {prefix}simba_keyed_token to simba;
"
    );
    grants.extend(TABLES.map(|(table, what)| format!("grant {what} on {prefix}{table} to simba;\n")));
    grants.extend(
        schema::functions().map(|name| format!("grant execute on function {prefix}{name} to simba;\n")),
    );
    grants
}

/// A block that lets the existing roles use new objects, and takes back what default privileges have given to
/// [`PUBLIC_ROLES`]. It spares the objects in the array `existing`, whose grants an administrator may have
/// chosen.
///
/// A role that may delete sessions is a node. It gets the same privileges on the records as on the claims,
/// and those that the token floors need.
pub(crate) fn on_new_objects(named: Option<&SchemaName>, existing: &str) -> String {
    format!(
        "declare
    item record;
    granted record;
begin
    for item in select * from ({}) own where home = {} and id <> all({existing}) and name <> all('{{simba_meta, simba_session, simba_lease, simba_fire}}') loop
        for granted in
            select case grantee when 0 then 'public' else grantee::regrole::text end as grantee, case
                when item.name = 'simba_record' then privilege_type when item.name = 'simba_keyed_token' then 'usage'
                when item.target like 'function%' then 'execute' else 'select, insert, update, delete' end as privileges
            from pg_class, aclexplode(coalesce(relacl, acldefault('r', relowner)))
            where relnamespace = item.home and grantee <> item.owner and case item.name
                when 'simba_record' then relname = 'simba_fire' and privilege_type in ('SELECT', 'INSERT', 'UPDATE')
                else relname = 'simba_session' and privilege_type = 'DELETE' end
        loop
            execute format('grant %s on %s to %s', granted.privileges, item.target, granted.grantee);
            if item.name = 'simba_floors' then
                execute format('grant select, insert on %s.simba_meta to %s', item.home::regnamespace, granted.grantee);
            end if;
        end loop;
    end loop;
    for item in select target, rolname from ({0}) own, pg_roles r
        where home = {1} and id <> all({existing}) and rolname in ({PUBLIC_ROLES}) and r.oid <> owner
    loop
        execute format('revoke all on %s from %I', item.target, item.rolname);
    end loop;
end;",
        schema::own_objects(),
        schema::place(named)
    )
}

/// Selects the privileges on tables and functions that this role lacks. Only keyed locks need the sequence,
/// and they report that to their caller.
pub(crate) fn denied(named: Option<&SchemaName>) -> String {
    let tables = TABLES.map(|(table, what)| format!("('{table}'::regclass, '{what}')")).join(", ");
    format!(
        "select p || ' on ' || t::text from (values {tables}) needed (t, list), unnest(string_to_array(list, ', ')) p \
         where not has_table_privilege(t, p) \
         union all select p || ' on simba_meta' from unnest('{{select, insert}}'::text[]) p \
         where to_regproc('simba_floors') is not null and not has_table_privilege('simba_meta', p) \
         union all select 'execute on ' || proname from pg_proc \
         where pronamespace = {} and proname = any('{{{}}}') and not has_function_privilege(oid, 'execute')",
        schema::place(named),
        schema::functions().collect::<Vec<_>>().join(",")
    )
}
