//! A session lasts at least as long as the reply to its keep-alive promises.

use std::{
    sync::{Arc, Mutex},
    thread,
    time::Duration,
};

use simba_backend::KeepAlive;
use simba_proxy::Proxy;
use simba_services::{Ensemble, Peer, ZooKeeper};

use crate::rig::{
    Node, PLENTY, STABLE, Shared, again, eventually, grant, now, open, operator, owner, proxy, store, wait,
};

/// Checks that a promise ends before the leader frees the lease.
///
/// A client speaks with a follower. Right after the answer to a keep-alive, the follower is cut off from the
/// others and dies, so that it reports nothing more to the leader. The keep-alive before was `quiet` ago,
/// which is too short for the library's own ping.
pub(crate) fn a_promise_ends_in_time(tick: u64, quiet: Duration) {
    const PROMISE: Duration = Duration::from_secs(10);
    let quorum_proxies: Arc<Mutex<Vec<Proxy>>> = Arc::default();
    let route = |number: usize, _: usize, peer: Peer| {
        if number != 0 {
            return peer;
        }
        let to = std::net::SocketAddr::from(([127, 0, 0, 1], peer.quorum));
        let quorum_proxy = Proxy::start(to).unwrap();
        let quorum = quorum_proxy.addr().port();
        quorum_proxies.lock().unwrap().push(quorum_proxy);
        Peer { quorum, ..peer }
    };

    let ensemble = Ensemble::start_with(route, &format!("tickTime={tick}\n{STABLE}"));
    let follower = &ensemble.servers()[0];
    assert_eq!(follower.mode().as_deref(), Some("follower"), "the first one is started last");

    let (client_proxy, _) = proxy(follower.addr());
    let url = format!("zk://{}/simba?tick={tick}", client_proxy.addr());
    let store = store(&url);
    let session = wait(store.open(PROMISE, &owner(), PLENTY)).unwrap().session;
    let node = Node { store, session };
    assert!(node.take("a", PLENTY).unwrap() > 0);
    let leader = &ensemble.servers()[ensemble.leader().expect("a leader")];
    let watcher = operator(leader);

    // Late beats shorten a promise, and a short one proves nothing here.
    let long_promise = |_| {
        node.keep_alive(PLENTY).unwrap();
        thread::sleep(quiet);
        let sent = now();
        let KeepAlive::Alive { remaining, .. } = node.keep_alive(PLENTY).unwrap() else {
            panic!("the session lives")
        };
        (remaining > PROMISE / 2).then_some((sent, remaining))
    };
    let (sent, remaining) = (0..10).find_map(long_promise).expect("a promise of half the lease duration");

    for quorum_proxy in quorum_proxies.lock().unwrap().iter() {
        quorum_proxy.refuse();
        quorum_proxy.freeze();
    }
    client_proxy.refuse();
    follower.kill();

    let freed = wait(async {
        loop {
            let held = watcher.check_stat("/simba/held/a").await.unwrap();
            if held.is_none() {
                return now();
            }
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
    });
    let until = sent + remaining;
    assert!(
        freed >= until,
        "{remaining:?} were promised, and two could have had the lease for {:?}",
        until - freed
    );
}

// Guarantee: A renewal promises no more than the leader of the ensemble knows, even if its server was
// partitioned.
/// The leader pings its followers twice per tick. A long tick makes a ping between the reply and the
/// partition unlikely.
#[test]
fn a_promise_has_run_out_before_the_leader_ends_the_session() {
    a_promise_ends_in_time(800, Duration::from_millis(2_600));
}

// Guarantee: A session that a server would grant less than before ends, and its leases stay reserved until
// the last promise has run out.
/// The restarted server grants a shorter session timeout. If the owner still relied on the hour that it was
/// promised, another node could get the lease too early.
#[test]
fn a_session_that_would_be_granted_less_is_over() {
    let mut server = ZooKeeper::start();
    let node = open(&server.url());
    assert!(node.take("a", PLENTY).unwrap() > 0);
    server.start_again_with("maxSessionTimeout=600000");
    let mut kept = None;
    // A short time limit could expire before the backend has learned the new session timeout.
    eventually("a keep-alive", || {
        kept = node.keep_alive(PLENTY).ok();
        kept.is_some()
    });
    assert_eq!(kept, Some(KeepAlive::Expired));
}

/// The restarted server grants a shorter session timeout, but at first ignores new connections. The session
/// ends only once the backend can read that timeout.
#[test]
fn a_server_that_does_not_say_what_it_grants_is_asked_again() {
    let mut server = ZooKeeper::start();
    let (proxy, url) = proxy(server.addr());
    let node = open(&url);
    server.start_again_with("maxSessionTimeout=600000");
    let id = format!("sid=0x{:x}", node.session.get());
    eventually("the client has come back", || server.ask("cons").is_some_and(|all| all.contains(&id)));
    proxy.mute();
    let kept = again("a keep-alive", |limit| node.keep_alive(limit));
    std::assert_matches!(kept, KeepAlive::Alive { .. }, "a term is not given up for a guess: {kept:?}");
    proxy.welcome();
    assert_eq!(node.keep_alive(PLENTY), Ok(KeepAlive::Expired));
}

/// After each new connection the store checks that it belongs to the session.
#[test]
fn a_connection_that_comes_back_is_that_of_the_session() {
    let server = Shared::new();
    let (proxy, url) = server.proxy();
    let node = open(&url);
    let token = node.take("a", PLENTY).unwrap();
    for _ in 0..5 {
        proxy.reset();
        assert_eq!(again("a keep-alive", |limit| node.owned(limit)), Some(vec![grant("a", token)]));
    }
    assert_eq!(node.take("a", PLENTY), Ok(token));
}
