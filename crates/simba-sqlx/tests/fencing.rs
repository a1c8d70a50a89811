//! The fenced writers against the fencing kit, and what they refuse, on each database.

use std::sync::{
    Mutex,
    atomic::{AtomicU32, Ordering},
};

use simba_backend::{FencingToken, LeaseName};
use simba_services::{Mysqld, Postgres, brand::MariaDb, wait_until};
use simba_sqlx::{FenceError, LeaseCheck, Token, Written, mysql, postgres, sqlite};
use simba_tck::{
    failed,
    fencing::{self, FencedResource, judge},
    rig::{Node, PLENTY, wait},
};
use sqlx::{Connection, MySqlConnection, PgConnection, SqliteConnection, query_scalar, raw_sql};

const TABLE: &str = "create table ledger (id varchar(32) primary key, value text, fencing_token bigint, rough double precision);
                     insert into ledger (id) values ('main')";

fn token(value: u64) -> FencingToken {
    FencingToken::new(value).expect("a token")
}

/// Tests of one writer. Each call of the kit has a connection to itself, as if each writer were another
/// process.
macro_rules! on {
    ($module:ident, $connection:ty, $fence:ident, $server:ty) => {
        mod $module {
            use super::*;

            struct Ledger {
                url: String,
                idle: Mutex<Vec<$connection>>,
            }

            impl Ledger {
                fn new(server: &$server) -> Self {
                    let ledger = Self { url: server.new_database(), idle: Mutex::default() };
                    ledger.call(async |db| raw_sql(TABLE).execute(db).await).expect("a table");
                    ledger
                }

                fn call<T>(&self, call: impl AsyncFnOnce(&mut $connection) -> T) -> T {
                    let idle = self.idle.lock().expect("no panic").pop();
                    let connect = || wait(<$connection>::connect(&self.url)).expect("a connection");
                    let mut db = idle.unwrap_or_else(connect);
                    let answer = wait(call(&mut db));
                    self.idle.lock().expect("no panic").push(db);
                    answer
                }
            }

            impl FencedResource for Ledger {
                fn write(&self, token: FencingToken, value: &str) -> Result<fencing::Written, String> {
                    let table = $fence::FencedTable::new("ledger", "id");
                    let write =
                        async |db: &mut _| table.write(db, &"main", token, &[("value", &value)]).await;
                    Ok(self.call(write).map_err(|error| error.to_string())?.into())
                }

                fn admit(&self, token: FencingToken) -> Result<Option<fencing::Written>, String> {
                    let table = $fence::FencedTable::new("ledger", "id");
                    let admit = async |db: &mut _| table.write(db, &"main", token, &[]).await;
                    Ok(Some(self.call(admit).map_err(|error| error.to_string())?.into()))
                }

                fn read(&self) -> Result<Option<String>, String> {
                    let read =
                        async |db: &mut _| query_scalar("select value from ledger").fetch_one(db).await;
                    self.call(read).map_err(|error| error.to_string())
                }
            }

            #[test]
            fn the_fenced_table_passes_the_fencing_kit() {
                let server = <$server>::new();
                let judged = judge(|| Box::new(Ledger::new(&server)));
                assert_eq!(failed(&judged), [] as [&str; 0], "{judged:#?}");
            }

            #[test]
            fn ensure_does_nothing_for_an_existing_row() {
                let server = <$server>::new();
                Ledger::new(&server).call(async |db| {
                    let make = "create table t (id varchar(9) primary key, balance int not null, fencing_token bigint);
                                insert into t values ('ada', 5, 0)";
                    raw_sql(make).execute(&mut *db).await.expect("a table");
                    let table = $fence::FencedTable::new("t", "id");
                    table.ensure(db, &"ada").await.expect("the row exists");
                    table.ensure(db, &"bob").await.expect_err("it has no balance");
                });
            }

            #[test]
            fn a_token_is_bound_and_read_back() {
                let server = <$server>::new();
                Ledger::new(&server).call(async |db| {
                    let read = || query_scalar::<_, Token>("select fencing_token from ledger");
                    let highest = Token(token(i64::MAX.unsigned_abs()));
                    let mut update = sqlx::QueryBuilder::new("update ledger set fencing_token = ");
                    update.push_bind(highest).build().execute(&mut *db).await.expect("a write");
                    assert_eq!(read().fetch_one(&mut *db).await.expect("a token"), highest);
                    raw_sql("update ledger set fencing_token = 0").execute(&mut *db).await.expect("a write");
                    let error = read().fetch_one(db).await.expect_err("0 is no token").to_string();
                    assert!(error.contains("from 1 to"), "{error}");
                });
            }

            #[test]
            fn a_write_that_cannot_be_checked_is_an_error_and_not_a_stale_token() {
                let server = <$server>::new();
                let ledger = Ledger::new(&server);
                let table = $fence::FencedTable::new("ledger", "id");
                ledger.call(async |db| {
                    let absent = table.write(db, &"other", token(1), &[]).await;
                    std::assert_matches!(absent, Err(FenceError::NoRow { .. }));
                    let reserved = table.write(db, &"main", token(1), &[("fencing_token", &7)]).await;
                    std::assert_matches!(reserved, Err(FenceError::Reserved { .. }));
                    let rounded = table.clone().token_column("rough").write(db, &"main", token(1), &[]).await;
                    std::assert_matches!(rounded, Err(FenceError::TokenColumn { .. }));
                    table.ensure(db, &"other").await.expect("a row");
                    table.ensure(db, &"other").await.expect("the same row");

                    let mut work = db.begin().await.expect("a transaction");
                    assert_eq!(
                        table.admit(&mut work, &"other", token(9)).await.expect("a write"),
                        Written::Accepted
                    );
                    work.rollback().await.expect("an end");
                    assert_eq!(table.highest(db, &"other").await.expect("a row"), None, "it is undone");
                });
            }
        }
    };
}

