//! Every command honours `store_id` on every store, at its start and while it runs.

use std::process::Command;

use simba_services::{Etcd, MariaDb, Postgres, Redis, TICK, ZooKeeper};

use crate::sandbox::{CliSandbox, LONG_LEASE, OFTEN, Ran, Running, until};

/// The commands that open no session.
const COMMANDS: [&str; 18] = [
    "schema apply --yes",
    "schema check",
    "doctor",
    "status",
    "who job",
    "nodes",
    "groups",
    "jobs",
    "wait job --free",
    "watch",
    "top",
    "serve --listen 127.0.0.1:0",
    "force-release job --token 1 --yes",
    "evict 00000000000000000000000000000001 --yes",
    "tokens raise job --above 5",
    "tokens forget job --unused-for 48h --yes",
    "trigger job",
    "step-down job",
];

fn command(sandbox: &CliSandbox, url: &str, line: &str) -> Command {
    let mut command = sandbox.simba(&line.split(' ').collect::<Vec<_>>());
    command.env("SIMBA_URL", url).env("SIMBA_CONNECT_TIMEOUT", "1m");
    command
}

fn id_at(sandbox: &CliSandbox, url: &str) -> Option<String> {
    let status = Running::of(&mut command(sandbox, url, "status --json")).wait();
    (status.code == Some(0)).then(|| status.json()["store_id"].as_str().map(str::to_owned)).flatten()
}

fn assert_refused(line: &str, ran: &Ran) {
    let names_it = [&ran.err, &ran.out].iter().any(|text| text.contains("store_id is "));
    assert!(ran.code == Some(69) && names_it, "{line}: {ran:?}");
}

/// `urls` are three empty stores, and `empty` deletes at least the identity of the first one. It keeps the
/// file and the tables: if those vanish between two reads of one check, a command exits with 69 for that
/// reason, and names no identity.
fn honours_store_id(sandbox: &CliSandbox, urls: &[String; 3], empty: impl FnOnce()) {
    let [right, other, unused] = urls;
    for url in [right, other] {
        let created = Running::of(&mut command(sandbox, url, "schema apply --yes")).wait();
        assert_eq!(created.code, Some(0), "{created:?}");
    }
    let id = id_at(sandbox, right).expect("an identity");
    let pinned = |url: &str, line: &str| Running::of(command(sandbox, url, line).env("SIMBA_STORE_ID", &id));
    for line in ["schema apply --yes", "schema check", "status"] {
        let accepted = pinned(right, line).wait();
        assert_eq!(accepted.code, Some(0), "{line}: {accepted:?}");
    }
    for line in COMMANDS {
        [pinned(other, line), pinned(unused, line)]
            .map(Running::wait)
            .iter()
            .for_each(|ran| assert_refused(line, ran));
    }
    assert_refused("resize", &pinned(other, "resize group --partitions 2").wait());
    assert_eq!(id_at(sandbox, unused), None, "no store was created");

    let leader = pinned(right, &format!("lead job {LONG_LEASE} -- sleep 600"));
    leader.until_it_says("leading");
    let wait = pinned(right, "wait job --free");
    let watch = pinned(right, "watch job");
    until("the first listing", || watch.out().contains("job: held by").then_some(()));
    empty();
    assert_refused("wait", &wait.wait());
    assert_refused("watch", &watch.wait());
}

const NAMES: [&str; 3] = ["first", "second", "third"];

#[test]
fn on_sqlite() {
    let sandbox = CliSandbox::new();
    let urls = NAMES.map(|name| format!("sqlite:{}", sandbox.path(name).display()));
    let empty = || {
        let file = simba::sqlite::rusqlite::Connection::open(sandbox.path("first")).unwrap();
        file.busy_timeout(std::time::Duration::from_secs(60)).unwrap();
        file.execute_batch("delete from simba_meta where key = 'store'").unwrap();
    };
    honours_store_id(&sandbox, &urls, empty);
}

