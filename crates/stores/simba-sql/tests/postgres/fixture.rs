//! Databases for cases on one server, with a clock that is moved manually.

use std::{
    sync::{
        Arc, Mutex, MutexGuard, PoisonError,
        atomic::{AtomicU32, Ordering},
    },
    time::Duration,
};

use simba_backend::{DynBackend, LeaseName, Namespace};
use simba_services::{PgBouncer, Postgres};
use simba_sql::postgres::{PostgresBackend, PostgresConfig, schema, tokio_postgres};
use simba_tck::backend::Store;
use tokio::runtime::Runtime;

use crate::conformance::Databases;

/// The function that is the clock, as the tests have it. A later revision keeps Simba from replacing it.
const MOVED_CLOCK: &str = "\
create table public.test_clock (us bigint not null);
insert into test_clock values (0);
update simba_meta set value = '1000' where key = 'revision';
create or replace function simba_now() returns bigint language sql volatile as
$$ select floor(extract(epoch from clock_timestamp()) * 1000000)::bigint + us from public.test_clock $$;";

/// A server, a way to it, and what the databases of the cases are made of.
#[derive(Clone)]
pub(crate) struct Ground {
    server: Arc<Mutex<Postgres>>,
    pooler: Option<Arc<PgBouncer>>,
    sql: String,
    /// The end of the URL.
    parameters: &'static str,
    broadcast: bool,
    /// Databases whose case has ended. A new one has 300 files, whose removal takes longer than most cases.
    used: Arc<Mutex<Vec<String>>>,
}

impl Ground {
    /// A server with databases as they are shipped.
    pub(crate) fn new() -> Self {
        let server = Arc::new(Mutex::new(Postgres::start_with(&["max_connections=400", "fsync=off"])));
        let sql = String::new();
        Self { server, pooler: None, sql, parameters: "", broadcast: true, used: Arc::default() }
            .bent(schema::sql())
    }

    /// The same server, for clients with `broadcast=off`.
    pub(crate) fn without_broadcast(&self) -> Self {
        Self { broadcast: false, ..self.clone() }
    }

    /// The same server, with the tables in a schema that only the URL names.
    pub(crate) fn in_named_schema(&self) -> Self {
        let parameters = "?schema=leases";
        let config = PostgresConfig::from_url(&(self.lock().url("postgres") + parameters)).expect("a URL");
        let schema = PostgresBackend::new(config).expect("a store").schema().expect("tables");
        Self { parameters, ..self.bent(&schema.sql) }
    }

    /// The same server by way of a pooler.
    pub(crate) fn pooled(&self) -> Self {
        let pooler = PgBouncer::start(&self.lock());
        Self { pooler: Some(Arc::new(pooler)), ..self.without_broadcast() }
    }

    fn lock(&self) -> MutexGuard<'_, Postgres> {
        self.server.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn sql(&self, database: &str, sql: &str) -> String {
        let run = self.lock().prompt(database, &format!("set search_path = leases, public; {sql}"));
        run()
    }
}

impl Databases for Ground {
    fn bent(&self, sql: &str) -> Self {
        Self { sql: format!("{sql}\n{MOVED_CLOCK}"), used: Arc::default(), ..self.clone() }
    }

    fn store(&self, namespace: Option<Namespace>, restarts: bool) -> Box<dyn Store> {
        static MADE: AtomicU32 = AtomicU32::new(0);
        let used = self.used.lock().unwrap_or_else(PoisonError::into_inner).pop();
        let database = used.unwrap_or_else(|| {
            let database = format!("case{}", MADE.fetch_add(1, Ordering::Relaxed));
            self.lock().create_database(&database);
            assert_eq!(self.sql(&database, &self.sql), "");
            database
        });
        let direct = self.lock().url(&database);
        let url = self.pooler.as_ref().map_or_else(|| direct.clone(), |pooler| pooler.url(&database));
        let config =
            PostgresConfig::from_url(&(url + self.parameters)).expect("a URL").broadcast(self.broadcast);
        Box::new(PostgresUnderTest { ground: self.clone(), database, direct, config, namespace, restarts })
    }
}

struct PostgresUnderTest {
    ground: Ground,
    database: String,
    direct: String,
    config: PostgresConfig,
    namespace: Option<Namespace>,
    restarts: bool,
}

impl PostgresUnderTest {
    fn move_clock(&self, by: &str) {
        assert_eq!(self.ground.sql(&self.database, &format!("update test_clock set us = us + ({by})")), "");
    }
}

impl Drop for PostgresUnderTest {
    fn drop(&mut self) {
        let emptied = "do $$ begin
                perform pg_terminate_backend(pid, 10000) from pg_stat_activity
                where datname = current_database() and pid <> pg_backend_pid();
            end $$;
            truncate simba_session, simba_lease, simba_fire, simba_queue, simba_record;
            delete from simba_meta where key = 'store';
            update test_clock set us = 0";
        assert_eq!(self.ground.sql(&self.database, emptied), "");
        let mut used = self.ground.used.lock().unwrap_or_else(PoisonError::into_inner);
        used.push(std::mem::take(&mut self.database));
    }
}

/// Locks that a transaction holds for as long as this lives, on a runtime of its own.
struct Held(Option<(Runtime, tokio_postgres::Client)>);

impl Held {
    fn new(url: &str) -> Self {
        let runtime = Runtime::new().expect("a runtime");
        let client = runtime.block_on(async {
            let (client, wire) =
                tokio_postgres::connect(url, tokio_postgres::NoTls).await.expect("the server");
            tokio::spawn(wire);
            let locks = "begin; set local search_path = leases, public; lock table simba_session, simba_lease in access exclusive mode";
            client.batch_execute(locks).await.expect("the locks");
            client
        });
        Self(Some((runtime, client)))
    }
}

impl Drop for Held {
    fn drop(&mut self) {
        let held = self.0.take();
        // The cases have a runtime of their own, and one cannot be waited for within another.
        let given_back = std::thread::spawn(move || {
            if let Some((runtime, client)) = held {
                runtime.block_on(client.batch_execute("commit")).expect("a commit");
            }
        });
        given_back.join().expect("no panic");
    }
}

impl Store for PostgresUnderTest {
    fn handle(&self) -> Arc<dyn DynBackend> {
        let config = self.config.clone();
        let config = match &self.namespace {
            Some(namespace) => config.namespace(namespace.clone()),
            None => config,
        };
        Arc::new(PostgresBackend::new(config).expect("a configuration that fits"))
    }

    fn advance(&self, by: Duration) {
        self.move_clock(&by.as_micros().to_string());
    }

    fn step_back(&self, by: Duration) -> bool {
        self.move_clock(&format!("-{}", by.as_micros()));
        true
    }

    fn reopen(&self) -> bool {
        if self.restarts {
            let mut server = self.ground.lock();
            server.kill();
            server.start_again();
        }
        self.restarts
    }

    fn hold(&self) -> Option<Box<dyn Send>> {
        let url = self.direct.clone();
        let held = std::thread::spawn(move || Held::new(&url)).join().expect("locks");
        Some(Box::new(held))
    }

    fn tamper_free(&self, name: &LeaseName) -> bool {
        let key = self.namespace.as_ref().map_or_else(|| name.to_string(), |space| format!("{space}/{name}"));
        let sql = format!(
            "with freed as (update simba_lease set session = null where name = '{key}' returning 1) \
             select count(*) from freed"
        );
        self.ground.sql(&self.database, &sql) == "1"
    }
}
