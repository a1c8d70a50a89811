//! Servers as clouds offer them, and servers that an application shares.

use simba_backend::{FailureKind, Hint, Level, PlannedInstant, Repeat};
use simba_services::{Certificates, Redis, free_port};
use simba_tck::Shortcuts;

use crate::rig::{LEASE, PLENTY, Watcher, eventually, grant, open, owner, store, wait};

#[test]
fn a_full_server_lets_running_work_finish() {
    let server = Redis::start();
    let node = open(&server.url());
    for name in ["a", "b"] {
        assert_eq!(node.take(name, PLENTY), Ok(1));
    }
    let planned = PlannedInstant::from_i64(1_000).unwrap();
    wait(node.store.claim_time(node.session, &grant("a", 1), planned, Repeat::Unfinished, PLENTY)).unwrap();

    assert_eq!(server.cli(&["config", "set", "maxmemory", "1"]), "OK");
    assert_eq!(wait(node.store.finish(&grant("a", 1), planned, PLENTY)), Ok(true));
    node.release("a", 1, PLENTY).unwrap();
    assert_eq!(node.owned(PLENTY).unwrap().map(|leases| leases.len()), Some(1));
    wait(node.store.close(node.session, PLENTY)).unwrap();

    assert_eq!(server.cli(&["config", "set", "maxmemory", "0"]), "OK");
    assert_eq!(open(&server.url()).take("b", PLENTY), Ok(2));
}

#[test]
fn a_cluster_works_without_role_and_with_a_certificate_for_the_name_in_the_url() {
    let certificates = Certificates::for_hosts(&["localhost"]);
    let settings = format!(
        "--cluster-enabled yes --tls-cluster yes --cluster-port {} --cluster-announce-ip 127.0.0.1 --rename-command ROLE hidden",
        free_port()
    );
    let server = Redis::start_with_tls_and(&certificates, &settings.split(' ').collect::<Vec<_>>());
    assert_eq!(server.cli(&["cluster", "addslotsrange", "0", "16383"]), "OK");
    eventually("the Cluster is up", || server.cli(&["cluster", "info"]).contains("state:ok"));
    let url = |host| format!("rediss+cluster://{host}:{}?ca={}", server.port(), certificates.ca().display());

    let node = open(&url("localhost"));
    assert_eq!(node.take("a", PLENTY), Ok(1));
    Watcher::start(node.store.clone()).waits_for(&Hint::Missed, "at first");

    let refused = wait(store(&url("127.0.0.1")).open(LEASE, &owner(), PLENTY)).unwrap_err();
    assert!(refused.message.contains("certificate"), "{refused}");
}

#[test]
fn a_server_without_time_in_scripts_is_refused() {
    let server = Redis::start_with(&["--save", "", "--rename-command", "TIME", "hidden"]);
    let refused = wait(store(&server.url()).open(LEASE, &owner(), PLENTY)).unwrap_err();
    assert_eq!(refused.kind, FailureKind::Unsuitable);
    assert!(refused.message.contains("forbids TIME in scripts"), "{refused}");
}

#[test]
fn the_doctor_warns_of_other_keys_in_the_same_database() {
    let server = Redis::start();
    let node = open(&server.url());
    let warns = || {
        let findings = wait(node.store.examine(PLENTY)).findings;
        findings.iter().any(|finding| finding.level == Level::Warn && finding.text.contains("FLUSHDB"))
    };

    assert_eq!(server.cli(&["-n", "1", "set", "page", "1"]), "OK");
    assert!(!warns());

    assert_eq!(server.cli(&["set", "page", "1"]), "OK");
    assert!(warns());
}
