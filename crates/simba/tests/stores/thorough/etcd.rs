//! What only a cluster of etcd can do to its nodes: members come and go, and a majority decides.

use crate::crowd::Crowd;
use crate::machine::{expiring, found};
use simba_services::EtcdCluster;

/// A cluster, and nodes that compete on it.
fn start() -> (EtcdCluster, Crowd) {
    let cluster = EtcdCluster::start();
    let crowd = Crowd::start(&cluster.url(), expiring());
    crowd.renews(1);
    (cluster, crowd)
}

fn leader(cluster: &EtcdCluster) -> usize {
    found("a leader", || cluster.leader())
}

#[test]
fn the_leader_of_three_is_killed() {
    let (mut cluster, crowd) = start();
    let old = leader(&cluster);
    cluster.members()[old].kill();
    crowd.recovers();
    cluster.members_mut()[old].start_again();
    crowd.recovers();
}

/// It wakes as one that takes itself for the leader, with calls in its sockets that were given up long ago.
#[test]
fn the_leader_of_three_stands_still_and_comes_back() {
    let (cluster, crowd) = start();
    let old = leader(&cluster);
    cluster.members()[old].process().freeze();
    crowd.recovers();
    cluster.members()[old].process().thaw();
    crowd.recovers();
}

/// As an upgrade does it: one after the other, each when the one before is back.
#[test]
fn three_members_are_restarted_in_turn() {
    let (mut cluster, crowd) = start();
    for number in 0..3 {
        cluster.members()[number].stop();
        cluster.members_mut()[number].start_again();
    }
    crowd.recovers();
}

#[test]
fn the_majority_of_three_is_lost_and_comes_back() {
    let (mut cluster, crowd) = start();
    for number in [0, 1] {
        cluster.members()[number].kill();
    }
    crowd.expires();
    for number in [0, 1] {
        cluster.members_mut()[number].launch_process();
    }
    leader(&cluster);
    crowd.recovers();
}
