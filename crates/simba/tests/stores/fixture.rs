//! The stores: where each one is, and how it is broken.

use simba_services::Process;
use std::sync::{Arc, Mutex, PoisonError, Weak};
use std::time::Duration;

/// A store that the suite runs on.
pub(crate) trait StoreUnderTest: Sized + Send + Sync + 'static {
    /// Whether cases that run at the same time use one server.
    const IS_SHARED: bool = true;

    fn start() -> Self;

    fn url(&self) -> String;
}

/// A server of one process, for the tests that break it.
pub(crate) trait Server: StoreUnderTest {
    fn service(&self) -> &dyn simba_services::Server;

    fn service_mut(&mut self) -> &mut dyn simba_services::Server;

    fn port(&self) -> u16 {
        self.service().port()
    }

    /// The URL through another port, where a proxy stands.
    fn url_at(&self, port: u16) -> String {
        self.url().replace(&format!("127.0.0.1:{}", self.port()), &format!("127.0.0.1:{port}"))
    }

    /// A parameter of the URL with which nobody listens for releases.
    const SILENT: &'static str = "?broadcast=off";

    fn process(&self) -> &Process {
        self.service().process()
    }

    /// Starts it again with what it has kept, which is everything.
    fn start_again(&mut self) {
        self.service_mut().start_again();
    }

    /// Starts it again, and it has lost everything.
    fn start_empty(&mut self) {
        self.service_mut().start_empty();
    }

    /// So many leases cost as much as many: an owner of few may have all of them looked at each time.
    const FEW: usize = 1;

    /// How many calls a keep-alive is, at least and at most.
    const CALLS: (u64, u64) = (1, 1);

    /// The size of a ping that only some keep-alives begin with, depending on the pause before them.
    const PING_BYTES: u64 = 0;

    /// How long a way to the server a lease of two seconds bears.
    const WAY: Duration = Duration::from_millis(150);

    /// Whether an acquire looks at the lease in a call before, unless its node had the lease last.
    const LOOKS_FIRST: bool = false;
}

/// A server that can be told to cut its connections.
pub(crate) trait Cuts: Server {
    /// Has the server cut every connection that there is now.
    fn cut_connections(&self);
}

/// The store that the cases of one kind share, for as long as one of them runs.
pub(crate) type Shared<S> = Mutex<Weak<S>>;

pub(crate) fn shared<S: StoreUnderTest>(place: &Shared<S>) -> Arc<S> {
    let mut place = place.lock().unwrap_or_else(PoisonError::into_inner);
    place.upgrade().filter(|_| S::IS_SHARED).unwrap_or_else(|| {
        let started = Arc::new(S::start());
        *place = Arc::downgrade(&started);
        started
    })
}

pub(crate) struct Sqlite(tempfile::TempDir);

impl Sqlite {
    pub(crate) fn file(&self) -> std::path::PathBuf {
        self.0.path().join("simba.db")
    }
}

impl StoreUnderTest for Sqlite {
    fn start() -> Self {
        Self(tempfile::tempdir().unwrap())
    }

    fn url(&self) -> String {
        format!("sqlite:{}", self.file().display())
    }
}

pub(crate) use with_redis::{Cluster, Redis, RedisWithTls, Sentinels};

mod with_redis {
    use super::{Cuts, Server, StoreUnderTest};
    use simba_services::Certificates;

    /// It keeps everything on a disk.
    pub(crate) struct Redis(pub(crate) simba_services::Redis);

    impl StoreUnderTest for Redis {
        fn start() -> Self {
            Self(simba_services::Redis::start_durable())
        }

        fn url(&self) -> String {
            self.0.url()
        }
    }

    impl Server for Redis {
        const SILENT: &'static str = "&broadcast=off";
        const PING_BYTES: u64 = b"*1\r\n$4\r\nPING\r\n".len() as u64;

        fn service(&self) -> &dyn simba_services::Server {
            &self.0
        }

