//! A locked transaction with each of its failures, on real databases.

#[macro_use]
mod any;
#[macro_use]
mod server;

use simba::{Builder, Lock, LockError, Simba, StoreOptions, Timing, testing::Cluster};
use simba_proxy::{Direction, Proxy, Reply};
use simba_services::{
    Brand, Mysqld, PgBouncer, Postgres,
    brand::{MariaDb, MySql},
};
use simba_sqlx::{FenceError, TransactionError, transaction};
use sqlx::{AssertSqlSafe, Executor, Pool, Transaction, pool::PoolOptions, query_scalar};
use std::{future::pending, net::SocketAddr, sync::Arc, time::Duration};
use tokio::sync::{Notify, oneshot};

/// A wait or a lease that no stall of the host exceeds.
const LONG: Duration = Duration::from_secs(600);

const POLL: Duration = Duration::from_millis(5);

const TABLE: &str =
    "create table account (id varchar(32) primary key, balance bigint not null, fencing_token bigint);
                     insert into account values ('ada', 0, 0), ('bob', 0, 0)";

/// A database that lasts as long as this value.
struct Database {
    url: String,
    port: u16,
    _server: Box<dyn Send + Sync>,
}

impl Database {
    fn postgres() -> Self {
        let server = Postgres::start_with(&["fsync=off"]);
        Self { url: server.url("postgres"), port: server.port(), _server: Box::new(server) }
    }

    fn pgbouncer() -> Self {
        let server = Postgres::start_with(&["fsync=off"]);
        let pooler = PgBouncer::start(&server);
        Self { url: pooler.url("postgres"), port: pooler.port(), _server: Box::new((pooler, server)) }
    }

    fn mysqld<B: Brand>() -> Self {
        let server = Mysqld::<B>::start_with(&["--innodb-flush-log-at-trx-commit=0", "--sync-binlog=0"]);
        server.create_database("bank");

        // To send MySQL a password, sqlx would need TLS or RSA.
        let user = "create user teller@'127.0.0.1'; grant all on bank.* to teller@'127.0.0.1'";
        assert_eq!(server.sql("bank", user), "");
        let url = format!("mysql://teller@127.0.0.1:{}/bank", server.port());

        Self { url, port: server.port(), _server: Box::new(server) }
    }

    fn sqlite() -> Self {
        let directory = tempfile::tempdir().unwrap();
        let url = format!("sqlite:{}?mode=rwc", directory.path().join("bank").display());
        Self { url, port: 0, _server: Box::new(directory) }
    }

    /// Returns a proxy, and the URL that leads through it.
    fn proxy(&self) -> (Proxy, String) {
        let server = SocketAddr::from(([127, 0, 0, 1], self.port));
        let proxy = Proxy::start(server).unwrap();
        let url = self.url.replace(&server.to_string(), &proxy.addr().to_string());
        (proxy, url)
    }
}

fn client(builder: Builder) -> Simba {
    builder
        .timing(Timing::builder().lease(LONG).renew(Duration::from_secs(10)).build().unwrap())
        .build()
        .unwrap()
}

fn ada(simba: &Simba) -> Lock {
    simba.keyed_lock("account", "ada").unwrap()
}

/// Waits until the server has got more than so many bytes.
async fn sent_more(proxy: &Proxy, bytes: u64) {
    while proxy.counts().to_server == bytes {
        tokio::time::sleep(POLL).await;
    }
}

async fn assert_free(simba: &Simba) {
    ada(simba).acquire().wait(LONG).await.unwrap().release().await.unwrap();
}

mod on_postgres {
    on_any!(postgres, sqlx::Postgres, Database::postgres());
    on_server!(postgres, sqlx::Postgres);

