//! With the default URL, a replica that takes over gives no second owner and no lower token.

use std::{sync::Arc, time::Duration};

use simba_backend::{FailureKind, Level};
use simba_services::Redis;
use simba_tck::rig::now;

use crate::{
    restarts::{BRIEF, by_default, next_token},
    rig::{LEASE, Node, PLENTY, again, eventually, grant, owner, stable_cluster, stable_sentinels, wait},
};

fn follow(replica: &Redis, master: &Redis) {
    replica.catch_up();
    assert!(replica.cli(&["replicaof", "127.0.0.1", &master.port().to_string()]).starts_with("OK"));
    eventually("the replica follows", || {
        replica.cli(&["info", "replication"]).contains("master_link_status:up")
    });
}

fn promote(replica: &Redis) {
    assert_eq!(replica.cli(&["replicaof", "no", "one"]), "OK");
}

/// Waits until the start of the server explains no wait.
fn ages(server: &Redis) {
    eventually("the server is old enough", || {
        let info = server.cli(&["info", "server"]);
        let uptime =
            info.lines().find_map(|line| line.strip_prefix("uptime_in_seconds:")?.trim().parse().ok());
        uptime.map(Duration::from_secs) > Some(BRIEF * 2)
    });
}

/// `fail_over` returns the URL that leads to the new master.
fn waits_after(url: &str, replica: &Redis, fail_over: impl FnOnce() -> String) {
    ages(replica);
    replica.fall_behind();
    let before = next_token(url);

    let forgotten = now();
    let after = next_token(&fail_over());

    assert!(forgotten.elapsed() >= BRIEF, "the former owner may still work");
    assert!(after > before, "{after} is not above {before}");
}

fn with_wait(url: &str) -> String {
    url.replace("?restart_wait=off", "")
}

// Guarantee: After a failover, Redis grants nothing for one lease duration, and tokens keep rising.
#[test]
fn a_promoted_replica_waits_for_the_owner_that_it_has_missed() {
    let [first, second] = [Redis::start(), Redis::start()];

    // In the first round the replica has nothing of the store. In the last one it has its own earlier record.
    for (master, replica) in [(&first, &second), (&second, &first), (&first, &second)] {
        follow(replica, master);
        waits_after(&master.default_url(), replica, || {
            promote(replica);
            replica.default_url()
        });
    }
}

#[test]
fn a_server_that_returns_without_the_record_of_its_successor_waits() {
    let [first, second] = [Redis::start(), Redis::start()];
    follow(&second, &first);
    next_token(&first.default_url());
    eventually("the replica has the store", || !second.cli(&["hget", "simba:terms", "=master"]).is_empty());

    promote(&second);
    follow(&first, &second);
    waits_after(&second.default_url(), &first, || {
        promote(&first);
        first.default_url()
    });
}

#[test]
fn a_replica_that_a_sentinel_promotes_waits() {
    let all = stable_sentinels();
    let [master, replica] = all.servers();
    let url = with_wait(&all.url());

    waits_after(&url, replica, || {
        let order = ["-p", &all.ports()[0].to_string(), "sentinel", "failover", "main"].map(str::to_owned);
        eventually("the failover begins", || master.cli(&order.each_ref().map(String::as_str)) == "OK");
        eventually("the Sentinel names the replica", || all.master_port() == Some(replica.port()));
        format!("redis+sentinel://127.0.0.1:{}/main", all.ports()[0])
    });
}

#[test]
fn a_replica_that_takes_over_in_a_cluster_waits() {
    let cluster = stable_cluster();
    let link = format!("master_port:{}", cluster.master_of("{simba}:").expect("a master").port());
    let follows = |server: &&Redis| server.cli(&["info", "replication"]).contains(&link);
    let replica = cluster.servers().iter().find(follows).expect("a replica");

    waits_after(&with_wait(&cluster.url()), replica, || {
        assert_eq!(replica.cli(&["cluster", "failover", "takeover"]), "OK");
        eventually("the replica is the master", || replica.is_master());
        format!("redis+cluster://127.0.0.1:{}", replica.port())
    });
}

#[test]
fn an_owner_that_the_replica_knows_keeps_its_lease_and_begins_the_wait() {
    let [master, replica] = [Redis::start(), Redis::start()];
    follow(&replica, &master);
    let node = crate::rig::open(&master.url());
    assert_eq!(node.take("a", PLENTY), Ok(1));
    eventually("the replica has the lease", || !replica.cli(&["hget", "simba:terms", "a"]).is_empty());

    promote(&replica);
    let node = Node { store: by_default(&replica.default_url()), session: node.session };
    assert_eq!(node.owned(PLENTY), Ok(Some(vec![grant("a", 1)])));
    assert!(!replica.cli(&["hget", "simba:terms", "=master"]).is_empty());

    assert_eq!(node.take("b", PLENTY).map_err(|failure| failure.kind), Err(FailureKind::Busy));
    assert_eq!(crate::rig::open(&replica.url()).take("b", PLENTY), Ok(1), "restart_wait=off");
}

/// Each of them changes the replication ID.
#[test]
fn neither_an_old_restart_nor_a_first_replica_delays_a_lock() {
    let mut master = Redis::start_durable();
    next_token(&master.default_url());
    master.kill();
    master.start_again();
    ages(&master);

    let is_granted = |lease| {
        let store = by_default(&master.default_url());
        let session = again("a session", |limit| wait(store.open(BRIEF, &owner(), limit))).session;
        Node { store: Arc::clone(&store), session }.take(lease, PLENTY).is_ok()
    };
    assert!(is_granted("b"));

    let replica = Redis::start();
    follow(&replica, &master);
    assert!(is_granted("c"));
}

// Guarantee: Redis refuses a user who cannot notice a restart, unless the URL has `restart_wait=off`.
#[test]
fn a_user_without_info_is_refused() {
    let server = Redis::start();
    let allow = |rule| {
        assert_eq!(server.cli(&["acl", "setuser", "app", "on", ">pw", "~*", "&*", "+@all", rule]), "OK")
    };
    let url = server.default_url().replace("//", "//app:pw@");

    allow("+info");
    let node = Node::open(by_default(&url)).unwrap();

    allow("-@dangerous");
    for refused in
        [wait(node.store.open(LEASE, &owner(), PLENTY)).unwrap_err(), node.take("a", PLENTY).unwrap_err()]
    {
        assert_eq!(refused.kind, FailureKind::Denied, "{refused}");
        assert!(refused.message.contains("+info") && refused.message.contains("two owners"), "{refused}");
    }
    assert!(wait(node.store.examine(PLENTY)).findings.iter().any(|finding| finding.level == Level::Fail));

    assert_eq!(crate::rig::open(&url).take("a", PLENTY), Ok(1), "restart_wait=off");
}
