//! Asks the server what this user may do, for `simba doctor` and `simba schema check`.

use simba_backend::{Failure, FailureKind, Finding};
use simba_connect::Deadline;

use super::{
    access::Access,
    connection::{ConnectionPool, run},
    privileges::{MAY_CREATE, probe_all},
};
use crate::server::{cause, lacks_privileges};

/// Finds a privilege that this user lacks.
pub(crate) async fn check(pool: &ConnectionPool, deadline: Deadline) -> Result<Option<Finding>, Failure> {
    match run(pool, probe_all(), Access::Server, deadline.left()).await {
        Err(failure) if failure.kind == FailureKind::Denied => Ok(Some(lacks_privileges(cause(&failure)))),
        result => result.map(|_| None),
    }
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
