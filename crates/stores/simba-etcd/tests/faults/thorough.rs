//! What takes long: `cargo xtask all` runs it, and `cargo xtask test` does not.

use std::{thread, time::Duration};

use simba_backend::{FailureKind, InspectQuery, KeepAlive};
use simba_services::{Etcd, EtcdCluster};
use simba_tck::Shortcuts;

use crate::{
    clusters::leader,
    guard::takes_over,
    rig::{Node, PLENTY, again, now, rush, store, wait, with_expiring_owner, won},
};

/// More sessions than are remembered: none of their leases is shown as free.
#[test]
fn a_listing_with_very_many_owners_shows_them_all() {
    const OWNERS: usize = 1_100;
    let server = Etcd::start();
    let url = server.url();

    thread::scope(|all| {
        for part in 0..8 {
            let store = store(&url);
            all.spawn(move || {
                for owner in (part..OWNERS).step_by(8) {
                    won(&Node::open(store.clone()).unwrap(), &format!("a.{owner}"));
                }
            });
        }
    });

    let store = store(&url);
    let mut after = None;
    let mut held = 0;
    loop {
        let query = InspectQuery { prefix: "a.".into(), after, limit: 1_000 };
        let page = wait(store.inspect(&query, PLENTY)).unwrap();
        held += page.leases.iter().filter(|lease| lease.held.is_some()).count();
        after = page.leases.last().map(|lease| lease.name.clone());
        if !page.more {
            break;
        }
    }

    assert_eq!(held, OWNERS);
}

/// The leader changes while they do so: a call may fail then, and no session ends.
#[test]
fn contending_sessions_survive_leader_changes() {
    let mut cluster = EtcdCluster::start();
    let url = cluster.url();
    thread::scope(|scope| {
        let rushing = scope.spawn(|| rush(|| store(&url), 4, 150));
        for _ in 0..3 {
            let leader = leader(&cluster);
            cluster.members()[leader].kill();
            thread::sleep(Duration::from_millis(700));
            cluster.members_mut()[leader].start_again();
        }
        let failures = rushing.join().unwrap();
        let passing = |failure: &simba_backend::Failure| {
            matches!(failure.kind, FailureKind::Busy | FailureKind::Unreachable | FailureKind::TimedOut)
        };
        assert!(failures.iter().all(passing), "{failures:?}");
    });
}

/// The leader stands still for longer than a lease that its successor renews, and wakes. In some rounds
/// (`SIMBA_WAKES` of them, 3 if that is not set) it ends the session then. Whether or not, nobody gets the
/// lease before the last promise has run out.
#[test]
fn a_leader_that_wakes_gives_nobody_a_lease_that_was_promised() {
    let cluster = EtcdCluster::start();
    let rounds = std::env::var("SIMBA_WAKES").map_or(3, |rounds| rounds.parse().unwrap());
    let mut ended = 0;

    for _ in 0..rounds {
        let old = leader(&cluster);
        // The URL lists only the other members, so that no call waits for the paused one.
        let others = (0..3).filter(|number| *number != old);
        let hosts: Vec<_> = others.map(|n| format!("127.0.0.1:{}", cluster.members()[n].port())).collect();
        let url = format!("etcd://{}/?versions=any", hosts.join(","));
        let node = with_expiring_owner(&url, "a", 2, |node, _, _| Some(node));

        cluster.members()[old].process().freeze();
        let frozen = now();
        let mut promised = now();
        let mut renew = || {
            let sent = now();
            let kept = again("a keep-alive", |limit| node.keep_alive(limit));
            if let KeepAlive::Alive { remaining, .. } = kept {
                // Of several attempts the last one was sent later than this.
                promised = sent + remaining;
            }
            kept != KeepAlive::Expired
        };

        // Under load the session may expire meanwhile. What was promised holds all the same.
        while frozen.elapsed() < Duration::from_secs(3) && renew() {}
        cluster.members()[old].process().thaw();
        // Give the old leader time to revoke the leases that it considers expired.
        thread::sleep(Duration::from_millis(300));
        ended += u32::from(!renew());

        let rival = again("a session", |_| Node::open(store(&url)));
        takes_over(&rival);
        let won = now();
        assert!(won >= promised, "{:?} too early", promised - won);
        again("a close", |limit| wait(rival.store.close(rival.session, limit)));
    }

    eprintln!("{ended} of {rounds} wakes ended the session");
}
