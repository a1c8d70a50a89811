//! The stores and topologies, and what a fault can do to their servers.

use std::{fs, path::PathBuf, thread};

use simba_proxy::Page;
use simba_services::{
    Azurite, Brand, Cluster, Directory, Ensemble, Etcd, EtcdCluster, Kubernetes, MariaDb, Minio, MySql,
    Mysqld, Postgres, Process, Redis, Sentinels, Server, ZooKeeper, wait_until,
};

use crate::{
    fault::Fault::{self, Failover, KillServer, LoseData, PauseServer},
    history::LEASE,
};

/// A value of `STORE`.
#[derive(Clone, Copy)]
pub(crate) struct Topology {
    pub(crate) name: &'static str,
    pub(crate) server_faults: &'static [Fault],
    pub(crate) start: fn() -> Box<dyn Store>,
}

const fn topology(name: &'static str, faults: &'static [Fault], start: fn() -> Box<dyn Store>) -> Topology {
    Topology { name, server_faults: faults, start }
}

const SINGLE: &[Fault] = &[PauseServer, KillServer];
const REPLICATED: &[Fault] = &[PauseServer, Failover];
const DATA_LOSS: &[Fault] = &[PauseServer, LoseData];

/// Five for each node and for the bystander, so that nodes which hoard connections lock it out.
const FEW_CONNECTIONS: &str = "max_connections=30";

pub(crate) const TOPOLOGIES: &[Topology] = &[
    topology("sqlite", &[], || Box::new(Sqlite::create(1))),
    topology("postgres", SINGLE, || Box::new(Postgres::start_with(&[FEW_CONNECTIONS]))),
    topology("mariadb", SINGLE, || with_database(MariaDb::start_with(&[&format!("--{FEW_CONNECTIONS}")]))),
    topology("mysql", SINGLE, || with_database(MySql::start_with(&[&format!("--{FEW_CONNECTIONS}")]))),
    topology("redis", SINGLE, || Box::new(Redis::start_durable())),
    topology("etcd", SINGLE, || Box::new(Etcd::start())),
    topology("zookeeper", SINGLE, || Box::new(ZooKeeper::start())),
    topology("kubernetes", SINGLE, || Box::new(Kubernetes::start())),
    topology("minio", SINGLE, || Box::new(Minio::start())),
    // The emulator loses its data when it is killed.
    topology("azurite", &[PauseServer], || Box::new(Azurite::start())),
    topology("etcd-cluster", REPLICATED, || Box::new(EtcdCluster::start())),
    topology("zookeeper-ensemble", REPLICATED, || Box::new(Ensemble::start())),
    topology("postgres-sync-standby", REPLICATED, || Box::new(Replicated::start(true))),
    topology("postgres-async-standby", REPLICATED, || Box::new(Replicated::start(false))),
    topology("mariadb-replica", REPLICATED, || Box::new(MariaDbPair::start())),
    topology("redis-sentinel", REPLICATED, || Box::new(Sentinels::start())),
    topology("redis-cluster", REPLICATED, || Box::new(Cluster::start())),
    topology("sqlite-data-loss", &[LoseData], || Box::new(Sqlite::create(1))),
    topology("postgres-data-loss", DATA_LOSS, || Box::new(Postgres::start())),
    topology("mariadb-data-loss", DATA_LOSS, || with_database(MariaDb::start())),
    topology("mysql-data-loss", DATA_LOSS, || with_database(MySql::start())),
    topology("redis-data-loss", DATA_LOSS, || Box::new(Redis::start())),
    topology("etcd-data-loss", DATA_LOSS, || Box::new(Etcd::start())),
    topology("zookeeper-data-loss", DATA_LOSS, || Box::new(ZooKeeper::start())),
    topology("minio-data-loss", DATA_LOSS, || Box::new(Minio::start())),
];

/// A misconfiguration that must fail: the nodes are split over two stores.
pub(crate) const SPLIT_BRAIN: Topology = topology("split-brain", &[], || Box::new(Sqlite::create(2)));

/// The running servers of a topology. It implements the methods that its faults need.
pub(crate) trait Store: Send {
    /// The URL for a node, without proxies.
    fn url_of(&self, node: usize) -> String;

    /// What a reverse proxy may answer in place of the store, if that speaks HTTP.
    fn pages(&self) -> Vec<Page> {
        Vec::new()
    }

    /// The ports in the URL, if clients connect to no others.
    fn proxied_ports(&self) -> Vec<u16> {
        Vec::new()
    }

