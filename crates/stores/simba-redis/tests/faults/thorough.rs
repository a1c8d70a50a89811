//! The conformance suite once more, where the same scripts run on other servers, and a race that needs many
//! attempts.

use std::{
    net::{Ipv4Addr, TcpStream},
    sync::{Arc, Mutex},
    thread,
};

use simba_backend::FailureKind;
use simba_services::{Certificates, Cluster, Redis, Sentinels};
use simba_tck::{backend::judge, failed};

use crate::{
    fixture::{RedisUnderTest, Servers},
    rig::{LEASE, PLENTY, owner, stable_cluster, stable_sentinels, store, wait},
};

struct Tls(Redis, #[expect(dead_code, reason = "the server reads its files")] Certificates);

impl Servers for Tls {
    fn url(&self) -> String {
        self.0.url()
    }

    fn cli(&self, command: &[&str]) -> String {
        self.0.cli(command)
    }
}

impl Servers for Sentinels {
    fn url(&self) -> String {
        self.url()
    }

    fn cli(&self, command: &[&str]) -> String {
        self.servers()[0].cli(command)
    }
}

/// A Cluster, and the number of the server that has the leases: one that is paused cannot be asked for it.
struct Slots(Cluster, usize);

impl Servers for Slots {
    fn url(&self) -> String {
        self.0.url()
    }

    fn cli(&self, command: &[&str]) -> String {
        self.0.servers()[self.1].cli(command)
    }
}

/// One case after the other, so that each may hold up the servers that they share.
fn passes(servers: impl Servers) {
    let servers = Arc::new(servers);
    let judged = judge(|| Box::new(RedisUnderTest::new(&servers, "")));
    assert_eq!(failed(&judged), [""; 0], "{judged:#?}");
}

#[test]
fn the_suite_passes_with_tls() {
    let certificates = Certificates::new();
    passes(Tls(Redis::start_with_tls(&certificates), certificates));
}

#[test]
fn the_suite_passes_with_sentinels() {
    passes(stable_sentinels());
}

#[test]
fn the_suite_passes_on_a_cluster() {
    let cluster = stable_cluster();
    let port = cluster.master_of("{simba}:").expect("a master").port();
    let master = cluster.servers().iter().position(|server| server.port() == port).expect("one of them");
    passes(Slots(cluster, master));
}

#[test]
fn the_suite_passes_with_tokens_of_the_clock() {
    passes(Mutex::new(Redis::start_durable()));
}

/// A full server closes each connection at once. About one login in 1,000 is queued at that very moment.
#[test]
fn a_command_that_is_queued_while_its_connection_closes_does_not_wait_for_the_timeout() {
    let server = Redis::start();
    assert_eq!(server.cli(&["config", "set", "maxclients", "8", "requirepass", "x"]), "OK");
    let _full: Vec<TcpStream> =
        (0..12).map(|_| TcpStream::connect((Ipv4Addr::LOCALHOST, server.port())).unwrap()).collect();
    let url = format!("redis://:x@127.0.0.1:{}/1", server.port());
    let attempts = || {
        for _ in 0..1_500 {
            let failure = wait(store(&url).open(LEASE, &owner(), PLENTY)).unwrap_err();
            std::assert_matches!(failure.kind, FailureKind::Busy | FailureKind::Unreachable, "{failure:?}");
        }
    };
    thread::scope(|threads| {
        for _ in 0..4 {
            threads.spawn(attempts);
        }
    });
}
