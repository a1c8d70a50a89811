//! The commands that change many names concurrently.

use std::net::Ipv4Addr;

use simba_proxy::Proxy;
use simba_services::{Etcd, MariaDb, Postgres, Redis, ZooKeeper};

use super::{Console, Server};
use crate::past::begin_last_year;

const NAMES: usize = 130;

/// Returns by how much `counter` has grown during a pause, a resume and a raise.
fn change_all(mut console: Console, counter: impl Fn() -> u64) -> [u64; 3] {
    begin_last_year(&console.url, &Vec::from_iter((0..NAMES).map(|number| format!("tenant.{number}"))));
    console.expect(&["resize", "shards", &format!("--partitions={NAMES}")], 0, "");

    let mut change = |line: &str, part: &str| {
        let before = counter();
        let ran = console.run(&Vec::from_iter(line.split(' ').chain(["--json", "--connect-timeout=80s"])));
        assert_eq!((ran.code, ran.out.matches(part).count()), (Some(0), NAMES), "{ran:?}");
        counter() - before
    };
    [
        change("pause --prefix=tenant. --reason=incident --yes", r#""paused":true"#),
        change("resume --prefix=tenant. --reason=incident --yes", r#""was_paused":true"#),
        change("tokens raise shards --above=7000000000000", "shards."),
    ]
}

/// One name at a time takes 14, 2 and 4 round trips for each.
#[test]
fn on_redis_the_names_share_round_trips() {
    let server = Redis::start();
    let proxy = Proxy::start((Ipv4Addr::LOCALHOST, server.port()).into()).unwrap();
    let console = Console::at(format!("redis://{}?restart_wait=off&tokens=counter", proxy.addr()));

    let [pause, resume, raise] = change_all(console, || proxy.counts().calls);
    let names = NAMES as u64;
    assert!(pause < 4 * names && resume < names && raise < 2 * names, "{pause}, {resume}, {raise}");
}

fn concurrent_calls_do_not_conflict<S: Server>() {
    let server = S::start();
    change_all(Console::new(&server, 1), || 0);
}

#[test]
fn on_postgres() {
    concurrent_calls_do_not_conflict::<Postgres>();
}

#[test]
fn on_mariadb() {
    concurrent_calls_do_not_conflict::<MariaDb>();
}

#[test]
fn on_zookeeper() {
    concurrent_calls_do_not_conflict::<ZooKeeper>();
}

#[test]
fn on_etcd() {
    concurrent_calls_do_not_conflict::<Etcd>();
}
