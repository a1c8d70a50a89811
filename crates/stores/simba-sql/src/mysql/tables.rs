//! What a new connection checks, and when a node installs the schema.

use std::sync::Arc;

use mysql_async::{Conn, Error, prelude::Queryable};
use simba_backend::{Effect, Failure, FailureKind};
use simba_connect::{Deadline, Demand, Link, Purpose};

use super::{
    access::Access,
    catalog::{self, LIST_META, list_objects},
    config::MysqlConfig,
    failure::before,
    install::install,
    login::{ResultSets, log_in, run, unsuitable},
    privileges::{self, MAY_CREATE, WRONG_ARGUMENTS, probe},
    schema,
};
use crate::{
    inventory::{Inventory, Object, describe, requirements::require},
    server::{APPLY_AND_GRANT, needs_owner, not_made},
};

const NO_SUCH_TABLE: u16 = 1146;

/// Checks that the tables on one host are those of this version, and safe. A session also needs every table
/// and procedure, and installs them if it may.
pub(crate) async fn find(
    link: &Link,
    host: &Arc<MysqlConfig>,
    conn: &mut Conn,
    access: Access,
    deadline: Deadline,
) -> Result<(), Failure> {
    let failed = |error: Error| before(host, &error);
    let is_for_session = access >= Access::Session;
    let is_operator = access == Access::Repair;

    let (mut found, facts) = read(conn, is_for_session).await.map_err(|error| not_made(failed(error)))?;
    if let Some(other) = found.meta.get("schema").filter(|found| **found != schema::VERSION.to_string()) {
        let text = format!(
            "the tables have schema version {other}, but this version of Simba needs version {}; use a matching version of Simba, \
             or another database",
            schema::VERSION
        );
        return Err(unsuitable(host, &text));
    }
    require(&catalog::flaws(&facts), &host.display_name())?;

    let mut lacking = if is_for_session { lacking_objects(conn, &found).await } else { Vec::new() };
    let is_complete = found.meta.contains_key("schema") && lacking.is_empty();

    // A usual copy of a database lacks the procedures.
    let is_due = !found.meta.contains_key("schema")
        || lacking.iter().any(|object| object.kind == "procedure")
        || found.is_upgradable(schema::sql());
    if is_operator || is_for_session && host.create && is_due {
        let installed = async {
            conn.query_drop(MAY_CREATE).await.map_err(failed)?;
            let own = log_in(link, host, true, Demand::new(Purpose::Call, deadline.left())).await?;
            install(own.map(|(conn, _)| conn), is_operator, deadline).await.map_err(failed)
        }
        .await;

        match installed {
            Err(failure) if is_operator && found.meta.contains_key("schema") => {
                return Err(needs_owner(failure));
            }
            // A complete store also works without its upgrade.
            _ if is_complete => return privileges::require(host, conn).await,
            installed => installed.map_err(not_made)?,
        }
        found = read(conn, true).await.map_err(failed)?.0;
        lacking = lacking_objects(conn, &found).await;
    }

    if !found.meta.contains_key("schema") && catalog::has_dropped_tables(&found) {
        let text = "Simba's tables were dropped, as by a migration tool, but its procedures remain; stop all nodes, because \
                    their leases are lost, and then restore the tables or run `simba schema apply`";
        return Err(unsuitable(host, text));
    }
    if !found.meta.contains_key("schema") {
        let text = "Simba's tables are missing; run `simba schema apply`, or check the database in the URL";
        return Err(unsuitable(host, text));
    }
    if !lacking.is_empty() {
        let text = format!(
            "{}: Simba's schema is incomplete, or hidden from this user; {APPLY_AND_GRANT}; it lacks {}",
            host.display_name(),
            describe(&lacking).join(", ")
        );
        return Err(Failure::new(FailureKind::Unsuitable, Effect::None, text));
    }
    if is_for_session { privileges::require(host, conn).await } else { Ok(()) }
}

/// Takes one round trip, because on a slow link this and the connection's first call must fit one timeout.
async fn read(conn: &mut Conn, with_objects: bool) -> Result<(Inventory, ResultSets), Error> {
    let objects = if with_objects { list_objects(false) } else { "select '' limit 0".to_owned() };
    let catalogs = format!("{objects}; {}", catalog::keys_and_engines());

    let results = match run(conn, format!("{LIST_META}; {catalogs}")).await {
        Err(Error::Server(error)) if error.code == NO_SUCH_TABLE => {
            [vec![Vec::new()], run(conn, catalogs).await?].concat()
        }
        results => results?,
    };

    let mut results = results.into_iter();
    let [meta, objects] = [(); 2].map(|()| results.next().unwrap_or_default());
    Ok((catalog::inventory(&objects, &meta), results.collect()))
}

/// The tables and procedures that this user cannot use. MySQL's catalog ignores a role's privileges on single
/// procedures. To save round trips, the last hidden procedure stands for all, because it is also the last to
/// be created and granted.
async fn lacking_objects(conn: &mut Conn, found: &Inventory) -> Vec<Object> {
    let mut lacking = found.lacks(schema::sql());

    if let Some(last) = lacking.iter().rfind(|object| object.kind == "procedure")
        && matches!(conn.query_drop(probe(last.name)).await, Err(Error::Server(error)) if error.code == WRONG_ARGUMENTS)
    {
        lacking.retain(|object| object.kind != "procedure");
    }
    lacking
}