on! { on_postgres, PgConnection, postgres, OnPostgres }
on! { on_mariadb, MySqlConnection, mysql, OnMariaDb }
on! { on_sqlite, SqliteConnection, sqlite, OnSqlite }

/// A server, on which each resource has a database of its own.
struct Server<S> {
    server: S,
    made: AtomicU32,
}

type OnPostgres = Server<Postgres>;
type OnMariaDb = Server<Mysqld<MariaDb>>;
type OnSqlite = Server<tempfile::TempDir>;

impl<S> Server<S> {
    const fn of(server: S) -> Self {
        Self { server, made: AtomicU32::new(0) }
    }

    fn next(&self) -> String {
        format!("ledger{}", self.made.fetch_add(1, Ordering::Relaxed))
    }
}

impl OnPostgres {
    fn new() -> Self {
        Self::of(Postgres::start_with(&["fsync=off"]))
    }

    fn new_database(&self) -> String {
        let name = self.next();
        self.server.create_database(&name);
        self.server.url(&name)
    }
}

impl OnMariaDb {
    fn new() -> Self {
        Self::of(Mysqld::start_with(&["--innodb-flush-log-at-trx-commit=0", "--sync-binlog=0"]))
    }

    fn new_database(&self) -> String {
        let name = self.next();
        self.server.create_database(&name);
        self.server.url(&name)
    }
}

impl OnSqlite {
    fn new() -> Self {
        Self::of(tempfile::tempdir().expect("a directory"))
    }

    fn new_database(&self) -> String {
        format!("sqlite:{}?mode=rwc", self.server.path().join(self.next()).display())
    }
}

