//! What becomes of three nodes when another Redis server takes over.

use crate::contenders::Contenders;
use crate::fixture::{Cluster, Sentinels, StoreUnderTest};
use crate::machine::{expiring, found, until};

/// Waits until the replica has the sessions and leases of all nodes. Redis replicates asynchronously.
fn replicated(contenders: &Contenders, master: &simba_services::Redis) {
    contenders.renews(1);
    let offset = |field: &str| {
        let info = master.cli(&["info", "replication"]);
        info.split_once(field)?.1.split(|c: char| !c.is_ascii_digit()).next()?.parse::<u64>().ok()
    };
    let written = offset("master_repl_offset:").unwrap();
    until("the replica has caught up", || offset(",offset=") >= Some(written));
}

#[test]
fn a_failover_by_sentinels() {
    let Sentinels(servers) = Sentinels::start();
    let contenders = Contenders::start(&servers.url(), expiring());
    let [master, replica] = servers.servers();
    replicated(&contenders, master);
    master.kill();
    until("the replica is the master", || {
        replica.is_master() && servers.master_port() == Some(replica.port())
    });
    contenders.recovers();
}

/// The replica has missed the last term. With the default URL the witness sees neither its token again, nor
/// a second owner.
#[test]
fn a_failover_by_sentinels_to_a_replica_that_lags() {
    let Sentinels(servers) = Sentinels::start();
    let [master, replica] = servers.servers();
    replica.fall_behind();
    let contenders = Contenders::start(&servers.url().replace("?restart_wait=off", ""), expiring());

    master.kill();
    until("the replica is the master", || {
        replica.is_master() && servers.master_port() == Some(replica.port())
    });
    contenders.recovers();
}

/// The master is only frozen, and wakes as one that believes in itself.
#[test]
fn a_failover_by_sentinels_from_a_master_that_comes_back() {
    let Sentinels(servers) = Sentinels::start();
    let contenders = Contenders::start(&servers.url(), expiring());
    let [master, replica] = servers.servers();
    replicated(&contenders, master);
    master.process().freeze();
    until("the replica is the master", || {
        replica.is_master() && servers.master_port() == Some(replica.port())
    });
    master.process().thaw();
    contenders.recovers();
}

#[test]
fn a_failover_of_a_cluster() {
    let Cluster(servers) = Cluster::start();
    let contenders = Contenders::start(&servers.url(), expiring());
    let key = "{simba}:s:";
    let master = found("a master", || servers.master_of(key));
    replicated(&contenders, master);
    master.kill();
    until("the slot has a master", || {
        servers.master_of(key).is_some_and(|server| {
            server.port() != master.port() && server.cli(&["cluster", "info"]).contains("cluster_state:ok")
        })
    });
    contenders.recovers();
}
