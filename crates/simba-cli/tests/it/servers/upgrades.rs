//! What an operator learns after an upgrade, and grants that are applied again.

use std::process::Command;

use simba_services::{Brand, Etcd, MariaDb, MySql, Mysqld, Postgres, Redis};

use super::{CANARY, Console, Server};

const RUN: &[&str] = &["run", "account", "--key", "ada", "--", "true"];

fn grants_for_app(console: &mut Console) -> String {
    console.run(&["schema", "grants"]).out.replace(" to simba;", " to simba_app;")
}

/// The user may not create tables, and follows the advice. `sql` runs statements as the administrator. Each
/// of the `faults` takes something from the user, which its own `schema check` then names.
fn the_advice_works(url: impl Fn(&str) -> String, sql: impl Fn(&str), faults: &[(&str, &str)]) {
    let [mut owner, mut user] = ["ada", "simba_app"].map(|who| Console::at(url(&format!("{who}:{CANARY}"))));
    let refused = user.run(RUN);
    assert_eq!(refused.code, Some(77), "{refused:?}");
    for advice in ["simba schema apply", "simba schema grants"] {
        assert_eq!(refused.err.matches(advice).count(), 1, "{refused:?}");
    }

    let grants = grants_for_app(&mut user);
    let mut repair = || {
        owner.expect(&["schema", "apply", "--yes", "--connect-timeout=60s"], 0, "");
        sql(&grants);
    };
    repair();

    for (fault, named) in faults {
        sql(fault);
        user.expect(&["schema", "check"], 1, named);
        user.expect(&["doctor"], 69, named);
        repair();
    }
    user.expect(&["schema", "check", "--json"], 0, "\"findings\":[]");
    user.expect(RUN, 0, "");
}

#[test]
fn on_postgres_missing_objects_and_privileges_are_named() {
    let server = <Postgres as Server>::start();
    server.make_room(1);
    let sql = |sql: &str| assert_eq!(server.sql("leases1", sql), "");
    let url = |who: &str| <Postgres as Server>::url(server.port(), 1, who);
    sql(&format!(
        "create role simba_app login password '{CANARY}'; revoke create on schema public from public"
    ));

    let faults = [
        ("drop table simba_record", "lacks table simba_record"),
        ("revoke usage on sequence simba_keyed_token from simba_app", "usage on simba_keyed_token"),
        (
            "revoke execute on function simba_keyed_delete from public, simba_app",
            "execute on simba_keyed_delete",
        ),
        ("revoke update on simba_record from simba_app", "update on simba_record"),
        ("revoke delete on simba_queue from simba_app", "delete on simba_queue"),
    ];
    the_advice_works(url, sql, &faults);

    // A named lock needs neither, so the node would fail only later.
    let mut user = Console::at(url(&format!("simba_app:{CANARY}")));
    let grants = grants_for_app(&mut user);
    for privilege in ["select on simba_key_count", "execute on function simba_key_delete"] {
        sql(&format!("revoke {privilege} from public, simba_app"));
        user.expect(&["run", "job", "--", "true"], 77, "simba schema grants");
        sql(&grants);
    }

    // The owner of the tables need not be able to create roles.
    sql(&format!("set client_min_messages = error; set role simba_app; {grants}"));
    user.expect(RUN, 0, "");
}

#[test]
fn on_postgres_the_owners_url_gives_the_grants_for_simba() {
    let server = Postgres::start();
    let url = server.url("postgres") + "?schema=own";
    let mut owner = Console::at(url.clone());
    owner.expect(&["schema", "apply", "--yes"], 0, "");

    assert_eq!(server.sql("postgres", &owner.run(&["schema", "grants"]).out), "");
    Console::at(url.replace("postgres@", "simba@")).expect(RUN, 0, "");
}

/// Otherwise they could create an account with the owner's name and the placeholder password.
#[test]
fn on_mysql_the_grants_do_not_name_the_owner() {
    let sandbox = crate::sandbox::CliSandbox::new();
    let grants = sandbox.run(&["schema", "grants", "--url", "mysql://ada@db.example/app"]).out;
    assert!(grants.contains("create user if not exists simba ") && !grants.contains("ada"), "{grants}");
}

