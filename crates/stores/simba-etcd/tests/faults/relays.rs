//! Sessions by way of `etcd grpc-proxy`.

use std::{
    net::{Ipv4Addr, SocketAddr},
    thread,
    time::Duration,
};

use simba_backend::{Hint, KeepAlive};
use simba_proxy::Direction;
use simba_services::{Etcd, GrpcProxy};
use simba_tck::trouble;

use crate::{
    clusters::stable,
    guard::takes_over,
    rig::{PLENTY, Watcher, again, name, now, open, proxy, store, with_expiring_owner, won},
};

/// Each answer of the member comes late. So the proxy passes on the answers to its own earlier requests.
#[test]
fn a_renewal_by_way_of_a_proxy_counts_from_its_sending() {
    let server = Etcd::start();
    let (slow, _) = proxy(&server);
    let relay = GrpcProxy::start(&[slow.addr()]);

    let (token, promised) = with_expiring_owner(&relay.url(), "a", 3, |node, token, lease| {
        slow.delay(Direction::ToClient, Duration::from_millis(300));
        let begun = now();
        let mut promised = now();
        while begun.elapsed() < lease + Duration::from_millis(500) {
            let sent = now();
            let KeepAlive::Alive { remaining, .. } = node.keep_alive(PLENTY).unwrap() else {
                assert!(now() >= promised, "the session has expired before its promise");
                return None;
            };
            assert!(remaining <= lease);
            promised = promised.max(sent + remaining);
            thread::sleep(Duration::from_millis(200));
        }
        Some((token, promised))
    });

    assert!(takes_over(&open(&server.url())) > token);
    let won = now();
    assert!(won >= promised, "{:?} too early", promised - won);
}

/// The proxy asks the members in turn.
#[test]
fn a_proxy_before_a_cluster_renews_sessions_and_reports_releases() {
    let cluster = stable();
    let members: Vec<_> =
        cluster.members().iter().map(|m| SocketAddr::from((Ipv4Addr::LOCALHOST, m.port()))).collect();
    let relay = GrpcProxy::start(&members);
    let url = format!("{}/?versions=any", relay.url());
    let watcher = Watcher::start(store(&url));
    watcher.waits_for(&Hint::Missed, "at first");
    let node = open(&url);
    let token = won(&node, "a");
    for _ in 0..5 {
        let kept = again("a keep-alive", |limit| node.keep_alive(limit));
        std::assert_matches!(kept, KeepAlive::Alive { .. });
    }
    node.release("a", token, PLENTY).unwrap();
    watcher.waits_for(&Hint::Freed(name("a")), "by way of the proxy");
    trouble::who_waits_in_a_queue_hears_of_no_other_release(&node, &open(&url));
}
