//! Finds and creates the tables and procedures.

use std::{sync::Arc, time::Duration};

use mysql_async::{Conn, Error, prelude::Queryable};
use simba_backend::{Failure, FailureKind};
use simba_connect::{Counted, Deadline, Demand, Link, Purpose};

use super::{
    catalog,
    config::MysqlConfig,
    failure::before,
    login::{ResultSets, log_in, run, unsuitable},
    schema,
};
use crate::{
    inventory::{Inventory, Object, is_relevant, requirements::require},
    server::not_made,
};

pub(crate) const MOVE_AWAY: &str = "give Simba a database of its own";

pub(crate) const LIST_META: &str = "select name, value from simba_meta";

/// Changes nothing, and fails unless the user may create tables.
const MAY_CREATE: &str =
    "prepare simba_probe from 'create table simba_probe (a int)'; deallocate prepare simba_probe";

/// Selects the names of an inventory. A user sees only the objects on which it has a privilege.
pub(crate) fn list_objects() -> String {
    let list = |column: &str, view: &str, schema: &str| {
        format!(
            "select convert({column} using utf8mb4) as name from information_schema.{view} where {schema} = database()"
        )
    };
    let lists = [
        list("table_name", "tables", "table_schema"),
        list("routine_name", "routines", "routine_schema"),
        list("index_name", "statistics", "table_name = 'simba_lease' and table_schema"),
    ];
    format!("select name from ({}) objects where {}", lists.join(" union all "), is_relevant())
}

/// The objects that an incomplete base schema lacks.
pub(crate) fn missing(found: &Inventory) -> Vec<Object> {
    if !found.has_part_of(schema::BASE, schema::VERSION) {
        return Vec::new();
    }

    // The table's own statement creates the index.
    let sql = "create index simba_lease_session on simba_lease (session)";
    let index = Object { kind: "index", name: "simba_lease_session", sql };
    let mut missing = found.lacks(schema::BASE);
    if found.has("simba_lease") && !found.has(index.name) {
        missing.push(index);
    }
    missing
}

/// The statements that create these objects. Those that exist keep their grants, and stay usable meanwhile.
pub(crate) fn repair(found: &Inventory, missing: &[Object]) -> Vec<String> {
    // Only a user who may create tables sees all of them. Another one must delete nothing.
    let mut statements = vec![MAY_CREATE.to_owned()];

    statements.extend(found.forget_owners("name"));
    statements.extend(missing.iter().map(|object| object.sql.trim_end_matches([';', '$']).to_owned()));
    statements
}

/// Checks that the tables on one host are those of this version, and safe.
pub(crate) async fn find(
    link: &Link,
    host: &Arc<MysqlConfig>,
    conn: &mut Conn,
    create: bool,
    deadline: Deadline,
) -> Result<(), Failure> {
    let failed = |error: Error| before(host, &error);
    let (mut found, sees_procedures, facts) = version_and_facts(conn).await.map_err(failed)?;
    if found.as_ref().is_none_or(|found| *found == schema::VERSION.to_string()) {
        require(&catalog::flaws(&facts), &host.display_name())?;
    }

    // A user who may not create procedures may just not see them. Its first call will tell.
    if create && (found.is_none() || (!sees_procedures && conn.query_drop(MAY_CREATE).await.is_ok())) {
        let own = log_in(link, host, true, Demand::new(Purpose::Call, deadline.left())).await?;
        match create_tables(own.map(|(conn, _)| conn), deadline).await.map_err(failed) {
            Err(failure) if failure.kind == FailureKind::Denied && found.is_some() => {}
            created => created.map_err(not_made)?,
        }
        found = version(conn).await.map_err(failed)?.map(|(version, _)| version);
    }

    match found.as_deref() {
        Some(found) if found == schema::VERSION.to_string() => Ok(()),
        Some(other) => Err(unsuitable(
            host,
            &format!(
                "the tables have schema version {other}, but this version of Simba needs version {}; use a matching version of Simba, \
                 or another database",
                schema::VERSION
            ),
        )),
        None => Err(unsuitable(
            host,
            "Simba's tables are missing; run `simba schema apply`, or check the database in the URL",
        )),
    }
}

