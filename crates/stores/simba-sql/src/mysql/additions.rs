//! The optional parts of the schema, and how they are installed.

use std::time::Duration;

use simba_backend::{Effect, Failure, FailureKind};
use simba_connect::{Deadline, Stays};

use super::{
    connection::{Access, ConnectionPool, MysqlConnector, run},
    schema,
};
use crate::{
    additions::{Addition, Installer},
    blockers::Dialect,
    inventory::{Object, objects},
};

/// All that `simba schema apply` installs. `schema.rs` lists their statements and grants too.
pub(crate) const ALL: &[&Addition] = &[&KEYED, &RECORDS];

pub(crate) const KEYED: Addition = Addition {
    feature: "keyed locks",
    key: "keyed_locks",
    // A user sees only the procedures that it may execute, and a usual copy of a database has none.
    find: "select value from simba_meta where name = 'keyed_locks' and (select count(*) from information_schema.routines \
           where routine_schema = database() \
           and routine_name in ('simba_keyed_acquire', 'simba_keyed_release', 'simba_keyed_sweep')) = 3",
    // The server checks the privileges of a statement when it prepares it, and those of a call before it
    // counts the arguments.
    probes: &[
        "prepare simba_probe from 'delete from simba_lease'; deallocate prepare simba_probe",
        "call simba_keyed_acquire()",
        "call simba_keyed_release()",
        "call simba_keyed_sweep()",
    ],
    sql: include_str!("keyed.sql"),
};

/// A user sees only the tables on which it has a privilege.
pub(crate) const RECORDS: Addition = Addition {
    feature: "run history and pauses",
    key: "records",
    find: "select value from simba_meta where name = 'records' \
           and exists (select 1 from information_schema.columns where table_schema = database() and table_name = 'simba_record' \
               and privileges like '%select%') \
           and exists (select 1 from information_schema.routines where routine_schema = database() and routine_name = 'simba_if_record')",
    probes: &[
        "prepare simba_probe from 'insert into simba_record (version) values (1) on duplicate key update version = 1'; \
         deallocate prepare simba_probe",
        "call simba_if_record()",
    ],
    sql: include_str!("records.sql"),
};

impl Installer for MysqlConnector {
    async fn install(pool: &ConnectionPool, addition: &Addition, limit: Duration) -> Result<(), Failure> {
        let deadline = Deadline::after(limit);
        let own = lock_schema(pool, limit).await?;

        if Self::query(&own, addition.find.to_owned(), deadline.left()).await?.is_empty() {
            run(&own, schema::statements_of(addition.sql).join(";\n"), Access::Write, deadline.left())
                .await?;
        }
        Ok(())
    }

    async fn is_hidden(
        pool: &ConnectionPool,
        addition: &Addition,
        deadline: Deadline,
    ) -> Result<bool, Failure> {
        let version = format!("select value from simba_meta where name = '{}'", addition.key);
        let mut is_there = !Self::query(pool, version, deadline.left()).await?.is_empty();
        for object in Vec::from_iter(objects(addition.sql)) {
            is_there = is_there && is_usable(pool, object, deadline).await?;
        }
        Ok(is_there)
    }

    async fn may_install(pool: &ConnectionPool, deadline: Deadline) -> bool {
        may_create(pool, deadline).await
    }
}

/// Whether this user can read a table or call a procedure. MySQL's catalog ignores a role's privileges on
/// single procedures.
pub(super) async fn is_usable(
    pool: &ConnectionPool,
    object: Object,
    deadline: Deadline,
) -> Result<bool, Failure> {
    // No procedure runs: each has arguments, which the server counts after it has checked the privilege.
    let probe = match object.kind {
        "procedure" => format!("call {}()", object.name),
        _ => format!("select 1 from {} limit 0", object.name),
    };

    match run(pool, probe, Access::Probe, deadline.left()).await {
        Err(failure) if matches!(failure.kind, FailureKind::Denied | FailureKind::Unsuitable) => Ok(false),
        result => result.map(|_| true),
    }
}

/// Whether a session could create the tables and procedures. Preparing a statement checks its privileges, and
/// changes nothing.
pub(super) async fn may_create(pool: &ConnectionPool, deadline: Deadline) -> bool {
    let ask = "prepare simba_probe from 'create table simba_probe (a int)'; deallocate prepare simba_probe; \
               select if(@@global.read_only in ('0', 'OFF'), 'writable', ''); show grants";
    let results = run(pool, ask.to_owned(), Access::Server, deadline.left()).await.unwrap_or_default();
    let said: Vec<String> = results.iter().flatten().filter_map(|row| row.get(0)).collect();
    let says = |words: &str| said.iter().any(|line| line.contains(words));
    says("writable") && (says("ALL PRIVILEGES") || says("CREATE ROUTINE"))
}

/// Returns a connection of its own, whose end releases the lock that orders changes of the schema.
pub(super) async fn lock_schema(pool: &ConnectionPool, limit: Duration) -> Result<ConnectionPool, Failure> {
    let own = ConnectionPool::new(pool.connector(), Stays::Briefly);
    let lock =
        format!("select 'yes' from dual where get_lock('simba_schema', {})", limit.as_secs().clamp(1, 30));
    if MysqlConnector::query(&own, lock, limit).await?.is_empty() {
        let text = format!(
            "{}: another client is changing the schema; retrying",
            pool.connector().config.display_name()
        );
        return Err(Failure::new(FailureKind::Busy, Effect::None, text));
    }
    Ok(own)
}
