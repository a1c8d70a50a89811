//! Stores by their URLs, also by way of a proxy.

use std::{
    net::{Ipv4Addr, SocketAddr},
    sync::Arc,
    time::Duration,
};

use simba_backend::DynBackend;
use simba_etcd::{EtcdBackend, EtcdConfig};
use simba_proxy::Proxy;
use simba_services::Etcd;
pub(crate) use simba_tck::rig::{
    LEASE, Node, PLENTY, SHORT, Watcher, again, fails, grant, name, now, owner, rush, wait,
};

pub(crate) fn store(url: &str) -> Arc<dyn DynBackend> {
    Arc::new(EtcdBackend::new(EtcdConfig::from_url(url).unwrap()).unwrap())
}

pub(crate) fn open(url: &str) -> Node {
    Node::open(store(url)).unwrap()
}

/// A proxy before a member, and the URL by way of it.
pub(crate) fn proxy(server: &Etcd) -> (Proxy, String) {
    let proxy = Proxy::start(SocketAddr::from((Ipv4Addr::LOCALHOST, server.port()))).unwrap();
    let url = format!("etcd://127.0.0.1:{}", proxy.addr().port());
    (proxy, url)
}

/// Takes a lease that must be free; the token.
pub(crate) fn won(node: &Node, lease: &str) -> u64 {
    let token = node.take(lease, PLENTY).unwrap();
    assert!(token > 0, "{lease} is held");
    token
}

/// Opens a session on a cluster and acquires "a". Under load a cluster may elect another leader at any time.
pub(crate) fn owner_on(url: &str) -> (Node, u64) {
    let node = again("a session", |_| Node::open(store(url)));
    let token = again("an acquire", |limit| node.take("a", limit));
    assert!(token > 0, "a is held");
    (node, token)
}

/// Runs `setup` on the owner of `name`, whose session expires soon; `setup` gets the token too. If the
/// session expires before the acquire, or `setup` reports with `None` that it has, the next session lasts
/// twice as long.
pub(crate) fn with_expiring_owner<T>(
    url: &str,
    name: &str,
    seconds: u64,
    mut setup: impl FnMut(Node, u64, Duration) -> Option<T>,
) -> T {
    let attempt = |doublings: u32| {
        let lease = Duration::from_secs(seconds << doublings);
        let session = wait(store(url).open(lease, &owner(), PLENTY)).ok()?.session;
        let node = Node { store: store(url), session };
        let token = node.take(name, PLENTY).ok().filter(|token| *token > 0)?;
        setup(node, token, lease)
    };
    (0..5).find_map(attempt).expect("a session that lasts through its setup")
}
