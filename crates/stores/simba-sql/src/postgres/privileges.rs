//! The privileges that nodes need: how a role gets them, and which ones it lacks.
//!
//! The functions run with the privileges of the calling role, except `simba_keyed_delete` and
//! `simba_key_delete`. Those two check their caller, because everybody may execute a function by default.

use simba_backend::{Failure, Finding};
use simba_connect::Deadline;

use super::{
    config::PostgresConfig,
    connection::{ConnectionPool, PostgresConnector},
    schema,
};
use crate::{blockers::Dialect, postgres_schema::SchemaName, server::lacks_privileges};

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

/// Finds the privileges that this role lacks, or the owner of the functions.
pub(crate) async fn check(pool: &ConnectionPool, deadline: Deadline) -> Result<Vec<Finding>, Failure> {
    let sql = format!(
        "{} union all select 'usage on ' || s::text from to_regclass('simba_keyed_token') s where not has_sequence_privilege(s, 'usage')",
        denied(pool.connector().config().schema())
    );
    let denied = PostgresConnector::query(pool, sql, deadline.left()).await?.concat();

    let of_user = (!denied.is_empty()).then(|| lacks_privileges(&denied.join(", ")));
    Ok(of_user.into_iter().chain(of_definers(pool, deadline).await?).collect())
}

/// Finds the functions whose owner lacks a privilege that they need, or the trigger on their deletes.
///
/// `alter table .. owner to` leaves the functions with the former owner. If Simba gave them to the new one, a
/// text that the former one has written would run with other privileges, so an administrator must do that.
async fn of_definers(pool: &ConnectionPool, deadline: Deadline) -> Result<Option<Finding>, Failure> {
    let sql = format!(
        "select p.proname::text, p.proowner::regrole::text, format('alter function %s.%I(%s) owner to %s;', \
             p.pronamespace::regnamespace, p.proname, oidvectortypes(p.proargtypes), l.relowner::regrole), \
             (p.proowner = l.relowner)::text, format('grant usage on schema %1$s to %2$s; \
                 grant select, update, delete on %1$s.simba_lease, %1$s.simba_session to %2$s;', \
                 p.pronamespace::regnamespace, p.proowner::regrole) \
         from pg_proc p \
         join pg_class l on (l.relnamespace, l.relname) = (p.pronamespace, 'simba_lease') \
         join pg_class s on (s.relnamespace, s.relname) = (p.pronamespace, 'simba_session') \
         where p.pronamespace = {} and p.prosecdef and p.proname in ('simba_keyed_delete', 'simba_key_delete') and not ( \
             has_schema_privilege(p.proowner, p.pronamespace, 'usage') and has_table_privilege(p.proowner, l.oid, 'select') \
             and has_table_privilege(p.proowner, l.oid, 'update') and has_table_privilege(p.proowner, l.oid, 'delete') \
             and has_table_privilege(p.proowner, s.oid, 'select') and has_table_privilege(p.proowner, s.oid, 'update')) \
         order by 1",
        schema::place(pool.connector().config().schema())
    );

    let mut functions = Vec::new();
    let mut remedies = Vec::new();
    for row in PostgresConnector::query(pool, sql, deadline.left()).await? {
        let [name, owner, change_owner, owns_tables, grant] = row.as_slice() else { continue };
        functions.push(format!("{name} (owned by {owner})"));
        remedies.push(if owns_tables == "true" { grant.clone() } else { change_owner.clone() });
    }
    if functions.is_empty() {
        return Ok(None);
    }

    remedies.dedup();
    let text = format!(
        "keyed locks cannot be released, because the owner of {} lacks privileges on the tables",
        functions.join(" and ")
    );
    Ok(Some(Finding::fail(text, format!("as an administrator, run: {}", remedies.join(" ")))))
}
