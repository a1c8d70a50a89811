//! Restores with the servers' own tools, and tables that have lost what safety needs.

use std::fs;

use simba_services::{Brand, MariaDb, MySql, Mysqld, Postgres, program};

use super::{Console, Server};
use crate::sandbox::{CliSandbox, LONG_LEASE, Running, like};

const APPLY: &[&str] = &["schema", "apply", "--yes"];
const CHECK: &[&str] = &["schema", "check"];
const KEYED: &[&str] = &["run", "account", "--key=ada", "--wait=80s", "--", "true"];
const REFUSAL: &str = "cannot rule out two owners";

/// Runs a script that must succeed. It finds `simba`, and the store of the console.
fn shell(console: &Console, script: &str) -> String {
    let simba = env!("CARGO_BIN_EXE_simba");
    let script = format!("simba() {{ '{simba}' \"$@\"; }}\n{script}");
    let mut shell = like(&console.sandbox.simba(&[]), "sh");
    shell.args(["-ec", &script]).env("SIMBA_URL", &console.url).env("SIMBA_CONNECT_TIMEOUT", "60s");

    let ran = Running::of(&mut shell).wait();
    assert_eq!(ran.code, Some(0), "{script}: {ran:?}");
    ran.out
}

/// Its command fails if another one holds the key.
fn contender(console: &Console) -> Running {
    let alone = "mkdir inside && echo $SIMBA_TOKEN >> tokens && sleep 0.1 && rmdir inside";
    console.spawn(&["run", "account", "--key=ada", "--wait=80s", "--connect-timeout=3s", "-c", alone])
}

fn until_refused(node: &Running) {
    crate::sandbox::until("the refusal", || node.err().contains(REFUSAL).then_some(()));
}

// Guarantee: A node that connects during a restore of PostgreSQL gets no lease, and works after it.
#[test]
fn on_postgres_nodes_wait_for_the_end_of_a_restore() {
    let server = Postgres::start();
    server.create_database("new");
    let old = Console::at(server.url("postgres"));
    let mut new = Console::at(server.url("new"));
    let backup = old.sandbox.path("backup").display().to_string();

    let dump = format!("{} -d $SIMBA_URL", program("pg_dump"));
    shell(
        &old,
        &format!(
            "simba schema apply --yes; simba tokens raise account --family --above 70; {dump} -Fc -f {backup}"
        ),
    );
    let restore = format!("{} --exit-on-error -d $SIMBA_URL {backup} --section", program("pg_restore"));
    let content = format!("{dump} | grep -v restrict");

    let mut nodes = Vec::new();
    let mut services = Vec::new();
    for section in ["pre-data", "data"] {
        shell(&new, &format!("{restore} {section}"));
        let before = shell(&new, &content);

        nodes.extend([(); 3].map(|()| contender(&new)));
        services.push(new.spawn(&[
            "lead",
            section,
            LONG_LEASE,
            "--renew=5s",
            "-c",
            "touch $SIMBA_LEASE; exec sleep 600",
        ]));
        for command in [APPLY, &["tokens", "raise", "job", "--above=9"], &["doctor"]] {
            new.expect(command, 69, REFUSAL);
        }
        services.iter().for_each(until_refused);
        assert!(shell(&new, &content) == before, "something was written after {section}");
    }

    shell(&new, &format!("{restore} post-data"));
    nodes.extend([(); 3].map(|()| contender(&new)));
    for ran in nodes.into_iter().map(Running::wait) {
        assert_eq!(ran.code, Some(0), "{ran:?}");
    }
    let tokens: Vec<u64> = new.sandbox.read("tokens").lines().map(|line| line.parse().unwrap()).collect();
    assert!(tokens.len() == 9 && tokens[0] > 70 && tokens.is_sorted_by(|a, b| a < b), "{tokens:?}");

    for (name, service) in ["pre-data", "data"].into_iter().zip(services) {
        new.sandbox.until_there(name);
        service.end();
    }
    new.expect(&["schema", "check", "--json"], 0, "\"findings\":[]");
}

