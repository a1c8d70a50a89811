//! Asks the server which privileges are missing, for `simba doctor` and `simba schema check`.

use simba_backend::{Failure, Finding};
use simba_connect::Deadline;

use super::{
    connection::{ConnectionPool, PostgresConnector},
    privileges::denied,
    schema,
};
use crate::{blockers::Dialect, server::lacks_privileges};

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