/// The lease is in the same database as the work.
#[test]
fn a_transaction_learns_whether_its_term_owns_the_lease() {
    let name: LeaseName = "job".parse().expect("a name");
    let on_postgres = OnPostgres::new();
    let on_mariadb = OnMariaDb::new();
    let postgres_url = on_postgres.new_database();
    let mariadb_url = on_mariadb.new_database();

    let config = simba_sql::postgres::PostgresConfig::from_url(&postgres_url).expect("a URL");
    let store = simba_sql::postgres::PostgresBackend::new(config).expect("a store");
    let node = Node::open(std::sync::Arc::new(store)).expect("a session");
    let held = node.take("job", PLENTY).expect("a lease");
    wait(async {
        let mut db = PgConnection::connect(&postgres_url).await.expect("a connection");
        for (number, expected) in [(held, LeaseCheck::Owned), (held + 1, LeaseCheck::Over)] {
            let mut work = db.begin().await.expect("a transaction");
            let found = postgres::check_lease(&mut work, None, &name, token(number)).await;
            assert_eq!(found.expect("an answer"), expected);
        }
    });

    let config = simba_sql::mysql::MysqlConfig::from_url(&mariadb_url).expect("a URL");
    let store = simba_sql::mysql::MysqlBackend::new(config).expect("a store");
    let node = Node::open(std::sync::Arc::new(store)).expect("a session");
    let held = node.take("job", PLENTY).expect("a lease");
    wait(async {
        let mut db = MySqlConnection::connect(&mariadb_url).await.expect("a connection");
        for (number, expected) in [(held, LeaseCheck::Owned), (held + 1, LeaseCheck::Over)] {
            let mut work = db.begin().await.expect("a transaction");
            let found = mysql::check_lease(&mut work, None, &name, token(number)).await;
            assert_eq!(found.expect("an answer"), expected);
        }
    });
}

/// A former owner is paused in one transaction after `check_lease`, and in another after `admit`. Only
/// PostgreSQL terminates the second.
macro_rules! paused_on {
    ($test:ident, $connection:ty, $fence:ident, $server:ty, $backend:ident, $config:ident, $terminates_admit:literal) => {
        #[test]
        fn $test() {
            let server = <$server>::new();
            let url = server.new_database();
            let [old, new] = [(); 2].map(|()| {
                let config = simba_sql::$fence::$config::from_url(&url).expect("a URL");
                let store = simba_sql::$fence::$backend::new(config).expect("a store");
                Node::open(std::sync::Arc::new(store)).expect("a session")
            });
            let [mut checks, mut admits, mut next] =
                [(); 3].map(|()| wait(<$connection>::connect(&url)).expect("a connection"));
            wait(raw_sql(TABLE).execute(&mut next)).expect("a table");
            let (table, name) = ($fence::FencedTable::new("ledger", "id"), "job".parse().expect("a name"));
            assert_eq!(old.take("job", PLENTY), Ok(1));
            std::thread::scope(|scope| {
                let [mut checked, mut admitted] =
                    [&mut checks, &mut admits].map(|db| wait(db.begin()).expect("a transaction"));
                assert_eq!(
                    wait($fence::check_lease(&mut checked, None, &name, token(1))).expect("an answer"),
                    LeaseCheck::Owned
                );
                assert_eq!(
                    wait(table.admit(&mut admitted, &"main", token(1))).expect("an answer"),
                    Written::Accepted
                );
                assert_eq!(wait(old.store.evict(old.session, PLENTY)), Ok(true));
                wait_until("the next term", || new.take("job", PLENTY) == Ok(2));
                let write = scope.spawn(|| wait(table.write(&mut next, &"main", token(2), &[])));
                if $terminates_admit {
                    wait_until("the write", || new.keep_alive(PLENTY).is_ok() && write.is_finished());
                } else {
                    wait_until("a report", || {
                        !wait(new.store.blockers(None, PLENTY)).expect("an answer").is_empty()
                    });
                }
                assert_eq!(wait(admitted.commit()).is_err(), $terminates_admit);
                assert_eq!(write.join().expect("no panic").expect("an answer"), Written::Accepted);
                assert!(wait(checked.commit()).is_err());
            });
        }
    };
}

paused_on! { a_paused_owner_blocks_nobody_on_postgres, PgConnection, postgres, OnPostgres, PostgresBackend, PostgresConfig, true }
paused_on! { a_paused_owner_loses_the_lease_and_is_named_at_a_row_on_mariadb, MySqlConnection, mysql, OnMariaDb, MysqlBackend, MysqlConfig, false }
