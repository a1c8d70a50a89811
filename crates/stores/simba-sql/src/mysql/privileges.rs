//! The privileges that nodes need: how a user gets them, and which ones it lacks. The procedures run with the
//! privileges of the calling user.

use mysql_async::Conn;
use simba_backend::{Failure, FailureKind, Finding};

use super::{
    config::MysqlConfig,
    failure::{before, is_ordinary},
    login, schema,
};
use crate::{
    inventory::{Object, objects},
    server::{cause, lacks_privileges},
};

/// Changes nothing, and fails unless the user may create tables. The server checks the privileges of a
/// statement when it prepares it.
pub(crate) const MAY_CREATE: &str =
    "prepare simba_probe from 'create table simba_probe (a int)'; deallocate prepare simba_probe";

/// The error of a [`probe`] that the user may call.
pub(crate) const WRONG_ARGUMENTS: u16 = 1318;

/// Each table, one of its columns, and what a session needs on it.
const TABLES: [(&str, &str, &str); 5] = [
    ("simba_meta", "value", "select, insert"),
    ("simba_session", "version", "select, insert, update, delete"),
    ("simba_lease", "token", "select, insert, update, delete"),
    ("simba_fire", "token", "select, insert, update"),
    ("simba_record", "version", "select, insert, update"),
];

fn procedures() -> impl Iterator<Item = Object> {
    objects(schema::sql()).filter(|object| object.kind == "procedure")
}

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
"
    );

    grants.extend(TABLES.map(|(table, _, what)| format!("grant {what} on {table} to simba;\n")));
    grants
        .extend(procedures().map(|object| format!("grant execute on procedure {} to simba;\n", object.name)));
    grants
}

/// A call that runs nothing: each procedure has arguments, which the server counts after it has checked the
/// privilege.
pub(crate) fn probe(procedure: &str) -> String {
    format!("call {procedure}()")
}

/// Changes nothing, waits for no backup, and fails at the first privilege of [`grants`] that the user lacks.
pub(crate) fn probe_all() -> String {
    let on_table = |(table, column, what): (&'static str, &'static str, &'static str)| {
        what.split(", ").map(move |privilege| match privilege {
            "select" => format!("select * from {table}"),
            "insert" => format!("insert into {table} ({column}) values (1)"),
            "update" => format!("update {table} set {column} = 1"),
            _ => format!("delete from {table}"),
        })
    };
    let on_procedure = |procedure: Object| {
        let commas = procedure.sql.split("sql security").next().unwrap_or_default().matches(',').count();
        format!("call {}({}@a)", procedure.name, "@a, ".repeat(commas))
    };
    let statements = TABLES.into_iter().flat_map(on_table).chain(procedures().map(on_procedure));
    let prepared: String =
        statements.map(|statement| format!("prepare simba_probe from '{statement}'; ")).collect();

    // MariaDB checks a call only when it runs. It alone runs these comments.
    let calls: String = procedures().map(|procedure| probe(procedure.name) + "; ").collect();
    format!(
        "{prepared} deallocate prepare simba_probe; \
         /*M! begin not atomic declare continue handler for {WRONG_ARGUMENTS} begin end; {calls} */ do 0 /*M! ; end */"
    )
}

/// A user who lacks a privilege gets no session, or it would fail only at a later run. A server that cannot
/// prepare statements shows nothing.
pub(crate) async fn require(host: &MysqlConfig, conn: &mut Conn) -> Result<(), Failure> {
    let Err(error) = login::run(conn, probe_all()).await else { return Ok(()) };
    let failure = before(host, &error);

    if failure.kind == FailureKind::Denied {
        let Finding { text, advice, .. } = lacks_privileges(cause(&failure));
        return Err(Failure { message: format!("{text}; {advice}"), ..failure });
    }
    if is_ordinary(&error) { Ok(()) } else { Err(failure) }
}