    fn processes(&self) -> Vec<&Process> {
        Vec::new()
    }

    /// Waits until exactly one server takes writes and a failover is possible, and returns that server.
    fn primary(&self) -> usize {
        0
    }

    /// Whether the documentation admits that a change of the primary loses writes.
    fn replicates_asynchronously(&self) -> bool {
        false
    }

    /// Restarts a killed server. In a replicated store another server becomes the primary first.
    fn recover(&mut self, _server: usize) {
        unreachable!("this store has no server")
    }

    /// Prepares the replicas for the death of the primary.
    fn before_failover(&mut self) {}

    /// Brings the store back without its data. Its server, if it has one, was killed.
    fn recover_empty(&mut self) {
        unreachable!("this store has no data-loss topology")
    }
}

/// Polls until `find` returns a value.
fn eventually<T>(what: &str, mut find: impl FnMut() -> Option<T>) -> T {
    let mut found = None;
    wait_until(what, || {
        found = find();
        found.is_some()
    });
    found.expect("the wait is over")
}

/// SQLite files, over which the nodes are spread.
struct Sqlite {
    directory: Directory,
    files: usize,
    losses: u32,
}

impl Sqlite {
    fn create(files: usize) -> Self {
        let directory = Directory::new(None);
        drop(directory.make("data"));
        Self { directory, files, losses: 0 }
    }
}

impl Store for Sqlite {
    fn url_of(&self, node: usize) -> String {
        format!("sqlite:{}/{}.db", self.directory.text("data"), node % self.files)
    }

    fn recover_empty(&mut self) {
        self.losses += 1;
        // One rename removes the database together with its log.
        let lost = self.directory.join(&format!("lost.{}", self.losses));
        fs::rename(self.directory.join("data"), lost).expect("a temporary directory");
        drop(self.directory.make("data"));
    }
}

/// What differs between the topologies that consist of one server.
trait SingleServer: Server + Send {
    const STORE_NAME: &'static str = "chaos";

    fn lose_data(&mut self) {
        self.start_empty();
    }

    fn error_pages(&self) -> Vec<Page> {
        Vec::new()
    }
}

impl<S: SingleServer> Store for S {
    fn url_of(&self, _: usize) -> String {
        self.store_url(S::STORE_NAME)
    }

    fn pages(&self) -> Vec<Page> {
        self.error_pages()
    }

    fn proxied_ports(&self) -> Vec<u16> {
        vec![self.port()]
    }

    fn processes(&self) -> Vec<&Process> {
        vec![self.process()]
    }

    fn recover(&mut self, _: usize) {
        self.start_again();
    }

    fn recover_empty(&mut self) {
        self.lose_data();
    }
}

impl SingleServer for Etcd {}

impl SingleServer for ZooKeeper {}

impl SingleServer for Postgres {
    const STORE_NAME: &'static str = "postgres";
}

impl SingleServer for Minio {
    fn error_pages(&self) -> Vec<Page> {
        pages(None)
    }
}

impl SingleServer for Kubernetes {
    const STORE_NAME: &'static str = "default";

    fn error_pages(&self) -> Vec<Page> {
        pages(Some(&(self.certificates().cert(), self.certificates().key())))
    }
}

impl SingleServer for Redis {
    /// Its data-loss topology has no persistence.
    fn lose_data(&mut self) {
        self.start_again();
    }
}

impl<B: Brand> SingleServer for Mysqld<B> {
    fn lose_data(&mut self) {
        self.start_empty();
        self.create_database(Self::STORE_NAME);
    }
}

fn pages(identity: Option<&(PathBuf, PathBuf)>) -> Vec<Page> {
    Page::OF_PROXIES.map(|(status, body)| Page::start(status, body, identity).expect("a free port")).into()
}

impl Store for Azurite {
    fn url_of(&self, _: usize) -> String {
        self.url("chaos")
    }

    fn proxied_ports(&self) -> Vec<u16> {
        vec![self.port()]
    }

    fn processes(&self) -> Vec<&Process> {
        vec![self.process()]
    }
}

fn with_database<B: Brand>(server: Mysqld<B>) -> Box<dyn Store> {
    server.create_database("chaos");
    Box::new(server)
}

impl Store for EtcdCluster {
    fn url_of(&self, _: usize) -> String {
        self.url()
    }

    fn proxied_ports(&self) -> Vec<u16> {
        self.members().iter().map(Etcd::port).collect()
    }

