//! The SQL that removes Simba puts a database back as it was before its first use.

use simba_services::{Brand, MariaDb, MySql, Mysqld, Postgres, program};

use super::pages::{blocks_of, read};
use crate::sandbox::{CliSandbox, LONG_LEASE, Running, like};

const PAGE: &str = "docs/installing.md";
pub(super) const SECTION: &str = "Uninstall";

/// Tables of the application, whose names resemble Simba's.
const TABLES: &str = "
    create table simba_notes (note text); insert into simba_notes values ('kept');
    create table simbad (id int primary key); create view notes as select * from simba_notes;";

fn removal(server: &str) -> String {
    let mut blocks = blocks_of(PAGE).into_iter().filter(|block| block.section == SECTION);
    blocks.find(|block| block.text.starts_with(&format!("-- {server}"))).expect(server).text
}

/// The statement in the page's prose that begins like this.
fn statement(start: &str) -> String {
    read(PAGE).split('`').find(|code| code.starts_with(start)).expect(start).to_owned()
}

/// Creates every table and routine, and uses them. Returns the grants for the user `simba`.
fn install(url: &str) -> String {
    let sandbox = CliSandbox::new();
    let simba = |arguments: &[&str]| {
        let ran = sandbox.run(&[&["--url", url, "--connect-timeout=60s", LONG_LEASE], arguments].concat());
        assert_eq!(ran.code, Some(0), "{arguments:?}: {ran:?}");
        ran.out
    };

    simba(&["schema", "apply", "--yes"]);
    simba(&["schema", "check"]);
    simba(&["run", "account", "--key=ada", "--", "true"]);
    simba(&["run", "migrate", "--once=first", "--", "true"]);
    simba(&["schema", "grants"])
}

#[test]
fn on_postgres_it_removes_all_of_simba_and_nothing_else() {
    let (sandbox, server) = (CliSandbox::new(), Postgres::start());
    let url = server.url("postgres");
    let sql = |sql: &str| server.sql("postgres", sql);
    let dump = || {
        let mut command = like(&sandbox.simba(&[]), program("pg_dumpall"));
        let ran = Running::of(command.args(["-d", &url])).wait();
        assert_eq!(ran.code, Some(0), "{ran:?}");
        // `\restrict` has a random key.
        ran.out.lines().filter(|line| !line.starts_with('\\')).collect::<Vec<_>>().join("\n")
    };

    sql(TABLES);
    sql("create function simba_fee() returns int language sql as 'select 1'; create sequence simba_numbers");
    install(&format!("{url}?schema=other"));
    let before = dump();

    sql(&install(&url));
    assert!(dump().contains("CREATE TABLE public.simba_key_count"));

    sql(&removal("PostgreSQL"));
    sql(&statement("revoke"));
    sql(&statement("drop user"));
    assert_eq!(dump(), before);
}

fn it_removes_all_of_simba_and_nothing_else<B: Brand>(server: &Mysqld<B>) {
    let sql = |sql: &str| server.sql("app", sql);
    let contents = || {
        sql("select table_schema, table_name from information_schema.tables order by 1, 2;
             select routine_schema, routine_name from information_schema.routines order by 1, 2;
             select trigger_schema, trigger_name from information_schema.triggers order by 1, 2;
             select event_schema, event_name from information_schema.events order by 1, 2;
             select db, user, table_name from mysql.tables_priv order by 1, 2, 3;
             select db, user, routine_name from mysql.procs_priv where db <> 'other' order by 1, 2, 3;
             select * from notes; select count(*) from other.simba_lease")
    };

    server.create_database("app");
    server.create_database("other");
    sql(TABLES);
    sql("create procedure simba_report() select 1");
    install(&server.url("other"));
    let before = contents();

    sql(&install(&server.url("app")));
    assert!(contents().contains("app\tsimba_keyed_sweep"));

    sql(&removal("MySQL"));
    sql(&statement("drop user"));
    assert_eq!(contents(), before);
}

#[test]
fn on_mariadb_it_removes_all_of_simba_and_nothing_else() {
    it_removes_all_of_simba_and_nothing_else(&MariaDb::start());
}

#[test]
fn on_mysql_it_removes_all_of_simba_and_nothing_else() {
    it_removes_all_of_simba_and_nothing_else(&MySql::start());
}
