//! Users of MariaDB and MySQL from whom the server hides Simba's procedures.

use simba_services::{Brand, MariaDb, MySql, Mysqld};

use super::{Console, Server};
use crate::sandbox::{LONG_LEASE, until};

fn everything_works(user: &mut Console, job: &str) {
    user.expect(&["run", "import", "--", "true"], 0, "");
    user.expect(&["run", "account", "--key=ada", "--", "true"], 0, "");
    user.expect(&["schema", "check", "--json"], 0, "\"findings\":[]");
    user.expect(&["doctor"], 0, "");

    let leader = user.spawn(&["every", job, "--every=1s", LONG_LEASE, "--", "true"]);
    until("a run in the history", || user.run(&["history", job]).out.contains("succeeded").then_some(()));
    user.expect(&["pause", job], 0, "");
    leader.end();
}

fn a_role_is_enough<B: Brand>(server: &Mysqld<B>, set_default_role: &str) {
    let sql = |sql: &str| assert_eq!(server.sql("leases1", sql), "");
    let mut owner = Console::new(server, 1);
    owner.expect(&["schema", "apply", "--yes", "--connect-timeout=60s"], 0, "");
    let grants = owner.run(&["schema", "grants"]).out.replace("to simba;", "to nodes;");
    sql(&format!("create role nodes; create user few identified by 'few'; grant nodes to few; {grants}"));
    sql(set_default_role);

    let mut user = Console::at(<Mysqld<B> as Server>::url(server.port(), 1, "few:few"));
    everything_works(&mut user, "first");

    // Like a dump, this drops and creates each procedure, which deletes the grants on it.
    sql(&owner.run(&["schema", "print"]).out);
    sql("flush privileges");
    let id = server.sql("leases1", "select value from simba_meta where name = 'store'");
    for (command, code) in [
        (&["run", "import", "--", "true"][..], 77),
        (&["status"], 77),
        (&["schema", "check"], 1),
        (&["doctor"], 69),
    ] {
        user.expect(&[&["--store-id", id.trim()], command].concat(), code, "simba schema grants");
    }

    // The user of an application may create tables, and its server may have unusual defaults.
    sql(&grants);
    sql("grant create on leases1.* to few");
    sql(
        "set global init_connect = 'set names utf8 collate utf8_unicode_ci', global group_concat_max_len = 4",
    );
    everything_works(&mut user, "second");
}

#[test]
fn on_mariadb_a_role_is_enough_and_lost_grants_are_named() {
    a_role_is_enough(&<MariaDb as Server>::start(), "set default role nodes for few");
}

#[test]
fn on_mysql_a_role_is_enough_and_lost_grants_are_named() {
    a_role_is_enough(&<MySql as Server>::start(), "set default role nodes to few");
}
