//! Creates, upgrades and repairs the schema.
//!
//! These servers cannot do that in a transaction. So a named lock orders several clients, each creates only
//! what is still missing, and the last statement records the revision. What exists keeps its grants, and
//! stays usable meanwhile.

use std::time::Duration;

use mysql_async::{Conn, Error, Row, prelude::Queryable};
use simba_connect::{Counted, Deadline};

use super::{
    catalog::{self, LIST_META, list_objects},
    login::run,
    privileges::{MAY_CREATE, quoted},
    quitting::QuittingConn,
    schema,
};
use crate::inventory::{CHANGED_FOR_FLOORS, Inventory, Object, objects};

pub(crate) const MOVE_AWAY: &str = "give Simba a database of its own";

/// The limit for an installation, however long the caller waits. Each of its statements syncs the disk.
const INSTALLING: Duration = Duration::from_secs(300);

/// A slow disk may need longer than a call may take. If the call ended the installation, every call would
/// start it again. So a separate task goes on after the call was given up, and the next call finds the schema
/// or waits for the lock, which the end of the connection releases.
pub(crate) async fn install(
    mut conn: Counted<QuittingConn>,
    is_operator: bool,
    deadline: Deadline,
) -> Result<(), Error> {
    let seconds = deadline.left().as_secs().clamp(1, 30);
    let locked: Option<Option<i64>> =
        conn.query_first(format!("select get_lock('simba_schema', {seconds})")).await?;
    if locked.flatten() != Some(1) {
        return Err(Error::Other("another client is changing the schema; retrying".into()));
    }

    let installing = async move {
        complete(&mut conn, is_operator).await?;
        conn.query_drop("do release_lock('simba_schema')").await
    };
    let installed = tokio::spawn(tokio::time::timeout(INSTALLING, installing)).await;
    let late = |_| Error::Other("cannot create the tables in time; retrying".into());
    installed.map_err(|error| Error::Other(error.into()))?.map_err(late)?
}

async fn complete(conn: &mut Conn, is_operator: bool) -> Result<(), Error> {
    let objects: Vec<Row> = conn.query(list_objects(true)).await?;
    let has_meta = objects.iter().any(|row| catalog::text(row, 0) == "simba_meta");
    let meta: Vec<Row> = if has_meta { conn.query(LIST_META).await? } else { Vec::new() };
    let found = catalog::inventory(&objects, &meta);

    let missing = catalog::missing(&found);
    let is_new = !found.has_part_of(schema::sql(), schema::VERSION);
    let lacking = if is_new { found.lacks(schema::sql()) } else { missing.clone() };
    let has_nothing_to_do = lacking.is_empty() && !found.is_behind(schema::sql());
    if !is_operator && (has_nothing_to_do || catalog::has_dropped_tables(&found)) {
        return Ok(());
    }

    // Only a user who may create tables sees all of them. Another one must delete nothing.
    let mut statements = vec![MAY_CREATE.to_owned()];
    statements.extend(found.forget_owners("name"));
    statements.extend(lacking.iter().map(|object| statement(object).to_owned()));
    run(conn, statements.join(";\n")).await?;

    // The later procedures rely on the earlier ones.
    let mut is_current = true;
    for procedure in to_replace(&found) {
        is_current = is_current && replace(conn, &procedure, is_operator).await?;
    }
    if is_current {
        conn.query_drop(schema::RECORD_FLOORS).await?;
    }
    conn.query_drop(schema::RECORD_REVISION).await?;

    if !lacking.is_empty() {
        found.warn_after_creating(&missing, MOVE_AWAY);
    }
    Ok(())
}

/// The server may hide the texts of the procedures. Those of a store without floors are outdated all the
/// same.
fn to_replace(found: &Inventory) -> Vec<Object> {
    let outdated = found.outdated(schema::sql());
    let is_outdated = |name: &str| {
        let is_hidden = found.has(name) && !found.bodies.contains_key(name);
        outdated.iter().any(|object| object.name == name)
            || (is_hidden && !found.has_floors() && CHANGED_FOR_FLOORS.contains(&name))
    };
    objects(schema::sql()).filter(|object| is_outdated(object.name)).collect()
}

/// Only the `mysql` prompt knows delimiters, not the server.
fn statement(object: &Object) -> &'static str {
    object.sql.trim_end_matches([';', '$'])
}

/// Replaces a procedure, and keeps its grants. Returns whether it has.
///
/// MySQL can only drop it, which fails the calls of that moment and deletes the grants. So only an operator
/// does that, and only one who may read the grants and repeat them.
async fn replace(conn: &mut Conn, procedure: &Object, is_operator: bool) -> Result<bool, Error> {
    let create = statement(procedure);
    let is_mariadb = conn.query_first("select 0 /*M! + 1 */").await? == Some(1);
    if is_mariadb {
        return conn.query_drop(create.replacen("create", "create or replace", 1)).await.map(|()| true);
    }
    if !is_operator {
        return Ok(false);
    }

    let name = procedure.name;
    let list = format!(
        "select user, host, proc_priv from mysql.procs_priv where db = database() and routine_name = '{name}' and proc_priv <> ''"
    );
    let grant = |(user, host, privileges): (String, String, String)| {
        let privileges = privileges.replace("Grant", "grant option");
        format!("grant {privileges} on procedure {name} to {}@{};", quoted(&user), quoted(&host))
    };

    // Granting again changes nothing, and proves that it will work afterwards.
    let proved = async {
        let grants = conn.query_map(list, grant).await?.concat();
        run(conn, format!("{grants} do 0")).await.map(|_| grants)
    };
    match proved.await {
        Ok(grants) => {
            run(conn, format!("drop procedure {name}; {create}; {grants} do 0")).await.map(|_| true)
        }
        // `simba schema apply` reports what is left.
        Err(Error::Server(_)) => Ok(false),
        Err(error) => Err(error),
    }
}