        fn service_mut(&mut self) -> &mut dyn simba_services::Server {
            &mut self.0
        }
    }

    impl Cuts for Redis {
        fn cut_connections(&self) {
            let cut = self.0.cli(&["client", "kill", "type", "normal", "skipme", "yes"]);
            assert!(cut.parse::<u32>().is_ok(), "{cut}");
            assert!(self.0.cli(&["client", "kill", "type", "pubsub"]).parse::<u32>().is_ok());
        }
    }

    pub(crate) struct RedisWithTls(
        simba_services::Redis,
        #[expect(dead_code, reason = "its files")] Certificates,
    );

    impl StoreUnderTest for RedisWithTls {
        fn start() -> Self {
            let certificates = Certificates::new();
            Self(simba_services::Redis::start_with_tls(&certificates), certificates)
        }

        fn url(&self) -> String {
            self.0.url()
        }
    }

    pub(crate) struct Sentinels(pub(crate) simba_services::Sentinels);

    impl StoreUnderTest for Sentinels {
        fn start() -> Self {
            Self(simba_services::Sentinels::start())
        }

        fn url(&self) -> String {
            self.0.url()
        }
    }

    pub(crate) struct Cluster(pub(crate) simba_services::Cluster);

    impl StoreUnderTest for Cluster {
        fn start() -> Self {
            Self(simba_services::Cluster::start())
        }

        fn url(&self) -> String {
            self.0.url()
        }
    }
}

pub(crate) use with_etcd::{Etcd, EtcdCluster};

mod with_etcd {
    use super::{Server, StoreUnderTest};

    /// One member.
    pub(crate) struct Etcd(pub(crate) simba_services::Etcd);

    impl StoreUnderTest for Etcd {
        fn start() -> Self {
            Self(simba_services::Etcd::start())
        }

        fn url(&self) -> String {
            self.0.url()
        }
    }

    impl Server for Etcd {
        // The renewal, and the transaction that proves it; each is counted twice if the protocol's own signs
        // of life fall in between.
        const CALLS: (u64, u64) = (2, 4);
        const FEW: usize = 8;

        fn service(&self) -> &dyn simba_services::Server {
            &self.0
        }

        fn service_mut(&mut self) -> &mut dyn simba_services::Server {
            &mut self.0
        }
    }

    /// Three members.
    pub(crate) struct EtcdCluster(simba_services::EtcdCluster);

    impl StoreUnderTest for EtcdCluster {
        fn start() -> Self {
            Self(simba_services::EtcdCluster::start())
        }

        fn url(&self) -> String {
            self.0.url()
        }
    }
}

pub(crate) use with_postgres::{Pooled, Postgres};

mod with_postgres {
    use super::{Cuts, Server, StoreUnderTest};

    const DATABASE: &str = "leases";

    pub(crate) struct Postgres(pub(crate) simba_services::Postgres);

    impl StoreUnderTest for Postgres {
        fn start() -> Self {
            let server = simba_services::Postgres::start();
            server.create_database(DATABASE);
            Self(server)
        }

        fn url(&self) -> String {
            self.0.url(DATABASE)
        }
    }

    impl Server for Postgres {
        fn service(&self) -> &dyn simba_services::Server {
            &self.0
        }

        fn service_mut(&mut self) -> &mut dyn simba_services::Server {
            &mut self.0
        }

        fn start_empty(&mut self) {
            self.0.start_again();
            assert_eq!(self.0.sql("postgres", &format!("drop database {DATABASE} with (force)")), "");
            self.0.create_database(DATABASE);
        }
    }

    impl Cuts for Postgres {
        fn cut_connections(&self) {
            let others = "select count(pg_terminate_backend(pid)) from pg_stat_activity \
                          where pid <> pg_backend_pid() and backend_type = 'client backend'";
            assert!(self.0.sql("postgres", others).parse::<u32>().is_ok());
        }
    }

    /// Behind PgBouncer in transaction mode.
    pub(crate) struct Pooled(
        simba_services::PgBouncer,
        #[expect(dead_code, reason = "it is behind")] Postgres,
    );

