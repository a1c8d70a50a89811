//! Stores by their URLs, also by way of a proxy.

use std::{
    net::{Ipv4Addr, SocketAddr},
    sync::Arc,
    time::Duration,
};

use simba_backend::DynBackend;
use simba_proxy::Proxy;
use simba_redis::{RedisBackend, RedisConfig, Tokens};
pub(crate) use simba_services::wait_until as eventually;
use simba_services::{Cluster, Redis, Sentinels};
pub(crate) use simba_tck::rig::{LEASE, Node, PLENTY, SHORT, Watcher, again, grant, name, owner, wait};

/// It does not wait after a restart. Unless the URL chooses, it counts its tokens, so that tests know them.
pub(crate) fn store(url: &str) -> Arc<dyn DynBackend> {
    let mut config = RedisConfig::from_url(url).unwrap().restart_wait(false);
    if !url.contains("tokens=") {
        config = config.tokens(Tokens::Counter);
    }
    Arc::new(RedisBackend::new(config).unwrap())
}

pub(crate) fn open(url: &str) -> Node {
    Node::open(store(url)).unwrap()
}

/// A proxy before a server, and the URL by way of it.
pub(crate) fn proxy(server: &Redis) -> (Proxy, String) {
    let proxy = Proxy::start(SocketAddr::from((Ipv4Addr::LOCALHOST, server.port()))).unwrap();
    let url = format!("redis://127.0.0.1:{}", proxy.addr().port());
    (proxy, url)
}

/// How long a master is silent before a failover that a test wants.
pub(crate) const SOON: Duration = Duration::from_millis(1_500);

/// Sentinels that do not mistake load for a failure.
pub(crate) fn stable_sentinels() -> Sentinels {
    let all = Sentinels::start();
    all.fail_over_after(PLENTY);
    all
}

/// A Cluster that does not mistake load for a failure.
pub(crate) fn stable_cluster() -> Cluster {
    let cluster = Cluster::start();
    cluster.fail_over_after(PLENTY);
    cluster
}