    #[tokio::test]
    async fn a_restart_after_a_deploy_does_not_bill_beside_the_old_statement() {
        use simba::schedule::{Tick, When};

        /// The statement takes its snapshot, and then waits for the test.
        async fn bill(tick: Tick, pool: sqlx::PgPool) -> Outcome<()> {
            let insert = "insert into bill select 1 from pg_advisory_xact_lock_shared(7) where not exists (select from bill)";
            transaction(tick.term(), Duration::ZERO, &pool, LeaseFence::new(), async |tx, _| {
                tx.execute(insert).await.map(drop)
            })
            .await
        }

        let bank = Bank::open().await;
        bank.pool.execute("create table bill (id int)").await.unwrap();
        let mut gate = bank.pool.begin().await.unwrap();
        gate.execute("select pg_advisory_xact_lock(7)").await.unwrap();

        let start = || {
            let simba = client(Simba::builder_from_url(&bank.database.url).unwrap());
            let job = simba.schedule("bill", When::every(Duration::from_secs(1)).unwrap()).unwrap();
            job.at_least_once().run(bank.pool.clone(), bill).unwrap().detach();
            simba
        };
        let first_row = async |sql: String| loop {
            let found = query_scalar::<_, i32>(AssertSqlSafe(sql.clone())).fetch_optional(&bank.pool).await;
            match found.unwrap() {
                Some(value) => break value,
                None => tokio::time::sleep(POLL).await,
            }
        };
        let waiting = "from pg_locks where objid = 7 and not granted";

        let old = start();
        let old_statement = first_row(format!("select pid {waiting}")).await;
        let new = start();
        old.close().await;
        first_row(format!("select pid {waiting} and pid <> {old_statement}")).await;
        assert_eq!(first_row(format!("select count(*)::int {waiting}")).await, 1);

        gate.commit().await.unwrap();
        first_row("select id from bill".into()).await;
        new.close().await;
        assert_eq!(first_row("select count(*)::int from bill".into()).await, 1);
    }

    #[tokio::test]
    async fn the_lease_fence_needs_only_the_documented_privileges() {
        let bank = Bank::open().await;
        let simba = client(Simba::builder_from_url(&bank.database.url).unwrap());
        simba.ready(LONG).await.unwrap();
        let role = "create role teller; grant all on account to teller; grant select on simba_session, simba_lease to teller";
        bank.pool.execute(role).await.unwrap();

        let options = bank.database.url.parse::<sqlx::postgres::PgConnectOptions>().unwrap();
        let pool = sqlx::PgPool::connect_with(options.options([("role", "teller")])).await.unwrap();
        let run = async || {
            transaction(ada(&simba), LONG, &pool, LeaseFence::new(), async |tx, _| deposit(tx).await).await
        };

        let denied = run().await.unwrap_err();
        assert!(std::error::Error::source(&denied).unwrap().is::<sqlx::Error>());

        bank.pool.execute("grant update on simba_lease to teller").await.unwrap();
        assert_eq!(run().await.unwrap(), 1);
        simba.close().await;
    }

    #[tokio::test]
    async fn an_ignored_error_does_not_look_like_a_commit() {
        let bank = Bank::open().await;

        let outcome = bank.run(async |tx, _| {
            deposit(tx).await?;
            tx.execute("insert into account values ('ada', 0, 0)").await.unwrap_err();
            Ok(())
        });

        std::assert_matches!(outcome.await, Err(TransactionError::Database(_)));
        assert_eq!(bank.deposit().await.unwrap(), 1);
    }

    #[tokio::test]
    async fn a_rollback_by_the_work_does_not_look_like_a_commit() {
        let bank = Bank::open().await;

        for end in ["rollback", "rollback; begin", "rollback and chain", "reset all"] {
            let outcome = bank.run(async |tx, _| {
                deposit(tx).await?;
                tx.execute(end).await
            });

            std::assert_matches!(outcome.await, Err(TransactionError::Unknown(_)), "{end}");
        }
        assert_eq!(bank.deposit().await.unwrap(), 1);
    }

    #[tokio::test]
    async fn a_commit_by_the_work_does_not_look_like_a_rollback_behind_a_pooler() {
        let bank = Bank::on(Database::pgbouncer()).await;
        let mut neighbour = None;

        let outcome = bank.run(async |tx, _| {
            deposit(tx).await?;
            tx.execute("commit").await?;

            // It takes the server connection that was used last, so the work continues on another.
            neighbour = Some(bank.pool.begin().await?);
            Ok(())
        });

        let outcome = outcome.await;
        let Err(TransactionError::Unknown(sqlx::Error::Database(error))) = outcome else {
            panic!("{outcome:?}")
        };
        assert_eq!(error.code().as_deref(), Some("42704"));
    }