#[test]
fn on_redis() {
    let server = Redis::start();
    let urls = [0, 1, 2].map(|db| format!("{}&db={db}", server.url()));
    honours_store_id(&CliSandbox::new(), &urls, || drop(server.cli(&["flushall"])));
}

#[test]
fn on_etcd() {
    let server = Etcd::start();
    let urls = NAMES.map(|name| format!("etcd://127.0.0.1:{}/{name}", server.port()));
    honours_store_id(&CliSandbox::new(), &urls, || drop(server.ctl(&["del", "--prefix", "simba/"])));
}

#[test]
fn on_zookeeper() {
    let server = ZooKeeper::start_with("maxSessionTimeout=600000");
    let urls = NAMES.map(|name| format!("zk://127.0.0.1:{}/{name}?tick={TICK}", server.port()));
    // One node: while `deleteall` runs, the store has lost leases and still has its identity.
    honours_store_id(&CliSandbox::new(), &urls, || server.cli(&["delete /first/store"]));
}

#[test]
fn on_postgres() {
    let server = Postgres::start();
    NAMES.iter().for_each(|name| server.create_database(name));
    let empty =
        || drop(server.sql("first", "truncate simba_lease; delete from simba_meta where key = 'store'"));
    honours_store_id(&CliSandbox::new(), &NAMES.map(|name| server.url(name)), empty);
}

#[test]
fn on_mariadb() {
    let server = MariaDb::start();
    NAMES.iter().for_each(|name| server.create_database(name));
    let empty = || drop(server.sql("first", "delete from simba_meta where name = 'store'"));
    honours_store_id(&CliSandbox::new(), &NAMES.map(|name| server.url(name)), empty);
}

#[test]
fn a_missing_file_is_not_taken_for_an_empty_one() {
    let sandbox = CliSandbox::new();
    for line in [&["status"][..], &["wait", "job", "--free"], &["run", "job", "--", "true"]] {
        let ran = Running::of(sandbox.simba(line).env("SIMBA_STORE_ID", "1".repeat(32))).wait();
        assert_refused(line[0], &ran);
    }
}

#[test]
fn a_node_reports_a_redis_that_comes_back_as_another_store() {
    let mut server = Redis::start();
    let sandbox = CliSandbox::new();
    let url = server.url();
    Running::of(&mut command(&sandbox, &url, "schema apply --yes")).wait();
    let id = id_at(&sandbox, &url).expect("an identity");
    let line = format!("lead job {LONG_LEASE} {OFTEN} -- sleep 600");
    let leader = Running::of(command(&sandbox, &url, &line).env("SIMBA_STORE_ID", &id));
    leader.until_it_says("leading");
    server.process().kill();
    leader.until_it_says("cannot renew the session");
    server.start_again();
    leader.until_it_says(&format!("store_id is {id}"));
}

pub(crate) fn a_copy_gets_an_id_of_its_own(mut run: impl FnMut(&[&str]) -> Ran) {
    let print_token = ["run", "copied", "-c", "echo $SIMBA_TOKEN"];
    let token: u64 = run(&print_token).out.trim().parse().expect("a token");
    assert_eq!(run(&["schema", "new-id"]).code, Some(64), "it asks first");

    let changed = run(&["schema", "new-id", "--yes", "--json"]).json();
    let old = changed["before"].as_str().expect("the old ID");
    let new = changed["store_id"].as_str().expect("the new ID");
    assert_eq!(run(&["status", "--store-id", old]).code, Some(69));
    assert_eq!(run(&["status", "--store-id", new]).code, Some(0));

    assert_eq!(run(&["schema", "new-id", "--yes", "--store-id", old]).code, Some(69));
    assert_eq!(run(&["schema", "new-id", "--yes", "--store-id", old, "--to", old]).out.trim(), old);
    assert!(run(&print_token).out.trim().parse::<u64>().expect("a token") > token);
}

#[test]
fn a_copied_file_gets_an_id_of_its_own() {
    let sandbox = CliSandbox::new();
    a_copy_gets_an_id_of_its_own(|args| sandbox.run(args));
}
