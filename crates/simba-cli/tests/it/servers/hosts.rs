//! URLs with several hosts: the doctor reports each one, and errors name the one that is at fault.

use std::{fs, net::TcpListener};

use serde_json::Value;
use simba_proxy::Proxy;
use simba_services::{
    Certificates, Cluster, Directory, Ensemble, Etcd, EtcdCluster, MariaDb, Postgres, Process, Redis,
    Sentinels, Server, ZooKeeper, free_port, program, wait_until,
};

use super::{CANARY, Console};

fn address(port: u16) -> String {
    format!("127.0.0.1:{port}")
}

/// The doctor's findings about one host, each as its level and its text.
fn findings(url: &str, port: u16) -> Vec<String> {
    about(&doctor(url, &["--connect-timeout=20s"]), port)
}

fn doctor(url: &str, flags: &[&str]) -> Value {
    Console::at(url.into()).run(&[&["doctor", "--json"], flags].concat()).json()
}

fn about(report: &Value, port: u16) -> Vec<String> {
    let host = address(port);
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
    std::assert_matches!(&found[..], [line] if is_warning(line), "{found:?}");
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

#[test]
fn the_doctor_blames_a_sentinel_for_a_dead_master_only_if_the_store_has_another() {
    let [master, former] = [Redis::start(), Redis::start()];
    let directories = [(); 2].map(|()| Directory::new(None));
    let listen = |port| format!("port {port}");
    let (current, _current) = lone_sentinel(&directories[0], master.port(), listen);
    let (stale, _stale) = lone_sentinel(&directories[1], former.port(), listen);
    let typo = free_port();
    let url = format!("redis+sentinel://{}/main", [current, stale, typo].map(address).join(","));

    former.kill();
    assert_warns(&url, stale, "the announced master");

    for stop in [Process::freeze, Process::kill] {
        stop(master.process());
        let report = doctor(&url, &["--connect-timeout=10s"]);

        assert_eq!([current, stale].map(|port| about(&report, port)), [["ok HOST is a Sentinel"]; 2]);
        assert!(about(&report, typo)[0].starts_with("warn cannot use"), "{report}");
    }
}

#[test]
fn on_redis_the_doctor_asks_for_a_replica_more_than_writes_need() {
    let master = Redis::start_durable();
    let mut console = Console::at(master.url());
    let require = |count| assert_eq!(master.cli(&["config", "set", "min-replicas-to-write", count]), "OK");
    let add_replica = |count| {
        let replica = Redis::start_with(&["--replicaof", "127.0.0.1", &master.port().to_string()]);
        wait_until("the replica", || {
            master.cli(&["info", "replication"]).matches("state=online").count() == count
        });
        replica
    };

    let _first = add_replica(1);
    console.expect(
        &["doctor", "--strict"],
        0,
        "run at least two replicas, and then set min-replicas-to-write 1",
    );
    require("1");
    console.expect(&["doctor", "--strict"], 1, "too few replicas to accept writes after a failover");

    let allow_lag =
        |seconds| assert_eq!(master.cli(&["config", "set", "min-replicas-max-lag", seconds]), "OK");
    allow_lag("0");
    console.expect(&["doctor", "--strict"], 1, "min-replicas-max-lag 0 turns min-replicas-to-write off");
    allow_lag("600");

    let _second = add_replica(2);
    wait_until("both are in sync", || master.cli(&["info", "replication"]).contains("good_slaves:2"));
    console.expect(&["doctor", "--strict"], 0, "a master with 2 replicas");
    require("2");
    console.expect(&["doctor", "--strict"], 1, "run at least 3 replicas");
    require("3");
    console.expect(&["doctor"], 69, "too few replicas to accept writes now");
}

/// `url` lists these two hosts, in this order.
fn an_error_begins_with_the_dead_primary(
    url: impl Fn([u16; 2]) -> String,
    primary: &impl Server,
    standby: u16,
) {
    let error = |ports, args: &[&str]| {
        let ran = Console::at(url(ports)).run(args);
        assert_eq!(ran.code, Some(69), "{ran:?}");
        ran.out + &ran.err
    };
    let run = ["run", "job", "--", "true"];
    assert!(
        error([standby, standby], &run)
            .contains("unless a switchover is in progress, put the primary in the URL")
    );

    let port = primary.port();
    let names_the_primary = |args: &[&str], why: &str| {
        for ports in [[port, standby], [standby, port]] {
            let error = error(ports, args);
            let parts =
                [&format!("cannot use {}: ", address(port)), why, &format!("{} answers", address(standby))];
            let places = parts.map(|part| error.find(part));

            assert!(places[0].is_some() && places.is_sorted(), "{error}");
            assert!(!error.contains("put the primary"), "{error}");
        }
    };

    primary.process().freeze();
    names_the_primary(&["doctor"], "no answer in time");

    primary.process().kill();
    names_the_primary(&run, "refused");
}

#[test]
fn on_postgres_an_error_begins_with_the_dead_primary() {
    let primary = Postgres::start();
    let standby = primary.standby();
    let url = |ports: [u16; 2]| format!("postgres://postgres@{}/postgres", ports.map(address).join(","));

    an_error_begins_with_the_dead_primary(url, &primary, standby.server().port());
}

#[test]
fn on_mariadb_an_error_begins_with_the_dead_primary() {
    let primary = MariaDb::start();
    let replica = MariaDb::start_with(&["--read-only"]);
    replica.create_database("leases");
    let alone = primary.url("leases");
    let url = |ports: [u16; 2]| alone.replace(&address(primary.port()), &ports.map(address).join(","));

    an_error_begins_with_the_dead_primary(url, &primary, replica.port());
}

/// Lists a server by two addresses.
fn no_address_is_blamed_for_the_password<S: super::Server>() {
    let server = S::start();
    server.make_room(1);

    let port = server.port();
    let proxy = Proxy::start(([127, 0, 0, 1], port).into()).expect("a proxy");
    no_host_is_blamed_for_the_password(&S::url(port, 1, "ada"), [port, proxy.addr().port()]);
}

/// `alone` is the URL of the first healthy host. This adds the second one, and one that is missing.
fn no_host_is_blamed_for_the_password(alone: &str, healthy: [u16; 2]) {
    let command = format!("--password-command=echo {CANARY}");
    Console::at(alone.into()).expect(&["run", "job", &command, "--wait=60s", "--", "true"], 0, "");

    let typo = free_port();
    let hosts = [healthy[0], healthy[1], typo].map(address).join(",");
    let url = alone.replace(&address(healthy[0]), &hosts);

    // Each slow command takes more than a host's half of the timeout.
    for (command, error) in [
        (format!("sleep 6; echo {CANARY}"), None),
        ("echo wrong".to_owned(), Some("password")),
        ("sleep 6; echo wrong".to_owned(), Some("password")),
        ("false".to_owned(), Some("cannot get the store's password")),
        ("sleep 30".to_owned(), Some("the password command or function did not finish")),
    ] {
        let report = doctor(&url, &["--connect-timeout=10s", "--password-command", &command]);
        let is_blamed = |port| about(&report, port).iter().any(|line| line.starts_with("warn"));

        assert_eq!(healthy.map(is_blamed), [false; 2], "{command}: {report}");
        assert_eq!(is_blamed(typo), command.contains("echo"), "{command}: {report}");

        let mut all = report["findings"].as_array().expect("findings").iter();
        let failure =
            all.find(|finding| finding["level"] == "fail").map(|finding| finding["text"].to_string());
        assert_eq!(failure.is_some(), error.is_some(), "{command}: {report}");
        assert!(failure.zip(error).is_none_or(|(text, part)| text.contains(part)), "{command}: {report}");
    }
}

#[test]
fn on_postgres_no_host_is_blamed_for_the_password() {
    no_address_is_blamed_for_the_password::<Postgres>();
}

#[test]
fn on_mariadb_no_host_is_blamed_for_the_password() {
    no_address_is_blamed_for_the_password::<MariaDb>();
}

#[test]
fn on_etcd_no_host_is_blamed_for_the_password() {
    no_address_is_blamed_for_the_password::<Etcd>();
}

#[test]
fn thorough_on_zookeeper_no_host_is_blamed_for_the_password() {
    let ensemble = Ensemble::start();
    let healthy = [0, 1].map(|number| ensemble.servers()[number].port());
    no_host_is_blamed_for_the_password(&<ZooKeeper as super::Server>::url(healthy[0], 1, "ada"), healthy);
}

#[test]
fn no_sentinel_is_blamed_for_the_password() {
    let servers = Sentinels::start_with_password(CANARY);
    let url = servers.url().replace("://", "://:wrong@");

    for port in servers.ports() {
        let found = findings(&url, port);
        std::assert_matches!(&found[..], [line] if line.starts_with("note cannot check the host HOST"),
            "{found:?}");
    }
}

/// Stops two of three servers, one of them silently.
fn each_host_is_reported_without_a_quorum(url: &str, servers: &[impl Server], survivor: &str) {
    servers[1].process().kill();
    servers[2].process().freeze();

    let mut report = Value::Null;
    wait_until("the survivor has lost its quorum", || {
        report = doctor(url, &["--connect-timeout=10s"]);
        about(&report, servers[0].port()) == [survivor]
    });

    for (server, why) in servers[1..].iter().zip(["refused", "no answer in time"]) {
        let found = about(&report, server.port());
        std::assert_matches!(&found[..], [line] if line.starts_with("warn") && line.contains(why), "{report}");
    }
}

#[test]
fn on_etcd_the_doctor_reports_each_member_without_a_quorum() {
    let cluster = EtcdCluster::start();
    cluster.members()[0].ask_for_passwords("ada", CANARY);
    let url = cluster.url().replace("://", &format!("://ada:{CANARY}@"));

    each_host_is_reported_without_a_quorum(&url, cluster.members(), "ok HOST is running, but has no leader");
}

#[test]
fn thorough_on_zookeeper_the_doctor_reports_each_server_without_a_quorum() {
    let ensemble = Ensemble::start();
    each_host_is_reported_without_a_quorum(
        &ensemble.url(),
        ensemble.servers(),
        "ok HOST is running, but has no quorum",
    );
}
