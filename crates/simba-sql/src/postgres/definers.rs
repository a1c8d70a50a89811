//! The functions that run with their owner's privileges. Up to 0.1.3 they did not check their caller, so a
//! read-only role could free a key.
//!
//! Revoking `execute` from `public` would stop the roles that have only privileges on the tables. And a
//! `grant execute on all functions`, or a restore without privileges, would undo it. So the check is in the
//! functions, and this module finds and replaces those that lack it.

use simba_backend::{Failure, FailureKind, Finding, Level};
use simba_store::Deadline;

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

pub(crate) async fn examine(pool: &ConnectionPool, deadline: Deadline) -> Option<Finding> {
    match unchecked(pool, deadline).await {
        Ok(functions) => (!functions.is_empty()).then(|| finding(&functions)),
        Err(failure) => Some(Finding::new(Level::Warn, format!("cannot check the functions: {failure}"), "")),
    }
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
