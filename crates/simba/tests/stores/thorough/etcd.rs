//! What only a cluster of etcd can do to its nodes: members come and go, and a majority decides.

use crate::contenders::Contenders;
use crate::machine::{expiring, found};
use simba_services::EtcdCluster;

/// A cluster, and nodes that compete on it.
fn start() -> (EtcdCluster, Contenders) {
    let cluster = EtcdCluster::start();
    let contenders = Contenders::start(&cluster.url(), expiring());
    contenders.renews(1);
    (cluster, contenders)
}

fn leader(cluster: &EtcdCluster) -> usize {
    found("a leader", || cluster.leader())
}

#[test]
fn the_leader_of_three_is_killed() {
    let (mut cluster, contenders) = start();
    let old = leader(&cluster);
    cluster.members()[old].kill();
    contenders.recovers();
    cluster.members_mut()[old].start_again();
    contenders.recovers();
}

/// It wakes as one that takes itself for the leader, with calls in its sockets that were given up long ago.
#[test]
fn the_leader_of_three_is_paused_and_resumes() {
    let (cluster, contenders) = start();
    let old = leader(&cluster);
    cluster.members()[old].process().freeze();
    contenders.recovers();
    cluster.members()[old].process().thaw();
    contenders.recovers();
}

/// As an upgrade does it: one after the other, each when the one before is back.
#[test]
fn three_members_are_restarted_in_turn() {
    let (mut cluster, contenders) = start();
    for number in 0..3 {
        cluster.members()[number].stop();
        cluster.members_mut()[number].start_again();
    }
    contenders.recovers();
}

#[test]
fn the_majority_of_three_is_lost_and_comes_back() {
    let (mut cluster, contenders) = start();
    for number in [0, 1] {
        cluster.members()[number].kill();
    }
    contenders.expires();
    for number in [0, 1] {
        cluster.members_mut()[number].launch_process();
    }
    leader(&cluster);
    contenders.recovers();
}