    fn processes(&self) -> Vec<&Process> {
        self.members().iter().map(Etcd::process).collect()
    }

    fn primary(&self) -> usize {
        eventually("etcd has a leader", || self.leader())
    }

    fn recover(&mut self, server: usize) {
        self.primary();
        self.members_mut()[server].start_again();
    }
}

impl Store for Ensemble {
    fn url_of(&self, _: usize) -> String {
        self.url()
    }

    fn proxied_ports(&self) -> Vec<u16> {
        self.servers().iter().map(ZooKeeper::port).collect()
    }

    fn processes(&self) -> Vec<&Process> {
        self.servers().iter().map(ZooKeeper::process).collect()
    }

    fn primary(&self) -> usize {
        eventually("ZooKeeper has a leader", || self.leader())
    }

    fn recover(&mut self, server: usize) {
        self.primary();
        self.servers_mut()[server].start_again();
    }
}

/// A PostgreSQL primary and its standby.
struct Replicated {
    servers: [Postgres; 2],
    primary: usize,
    synchronous: bool,
}

impl Replicated {
    fn start(synchronous: bool) -> Self {
        let standbys = format!("synchronous_standby_names={}", if synchronous { "walreceiver" } else { "" });
        let primary = Postgres::start_with(&[&standbys, "wal_keep_size=64MB"]);
        let standby = primary.standby().into_server();
        Self { servers: [primary, standby], primary: 0, synchronous }
    }
}

impl Store for Replicated {
    fn url_of(&self, _: usize) -> String {
        let [first, second] = self.servers.each_ref().map(Postgres::port);
        format!("postgres://postgres@127.0.0.1:{first},127.0.0.1:{second}/postgres")
    }

    fn proxied_ports(&self) -> Vec<u16> {
        self.servers.iter().map(Postgres::port).collect()
    }

    fn processes(&self) -> Vec<&Process> {
        self.servers.iter().map(Postgres::process).collect()
    }

    fn primary(&self) -> usize {
        self.primary
    }

    fn replicates_asynchronously(&self) -> bool {
        !self.synchronous
    }

    /// An asynchronous standby falls behind, so that the failover loses writes.
    fn before_failover(&mut self) {
        if !self.synchronous {
            self.servers[1 - self.primary].stop();
            thread::sleep(LEASE / 2);
        }
    }

    /// The old primary returns as a standby. As a second writable server it would be a second store.
    fn recover(&mut self, server: usize) {
        self.primary = 1 - server;
        let [old, new] = self.servers.get_disjoint_mut([server, self.primary]).expect("two servers");
        if !self.synchronous {
            new.start_again();
        }
        assert_eq!(new.sql("postgres", "select pg_promote(true, 60)"), "t");
        old.start_as_standby_of(new);
    }
}

/// A MariaDB primary and its asynchronous replica.
struct MariaDbPair {
    servers: [MariaDb; 2],
    primary: usize,
    /// A replica skips the events that have its own ID, so each new one gets another.
    last_server_id: u32,
}

impl MariaDbPair {
    fn start() -> Self {
        let start = |_| MariaDb::start_with(&["--log-bin=binlog", "--log-slave-updates", "--read-only"]);
        let mut pair = Self { servers: std::array::from_fn(start), primary: 0, last_server_id: 1 };

        // Each server has created its users itself, so they must not be in the log.
        assert_eq!(pair.servers[0].sql("mysql", "reset master; set global read_only = off"), "");
        pair.servers[0].create_database("chaos");

        pair.attach_replica();
        pair
    }

    fn replica(&self) -> &MariaDb {
        &self.servers[1 - self.primary]
    }

    /// Lets the empty replica replay the primary's whole log.
    fn attach_replica(&mut self) {
        self.last_server_id += 1;

        let follow = format!(
            "reset master; set global server_id = {}; \
             change master to master_host = '127.0.0.1', master_port = {}, master_user = 'root', master_use_gtid = no; \
             start slave",
            self.last_server_id,
            self.servers[self.primary].port()
        );
        assert_eq!(self.replica().sql("mysql", &follow), "");

        self.wait_for_replica();
    }

    fn wait_for_replica(&self) {
        let status = self.servers[self.primary].sql("mysql", "show master status");
        let (file, position) = status.split_once('\t').expect("a position in the log");

        let has_caught_up = format!("select master_pos_wait('{file}', {position}, 60) >= 0");
        assert_eq!(self.replica().sql("mysql", &has_caught_up), "1");
    }
}