fn on_a_mysqld<B: Brand>(server: &Mysqld<B>) {
    server.make_room(1);
    let sql = |sql: &str| assert_eq!(server.sql("leases1", sql), "");
    sql(&format!("create user simba_app identified by '{CANARY}'; grant select on leases1.* to simba_app"));

    let faults = [
        ("drop table simba_record", "lacks table simba_record"),
        ("revoke delete on simba_lease from simba_app", "DELETE command denied"),
        ("revoke update on simba_record from simba_app", "UPDATE command denied"),
        ("revoke execute on procedure simba_if_record from simba_app", "simba_if_record"),
        // Now the user sees the procedures that it may not execute.
        (
            "grant select on *.* to simba_app; revoke execute on procedure simba_keyed_sweep from simba_app",
            "simba_keyed_sweep",
        ),
    ];
    the_advice_works(|who| <Mysqld<B> as Server>::url(server.port(), 1, who), sql, &faults);
}

#[test]
fn on_mariadb_missing_objects_and_privileges_are_named() {
    on_a_mysqld(&<MariaDb as Server>::start());
}

#[test]
fn thorough_on_mysql_missing_objects_and_privileges_are_named() {
    on_a_mysqld(&<MySql as Server>::start());
}

/// Any user who can open a file can upgrade it.
#[test]
fn any_command_upgrades_an_older_sqlite_file() {
    let sandbox = crate::sandbox::CliSandbox::new();
    let file = sandbox.path("old.db");
    let mut console = Console::at(format!("sqlite:{}", file.display()));
    console.expect(&["schema", "apply", "--yes"], 0, "created");
    let db = simba::sqlite::rusqlite::Connection::open(&file).expect("the file");
    let older =
        "drop table simba_record; drop table simba_queue; delete from simba_meta where key = 'revision'";
    db.execute_batch(older).expect("older tables");

    let listed = console.run(&["jobs"]);
    assert!(listed.code == Some(0) && !listed.err.contains("missing"), "{listed:?}");
    console.expect(&["schema", "check"], 0, "present");
}

#[test]
fn on_redis_unedited_grants_keep_the_password_and_add_none() {
    let server = Redis::start();
    let mut user = Console::at(<Redis as Server>::url(server.port(), 0, &format!("simba:{CANARY}")));
    let grants = user.run(&["schema", "grants"]).out;
    let command = grants.lines().find(|line| !line.starts_with('#')).expect("a command");
    let users = [command.replace("PASSWORD", CANARY), command.to_owned()].map(|command| {
        assert_eq!(server.cli(&command.split(' ').collect::<Vec<_>>()), "OK");
        server.cli(&["acl", "getuser", "simba"])
    });
    assert_eq!(users[0], users[1]);
    user.expect(&["run", "job", "--", "true"], 0, "");
    let mut guess = Console::at(<Redis as Server>::url(server.port(), 0, "simba:PASSWORD"));
    guess.expect(&["run", "job", "--", "true"], 77, "");
}

#[test]
fn on_etcd_the_grants_run_twice_and_keep_the_password() {
    let server = Etcd::start();
    let mut user = Console::at(<Etcd as Server>::url(server.port(), 1, &format!("simba:{CANARY}")));
    let grants = user.run(&["schema", "grants"]).out;
    for password in [CANARY, "another"] {
        let script = grants.replace("user add simba", &format!("user add simba:{password}"));
        let mut shell = Command::new("sh");
        shell.args(["-ec", &script]).env("ETCDCTL_API", "3").env("ETCDCTL_COMMAND_TIMEOUT", "60s");
        let ran = shell.env("ETCDCTL_ENDPOINTS", format!("127.0.0.1:{}", server.port())).output();
        assert!(ran.as_ref().is_ok_and(|ran| ran.status.success()), "{ran:?}");
    }
    server.ask_for_passwords("ada", "other");
    user.expect(&["run", "job", "--", "true"], 0, "");
}
