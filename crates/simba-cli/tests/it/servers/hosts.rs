//! URLs with several hosts: the doctor reports each one, and errors name the one that is at fault.

use std::{fs, net::TcpListener};

use simba_services::{
    Certificates, Cluster, Directory, Ensemble, EtcdCluster, MariaDb, Postgres, Process, Redis, Sentinels,
    free_port, program, wait_until,
};

use super::Console;

fn address(port: u16) -> String {
    format!("127.0.0.1:{port}")
}

/// The doctor's findings about one host, each as its level and its text.
fn findings(url: &str, port: u16) -> Vec<String> {
    let host = address(port);
    let report = Console::at(url.into()).run(&["doctor", "--json", "--connect-timeout=20s"]).json();

    let all = report["findings"].as_array().expect("findings").iter();
    let all =
        all.map(|finding| [&finding["level"], &finding["text"]].map(|part| part.as_str().expect("text")));
    all.filter(|[_, text]| {
        text.starts_with(&format!("{host} ")) || text.contains(&format!("the host {host}:"))
    })
    .map(|[level, text]| format!("{level} {}", text.replace(&host, "HOST")))
    .collect()
}

#[track_caller]
fn assert_warns(url: &str, port: u16, why: &str) {
    let found = findings(url, port);
    let is_warning = |line: &String| line.starts_with("warn cannot use the host HOST") && line.contains(why);
    assert!(matches!(&found[..], [line] if is_warning(line)), "{found:?}");
}

#[test]
fn on_postgres_the_doctor_passes_a_standby_and_warns_of_a_host_that_it_cannot_use() {
    let primary = Postgres::start();
    let standby = primary.standby();
    let standby = standby.server();
    let with = |port| format!("postgres://postgres@{},{}/postgres", address(primary.port()), address(port));
    let pair = with(standby.port());

    // Before the tables exist, and afterwards.
    for _ in 0..2 {
        assert_eq!(findings(&pair, primary.port()), ["ok HOST is a primary"]);
        assert_eq!(findings(&pair, standby.port()), ["ok HOST is a standby"]);

        let typo = free_port();
        assert_warns(&with(typo), typo, "refused");
        Console::at(with(typo)).expect(&["doctor", "--strict", "--connect-timeout=20s"], 1, "cannot use");
        Console::at(pair.clone()).expect(&["schema", "apply", "--yes"], 0, "");
    }

    // Like a standby, a full server refuses the login as busy.
    let full = Postgres::start();
    assert_eq!(full.sql("postgres", "create role app login connection limit 0"), "");
    assert_warns(&with(full.port()).replace("postgres@", "app@"), full.port(), "too many connections");

    // A silent primary takes all the time of the other checks.
    primary.process().freeze();
    assert_eq!(findings(&pair, standby.port()), ["ok HOST is a standby"]);
}

#[test]
fn on_mariadb_the_doctor_passes_a_replica_and_warns_of_a_host_that_it_cannot_use() {
    let primary = MariaDb::start();
    let replica = MariaDb::start_with(&["--read-only"]);
    let hosts = format!("{},{}", address(primary.port()), address(replica.port()));
    let url = primary.url("leases").replace(&address(primary.port()), &hosts);

    primary.create_database("leases");
    assert_warns(&url, replica.port(), "leases");

    replica.create_database("leases");
    assert_eq!(findings(&url, primary.port()), ["ok HOST is a primary"]);
    assert_eq!(findings(&url, replica.port()), ["ok HOST is a replica or read-only"]);

    replica.kill();
    assert_warns(&url, replica.port(), "refused");
}

#[test]
fn the_doctor_warns_of_a_silent_sentinel() {
    let servers = Sentinels::start();
    servers.fail_over_after(std::time::Duration::from_secs(600));
    let silent = TcpListener::bind("127.0.0.1:0").expect("a port");
    let port = silent.local_addr().expect("an address").port();
    let url = servers.url().replace("/main", &format!(",{}/main", address(port)));

    assert_eq!(findings(&servers.url(), servers.ports()[2]), ["ok HOST is a Sentinel"]);
    assert_warns(&url, port, "no answer in time");
}