/// Selects the version of the tables, and whether this user sees all procedures. A usual copy of a database
/// lacks them. The server also hides those that the user may not execute, or on MySQL only through a role.
pub(crate) const VERSION: &str = "select value, (select count(*) from \
    information_schema.routines where routine_schema = database() and routine_name in ('simba_live', 'simba_reap', \
    'simba_open', 'simba_keep_alive', 'simba_take', 'simba_acquire', 'simba_acquire_one', \
    'simba_release', 'simba_release_one', 'simba_close', 'simba_claim', 'simba_finish', 'simba_force_release', \
    'simba_inspect')) = 14 from simba_meta where name = 'schema'";

const NO_SUCH_TABLE: u16 = 1146;

/// Takes one round trip, because on a slow link this and the connection's first call must fit one timeout.
async fn version_and_facts(conn: &mut Conn) -> Result<(Option<String>, bool, ResultSets), Error> {
    let facts = catalog::keys_and_engines();
    let mut results = match run(conn, format!("{VERSION}; {facts}")).await {
        Err(Error::Server(error)) if error.code == NO_SUCH_TABLE => {
            return Ok((None, false, run(conn, facts).await?));
        }
        results => results?.into_iter(),
    };

    let row = results.next().unwrap_or_default().pop();
    let sees_procedures = row.as_ref().is_some_and(|row| catalog::text(row, 1) == "1");
    Ok((row.map(|row| catalog::text(&row, 0)), sees_procedures, results.collect()))
}

/// The row of [`VERSION`], or `None` if there are no tables.
async fn version(conn: &mut Conn) -> Result<Option<(String, bool)>, Error> {
    match conn.query_first(VERSION).await {
        Err(Error::Server(error)) if error.code == NO_SUCH_TABLE => Ok(None),
        found => found,
    }
}

/// The limit for creating the tables, however long the caller waits. Each of 30 statements syncs the disk.
const CREATING: Duration = Duration::from_secs(300);

/// Creates the tables. MySQL cannot do this in a transaction. So each statement can be repeated, the last one
/// records the version, and a named lock orders several clients.
///
/// A slow disk may need longer than a call may take. If the call ended the creation, every call would start
/// it again and none would finish. So a separate task goes on after the call was given up, and the next call
/// finds the tables or waits for the lock.
async fn create_tables(mut conn: Counted<Conn>, deadline: Deadline) -> Result<(), Error> {
    let seconds = deadline.left().as_secs().clamp(1, 30);
    let lock = format!("select get_lock('simba_schema', {seconds})");
    let locked: Option<Option<i64>> = conn.query_first(lock).await?;
    if locked.flatten() != Some(1) {
        return Err(Error::Other("another client is creating the tables; retrying".into()));
    }
    let creating = async move {
        if version(&mut conn).await?.is_none_or(|(_, sees_procedures)| !sees_procedures) {
            complete(&mut conn).await?;
        }
        conn.query_drop("do release_lock('simba_schema')").await
    };
    let created = tokio::spawn(tokio::time::timeout(CREATING, creating)).await;
    let late = |_| Error::Other("cannot create the tables in time; retrying".into());
    created.map_err(|error| Error::Other(error.into()))?.map_err(late)?
}

async fn complete(conn: &mut Conn) -> Result<(), Error> {
    let names: Vec<String> = conn.query(list_objects()).await?;
    let mut found = Inventory { names: names.into_iter().collect(), ..Inventory::default() };
    if found.has("simba_meta") {
        found.meta = conn.query::<(String, String), _>(LIST_META).await?.into_iter().collect();
    }

    let missing = missing(&found);
    let mut statements = if missing.is_empty() { Vec::new() } else { repair(&found, &missing) };
    // Without a recorded version, the procedures that exist may be those of any.
    if missing.is_empty() || !found.meta.contains_key("schema") {
        statements.extend(schema::statements().into_iter().map(str::to_owned));
    }
    run(conn, statements.join(";\n")).await?;

    found.warn_after_creating(&missing, MOVE_AWAY);
    Ok(())
}
