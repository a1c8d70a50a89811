//! The privileges that nodes need: how a user gets them, and which ones it lacks. The procedures run with the
//! privileges of the calling user.

use simba_backend::{Failure, FailureKind, Finding};
use simba_connect::Deadline;

use super::{
    connection::{Access, ConnectionPool, run},
    schema,
};
use crate::{
    inventory::objects,
    server::{cause, lacks_privileges},
};

/// Changes nothing, and fails unless the user may create tables. The server checks the privileges of a
/// statement when it prepares it.
pub(crate) const MAY_CREATE: &str =
    "prepare simba_probe from 'create table simba_probe (a int)'; deallocate prepare simba_probe";

pub(crate) fn quoted(name: &str) -> String {
    format!("`{}`", name.replace('`', "``"))
}

/// The statements that give the user `simba` exactly the privileges that Simba needs. The URL is usually the
/// owner's, and an account with that name and the placeholder password must not be created.
pub(crate) fn grants() -> String {
    let mut grants = String::from(
        "-- Gives the user simba the privileges that Simba needs. Replace the password, then run this in the database of the tables.
-- For another user, replace that name. An existing user keeps its password. If its account is limited to a host, add that to
-- each name, as in simba@localhost.
create user if not exists simba identified by 'choose the password yourself';
grant select, insert on simba_meta to simba;
grant select, insert, update, delete on simba_session to simba;
grant select, insert, update, delete on simba_lease to simba;
grant select, insert, update on simba_fire to simba;
grant select, insert, update on simba_record to simba;
"
    );

    let procedures = objects(schema::sql()).filter(|object| object.kind == "procedure");
    grants.extend(procedures.map(|object| format!("grant execute on procedure {} to simba;\n", object.name)));
    grants
}

/// A call that runs nothing: each procedure has arguments, which the server counts after it has checked the
/// privilege.
pub(crate) fn probe(procedure: &str) -> String {
    format!("call {procedure}()")
}

/// Finds a privilege that the grants of the first releases lacked. The user's first call shows any other.
pub(crate) async fn check(pool: &ConnectionPool, deadline: Deadline) -> Result<Option<Finding>, Failure> {
    let tables = "prepare simba_probe from 'delete from simba_lease'; \
        prepare simba_probe from 'select 1 from simba_record'; \
        prepare simba_probe from 'insert into simba_record (version) values (1) on duplicate key update version = 1'; \
        deallocate prepare simba_probe";
    let procedures = ["simba_keyed_acquire", "simba_keyed_release", "simba_keyed_sweep", "simba_if_record"];

    for sql in procedures.map(probe).into_iter().chain([tables.to_owned()]) {
        match run(pool, sql, Access::Probe, deadline.left()).await {
            Err(failure) if failure.kind == FailureKind::Denied => {
                return Ok(Some(lacks_privileges(cause(&failure))));
            }
            result => result?,
        };
    }
    Ok(None)
}

/// Whether a session could create the tables and procedures.
pub(crate) async fn may_create(pool: &ConnectionPool, deadline: Deadline) -> bool {
    let ask =
        format!("{MAY_CREATE}; select if(@@global.read_only in ('0', 'OFF'), 'writable', ''); show grants");
    let results = run(pool, ask, Access::Server, deadline.left()).await.unwrap_or_default();
    let said: Vec<String> = results.iter().flatten().filter_map(|row| row.get(0)).collect();
    let says = |words: &str| said.iter().any(|line| line.contains(words));
    says("writable") && (says("ALL PRIVILEGES") || says("CREATE ROUTINE"))
}
