//! The conformance suite on real ZooKeeper servers. Nobody can move the clock of their sessions, so the cases
//! wait.
//!
//! # Left out
//! * A clock that steps back, and cases that depend on one instant (`exact`): the servers and the tasks of
//!   sessions measure by clocks that only run.
//! * Consecutive tokens: the store does not claim them, because they are numbers of transactions.

use std::{
    net::SocketAddr,
    process::ExitCode,
    sync::{
        Arc, Mutex, MutexGuard, PoisonError,
        atomic::{AtomicBool, AtomicU32, Ordering},
    },
    thread,
    time::Duration,
};

use simba_backend::{DynBackend, LeaseName};
use simba_services::{Certificates, Ensemble, ZooKeeper, wait_until};
use simba_tck::{
    backend::{Store, judge_only, left_out, run_at_once},
    rig::{Node, PLENTY, owner, wait},
    skips,
};
use simba_zookeeper::{ZooKeeperBackend, ZooKeeperConfig, zookeeper_client::Client};
use tokio::task::block_in_place;

/// Cases at once: most of the time they wait.
const AT_ONCE: Option<usize> = Some(8);

/// What the cases run on.
enum Servers {
    One(Mutex<ZooKeeper>),
    Tls(ZooKeeper, #[expect(dead_code, reason = "its files")] Certificates),
    Ensemble(Ensemble),
}

impl Servers {
    fn url(&self) -> String {
        match self {
            Self::One(server) => lock(server).url(),
            Self::Tls(server, _) => server.url(),
            Self::Ensemble(all) => all.url(),
        }
    }

    /// One of them, without TLS.
    fn addr(&self) -> SocketAddr {
        match self {
            Self::One(server) => lock(server).addr(),
            Self::Tls(server, _) => server.addr(),
            Self::Ensemble(all) => all.servers()[0].addr(),
        }
    }
}

fn lock(server: &Mutex<ZooKeeper>) -> MutexGuard<'_, ZooKeeper> {
    server.lock().unwrap_or_else(PoisonError::into_inner)
}

/// A namespace on some servers.
struct ZooKeeperUnderTest {
    servers: Arc<Servers>,
    config: ZooKeeperConfig,
    /// Whether other cases run on the same servers at the same time.
    shared: bool,
    is_used: AtomicBool,
}

impl ZooKeeperUnderTest {
    fn on(servers: &Arc<Servers>, shared: bool) -> Box<dyn Store> {
        static NUMBER: AtomicU32 = AtomicU32::new(0);
        let namespace = format!("case-{}", NUMBER.fetch_add(1, Ordering::Relaxed));
        let config = ZooKeeperConfig::from_url(&servers.url()).expect("a URL");
        let config = config.namespace(namespace.parse().expect("a namespace"));
        Box::new(Self { servers: Arc::clone(servers), config, shared, is_used: AtomicBool::new(false) })
    }

    /// The server, if no other case needs it.
    fn own(&self) -> Option<MutexGuard<'_, ZooKeeper>> {
        match &*self.servers {
            Servers::One(server) if !self.shared => Some(lock(server)),
            _ => None,
        }
    }
}

struct Frozen(Arc<Servers>);

impl Drop for Frozen {
    fn drop(&mut self) {
        if let Servers::One(server) = &*self.0 {
            lock(server).process().thaw();
        }
    }
}

impl Store for ZooKeeperUnderTest {
    fn handle(&self) -> Arc<dyn DynBackend> {
        self.is_used.store(true, Ordering::Relaxed);
        Arc::new(ZooKeeperBackend::new(self.config.clone()).expect("a configuration that fits"))
    }

    /// This process closes its expired sessions, and the server removes their nodes, later under load. So a
    /// wait that a session should not survive lasts until a probe session that expires after it has lost its
    /// lease.
    fn advance(&self, by: Duration) {
        // Sessions have tasks on this runtime.
        block_in_place(|| {
            if by < Duration::from_secs(3) {
                return thread::sleep(by);
            }
            thread::sleep(by - Duration::from_millis(400));
            let store = Self::on(&self.servers, true).handle();
            let rival = Node::open(Arc::clone(&store)).expect("a session");
            let wins = |node: &Node| matches!(node.take("probe", PLENTY), Ok(1..));
            wait_until("the probe has the lease", || {
                let opened = wait(store.open(Duration::from_secs(1), &owner(), PLENTY));
                opened.is_ok_and(|opened| wins(&Node { store: Arc::clone(&store), session: opened.session }))
            });
            wait_until("the probe has expired", || wins(&rival));
        });
    }

    fn reopen(&self) -> bool {
        let Some(mut server) = self.own() else { return false };
        // The suite asks first whether it can. A start takes seconds of the processor.
        if self.is_used.load(Ordering::Relaxed) {
            server.kill();
            server.start_again();
        }
        true
    }

    fn hold(&self) -> Option<Box<dyn Send>> {
        self.own()?.process().freeze();
        Some(Box::new(Frozen(Arc::clone(&self.servers))))
    }

    /// As `zkCli` would.
    fn tamper_free(&self, name: &LeaseName) -> bool {
        let addr = self.servers.addr().to_string();
        let path = format!("{}/held/{name}", self.config.base());
        let client = Client::connector().with_session_timeout(PLENTY * 10);
        block_in_place(|| wait(async { client.connect(&addr).await?.delete(&path, None).await })).is_ok()
    }
}

/// Runs all cases that can share servers.
fn together(what: &str, servers: &Arc<Servers>) -> bool {
    eprintln!("{what}:");
    let servers = Arc::clone(servers);
    run_at_once(move || ZooKeeperUnderTest::on(&servers, true), AT_ONCE) == ExitCode::SUCCESS
}

/// Runs these cases one after the other.
fn apart(what: &str, make: impl Fn() -> Box<dyn Store>, wanted: impl Fn(&str) -> bool) -> bool {
    let judged = judge_only(make, wanted);
    let failures: Vec<_> = judged.iter().filter(|case| case.verdict.is_err()).collect();
    eprintln!("{what}: {} cases, failed: {failures:?}", judged.len());
    !judged.is_empty() && failures.is_empty()
}

/// What encryption could change: connections that come and go, large answers, streams.
fn encrypted() -> bool {
    let certificates = Certificates::new();
    let servers = Arc::new(Servers::Tls(ZooKeeper::start_with_tls(&certificates), certificates));
    let wanted = ["C10_", "C11_", "C12_a_watch", "C8_the_list"];
    apart(
        "with TLS",
        || ZooKeeperUnderTest::on(&servers, true),
        |name| wanted.iter().any(|start| name.starts_with(start)),
    )
}

fn main() -> ExitCode {
    let one = Arc::new(Servers::One(Mutex::new(ZooKeeper::start())));
    let mut whole = together("one server", &one);
    // With `--exact` the command line names one case.
    if !std::env::args().any(|argument| argument == "--exact") {
        let left = left_out(|| ZooKeeperUnderTest::on(&one, true));
        whole &= apart(
            "restarted and held up",
            || ZooKeeperUnderTest::on(&one, false),
            |name| left.contains(&name),
        );
        if !skips("thorough") {
            whole &= together(
                "an ensemble",
                &Arc::new(Servers::Ensemble(Ensemble::start_with(
                    |_, _, peer| peer,
                    "initLimit=300\nsyncLimit=150",
                ))),
            );
            whole &= encrypted();
        }
    }
    if whole { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}
