//! Queues: what stays in them.

use simba_backend::{Hint, Ownership};
use simba_services::Redis;
use simba_tck::Shortcuts;

use crate::rig::{Node, PLENTY, Watcher, name, open, wait};

#[test]
fn the_places_of_dead_standbys_go_while_the_leader_leads() {
    let server = Redis::start();
    let leader = open(&server.url());
    let token = leader.take("job", PLENTY).unwrap();

    let asks = |node: &Node| {
        drop(wait(node.store.acquire_or_queue(node.session, &[name("job")], &[], PLENTY)).unwrap())
    };
    let standbys = [(); 4].map(|()| {
        let node = open(&server.url());
        let hears = Watcher::start(node.store.clone());
        hears.waits_for(&Hint::Missed, "at its beginning");
        asks(&node);
        (node, hears)
    });

    let queue = server.cli(&["keys", "*q:job"]);
    let is_queued = |at: usize| server.cli(&["hexists", &queue, &standbys[at].0.session.to_string()]) == "1";
    assert_eq!([0, 1, 2, 3].map(is_queued), [true; 4]);

    for (dead, _) in [&standbys[0], &standbys[1], &standbys[3]] {
        wait(dead.store.close(dead.session, PLENTY)).unwrap();
    }
    // As if the last sweep were long ago.
    assert_eq!(server.cli(&["hset", &queue, "swept", "0"]), "0");
    let (live, hears) = &standbys[2];
    asks(live);
    assert_eq!([0, 1, 2, 3].map(is_queued), [false, false, true, false]);

    hears.forget();
    leader.release("job", token, PLENTY).unwrap();
    hears.waits_for(&Hint::Freed(name("job")), "as the first in the queue");
}

#[test]
fn a_place_outlasts_the_time_in_which_a_standby_only_reads_owners() {
    let server = Redis::start();
    let leader = open(&server.url());
    leader.take("job", PLENTY).unwrap();

    let standby = open(&server.url());
    let hears = Watcher::start(standby.store.clone());
    hears.waits_for(&Hint::Missed, "at its beginning");
    wait(standby.store.acquire_or_queue(standby.session, &[name("job")], &[], PLENTY)).unwrap();

    let owners = wait(standby.store.owners_of(&[name("job")], PLENTY)).unwrap();
    let needed = owners[&name("job")].remaining + Ownership::REPLACES_ATTEMPTS_FOR;
    for pattern in ["*q:job", "*waits"] {
        let left: u128 = server.cli(&["pttl", &server.cli(&["keys", pattern])]).parse().unwrap();
        assert!(left > needed.as_millis(), "{pattern} expires in {left} ms");
    }
}