    #[tokio::test]
    async fn a_rejected_commit_is_no_unknown_result() {
        let bank = Bank::open().await;
        let deferred = "create table payment (id int unique deferrable initially deferred)";
        bank.pool.execute(deferred).await.unwrap();

        let outcome = bank.run(async |tx, _| {
            deposit(tx).await?;
            tx.execute("insert into payment values (1), (1)").await
        });

        std::assert_matches!(outcome.await, Err(TransactionError::Database(_)));
        assert_eq!(bank.deposit().await.unwrap(), 1);
    }

    #[tokio::test]
    async fn the_lease_fence_finds_the_schema_of_the_store() {
        let bank = Bank::open().await;
        bank.pool.execute("create schema leases").await.unwrap();
        let simba = client(Simba::builder_from_url(&format!("{}?schema=leases", bank.database.url)).unwrap());
        let fence = LeaseFence::new().schema("leases".parse().unwrap());

        let outcome = transaction(ada(&simba), LONG, &bank.pool, fence, async |tx, _| deposit(tx).await);

        assert_eq!(outcome.await.unwrap(), 1);
        simba.close().await;
    }
}

mod on_mariadb {
    on_any!(mysql, sqlx::MySql, Database::mysqld::<MariaDb>());
    on_server!(mysql, sqlx::MySql);

    /// The server rolls back the transaction that has changed fewer rows.
    #[tokio::test]
    async fn an_ignored_deadlock_does_not_look_like_a_commit() {
        let bank = Bank::open().await;
        let mut rival = bank.pool.begin().await.unwrap();
        rival.execute("insert into account select seq, 0, 0 from seq_1_to_100").await.unwrap();
        rival.execute("update account set balance = 1 where id = 'bob'").await.unwrap();

        let outcome = bank.run(async |tx, _| {
            deposit(tx).await?;
            let (ours, theirs) = tokio::join!(
                tx.execute("update account set balance = 2 where id = 'bob'"),
                rival.execute("update account set balance = 2 where id = 'ada'")
            );
            assert!(ours.is_err() && theirs.is_ok());
            Ok(())
        });

        std::assert_matches!(outcome.await, Err(TransactionError::Unknown(_)));
        rival.rollback().await.unwrap();
        assert_eq!(bank.deposit().await.unwrap(), 1);
    }
}

mod on_mysql {
    on_any!(mysql, sqlx::MySql, Database::mysqld::<MySql>());
    on_server!(mysql, sqlx::MySql);
}

mod on_sqlite {
    on_any!(sqlite, sqlx::Sqlite, Database::sqlite());

    #[tokio::test]
    async fn an_ignored_rollback_does_not_look_like_a_commit() {
        let bank = Bank::open().await;

        let outcome = bank.run(async |tx, _| {
            deposit(tx).await?;
            tx.execute("insert or rollback into account values ('ada', 0, 0)").await.unwrap_err();
            Ok(())
        });

        std::assert_matches!(outcome.await, Err(TransactionError::Unknown(_)));
        assert_eq!(bank.deposit().await.unwrap(), 1);
    }

    #[tokio::test]
    async fn a_commit_that_a_reader_blocks_is_no_unknown_result() {
        let bank = Bank::open().await;
        let mut reader = bank.pool.begin().await.unwrap();
        reader.execute(BALANCE).await.unwrap();
        let options = bank.database.url.parse::<sqlx::sqlite::SqliteConnectOptions>().unwrap();
        let pool = Pool::connect_with(options.busy_timeout(Duration::ZERO)).await.unwrap();

        let outcome = Bank { pool, ..bank.clone() }.deposit().await;

        std::assert_matches!(outcome, Err(TransactionError::Database(_)));
        reader.rollback().await.unwrap();
        assert_eq!(bank.deposit().await.unwrap(), 1);
    }
}
