//! PostgreSQL as it is met: servers that fail, races at the instant of expiry, fenced writers, users with few
//! privileges.

mod blockers;
mod connections;
mod failovers;
mod faults;
mod fencing;
#[path = "../floors/mod.rs"]
mod floors;
mod key_counts;
#[path = "../one_and_many/mod.rs"]
mod one_and_many;
#[path = "../paused/mod.rs"]
mod paused;
mod pgbouncer;
mod pgpool;
mod plans;
mod poolers;
mod privileges;
mod queues;
mod race;
mod readers;
mod replies;
mod roles;
mod urls;

use std::sync::{
    Arc, LazyLock,
    atomic::{AtomicU32, Ordering},
};

use simba_backend::DynBackend;
use simba_services::Postgres;
use simba_sql::postgres::{PostgresBackend, PostgresConfig, tokio_postgres};
use simba_tck::rig::{Node, wait};

/// A new database, by default on a server that the tests share.
struct Database {
    server: Arc<Postgres>,
    name: String,
}

impl Database {
    fn new() -> Self {
        static SHARED: LazyLock<Arc<Postgres>> = LazyLock::new(start_server);
        Self::on(Arc::clone(&SHARED))
    }

    /// One with a server of its own, for tests that judge a report of blockers. Those reports cover the whole
    /// server, so they would include the transactions of other tests.
    fn alone() -> Self {
        Self::on(start_server())
    }

    fn on(server: Arc<Postgres>) -> Self {
        static MADE: AtomicU32 = AtomicU32::new(0);
        let name = format!("test{}", MADE.fetch_add(1, Ordering::Relaxed));
        server.create_database(&name);
        Self { server, name }
    }

    /// One with these tables and functions.
    fn made_of(sql: &str) -> Self {
        let database = Self::new();
        assert_eq!(database.sql(sql), "");
        database
    }

    fn url(&self) -> String {
        self.server.url(&self.name)
    }

    fn sql(&self, sql: &str) -> String {
        self.server.sql(&self.name, sql)
    }
}

fn start_server() -> Arc<Postgres> {
    Arc::new(Postgres::start_with(&["fsync=off", "max_connections=400"]))
}

fn as_user(database: &Database, user: &str) -> String {
    database.url().replace("postgres@", &format!("{user}@"))
}

fn config(url: &str) -> PostgresConfig {
    PostgresConfig::from_url(url).expect("a URL")
}

fn store(url: &str) -> Arc<dyn DynBackend> {
    Arc::new(PostgresBackend::new(config(url)).expect("a configuration that fits"))
}

fn node(url: &str) -> Node {
    Node::open(store(url)).expect("a session")
}

/// A connection of a person's.
fn connect(url: &str) -> tokio_postgres::Client {
    wait(async {
        let (client, wire) = tokio_postgres::connect(url, tokio_postgres::NoTls).await.expect("the server");
        tokio::spawn(wire);
        client
    })
}
