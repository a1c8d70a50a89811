//! The functions that run with their owner's privileges. Up to 0.1.3 they did not check their caller, so a
//! read-only role could free a key.
//!
//! Revoking `execute` from `public` would stop the roles that have only privileges on the tables. And a
//! `grant execute on all functions`, or a restore without privileges, would undo it. So the check is in the
//! functions, and this module finds and replaces those that lack it.
//!
//! `alter table .. owner to` leaves the functions with the former owner, who then may not delete any more.
//! This module only reports that. If it gave the functions to the new owner, a text that the former one has
//! written would run with other privileges, and an administrator should decide that.

use simba_backend::{Failure, FailureKind, Finding, Level};
use simba_connect::Deadline;

use super::{
    connection::{ConnectionPool, PostgresConnector, call},
    schema,
};
use crate::{
    blockers::Dialect,
    inventory::{Object, objects},
};

async fn unchecked(pool: &ConnectionPool, deadline: Deadline) -> Result<Vec<Object>, Failure> {
    let sql = format!(
        "select proname::text from pg_proc where pronamespace = {} and prosecdef and prosrc !~ 'has_table_privilege'",
        schema::place(pool.connector().config().schema())
    );
    let names = PostgresConnector::query(pool, sql, deadline.left()).await?.concat();

    let definers = objects(schema::sql()).filter(|object| object.sql.contains("security definer"));
    Ok(definers.filter(|object| names.iter().any(|name| name == object.name)).collect())
}

pub(crate) async fn examine(pool: &ConnectionPool, deadline: Deadline) -> Vec<Finding> {
    let outdated = unchecked(pool, deadline).await.map(|all| (!all.is_empty()).then(|| finding(&all)));
    let missing_privileges = missing_privileges(pool, deadline).await;

    match (outdated, missing_privileges) {
        (Ok(outdated), Ok(missing_privileges)) => outdated.into_iter().chain(missing_privileges).collect(),
        (Err(failure), _) | (_, Err(failure)) => {
            vec![Finding::new(Level::Warn, format!("cannot check the functions: {failure}"), "")]
        }
    }
}

/// Finds the functions whose owner lacks a privilege that they need, or the trigger on their deletes.
async fn missing_privileges(pool: &ConnectionPool, deadline: Deadline) -> Result<Option<Finding>, Failure> {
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

fn finding(functions: &[Object]) -> Finding {
    let names: Vec<_> = functions.iter().map(|function| function.name).collect();
    let text = format!(
        "even a read-only role can delete the rows of keys, through an outdated {}",
        names.join(" and ")
    );

    Finding::new(
        Level::Warn,
        text,
        "run `simba schema apply` as the owner of the tables; nodes can keep running",
    )
}

/// Replaces the outdated functions. A user who may not do that only gets a warning.
pub(crate) async fn upgrade(pool: &ConnectionPool, deadline: Deadline) -> Result<(), Failure> {
    if let Some(Finding { text, advice, .. }) = missing_privileges(pool, deadline).await? {
        tracing::warn!("{text}; {advice}");
    }

    let functions = unchecked(pool, deadline).await?;
    if functions.is_empty() {
        return Ok(());
    }

    let statements: String = functions.iter().map(schema::replace).collect();
    let sql = schema::change(pool.connector().config().schema(), "true", &statements);

    match call(pool, false, deadline.left(), |client| async move { client.batch_execute(&sql).await }).await {
        Err(failure) if failure.kind == FailureKind::Denied => {
            let Finding { text, advice, .. } = finding(&functions);
            tracing::warn!("{text}; {advice}");
            Ok(())
        }
        result => result,
    }
}
