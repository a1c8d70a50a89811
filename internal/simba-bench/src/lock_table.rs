//! The peer with a durable grant: a table with a row for each lock, as ShedLock has.
//!
//! An acquire is one conditional update, and so is a release. Each is a prepared statement that commits by
//! itself, on a connection of a pool, with the server's clock and its default durability. The rows exist in
//! advance. It has no fencing token, no renewal and no queue.

use std::{
    hash::{BuildHasher, RandomState},
    path::Path,
    sync::Arc,
    time::Duration,
};

use simba::{
    mysql::mysql_async::{Conn, Opts, prelude::Queryable},
    postgres::tokio_postgres::{self, NoTls, Statement},
};
use simba_sql::sqlite::rusqlite;
use tokio::{runtime::Runtime, sync::Mutex};

use crate::{
    load::{Rival, pairs},
    peers::{CONNECTIONS, Peer},
    table::Result,
};

pub(crate) const NAME: &str = "lock table, pool of 16";

/// As many as the most tasks of a load.
const ROWS: usize = 1_024;

fn name(task: usize) -> String {
    format!("plain-{task}")
}

/// Creates the table with free locks.
fn schema(time_type: &str) -> String {
    let rows: Vec<String> =
        (0..ROWS).map(|task| format!("('{}', '2000-01-01', '2000-01-01', '')", name(task))).collect();

    format!(
        "create table lock_table (name varchar(64) primary key, lock_until {time_type} not null, \
             locked_at {time_type} not null, locked_by varchar(255) not null); \
         insert into lock_table values {}",
        rows.join(", ")
    )
}

/// A connection to PostgreSQL, with its statements.
struct Postgres {
    client: tokio_postgres::Client,
    acquire: Statement,
    release: Statement,
}

impl Postgres {
    const ACQUIRE: &str = "update lock_table set lock_until = now() + interval '60 seconds', locked_at = now(), \
        locked_by = 'bench' where name = $1 and lock_until <= now()";
    const RELEASE: &str = "update lock_table set lock_until = now() where name = $1 and locked_by = 'bench'";

    fn connect(runtime: &Runtime, url: &str) -> Result<Self> {
        let (client, connection) = runtime.block_on(tokio_postgres::connect(url, NoTls))?;
        runtime.spawn(connection);

        let acquire = runtime.block_on(client.prepare(Self::ACQUIRE))?;
        let release = runtime.block_on(client.prepare(Self::RELEASE))?;
        Ok(Self { client, acquire, release })
    }

    async fn try_acquire(&self, name: &str) -> bool {
        self.client.execute(&self.acquire, &[&name]).await.expect("an answer") == 1
    }

    async fn release(&self, name: &str) {
        assert_eq!(self.client.execute(&self.release, &[&name]).await.expect("an answer"), 1);
    }
}

pub(crate) fn create_on(server: &simba_services::Postgres) {
    assert_eq!(server.sql("postgres", &schema("timestamptz")), "");
}

/// The table must [exist](create_on).
pub(crate) fn on_postgres(runtime: &Runtime, url: &str) -> Result<Peer> {
    let connect = |_| Postgres::connect(runtime, url).map(Mutex::new);
    let pool = (0..CONNECTIONS).map(connect).collect::<Result<Arc<[_]>>>()?;

    let pair = move |task: usize| {
        let pool = Arc::clone(&pool);
        async move {
            let connection = &pool[task % CONNECTIONS];
            assert!(connection.lock().await.try_acquire(&name(task)).await, "the lock is this task's alone");
            connection.lock().await.release(&name(task)).await;
        }
    };
    Ok(Box::new(move |runtime, tasks| runtime.block_on(pairs(tasks, pair.clone()))))
}

/// One contended lock on PostgreSQL, on a connection of its own. A table cannot wait, so it polls.
#[derive(Clone)]
pub(crate) struct PolledLock {
    connection: Arc<Postgres>,
    name: String,
}

impl PolledLock {
    /// The longest random pause between two attempts.
    pub(crate) const RETRY_MS: u64 = 10;

    /// The table must [exist](create_on).
    pub(crate) fn connect(runtime: &Runtime, url: &str, key: usize) -> Result<Self> {
        Ok(Self { connection: Arc::new(Postgres::connect(runtime, url)?), name: name(key % ROWS) })
    }
}

impl Rival for PolledLock {
    type Held = Self;

    async fn acquire(&self) -> Self {
        while !self.connection.try_acquire(&self.name).await {
            let micros = RandomState::new().hash_one(()) % (Self::RETRY_MS * 1_000);
            tokio::time::sleep(Duration::from_micros(micros)).await;
        }
        self.clone()
    }

    async fn release(held: Self) {
        held.connection.release(&held.name).await;
    }
}

pub(crate) fn on_mariadb(runtime: &Runtime, url: &str) -> Result<Peer> {
    const ACQUIRE: &str = "update lock_table set lock_until = now(6) + interval 60 second, locked_at = now(6), \
        locked_by = 'bench' where name = ? and lock_until <= now(6)";
    const RELEASE: &str = "update lock_table set lock_until = now(6) where name = ? and locked_by = 'bench'";

    let mut pool = Vec::new();
    for _ in 0..CONNECTIONS {
        let mut connection = runtime.block_on(Conn::new(Opts::from_url(url)?))?;
        if pool.is_empty() {
            runtime.block_on(connection.query_drop(schema("datetime(6)")))?;
        }
        pool.push(Mutex::new(connection));
    }

    let pool = Arc::new(pool);
    let pair = move |task: usize| {
        let pool = Arc::clone(&pool);
        async move {
            // The driver keeps the prepared statements.
            for statement in [ACQUIRE, RELEASE] {
                let mut connection = pool[task % CONNECTIONS].lock().await;
                connection.exec_drop(statement, (name(task),)).await.expect("an answer");
                assert_eq!(connection.affected_rows(), 1, "the lock is this task's alone");
            }
        }
    };
    Ok(Box::new(move |runtime, tasks| runtime.block_on(pairs(tasks, pair.clone()))))
}

/// SQLite has one writer at a time, so a pool would only wait for itself.
pub(crate) fn on_sqlite(file: &Path) -> Result<Peer> {
    const ACQUIRE: &str = "update lock_table set lock_until = datetime('now', '+60 seconds', 'subsec'), \
        locked_at = datetime('now', 'subsec'), locked_by = 'bench' \
        where name = ? and lock_until <= datetime('now', 'subsec')";
    const RELEASE: &str =
        "update lock_table set lock_until = datetime('now', 'subsec') where name = ? and locked_by = 'bench'";

    let connection = rusqlite::Connection::open(file)?;
    connection.execute_batch("pragma journal_mode = wal; pragma synchronous = full")?;
    connection.execute_batch(&schema("text"))?;

    let connection = Arc::new(Mutex::new(connection));
    let pair = move |task: usize| {
        let connection = Arc::clone(&connection);
        async move {
            for statement in [ACQUIRE, RELEASE] {
                let connection = connection.lock().await;
                let changed =
                    connection.prepare_cached(statement).and_then(|mut it| it.execute([name(task)]));
                assert_eq!(changed.expect("an answer"), 1, "the lock is this task's alone");
            }
        }
    };
    Ok(Box::new(move |runtime, tasks| runtime.block_on(pairs(tasks, pair.clone()))))
}