#[test]
fn on_a_redis_cluster_the_doctor_warns_of_a_missing_node() {
    let cluster = Cluster::start();
    cluster.fail_over_after(std::time::Duration::from_secs(600));
    let node = cluster.servers()[0].port();
    let typo = free_port();
    let url = format!("redis+cluster://{},{}", address(node), address(typo));

    assert_eq!(findings(&url, node), ["ok HOST is a node of the Cluster"]);
    assert_warns(&url, typo, "refused");
}

/// Whether the doctor gives one of three hosts the first role, and the others the second. An election may be
/// under way.
fn has_roles(url: &str, [leader, follower]: [&str; 2]) -> bool {
    let report = Console::at(url.into()).run(&["doctor", "--connect-timeout=20s"]).out;
    (report.matches(leader).count(), report.matches(follower).count()) == (1, 2)
}

#[test]
fn on_etcd_the_doctor_gives_the_role_of_each_member() {
    let cluster = EtcdCluster::start();
    wait_until("the roles", || has_roles(&cluster.url(), [" is the leader", " is a follower"]));
}

#[test]
fn thorough_on_zookeeper_the_doctor_gives_the_role_of_each_server() {
    let ensemble = Ensemble::start();
    wait_until("the roles", || has_roles(&ensemble.url(), [" is in leader mode", " is in follower mode"]));
}

/// A Sentinel that keeps announcing this port, because it never has a quorum.
fn lone_sentinel(directory: &Directory, master: u16, listen: impl Fn(u16) -> String) -> (u16, Process) {
    let port = free_port();
    let own = directory.text("");
    let settings =
        format!("bind 127.0.0.1\ndir {own}\n{}\nsentinel monitor main 127.0.0.1 {master} 2\n", listen(port));
    fs::write(directory.join("conf"), settings).expect("a directory of ours");

    let process =
        Process::start(&[program("redis-sentinel"), directory.text("conf")], None, &directory.join("log"));
    wait_until("the Sentinel is ready", || process.log().contains("+monitor"));
    (port, process)
}

#[test]
fn an_error_names_the_unreachable_master_that_a_sentinel_announces() {
    let master = Redis::start();
    let directory = Directory::new(None);
    let (port, _sentinel) = lone_sentinel(&directory, master.port(), |port| format!("port {port}"));

    let mut console = Console::at(format!("redis+sentinel://{}/main", address(port)));
    let named = format!("the announced master {}", address(master.port()));

    master.process().freeze();
    console.expect(&["doctor", "--connect-timeout=5s"], 69, &format!("{named}: no answer in time"));

    master.kill();
    console.expect(&["status"], 69, &format!("{named}: Connection refused"));
}

#[test]
fn an_error_advises_host_names_if_a_sentinel_announces_an_address_that_the_certificate_lacks() {
    let certificates = Certificates::for_hosts(&["localhost"]);
    let [ca, cert, key] =
        [certificates.ca(), certificates.cert(), certificates.key()].map(|path| path.display().to_string());
    let master = Redis::start_with_tls(&certificates);

    let directory = Directory::new(None);
    let tls = format!("tls-cert-file {cert}\ntls-key-file {key}\ntls-ca-cert-file {ca}\ntls-auth-clients no");
    let (port, _sentinel) =
        lone_sentinel(&directory, master.port(), |port| format!("port 0\ntls-port {port}\n{tls}"));

    let status = |host: &str| {
        Console::at(format!("rediss+sentinel://{host}:{port}/main?ca={ca}")).run(&["status"]).err
    };
    let of_master = status("localhost");
    assert!(
        of_master.contains(&address(master.port())) && of_master.contains("announce-hostnames"),
        "{of_master}"
    );

    let of_sentinel = status("127.0.0.1");
    assert!(of_sentinel.contains("certificate") && !of_sentinel.contains("announce"), "{of_sentinel}");
}
