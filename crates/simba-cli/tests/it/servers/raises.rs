//! `simba tokens raise` on each kind of server.

use simba_services::{Etcd, MariaDb, Postgres, Redis, ZooKeeper};

use super::{Console, Server};

fn a_raise_reaches_the_parts(console: &Console) {
    crate::raise::it_reaches_the_free_parts_and_names_the_others(&console.sandbox, true, |args| {
        console.spawn(args)
    });
}

fn token(console: &mut Console, name: &str) -> u64 {
    let ran = console.run(&["run", name, "--wait=80s", "--", "printenv", "SIMBA_TOKEN"]);
    ran.out.trim().parse().unwrap_or_else(|_| panic!("{ran:?}"))
}

/// Returns the next token.
fn raise(console: &mut Console, name: &str, above: u64) -> u64 {
    console.expect(&["tokens", "raise", name, &format!("--above={above}")], 0, "every future owner");
    let next = token(console, name);
    assert!(next > above, "{name} has {next} after a raise above {above}");
    next
}

/// Each resize raises the low partitions above the highest one. They must not overtake each other by 2^50.
fn a_name_joins_the_era_of_another(console: &mut Console) {
    console.expect(&["schema", "apply", "--yes"], 0, "no tables");
    let highest = raise(console, "one", 1 << 45);
    token(console, "other");
    assert_eq!(raise(console, "other", highest) >> 50, 1);

    token(console, "third");
    assert_eq!(raise(console, "third", highest + (1 << 45)) >> 50, 2);
}

#[test]
fn on_postgres() {
    let server = Postgres::start();
    a_raise_reaches_the_parts(&Console::at(server.url("postgres")));
}

#[test]
fn on_mariadb() {
    let server = <MariaDb as Server>::start();
    a_raise_reaches_the_parts(&Console::new(&server, 1));
}

#[test]
fn on_redis() {
    let server = Redis::start();
    a_raise_reaches_the_parts(&Console::at(server.url() + "&tokens=counter"));
}

#[test]
fn on_zookeeper() {
    let server = ZooKeeper::start();
    let mut console = Console::new(&server, 1);
    console.expect(&["tokens", "raise", "job", "--above=9"], 69, "simba schema apply");
    a_name_joins_the_era_of_another(&mut console);
    a_raise_reaches_the_parts(&console);
}

#[test]
fn on_etcd() {
    let server = Etcd::start();
    let mut console = Console::at(server.url());
    a_name_joins_the_era_of_another(&mut console);
    a_raise_reaches_the_parts(&console);
}

/// `etcdctl make-mirror` copies the values, but not the revisions.
#[test]
fn on_etcd_a_copied_record_is_raised() {
    let server = Etcd::start();
    let mut console = Console::at(server.url());
    token(&mut console, "job");
    let keys = server.ctl(&["get", "", "--prefix", "--keys-only"]);
    let record = keys.lines().find(|key| key.ends_with("l/job")).expect("its record");

    for (copied, above) in [("5000", 5_000), ("5000", 4_000), ("01125899906847624", (1 << 50) + 5_000)] {
        assert_eq!(server.ctl(&["put", record, copied]), "OK");
        raise(&mut console, "job", above);
    }
}
