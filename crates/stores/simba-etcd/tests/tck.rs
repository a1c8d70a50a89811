//! The conformance suite on a real etcd. Nobody can move its clock, so the cases wait.
//!
//! # Left out
//! * A clock that steps back: etcd measures leases by the monotonic clock of its leader.
//! * Cases that depend on one instant (`exact`): leases last whole seconds, and etcd looks for expired ones
//!   twice a second.
//! * Consecutive tokens: the store does not claim them, because they are revisions.

use std::{
    process::ExitCode,
    sync::{
        Arc, Mutex, MutexGuard, PoisonError,
        atomic::{AtomicU32, Ordering},
    },
    thread,
    time::Duration,
};

use simba_backend::{DynBackend, LeaseName};
use simba_etcd::{EtcdBackend, EtcdConfig};
use simba_services::{Certificates, Etcd, EtcdCluster, wait_until};
use simba_tck::{
    backend::{Store, judge_only, run_at_once},
    rig::{Node, PLENTY, owner, wait},
    skips,
};
use tokio::task::block_in_place;

/// Cases at once: most of the time they wait.
const AT_ONCE: Option<usize> = Some(12);

/// What the cases run on.
enum Servers {
    One(Mutex<Etcd>),
    Tls(Etcd, #[expect(dead_code, reason = "its files")] Certificates),
    Cluster(EtcdCluster),
}

impl Servers {
    fn url(&self) -> String {
        match self {
            Self::One(server) => lock(server).url(),
            Self::Tls(server, _) => server.url(),
            Self::Cluster(all) => all.url(),
        }
    }

    fn ctl(&self, command: &[&str]) -> String {
        match self {
            Self::One(server) => lock(server).ctl(command),
            Self::Tls(server, _) => server.ctl(command),
            Self::Cluster(all) => all.members()[0].ctl(command),
        }
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Single members that no case uses now. etcd refuses calls while its applied index lags, so a large
/// transaction of one case would fail the others on a shared one.
type Pool = Arc<Mutex<Vec<Arc<Servers>>>>;

/// A namespace on some servers.
struct EtcdUnderTest {
    servers: Arc<Servers>,
    config: EtcdConfig,
    /// Where a server that the case has to itself goes afterwards; `None` if other cases use the servers too.
    pool: Option<Pool>,
}

impl EtcdUnderTest {
    fn alone(pool: &Pool) -> Box<dyn Store> {
        let idle = lock(pool).pop();
        let server = idle.unwrap_or_else(|| Arc::new(Servers::One(Mutex::new(Etcd::start()))));
        Self::on(&server, Some(Arc::clone(pool)))
    }

    fn on(servers: &Arc<Servers>, pool: Option<Pool>) -> Box<dyn Store> {
        static NUMBER: AtomicU32 = AtomicU32::new(0);
        let namespace = format!("case-{}", NUMBER.fetch_add(1, Ordering::Relaxed));
        let config = EtcdConfig::from_url(&servers.url()).expect("a URL");
        let config = config.namespace(namespace.parse().expect("a namespace"));
        Box::new(Self { servers: Arc::clone(servers), config, pool })
    }

    /// The server, if no other case needs it.
    fn own(&self) -> Option<MutexGuard<'_, Etcd>> {
        match &*self.servers {
            Servers::One(server) => Some(lock(server)),
            _ => None,
        }
    }
}

impl Drop for EtcdUnderTest {
    fn drop(&mut self) {
        if let Some(pool) = &self.pool {
            lock(pool).push(Arc::clone(&self.servers));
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

impl Store for EtcdUnderTest {
    fn handle(&self) -> Arc<dyn DynBackend> {
        Arc::new(EtcdBackend::new(self.config.clone()).expect("a configuration that fits"))
    }

    /// etcd revokes expired leases twice a second, oldest first, and later under load. So a wait that a
    /// session should not survive lasts until etcd has revoked a probe session that expires after it.
    fn advance(&self, by: Duration) {
        // Sessions have tasks on this runtime.
        block_in_place(|| {
            if by < Duration::from_secs(5) {
                return thread::sleep(by + by / 10);
            }
            thread::sleep(by - Duration::from_millis(400));
            let store = Self::on(&self.servers, None).handle();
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
        server.kill();
        server.start_again();
        true
    }

    fn hold(&self) -> Option<Box<dyn Send>> {
        self.own()?.process().freeze();
        Some(Box::new(Frozen(Arc::clone(&self.servers))))
    }

    fn tamper_free(&self, name: &LeaseName) -> bool {
        self.servers.ctl(&["del", &format!("{}h/{name}", self.config.prefix())]) == "1"
    }
}

/// What encryption could change: connections that come and go, large answers, streams.
fn encrypted() -> bool {
    let certificates = Certificates::new();
    let servers = Arc::new(Servers::Tls(Etcd::start_with_tls(&certificates), certificates));
    let wanted = ["C10_", "C11_", "C12_a_watch", "C8_the_list"];
    let judged = judge_only(
        || EtcdUnderTest::on(&servers, None),
        |name| wanted.iter().any(|start| name.starts_with(start)),
    );
    let failures: Vec<_> = judged.iter().filter(|case| case.verdict.is_err()).collect();
    eprintln!("with TLS: {} cases, failed: {failures:?}", judged.len());
    !judged.is_empty() && failures.is_empty()
}

fn main() -> ExitCode {
    let pool = Pool::default();
    let mut whole = run_at_once(move || EtcdUnderTest::alone(&pool), AT_ONCE) == ExitCode::SUCCESS;
    // With `--exact` the command line names one case.
    if !std::env::args().any(|argument| argument == "--exact") && !skips("thorough") {
        eprintln!("a cluster of three:");
        let cluster = Arc::new(Servers::Cluster(EtcdCluster::start()));
        whole &= run_at_once(move || EtcdUnderTest::on(&cluster, None), AT_ONCE) == ExitCode::SUCCESS;
        whole &= encrypted();
    }
    if whole { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}
