//! More than one server: a failover by Sentinels, a failover of a Cluster.

use simba_backend::{Effect, FailureKind, Hint};
use simba_redis::{RedisBackend, RedisConfig};
use simba_services::{Cluster, Redis, Sentinels};

use crate::{
    privileges::{CANARY, least_privileges, uses_everything},
    rig::{
        LEASE, Node, PLENTY, SOON, Watcher, again, eventually, grant, open, owner, stable_cluster,
        stable_sentinels, store, wait,
    },
};

/// A number of `info replication`.
fn offset(server: &Redis, field: &str) -> u64 {
    let info = server.cli(&["info", "replication"]);
    let value = info.lines().find_map(|line| line.strip_prefix(field)?.strip_prefix(':'));
    value.and_then(|value| value.trim().parse().ok()).unwrap_or(0)
}

/// Waits until the replica has all that the master had when it was asked.
fn replicated(master: &Redis, replica: &Redis) {
    let all = offset(master, "master_repl_offset");
    eventually("the replica has it all", || {
        replica.cli(&["info", "replication"]).contains("master_link_status:up")
            && offset(replica, "slave_repl_offset") >= all
    });
}

/// What the replica had is there after the failover: the session, its lease, the token.
fn goes_on(what: &str, node: &Node, held: u64) -> u64 {
    let owned = again(what, |limit| node.owned(limit));
    assert_eq!(owned, Some(vec![grant("a", held)]), "{what}");
    assert_eq!(again(what, |limit| node.take("a", limit)), held, "{what}: the same term");
    // Nothing is released twice: a release that took effect and lost its answer changes nothing when
    // repeated.
    again(what, |limit| node.release("a", held, limit));
    let next = again(what, |limit| node.take("a", limit));
    assert!(next > held, "{what}: {next} is not above {held}");
    next
}

#[test]
fn sentinels_that_appoint_another_master_are_followed() {
    let all = stable_sentinels();
    let [first, second] = all.servers();
    let node = open(&all.url());
    let token = node.take("a", PLENTY).unwrap();
    assert_eq!(token, 1);
    replicated(first, second);

    // A person's order, while everything is well. The old master goes on as a replica, on the same port.
    let sentinel = all.ports()[0].to_string();
    // It refuses while its information on the replica is stale.
    eventually("the failover begins", || {
        first.cli(&["-p", &sentinel, "sentinel", "failover", "main"]) == "OK"
    });
    eventually("the Sentinels name the other", || all.master_port() == Some(second.port()));
    eventually("the old master follows", || {
        first.cli(&["info", "replication"]).contains("master_link_status:up")
    });
    let token = goes_on("after an ordered failover", &node, token);
    replicated(second, first);

    // A loss of power.
    second.kill();
    all.fail_over_after(SOON);
    let token = goes_on("after the master's end", &node, token);
    eventually("the Sentinels name the first", || all.master_port() == Some(first.port()));
    let newcomer = open(&all.url());
    assert_eq!(newcomer.take("a", PLENTY), Ok(0), "{token} is held");
}

// Guarantee: A Sentinel that asks for a password gets the one in the URL.
#[test]
fn sentinels_that_want_a_password_get_that_of_the_url() {
    let all = Sentinels::start_with_password("hunter2");
    all.fail_over_after(PLENTY);
    // The servers have no password, and take any for this user.
    let url = |password| all.url().replace("//", &format!("//default:{password}@"));
    assert_eq!(open(&url("hunter2")).take("a", PLENTY), Ok(1));
    for refused in [all.url(), url("hunter3")] {
        let failure = wait(store(&refused).open(LEASE, &owner(), PLENTY)).unwrap_err();
        assert_eq!((failure.kind, failure.effect), (FailureKind::Denied, Effect::None), "{failure:?}");
        assert!(failure.message.contains("password in the URL"), "{failure:?}");
        assert!(!failure.message.contains("hunter"), "{failure:?}");
    }
}

#[test]
fn a_replica_is_refused() {
    let master = Redis::start();
    let port = master.port().to_string();
    let replica = Redis::start_with(&["--save", "", "--replicaof", "127.0.0.1", &port]);
    replicated(&master, &replica);
    let failure = wait(store(&replica.url()).open(LEASE, &owner(), PLENTY)).unwrap_err();
    assert_eq!(failure.effect, Effect::None, "{failure:?}");
    assert!(failure.message.contains("replica"), "{failure:?}");
}

#[test]
fn a_server_that_becomes_a_replica_is_refused_and_serves_again_when_it_is_master() {
    let server = Redis::start();
    let other = Redis::start();
    let node = open(&server.url());
    assert_eq!(node.take("a", PLENTY), Ok(1));
    // So the server keeps its own data.
    other.process().freeze();
    assert_eq!(server.cli(&["replicaof", "127.0.0.1", &other.port().to_string()]), "OK");
    for _ in 0..3 {
        let failure = node.take("b", PLENTY).unwrap_err();
        std::assert_matches!(failure.kind, FailureKind::Denied | FailureKind::Busy, "{failure:?}");
        assert_eq!(failure.effect, Effect::None, "{failure:?}");
    }
    assert_eq!(server.cli(&["replicaof", "no", "one"]), "OK");
    assert_eq!(again("a keep-alive", |limit| node.owned(limit)), Some(vec![grant("a", 1)]));
}

fn cluster_url(cluster: &Cluster) -> String {
    format!("{}&prefix={{simba}}:", cluster.url())
}

