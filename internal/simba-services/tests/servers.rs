//! Each server comes up, does something, and is gone with its handle.

use simba_services::{
    Brand, Certificates, Cluster, Ensemble, Etcd, EtcdCluster, Mysqld, PgBouncer, Postgres, Redis, Sentinels,
    ZooKeeper, brand, missing,
};

fn gone(pid: i32) -> bool {
    !std::path::Path::new(&format!("/proc/{pid}")).exists()
}

#[test]
fn postgres_with_a_standby_and_a_pooler() {
    let mut server = Postgres::start();
    server.create_database("simba");
    assert_eq!(server.sql("simba", "select 1"), "1");
    let standby = server.standby();
    assert_eq!(standby.server().sql("postgres", "select pg_is_in_recovery()"), "t");
    assert_eq!(standby.promote().sql("postgres", "select pg_is_in_recovery()"), "f");
    let pooler = PgBouncer::start(&server);
    assert!(pooler.process().is_running() && pooler.port() != server.port());
    server.kill();
    server.start_again();
    assert_eq!(server.sql("simba", "select 2"), "2");
    let pid = server.process().pid();
    drop(server);
    assert!(gone(pid));
}

#[test]
fn postgres_with_tls() {
    let server = Postgres::start_with_tls(&Certificates::new());
    assert_eq!(server.sql("postgres", "show ssl"), "on");
}

#[test]
fn mariadb() {
    one_mysqld::<brand::MariaDb>();
}

#[test]
fn thorough_on_mysql() {
    one_mysqld::<brand::MySql>();
}

fn one_mysqld<B: Brand>() {
    let mut server = Mysqld::<B>::start();
    server.create_database("simba");
    server.stop();
    server.start_again();
    let found = server.sql("simba", "select version()");
    assert_eq!(found.contains("MariaDB"), B::NAME == "MariaDB", "{found}");
    assert_eq!(server.cut_connections(), 0);
    let pid = server.process().pid();
    drop(server);
    assert!(gone(pid));
}

#[test]
fn redis_alone_and_with_tls() {
    let server = Redis::start();
    assert_eq!(server.cli(&["set", "a", "b"]), "OK");
    let pid = server.process().pid();
    drop(server);
    assert!(gone(pid));
    let certificates = Certificates::new();
    let server = Redis::start_with_tls(&certificates);
    assert_eq!(server.cli(&["ping"]), "PONG");
}

#[test]
fn zookeeper_alone() {
    let mut server = ZooKeeper::start();
    assert_eq!(server.mode().as_deref(), Some("standalone"));
    assert_eq!(server.ask("ruok").as_deref(), Some("imok"));
    server.kill();
    assert_eq!(server.mode(), None);
    server.start_empty();
    let pid = server.process().pid();
    drop(server);
    assert!(gone(pid));
}

#[test]
fn thorough_zookeeper_as_an_ensemble() {
    let all = Ensemble::start();
    assert_eq!(all.servers()[0].mode().as_deref(), Some("follower"));
    let leader = all.leader().expect("a leader");
    all.servers()[leader].kill();
    simba_services::wait_until("another one leads", || all.leader().is_some_and(|other| other != leader));
}

#[test]
fn redis_with_sentinels() {
    let all = Sentinels::start();
    assert_eq!(all.master_port(), Some(all.servers()[0].port()));
}

#[test]
fn redis_as_a_cluster() {
    let all = Cluster::start();
    assert!(all.master_of("{simba}:x").is_some());
}

#[test]
fn nothing_is_missing_here() {
    assert_eq!(missing(), [] as [&str; 0]);
}

#[test]
fn etcd_alone_with_tls_and_as_a_cluster() {
    let mut server = Etcd::start();
    assert_eq!(server.ctl(&["put", "a", "b"]), "OK");
    server.kill();
    server.start_again();
    assert_eq!(server.ctl(&["get", "a", "--print-value-only"]), "b");
    server.start_empty();
    assert_eq!(server.ctl(&["get", "a"]), "");
    let pid = server.process().pid();
    drop(server);
    assert!(gone(pid));
    let certificates = Certificates::new();
    let server = Etcd::start_with_tls(&certificates);
    assert_eq!(server.ctl(&["put", "a", "b"]), "OK");
    let all = EtcdCluster::start();
    assert_eq!(all.members().iter().filter(|member| member.leads()).count(), 1);
    assert!(all.leader().is_some());
}

/// The first thread of a server may end long before the last one, and its ports are taken until then.
#[test]
fn the_port_of_a_server_that_was_killed_is_free() {
    let mut server = Etcd::start();
    for round in 0..20 {
        server.kill();
        let bound = std::net::TcpListener::bind(("127.0.0.1", server.port()));
        assert!(bound.is_ok(), "round {round}: {bound:?}");
        drop(bound);
        server.start_again();
    }
}
