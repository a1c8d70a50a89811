//! Stores by their URLs, also through a proxy. Tests that do nothing to their server share one.

use std::{
    net::SocketAddr,
    ops::Deref,
    sync::{
        Arc, LazyLock,
        atomic::{AtomicU32, Ordering},
    },
};

use simba_backend::DynBackend;
use simba_proxy::Proxy;
pub(crate) use simba_services::wait_until as eventually;
use simba_services::{TICK, ZooKeeper};
pub(crate) use simba_tck::rig::{
    LEASE, Node, PLENTY, SHORT, Watcher, again, fails, grant, name, now, owner, wait,
};
use simba_zookeeper::{ZooKeeperBackend, ZooKeeperConfig, zookeeper_client::Client};

/// Settings of an ensemble whose members wait 150 ticks for each other, and so keep their leader under load.
pub(crate) const STABLE: &str = "initLimit=300\nsyncLimit=150";

/// The shared server, with a path for one test.
pub(crate) struct Shared {
    pub(crate) base: String,
}

impl Shared {
    pub(crate) fn new() -> Self {
        static NUMBER: AtomicU32 = AtomicU32::new(0);
        Self { base: format!("/t{:04}", NUMBER.fetch_add(1, Ordering::Relaxed)) }
    }

    fn url_at(&self, addr: SocketAddr) -> String {
        format!("zk://{addr}{}?tick={TICK}", self.base)
    }

    pub(crate) fn url(&self) -> String {
        self.url_at(self.addr())
    }

    /// A proxy before the server, and the URL through it.
    pub(crate) fn proxy(&self) -> (Proxy, String) {
        let proxy = Proxy::start(self.addr()).unwrap();
        let url = self.url_at(proxy.addr());
        (proxy, url)
    }
}

impl Deref for Shared {
    type Target = ZooKeeper;

    fn deref(&self) -> &ZooKeeper {
        static SERVER: LazyLock<ZooKeeper> = LazyLock::new(ZooKeeper::start);
        &SERVER
    }
}

pub(crate) fn store(url: &str) -> Arc<dyn DynBackend> {
    Arc::new(ZooKeeperBackend::new(ZooKeeperConfig::from_url(url).unwrap()).unwrap())
}

pub(crate) fn open(url: &str) -> Node {
    Node::open(store(url)).unwrap()
}

/// A proxy before a server of the test's own, and the URL through it.
pub(crate) fn proxy(to: SocketAddr) -> (Proxy, String) {
    let proxy = Proxy::start(to).unwrap();
    let url = format!("zk://{}/simba?tick={TICK}", proxy.addr());
    (proxy, url)
}

/// An operator's connection, whose session outlives the test.
pub(crate) fn operator(server: &ZooKeeper) -> Client {
    wait(Client::connector().with_session_timeout(LEASE).connect(&server.addr().to_string())).unwrap()
}