/// The server that follows `master`.
fn follower<'a>(cluster: &'a Cluster, master: &Redis) -> &'a Redis {
    let id = master.cli(&["cluster", "myid"]);
    let follows = |server: &&Redis| {
        let nodes = server.cli(&["cluster", "nodes"]);
        nodes.lines().any(|line| line.contains("myself,slave") && line.contains(&id))
    };
    cluster.servers().iter().filter(|server| server.process().is_running()).find(follows).expect("a replica")
}

#[test]
fn a_cluster_that_fails_over_is_followed() {
    let cluster = stable_cluster();
    let node = open(&cluster_url(&cluster));
    let token = node.take("a", PLENTY).unwrap();
    assert_eq!(token, 1);

    // A person's order, which loses nothing. The old master lives on, and says who owns the slot now.
    let old = cluster.master_of("{simba}:").expect("a master");
    let new = follower(&cluster, old);
    replicated(old, new);
    // Redis abandons an order that is not done within 5 s, and holds no second election for four times the
    // node timeout. A takeover needs no election, and the replica has everything.
    assert_eq!(new.cli(&["cluster", "failover", "takeover"]), "OK");
    eventually("every node knows the new master", || {
        cluster.servers().iter().all(|server| {
            let is_new = |line: &&str| line.contains(&format!(":{}@", new.port()));
            server.cli(&["cluster", "nodes"]).lines().find(is_new).is_some_and(|line| line.contains("master"))
        })
    });
    node.keep_alive(PLENTY).expect("the first renewal follows the redirection");
    let token = goes_on("after an ordered failover", &node, token);

    // A loss of power: the old one takes over.
    eventually("the old master follows", || {
        old.cli(&["info", "replication"]).contains("master_link_status:up")
    });
    replicated(new, old);
    eventually("every node knows the new replica", || {
        cluster.servers().iter().all(|server| server.cli(&["cluster", "nodes"]).matches("slave").count() == 3)
    });
    cluster.fail_over_after(SOON);
    new.kill();
    let token = goes_on("after the master's end", &node, token);
    let newcomer = again("a session", |_| Node::open(store(&cluster_url(&cluster))));
    assert_eq!(again("an acquire", |limit| newcomer.take("a", limit)), 0, "{token} is held");
}

#[test]
fn a_client_follows_a_failover_from_the_only_node_in_its_url() {
    let cluster = stable_cluster();
    let master = cluster.master_of("{simba}:").expect("a master");
    let node = open(&format!("redis+cluster://127.0.0.1:{}", master.port()));
    assert_eq!(node.take("a", PLENTY), Ok(1));

    replicated(master, follower(&cluster, master));
    cluster.fail_over_after(SOON);
    master.kill();

    goes_on("after the master's end", &node, 1);
    Watcher::start(node.store.clone()).waits_for(&Hint::Missed, "on the new master");
}

/// On Kubernetes, the address of a pod soon belongs to another one.
#[test]
fn a_remembered_address_does_not_lead_into_another_cluster() {
    let cluster = stable_cluster();
    let master = cluster.master_of("{simba}:").expect("a master");
    let node = open(&format!("redis+cluster://127.0.0.1:{}", master.port()));
    assert_eq!(node.take("a", PLENTY), Ok(1));

    let keeps_a_slot = |server: &&Redis| server.port() != master.port() && server.is_master();
    let stranger = cluster.servers().iter().find(keeps_a_slot).expect("another master");
    for server in cluster.servers().iter().filter(|server| server.port() != stranger.port()) {
        server.kill();
    }
    assert_eq!(stranger.cli(&["cluster", "reset", "hard"]), "OK");
    assert_eq!(stranger.cli(&["cluster", "addslotsrange", "0", "16383"]), "OK");
    eventually("the other Cluster serves", || stranger.cli(&["cluster", "info"]).contains("state:ok"));

    for _ in 0..3 {
        wait(node.store.open(LEASE, &owner(), PLENTY)).expect_err("its own Cluster is down");
    }
    assert_eq!(stranger.cli(&["dbsize"]), "0");
}

#[test]
fn every_server_of_a_cluster_leads_to_the_right_one_and_the_listed_privileges_are_enough() {
    let cluster = stable_cluster();
    let node = open(&cluster_url(&cluster));
    assert_eq!(node.take("a", PLENTY), Ok(1));
    for server in cluster.servers() {
        let one = format!("redis+cluster://127.0.0.1:{}?prefix={{simba}}:", server.port());
        let other = open(&one);
        assert_eq!(other.take("a", PLENTY), Ok(0), "by {one}");
    }
    wait(node.store.close(node.session, PLENTY)).unwrap();

    let grants = node.store.schema().unwrap().grants.unwrap();
    for server in cluster.servers() {
        least_privileges(server, &grants);
    }
    uses_everything(&cluster.url().replacen("://", &format!("://simba:{CANARY}@"), 1));
    for server in cluster.servers() {
        assert_eq!(server.cli(&["acl", "log"]), "", "nothing was refused");
    }
}

#[test]
fn a_prefix_that_would_spread_over_slots_is_refused_for_a_cluster() {
    let url = "redis+cluster://127.0.0.1:1";
    for prefix in ["simba:", "{}:", "{simba", "simba}:"] {
        let given = RedisConfig::from_url(&format!("{url}?prefix={prefix}"));
        let error = match given {
            Err(error) => error.to_string(),
            Ok(config) => RedisBackend::new(config).expect_err(prefix).to_string(),
        };
        assert!(error.contains('{') && error.contains("slot"), "{error}");
    }
}
