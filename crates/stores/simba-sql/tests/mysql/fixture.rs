//! Databases for cases on one server, with a clock that is moved manually.

use std::{
    sync::{
        Arc, Mutex, MutexGuard, PoisonError,
        atomic::{AtomicU32, Ordering},
    },
    time::Duration,
};

use simba_backend::{DynBackend, Namespace};
use simba_services::{Brand, Mysqld};
use simba_sql::mysql::{
    MysqlBackend, MysqlConfig,
    mysql_async::{Conn, Opts, prelude::Queryable},
    schema,
};
use simba_tck::backend::Store;
use tokio::runtime::Runtime;

use crate::conformance::Databases;

/// The clock as the procedures read it.
const CLOCK: &str = "cast(unix_timestamp(sysdate(6)) * 1000000 as signed)";
/// The clock as the tests have it.
const MOVED: &str = "(cast(unix_timestamp(sysdate(6)) * 1000000 as signed) + (select us from test_clock))";

/// A server, and what the databases of the cases are made of.
pub(crate) struct Ground<B> {
    server: Arc<Mutex<Mysqld<B>>>,
    sql: String,
    /// Databases whose case has ended.
    used: Arc<Mutex<Vec<String>>>,
}

impl<B> Clone for Ground<B> {
    fn clone(&self) -> Self {
        Self { server: Arc::clone(&self.server), sql: self.sql.clone(), used: Arc::clone(&self.used) }
    }
}

impl<B: Brand> Ground<B> {
    /// A server with databases as they are shipped.
    pub(crate) fn new() -> Self {
        // What is written survives a kill of the server, and no case waits for the disk.
        let settings = ["--max-connections=400", "--innodb-flush-log-at-trx-commit=2", "--sync-binlog=0"];
        let server = Arc::new(Mutex::new(Mysqld::start_with(&settings)));
        Self { server, sql: String::new(), used: Arc::default() }.bent(schema::sql())
    }

    fn lock(&self) -> MutexGuard<'_, Mysqld<B>> {
        self.server.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn sql(&self, database: &str, sql: &str) {
        let run = self.lock().prompt(database, sql);
        assert_eq!(run(), "");
    }
}

impl<B: Brand> Databases for Ground<B> {
    const IN_REAL_TIME: &[&str] = &["C21_an_expired_session_owns_nothing"];

    fn bent(&self, sql: &str) -> Self {
        assert!(sql.contains(CLOCK), "the procedures read another clock");
        let clock = "create table test_clock (us bigint not null); insert into test_clock values (0);";
        // A later revision keeps Simba from replacing these procedures.
        let keep = "update simba_meta set value = '1000' where name = 'revision'";
        let sql = format!("{clock}\n{}{keep}", sql.replace(CLOCK, MOVED));
        Self { server: Arc::clone(&self.server), sql, used: Arc::default() }
    }

    fn store(&self, namespace: Option<Namespace>, restarts: bool) -> Box<dyn Store> {
        static MADE: AtomicU32 = AtomicU32::new(0);
        let used = self.used.lock().unwrap_or_else(PoisonError::into_inner).pop();
        let database = used.unwrap_or_else(|| {
            let database = format!("case{}", MADE.fetch_add(1, Ordering::Relaxed));
            self.lock().create_database(&database);
            self.sql(&database, &self.sql);
            database
        });
        let url = self.lock().url(&database);
        Box::new(MySqlUnderTest { ground: self.clone(), database, url, namespace, restarts })
    }
}

struct MySqlUnderTest<B: Brand> {
    ground: Ground<B>,
    database: String,
    url: String,
    namespace: Option<Namespace>,
    restarts: bool,
}

impl<B: Brand> MySqlUnderTest<B> {
    fn move_clock(&self, by: &str) {
        self.ground.sql(&self.database, &format!("update test_clock set us = us + ({by})"));
    }
}

impl<B: Brand> Drop for MySqlUnderTest<B> {
    fn drop(&mut self) {
        // Without its session, a call that was given up and still runs changes nothing.
        let emptied = "delete from simba_session; delete from simba_lease; delete from simba_fire; \
                       delete from simba_record; delete from simba_meta where name = 'store'; \
                       update test_clock set us = 0";
        self.ground.sql(&self.database, emptied);
        let mut used = self.ground.used.lock().unwrap_or_else(PoisonError::into_inner);
        used.push(std::mem::take(&mut self.database));
    }
}

/// Locks that a connection holds for as long as this lives, on a runtime of its own.
struct Held(Option<(Runtime, Conn)>);

impl Held {
    fn new(url: &str) -> Self {
        let runtime = Runtime::new().expect("a runtime");
        let conn = runtime.block_on(async {
            let mut conn = Conn::new(Opts::from_url(url).expect("a URL")).await.expect("the server");
            conn.query_drop("lock tables simba_session write, simba_lease write").await.expect("the locks");
            conn
        });
        Self(Some((runtime, conn)))
    }
}

impl Drop for Held {
    fn drop(&mut self) {
        let held = self.0.take();
        // The cases have a runtime of their own, and one cannot be waited for within another.
        let given_back = std::thread::spawn(move || {
            if let Some((runtime, mut conn)) = held {
                runtime.block_on(conn.query_drop("unlock tables")).expect("the locks");
            }
        });
        given_back.join().expect("no panic");
    }
}

impl<B: Brand> Store for MySqlUnderTest<B> {
    fn handle(&self) -> Arc<dyn DynBackend> {
        let config = MysqlConfig::from_url(&self.url).expect("a URL");
        let config = match &self.namespace {
            Some(namespace) => config.namespace(namespace.clone()),
            None => config,
        };
        Arc::new(MysqlBackend::new(config).expect("a configuration that fits"))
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
        let url = self.url.clone();
        let held = std::thread::spawn(move || Held::new(&url)).join().expect("locks");
        Some(Box::new(held))
    }
}
