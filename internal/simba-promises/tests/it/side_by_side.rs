//! While hosts are upgraded one after the other, processes of an earlier commit and of today share a store. They contend for a lock, and
//! hand over a lease, a schedule and a partition group.

use std::{collections::BTreeSet, fs, thread, time::Duration};

use serde_json::Value;

use crate::{
    old,
    shell::{Background, Shell, today},
};

/// Each round asks one of the two to step down. Four are enough on a machine that has time.
const ROUNDS: usize = 30;

/// How often each waiter takes the contended lock.
const RUNS: usize = 5;

type Hosts = [(&'static str, Shell); 2];

/// Gives each old command a new store to share with today's.
fn share<S>(start: impl Fn() -> S, url: impl Fn(&S) -> String) {
    for (commit, simba) in old::commands() {
        // The harness shows it if the test fails.
        eprintln!("beside commit {commit}");
        let store = start();
        let url = url(&store);
        let hosts = [("old", Shell::on(simba, &url)), ("new", Shell::on(today(), &url))];
        let tables = hosts[0].1.run("simba schema apply --yes");
        assert_eq!(tables.code, Some(0), "{tables:?}");
        contend(&hosts);
        hand_over(&hosts);
    }
}

/// Two waiters of each version take one lock with `simba run --wait`. The first owner keeps it until all four have been refused.
fn contend(hosts: &Hosts) {
    let directory = hosts[0].1.path("");
    let run = format!(
        "cd {}; run() {{ simba run contended --wait --lease 1m --renew 2s -c \"$1\"; }}",
        directory.display()
    );
    // It also stops waiting if another run overlaps it.
    let gate = "echo begin old $SIMBA_TOKEN >> runs; for waiter in old1 old2 new1 new2; do \
                await grep -qs -e contended -e ^end $waiter runs; done; echo end old $SIMBA_TOKEN >> runs";
    let mut running = vec![hosts[0].1.spawn(&format!("{run}; run '{gate}'"))];
    for (name, host) in hosts {
        let work = format!(
            "echo begin {name} $SIMBA_TOKEN >> runs; sleep 0.05; echo end {name} $SIMBA_TOKEN >> runs"
        );
        running.extend([1, 2].map(|n| {
            host.spawn(&format!("{run}; await test -s runs; for _ in $(seq {RUNS}); do run '{work}' 2>> {name}{n} || exit; done"))
        }));
    }
    let codes: Vec<_> = running.into_iter().map(Background::wait).collect();
    assert_eq!(codes, [Some(0); 5], "{:?}", hosts[0].1.run("tail old? new?"));

    let text = fs::read_to_string(directory.join("runs")).expect("somebody has run");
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
            format!("simba every tick {common} --every 500ms -c 'echo tick {name} $SIMBA_RUN_ID >> {to}'"),
            format!("simba join billing {common} --partitions 4 -- sleep 600"),
        ]
    };
    let running: Vec<Background> =
        hosts.iter().flat_map(|(name, host)| lines(name).map(|line| host.spawn(&line))).collect();

    let have_shared = || {
        let text = fs::read_to_string(&log).unwrap_or_default();
        let led = |what: &str| text.lines().filter(|line| line.starts_with(what)).count() >= 2;
        ["job old", "job new", "tick old", "tick new"].into_iter().all(led)
            && hosts.iter().all(|(_, host)| is_even(&host.run("simba groups billing --json").out))
    };
    // In turn: whoever has stepped down may lead again before the other one is asked.
    let done = (0..ROUNDS).any(|round| {
        let (_, host) = &hosts[round % 2];
        host.run("simba step-down job --cooldown 4s; simba step-down tick --cooldown 4s");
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
    let runs = last_words("tick");
    assert_eq!(runs.iter().collect::<BTreeSet<_>>().len(), runs.len(), "an instant ran twice: {runs:?}");
}

/// Whether both have two of the four partitions.
fn is_even(groups: &str) -> bool {
    let groups: Value = serde_json::from_str(groups).unwrap_or_default();
    let owners = groups["groups"][0]["owners"].as_object().cloned().unwrap_or_default();
    ["old", "new"].iter().all(|name| owners.values().filter(|owner| *owner == name).count() == 2)
}

#[test]
fn thorough_versions_share_sqlite() {
    let directory = || tempfile::tempdir().expect("a temporary directory");
    share(directory, |directory| format!("sqlite:{}", directory.path().join("simba.db").display()));
}

mod servers {
    use simba_services::{Etcd, MariaDb, Postgres, Redis, ZooKeeper};

    use super::share;

    #[test]
    fn thorough_versions_share_postgres() {
        share(Postgres::start, |server| {
            server.create_database("simba");
            server.url("simba")
        });
    }

    #[test]
    fn thorough_versions_share_mariadb() {
        share(MariaDb::start, |server| {
            server.create_database("simba");
            server.url("simba")
        });
    }

    #[test]
    fn thorough_versions_share_redis() {
        share(Redis::start, Redis::url);
    }

    #[test]
    fn thorough_versions_share_etcd() {
        share(Etcd::start, Etcd::url);
    }

    #[test]
    fn thorough_versions_share_zookeeper() {
        share(ZooKeeper::start, ZooKeeper::url);
    }
}