/// Follows the manual. The backup knows the group and the job, but neither the lock nor the family.
fn the_procedure_works(console: &Console, back_up: &str, restore: &str) {
    let page = include_str!("../../../../../docs/stores/README.md");
    let (_, section) = page.split_once("## Restore a backup").expect("the procedure");
    let steps: Vec<&str> = section.lines().filter_map(|line| line.trim().strip_prefix("$ ")).collect();

    let jobs = "[jobs.nightly]\nevery = '1s'\ncommand = 'echo $SIMBA_SCHEDULED_AT >> runs'";
    fs::write(console.sandbox.path("jobs.toml"), jobs).unwrap();
    let run_job = || {
        fs::write(console.sandbox.path("runs"), "").unwrap();
        console
            .spawn(&["cron", "jobs.toml"])
            .until("a run", || !console.sandbox.read("runs").is_empty())
            .end();
        console.sandbox.read("runs").lines().next().unwrap().to_owned()
    };
    let tokens = "for lock in import 'account --key=ada' billing.0 billing.1; do \
                  simba run $lock --wait=80s -c 'echo $SIMBA_TOKEN'; done";

    shell(console, "simba schema apply --yes; simba resize billing --partitions 2");
    run_job();
    shell(console, &format!("{back_up}; {tokens}"));
    let forgotten = run_job();
    shell(console, restore);

    // There is no terminal to answer the question.
    for _twice in 0..2 {
        shell(console, &steps.join("\n").replace("2025-12-24T03:00:00Z", &format!("{forgotten} --yes")));
    }
    assert!(shell(console, "simba history nightly --json").contains("ran before the restore"));

    let tokens = shell(console, tokens);
    assert_eq!(tokens.lines().filter(|token| token.parse::<u64>().unwrap() > 4711).count(), 4, "{tokens}");
    assert!(run_job() > forgotten);
    for ran in [(); 3].map(|()| contender(console)).map(Running::wait) {
        assert_eq!(ran.code, Some(0), "{ran:?}");
    }
}

#[test]
fn on_postgres_the_procedure_works() {
    let server = Postgres::start();
    let back_up = format!("{} -Fc -f backup $SIMBA_URL", program("pg_dump"));
    let restore = format!("{} --clean --exit-on-error -d $SIMBA_URL backup", program("pg_restore"));
    the_procedure_works(&Console::at(server.url("postgres")), &back_up, &restore);
}

/// This dump lacks the procedures, as it does by default.
#[test]
fn on_mariadb_the_procedure_works() {
    let server = <MariaDb as Server>::start();
    let login = format!("--no-defaults -h127.0.0.1 -P{} -uroot", server.port());
    let client = format!("{} {login}", program("mariadb"));

    let back_up = format!("{} {login} --single-transaction leases1 > backup", program("mariadb-dump"));
    let restore =
        format!("{client} -e 'drop database leases1; create database leases1'; {client} leases1 < backup");
    the_procedure_works(&Console::new(&server, 1), &back_up, &restore);
}

#[test]
fn thorough_in_a_file_the_procedure_works() {
    let back_up = format!("{} simba.db '.backup backup'", program("sqlite3"));
    let restore = "rm -f simba.db-wal simba.db-shm; cp backup simba.db";
    the_procedure_works(&Console::at("sqlite:simba.db".to_owned()), &back_up, restore);
}

#[derive(Clone, Copy, PartialEq)]
enum Verdict {
    Accepted,
    Warned,
    Refused,
}

use Verdict::{Accepted, Refused, Warned};

/// Makes each change, and then runs the statements that Simba prints.
fn the_printed_statements_fix(console: &mut Console, sql: impl Fn(&str), changes: &[(String, Verdict)]) {
    console.expect(KEYED, 0, "");

    for (change, verdict) in changes {
        sql(change);
        let is_refused = *verdict == Refused;
        let raised = console.run(&["tokens", "raise", "job", "--above=9"]);
        assert_eq!(
            (raised.code == Some(0), raised.err.contains(REFUSAL)),
            (!is_refused, is_refused),
            "{change}: {raised:?}"
        );

        let checked = console.run(&["schema", "check", "--json"]);
        let doctor = console.run(&["doctor"]);
        assert_eq!(checked.code, Some(is_refused.into()), "{change}: {checked:?}");
        assert_eq!(doctor.code == Some(69), is_refused, "{change}: {doctor:?}");

        let findings = checked.json()["findings"].as_array().unwrap().clone();
        assert_eq!(findings.is_empty(), *verdict == Accepted, "{change}: {findings:?}");
        for finding in findings {
            let (_, statement) = finding["advice"].as_str().unwrap().split_once("run: ").unwrap();
            let is_printed = |line| doctor.out.contains(line) && checked.err.contains(line);
            assert!(statement.lines().all(is_printed), "{statement}: {doctor:?} {checked:?}");
            sql(statement);
        }

        console.expect(&["schema", "check", "--json"], 0, "\"findings\":[]");
        console.expect(KEYED, 0, "");
    }
}

fn duplicates_are_named(console: &mut Console, sql: impl Fn(&str), drop_key: &str) {
    sql(&format!(
        "{drop_key}; insert into simba_fire values ('twice', 1, 1, true), ('twice', 2, 2, true), ('once', 1, 1, true)"
    ));
    console.expect(CHECK, 1, "[\"twice\"]");
    console.expect(&["doctor"], 69, "[\"twice\"]");
}