impl Store for MariaDbPair {
    fn url_of(&self, _: usize) -> String {
        let [first, second] = self.servers.each_ref().map(MariaDb::port);
        format!("mysql://simba:simba@127.0.0.1:{first},127.0.0.1:{second}/chaos")
    }

    fn proxied_ports(&self) -> Vec<u16> {
        self.servers.iter().map(MariaDb::port).collect()
    }

    fn processes(&self) -> Vec<&Process> {
        self.servers.iter().map(MariaDb::process).collect()
    }

    fn primary(&self) -> usize {
        self.primary
    }

    fn replicates_asynchronously(&self) -> bool {
        true
    }

    /// The replica falls behind, so that the failover loses writes.
    fn before_failover(&mut self) {
        self.wait_for_replica();
        assert_eq!(self.replica().sql("mysql", "stop slave"), "");
        thread::sleep(LEASE / 2);
    }

    /// The old primary has writes that the new one lacks, so it is rebuilt.
    fn recover(&mut self, server: usize) {
        assert_eq!(self.replica().sql("mysql", "reset slave all; set global read_only = off"), "");
        self.primary = 1 - server;

        self.servers[server].start_empty();
        self.attach_replica();
    }
}

/// The number of `master`, once a replica follows it, or was made to fall behind.
fn replicated_master(servers: &[Redis], master: u16) -> Option<usize> {
    let link = format!("master_port:{master}");
    let lags = |server: &Redis| server.cli(&["config", "get", "masterauth"]).trim() != "masterauth";
    let follows = |server: &Redis| {
        let info = server.replication().unwrap_or_default();
        info.contains(&link) && (info.contains("master_link_status:up") || lags(server))
    };

    let number = servers.iter().position(|server| server.port() == master && server.is_master())?;
    servers.iter().any(follows).then_some(number)
}

/// By default a master waits 5 s before it syncs a new replica, which prolongs the period in which writes can
/// be lost.
fn sync_without_delay(master: &Redis) {
    assert_eq!(master.cli(&["config", "set", "repl-diskless-sync-delay", "0"]), "OK");
}

/// The replicas fall behind, so that the failover loses writes.
fn let_replicas_lag(servers: &[Redis], master: usize) {
    let link = format!("master_port:{}", servers[master].port());
    let follows = |server: &&Redis| server.replication().is_some_and(|info| info.contains(&link));

    servers.iter().filter(follows).for_each(Redis::fall_behind);
    thread::sleep(LEASE / 2);
}

// Sentinels and Cluster nodes tell clients the servers' own addresses, which bypass any proxy.
impl Store for Sentinels {
    fn url_of(&self, _: usize) -> String {
        self.url()
    }

    fn processes(&self) -> Vec<&Process> {
        self.servers().iter().map(Redis::process).collect()
    }

    fn primary(&self) -> usize {
        eventually("the master has a replica", || replicated_master(self.servers(), self.master_port()?))
    }

    fn replicates_asynchronously(&self) -> bool {
        true
    }

    fn before_failover(&mut self) {
        let_replicas_lag(self.servers(), self.primary());
    }

    fn recover(&mut self, server: usize) {
        let new = self.servers()[1 - server].port();
        wait_until("the Sentinels promote the replica", || self.master_port() == Some(new));
        sync_without_delay(&self.servers()[1 - server]);
        self.servers()[1 - server].catch_up();
        let old = &mut self.servers_mut()[server];
        old.start_again();
        // The Sentinels would leave it an empty second master for about 10 s.
        assert!(old.cli(&["replicaof", "127.0.0.1", &new.to_string()]).starts_with("OK"));
    }
}

impl Store for Cluster {
    fn url_of(&self, _: usize) -> String {
        self.url()
    }

    fn processes(&self) -> Vec<&Process> {
        self.servers().iter().map(Redis::process).collect()
    }

    fn primary(&self) -> usize {
        let master = || replicated_master(self.servers(), self.master_of("{simba}")?.port());
        eventually("the master has a replica", master)
    }

    fn replicates_asynchronously(&self) -> bool {
        true
    }

    fn before_failover(&mut self) {
        let_replicas_lag(self.servers(), self.primary());
    }

    fn recover(&mut self, server: usize) {
        let new = eventually("the Cluster promotes the replica", || self.master_of("{simba}"));
        sync_without_delay(new);
        new.catch_up();
        self.servers_mut()[server].start_again();
    }
}
