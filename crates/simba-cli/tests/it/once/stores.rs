//! A rollout with crashes, on each store.

use rustix::process::Signal;
use simba_services::{Etcd, Kubernetes, MariaDb, Minio, MySql, Postgres, Redis, ZooKeeper};

use super::{MigrationCallers, WORK, assert_exit};
use crate::sandbox::{CliSandbox, Running, SHORT_LEASE, side_by_side, until};

fn site_at(url: String) -> MigrationCallers {
    MigrationCallers { sandbox: CliSandbox::new(), url }
}

/// The kernel's lock on a file shows an overlap, and ends with a killed command.
fn witnessed(work: &str) -> String {
    format!("exec 9> witness; flock -n 9 || echo overlap >> runs; {work}")
}

/// Ten callers with two keys, and a plain run. The first owner and two waiters are killed.
fn two_keys_run_once_each(site: &MigrationCallers) {
    let victim = |key| site.call(key, &["--wait", SHORT_LEASE], &witnessed("touch begun; exec sleep 600"));
    let work = |label: &str| witnessed(&format!("sleep 0.1; echo {label} >> runs"));
    let until_waiting = |caller: &mut Running| {
        until("the wait", || (caller.err().contains("waiting") || caller.has_ended()).then_some(()));
    };

    let owner = victim("v1").until("the work", || site.sandbox.path("begun").exists());
    let mut victims = ["v1", "v2"].map(victim);
    victims.iter_mut().for_each(until_waiting);

    let keys = ["v1", "v2"].into_iter().cycle().take(7);
    let mut callers: Vec<_> =
        keys.map(|key| (key, site.call(key, &["--wait", "--renew=3s"], &work(key)))).collect();
    callers.push(("plain", site.simba(&["run", "migrate", "--wait", "--renew=3s", "-c", &work("plain")])));
    for (_, caller) in &mut callers {
        until_waiting(caller);
    }

    for victim in victims.iter().chain([&owner]) {
        victim.signal(Signal::KILL);
    }
    side_by_side(callers, |(label, caller)| {
        let ran = assert_exit(caller, 0, "");
        assert!(site.sandbox.read("runs").contains(label), "it passed before the work: {ran:?}");
    });

    site.assert_skips("v1");
    site.assert_skips("v2");
    let runs = site.sandbox.read("runs");
    let mut runs: Vec<&str> = runs.lines().collect();
    runs.sort_unstable();
    assert_eq!(runs, ["plain", "v1", "v2"]);
}

#[test]
fn on_sqlite() {
    two_keys_run_once_each(&MigrationCallers::new());
}

#[test]
fn on_postgres() {
    two_keys_run_once_each(&site_at(Postgres::start().url("postgres")));
}

#[test]
fn on_mariadb() {
    let server = MariaDb::start();
    server.create_database("app");
    two_keys_run_once_each(&site_at(server.url("app")));
}

#[test]
fn thorough_on_mysql() {
    let server = MySql::start();
    server.create_database("app");
    two_keys_run_once_each(&site_at(server.url("app")));
}

#[test]
fn on_redis() {
    two_keys_run_once_each(&site_at(Redis::start().url()));
}

#[test]
fn on_etcd() {
    two_keys_run_once_each(&site_at(Etcd::start().url()));
}

#[test]
fn on_zookeeper() {
    two_keys_run_once_each(&site_at(ZooKeeper::start().url()));
}

#[test]
fn on_minio() {
    two_keys_run_once_each(&site_at(Minio::start().url("once")));
}

#[test]
fn thorough_on_kubernetes() {
    two_keys_run_once_each(&site_at(Kubernetes::start().url("default", "admin")));
}

#[test]
fn a_role_that_cannot_write_records_runs_nothing_on_postgres() {
    let server = Postgres::start();
    let sql = |sql: &str| assert_eq!(server.sql("postgres", sql), "");
    assert_exit(site_at(server.url("postgres")).simba(&["schema", "apply", "--yes"]), 0, "");
    sql("create role app login; grant all on all tables in schema public to app");

    let site = site_at(format!("postgres://app@127.0.0.1:{}/postgres", server.port()));
    site.assert_runs("v1");

    // With `insert` alone, the role could record a start but no success.
    for privilege in ["update", "insert", "select"] {
        sql(&format!("grant all on simba_record to app; revoke {privilege} on simba_record from app"));
        let ran = site.call("v2", &[], WORK).wait();
        assert_eq!(site.runs(), 1, "{ran:?}");
        assert!(matches!(ran.code, Some(69 | 77)) && ran.err.contains("simba schema grants"), "{ran:?}");
    }

    // Now the role gets a session and the lease, and only its write is refused.
    sql("grant all on simba_record to app; alter table simba_record enable row level security");
    let ran = site.call("v2", &[], WORK).wait();
    assert_eq!((site.runs(), ran.err.contains("cannot record the start")), (1, true), "{ran:?}");

    sql("drop table simba_record");
    assert_exit(site.call("v2", &[], WORK), 69, "simba schema apply");
    assert_eq!(site.runs(), 1);
}