const TABLES: [&str; 5] = ["simba_lease", "simba_session", "simba_fire", "simba_record", "simba_meta"];

#[test]
fn on_postgres_unsafe_tables_are_reported_to_a_user_with_few_privileges() {
    let server = Postgres::start();
    let sql = |sql: &str| assert_eq!(server.sql("postgres", sql), "");
    let mut user = Console::at(format!("postgres://simba@127.0.0.1:{}/postgres?schema=own", server.port()));
    for what in ["print", "grants"] {
        sql(&user.run(&["schema", what]).out);
    }

    let drop_key = |table: &str| format!("alter table own.{table} drop constraint {table}_pkey");
    let replace_key = |index: &str| format!("{}; create {index}", drop_key("simba_lease"));
    let mut changes = TABLES.map(|table| (drop_key(table), Refused)).to_vec();
    changes.extend([
        (replace_key("index on own.simba_lease (name)"), Refused),
        (replace_key("unique index on own.simba_lease (name, token)"), Refused),
        (replace_key("unique index on own.simba_lease (name) where token < 0"), Refused),
        (replace_key("unique index on own.simba_lease (name, abs(token))"), Refused),
        (replace_key("unique index on own.simba_lease (name) include (token)"), Accepted),
        (drop_key("simba_record") + ", add primary key (kind, name, version)", Refused),
        (drop_key("simba_queue"), Accepted),
        ("alter table own.simba_lease set unlogged".to_owned(), Warned),
        ("alter table own.simba_lease alter name type text collate \"default\"".to_owned(), Warned),
    ]);
    the_printed_statements_fix(&mut user, sql, &changes);

    sql("revoke select on pg_index from public");
    user.expect(KEYED, 0, "");
    user.expect(CHECK, 0, "cannot check the keys");
    sql("grant select on pg_index to public");

    duplicates_are_named(
        &mut user,
        |text| sql(&format!("set search_path = own; {text}")),
        &drop_key("simba_fire"),
    );
}

fn unsafe_tables_are_reported<B: Brand>(server: &Mysqld<B>) {
    let sql = |sql: &str| assert_eq!(server.sql("leases1", sql), "");
    let mut owner = Console::new(server, 1);
    shell(&owner, "simba schema apply --yes");
    sql("create user few identified by 'few'");
    sql(&owner.run(&["schema", "grants"]).out.replace("to simba;", "to few;"));
    let mut user = Console::at(<Mysqld<B> as Server>::url(server.port(), 1, "few:few"));

    let drop_key = |table: &str| format!("alter table {table} drop primary key");
    let convert =
        |table| format!("alter table {table} convert to character set utf8mb4 collate utf8mb4_unicode_ci");
    let mut changes = TABLES.map(|table| (drop_key(table), Refused)).to_vec();
    changes.extend([
        ("alter table simba_lease engine = MyISAM".to_owned(), Refused),
        ("alter table simba_meta engine = MyISAM".to_owned(), Accepted),
        (TABLES.map(convert).join(";"), Warned),
        (drop_key("simba_record") + ", add unique (name, kind)", Accepted),
        (drop_key("simba_lease") + ", add primary key (name, token)", Refused),
    ]);
    the_printed_statements_fix(&mut user, sql, &changes);
    duplicates_are_named(&mut user, sql, &drop_key("simba_fire"));
}

#[test]
fn on_mariadb_unsafe_tables_are_reported() {
    unsafe_tables_are_reported(&<MariaDb as Server>::start());
}

#[test]
fn on_mysql_unsafe_tables_are_reported() {
    unsafe_tables_are_reported(&<MySql as Server>::start());
}

#[test]
fn in_a_file_unsafe_tables_are_reported() {
    let sandbox = CliSandbox::new();
    let file = sandbox.path("app.db");
    let sql =
        |sql: &str| simba::sqlite::rusqlite::Connection::open(&file).unwrap().execute_batch(sql).unwrap();
    let mut console = Console::at(format!("sqlite:{}", file.display()));

    let drop_key = |table: &str| {
        format!(
            "create table copy as select * from {table}; drop table {table}; \
             create table {table} as select * from copy; drop table copy"
        )
    };
    let changes = [
        (drop_key("simba_fire"), Refused),
        (drop_key("simba_meta"), Refused),
        (drop_key("simba_record"), Refused),
        (drop_key("simba_record") + "; create unique index own on simba_record (name, kind)", Accepted),
        ("create unique index folded on simba_lease (name collate nocase)".to_owned(), Warned),
    ];
    the_printed_statements_fix(&mut console, sql, &changes);
    duplicates_are_named(&mut console, sql, &drop_key("simba_fire"));
}