    impl StoreUnderTest for Pooled {
        fn start() -> Self {
            let server = Postgres::start();
            Self(simba_services::PgBouncer::start(&server.0), server)
        }

        fn url(&self) -> String {
            format!("{}?broadcast=off", self.0.url(DATABASE))
        }
    }
}

pub(crate) use with_mysql::{MariaDb, MySql};

mod with_mysql {
    use super::{Cuts, Server, StoreUnderTest};
    use simba_services::{Brand, brand};

    const DATABASE: &str = "leases";

    pub(crate) struct Mysqld<B>(pub(crate) simba_services::Mysqld<B>);

    pub(crate) type MariaDb = Mysqld<brand::MariaDb>;
    pub(crate) type MySql = Mysqld<brand::MySql>;

    impl<B: Brand> StoreUnderTest for Mysqld<B> {
        fn start() -> Self {
            let server = simba_services::Mysqld::start();
            server.create_database(DATABASE);
            Self(server)
        }

        fn url(&self) -> String {
            self.0.url(DATABASE)
        }
    }

    impl<B: Brand> Server for Mysqld<B> {
        const SILENT: &'static str = "";

        fn service(&self) -> &dyn simba_services::Server {
            &self.0
        }

        fn service_mut(&mut self) -> &mut dyn simba_services::Server {
            &mut self.0
        }

        fn start_empty(&mut self) {
            self.0.start_again();
            let emptied = format!("drop database {DATABASE}; create database {DATABASE}");
            assert_eq!(self.0.sql("mysql", &emptied), "");
        }
    }

    impl<B: Brand> Cuts for Mysqld<B> {
        fn cut_connections(&self) {
            self.0.cut_connections();
        }
    }
}

pub(crate) use with_zookeeper::{Ensemble, ZooKeeper};

mod with_zookeeper {
    use super::{Duration, Server, StoreUnderTest};

    pub(crate) struct ZooKeeper(pub(crate) simba_services::ZooKeeper);

    impl StoreUnderTest for ZooKeeper {
        fn start() -> Self {
            Self(simba_services::ZooKeeper::start())
        }

        fn url(&self) -> String {
            self.0.url()
        }
    }

    impl Server for ZooKeeper {
        const LOOKS_FIRST: bool = true;

        /// An answer counts from the beat before the last, and each beat is a round trip and a tick.
        const WAY: Duration = Duration::from_millis(100);

        fn service(&self) -> &dyn simba_services::Server {
            &self.0
        }

        fn service_mut(&mut self) -> &mut dyn simba_services::Server {
            &mut self.0
        }
    }

    /// Three servers.
    pub(crate) struct Ensemble(pub(crate) simba_services::Ensemble);

    impl StoreUnderTest for Ensemble {
        fn start() -> Self {
            Self(simba_services::Ensemble::start())
        }

        fn url(&self) -> String {
            self.0.url()
        }
    }
}

pub(crate) use crate::kubernetes::{Kubernetes, OwnKubernetes};

pub(crate) struct Minio(pub(crate) simba_services::Minio);

impl StoreUnderTest for Minio {
    fn start() -> Self {
        Self(simba_services::Minio::start())
    }

    fn url(&self) -> String {
        self.0.url("simba")
    }
}

impl Server for Minio {
    // A call is several requests.
    const WAY: Duration = Duration::from_millis(50);

    fn service(&self) -> &dyn simba_services::Server {
        &self.0
    }

    fn service_mut(&mut self) -> &mut dyn simba_services::Server {
        &mut self.0
    }
}

pub(crate) struct Azurite(simba_services::Azurite);

impl StoreUnderTest for Azurite {
    // It has one thread, so on a busy machine a large case would make the calls of the others time out.
    const IS_SHARED: bool = false;

    fn start() -> Self {
        Self(simba_services::Azurite::start())
    }

    fn url(&self) -> String {
        self.0.url("simba")
    }
}
