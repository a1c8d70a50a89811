//! While hosts are upgraded one after the other, processes of the last release and of today share a store.
//! They contend for a lock, a keyed lock and a semaphore, and hand over a lease and a partition group. Jobs
//! stay with one version, as [`rolling_upgrade`](crate::rolling_upgrade) shows.

use std::{fs, thread, time::Duration};

use serde_json::Value;

use crate::{
    old,
    shell::{Background, Shell, today},
};

/// Each round asks one of the two to step down. Four are enough on a machine that has time.
const ROUNDS: usize = 30;

/// How often each waiter takes the contended lock.
const RUNS: usize = 5;

pub(crate) type Hosts = [(&'static str, Shell); 2];

/// The old command creates a store, and shares it with today's.
fn share(url: &str) {
    let hosts = [("old", Shell::on(&old::command(), url)), ("new", Shell::on(today(), url))];
    hosts[0].1.succeed("simba schema apply --yes");

    let run = "simba run contended --wait --lease 1m --renew 2s";
    contend(&hosts, [run; 2], "");
    // Buckets have no keyed locks.
    if !url.starts_with("s3:") {
        contend(&hosts, [run; 2], "--key ada");
    }
    contend_for_a_slot(&hosts, [run; 2]);

    hand_over(&hosts);
}

/// Today's version keeps one of two slots, so all others contend for the second.
pub(crate) fn contend_for_a_slot(hosts: &Hosts, programs: [&str; 2]) {
    let (_, new) = &hosts[1];
    let _holder = new.spawn(&format!("{} --slots 2 -c 'touch holds; sleep 600'", programs[1]));
    new.succeed("await test -e holds");
    contend(hosts, programs, "--slots 2");
}

/// Two waiters of each version take one lock. The first owner keeps it until all four have been refused. Each
/// host's program takes `flags` and `-c` like `simba run --wait`, and prints "contended" to standard error
/// when it has to wait.
pub(crate) fn contend(hosts: &Hosts, programs: [&str; 2], flags: &str) {
    eprintln!("contending with the flags {flags:?}");
    let directory = tempfile::tempdir().expect("a temporary directory");
    let cd = format!("cd {}", directory.path().display());
    let runs = programs.map(|program| format!("{cd}; run() {{ {program} {flags} -c \"$1\"; }}"));
    // It also stops waiting if another run overlaps it.
    let gate = "echo begin old $SIMBA_TOKEN >> runs; for waiter in old1 old2 new1 new2; do \
                await grep -qs -e contended -e ^end $waiter runs; done; echo end old $SIMBA_TOKEN >> runs";
    let mut running = vec![hosts[0].1.spawn(&format!("{}; run '{gate}'", runs[0]))];
    for ((name, host), run) in hosts.iter().zip(&runs) {
        let work = format!(
            "echo begin {name} $SIMBA_TOKEN >> runs; sleep 0.05; echo end {name} $SIMBA_TOKEN >> runs"
        );
        running.extend([1, 2].map(|n| {
            host.spawn(&format!("{run}; await test -s runs; for _ in $(seq {RUNS}); do run '{work}' 2>> {name}{n} || exit; done"))
        }));
    }
    let codes: Vec<_> = running.into_iter().map(Background::wait).collect();
    assert_eq!(codes, [Some(0); 5], "{:?}", hosts[0].1.run(&format!("{cd}; tail old? new?")));

    let text = fs::read_to_string(directory.path().join("runs")).expect("somebody has run");
    let lines: Vec<&str> = text.lines().collect();
    let token = |run: &[&str]| -> u64 {
        assert_eq!(run[0].replace("begin", "end"), run[1], "two runs overlap:\n{text}");
        run[0].rsplit(' ').next().and_then(|token| token.parse().ok()).expect("a token")
    };
    assert_eq!(lines.len(), 2 * (1 + 4 * RUNS), "{text}");
    let tokens: Vec<u64> = lines.chunks(2).map(token).collect();
    assert!(tokens.is_sorted_by(|one, next| one < next), "{tokens:?}");
}

fn hand_over(hosts: &Hosts) {
    let log = hosts[0].1.path("log");
    let to = log.display();
    let lines = |name: &str| {
        let common = format!("-q --node {name} --lease 6s");
        [
            format!("simba lead job {common} -c 'echo job {name} $SIMBA_TOKEN >> {to}; sleep 600'"),
            format!("simba join billing {common} --partitions 4 -- sleep 600"),
        ]
    };
    let running: Vec<Background> =
        hosts.iter().flat_map(|(name, host)| lines(name).map(|line| host.spawn(&line))).collect();

    let have_shared = || {
        let text = fs::read_to_string(&log).unwrap_or_default();
        let led = |what: &str| text.lines().filter(|line| line.starts_with(what)).count() >= 2;
        ["job old", "job new"].into_iter().all(led)
            && hosts.iter().all(|(_, host)| is_even(&host.run("simba groups billing --json").out))
    };
    // In turn: whoever has stepped down may lead again before the other one is asked.
    let done = (0..ROUNDS).any(|round| {
        let (_, host) = &hosts[round % 2];
        host.run("simba step-down job --cooldown 4s");
        thread::sleep(Duration::from_secs(5));
        have_shared()
    });
    let text = fs::read_to_string(&log).expect("somebody has led");
    assert!(done, "after {ROUNDS} rounds one version has nothing: {text}");
    drop(running);

    let last_words = |what: &str| -> Vec<String> {
        let lines = text.lines().filter(|line| line.starts_with(what));
        lines.filter_map(|line| line.split(' ').next_back()).map(str::to_owned).collect()
    };
    let tokens: Vec<u64> = last_words("job").iter().map(|token| token.parse().expect("a token")).collect();
    assert!(tokens.is_sorted_by(|one, next| one < next), "{tokens:?}");
}

/// Whether both have two of the four partitions.
fn is_even(groups: &str) -> bool {
    let groups: Value = serde_json::from_str(groups).unwrap_or_default();
    let owners = groups["groups"][0]["owners"].as_object().cloned().unwrap_or_default();
    ["old", "new"].iter().all(|name| owners.values().filter(|owner| *owner == name).count() == 2)
}

#[test]
fn thorough_versions_share_sqlite() {
    let directory = tempfile::tempdir().expect("a temporary directory");
    share(&format!("sqlite:{}", directory.path().join("simba.db").display()));
}

mod servers {
    use simba_services::{Etcd, Kubernetes, MariaDb, Minio, Postgres, Redis, ZooKeeper};

    use super::share;

    #[test]
    fn thorough_versions_share_postgres() {
        let server = Postgres::start();
        server.create_database("simba");
        share(&server.url("simba"));
    }

    #[test]
    fn thorough_versions_share_mariadb() {
        let server = MariaDb::start();
        server.create_database("simba");
        share(&server.url("simba"));
    }

    #[test]
    fn thorough_versions_share_redis() {
        let server = Redis::start();
        share(&server.url());
    }

    #[test]
    fn thorough_versions_share_etcd() {
        let server = Etcd::start();
        share(&server.url());
    }

    #[test]
    fn thorough_versions_share_zookeeper() {
        let server = ZooKeeper::start();
        share(&server.url());
    }

    #[test]
    fn thorough_versions_share_kubernetes() {
        let server = Kubernetes::start();
        share(&server.url("default", "admin"));
    }

    #[test]
    fn thorough_versions_share_minio() {
        let server = Minio::start();
        share(&server.url("simba"));
    }
}
