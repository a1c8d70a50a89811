//! A locked transaction with each of its failures, on real databases.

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

/// The tests for every database. The leases are in another store, so the fence is a row.
macro_rules! on_any {
    ($driver:ident, $database:ty, $start:expr) => {
        use super::*;
        use simba_sqlx::$driver::FencedTable;

        type Tx<'c> = Transaction<'c, $database>;
        type Outcome<T = i64> = Result<T, TransactionError>;

        #[derive(Clone)]
        struct Bank {
            database: Arc<Database>,
            pool: Pool<$database>,
            cluster: Cluster,
            simba: Simba,
        }

        impl Bank {
            async fn open() -> Self {
                Self::on($start).await
            }

            async fn on(database: Database) -> Self {
                let pool = Pool::<$database>::connect(&database.url).await.unwrap();
                pool.execute(TABLE).await.unwrap();

                let cluster = Cluster::new();
                let simba = client(cluster.node("a"));
                Self { database: database.into(), pool, cluster, simba }
            }

            fn other_node(&self) -> Self {
                Self { simba: client(self.cluster.node("b")), ..self.clone() }
            }

            async fn run<T>(&self, work: impl AsyncFnOnce(&mut Tx<'_>, simba::Term) -> sqlx::Result<T>) -> Outcome<T> {
                let accounts = FencedTable::new("account", "id");
                transaction(ada(&self.simba), LONG, &self.pool, accounts.row(&"ada"), work).await
            }

            async fn deposit(&self) -> Outcome {
                self.run(async |tx, _| deposit(tx).await).await
            }

            async fn balance(&self) -> i64 {
                query_scalar(BALANCE).fetch_one(&self.pool).await.unwrap()
            }
        }

        const BALANCE: &str = "select balance from account where id = 'ada'";

        /// Reads, and then writes, so that an overlap would lose an update.
        async fn deposit(tx: &mut Tx<'_>) -> sqlx::Result<i64> {
            let old: i64 = query_scalar(BALANCE).fetch_one(&mut **tx).await?;
            let update = format!("update account set balance = {} where id = 'ada'", old + 1);
            tx.execute(AssertSqlSafe(update)).await?;
            Ok(old + 1)
        }

        #[tokio::test]
        async fn a_term_is_kept_after_its_transaction_and_its_loss_rolls_back() {
            let bank = Bank::open().await;
            let accounts = FencedTable::new("account", "id");
            let held = ada(&bank.simba).acquire().await.unwrap();

            let first = transaction(held.term(), LONG, &bank.pool, accounts.row(&"ada"), async |tx, _| deposit(tx).await);
            assert_eq!(first.await.unwrap(), 1);
            assert!(held.is_valid());

            let second = transaction(held.term(), LONG, &bank.pool, accounts.row(&"ada"), async |tx, _| {
                deposit(tx).await?;
                bank.cluster.clock().advance(LONG * 2);
                pending::<sqlx::Result<()>>().await
            });
            assert!(matches!(second.await, Err(TransactionError::Lock(LockError::Lost { .. }))));
            assert_eq!(bank.other_node().deposit().await.unwrap(), 2);
        }

        #[tokio::test]
        async fn the_term_of_a_permit_fences_no_row() {
            let bank = Bank::open().await;
            let accounts = FencedTable::new("account", "id");
            let permit = bank.simba.semaphore("tellers", 2).unwrap().acquire().await.unwrap();

            let outcome = transaction(permit.term(), LONG, &bank.pool, accounts.row(&"ada"), async |tx, _| deposit(tx).await);

            assert!(matches!(outcome.await, Err(TransactionError::NoToken)));
        }

        #[tokio::test]
        async fn concurrent_deposits_are_all_committed_and_leave_the_lock_free() {
            let bank = Bank::open().await;
            let nodes = [bank.clone(), bank.other_node()];

            let mut deposits = tokio::task::JoinSet::new();
            for node in nodes.into_iter().cycle().take(20) {
                deposits.spawn(async move { node.deposit().await.unwrap() });
            }
            let mut all = std::pin::pin!(deposits.join_all());
            let mut balances = loop {
                tokio::select! {
                    balances = &mut all => break balances,
                    () = bank.cluster.advance(Duration::from_millis(50)) => {}
                }
            };

            balances.sort_unstable();
            assert_eq!(balances, (1..=20).collect::<Vec<_>>());
            assert_eq!(bank.balance().await, 20);
            assert_eq!(bank.cluster.holder(ada(&bank.simba).name().as_str()), None);
        }

        #[tokio::test]
        async fn the_work_does_not_run_without_the_lock_and_the_fence() {
            let bank = Bank::open().await;
            let accounts = FencedTable::new("account", "id");
            let refused = async |lock: simba::AnyLock, key: &str| -> TransactionError {
                let work = async |_: &mut Tx<'_>, _| -> sqlx::Result<()> { panic!("the work ran") };
                transaction(lock, Duration::ZERO, &bank.pool, accounts.row(&key), work).await.unwrap_err()
            };
            let simba = &bank.simba;

            let held = ada(simba).acquire().await.unwrap();
            let busy = refused(ada(simba).into(), "ada").await;
            assert!(matches!(&busy, TransactionError::Lock(error) if error.is_contended()), "{busy}");
            held.release().await.unwrap();

            let missing = refused(ada(simba).into(), "eve").await;
            assert!(matches!(missing, TransactionError::Fence(FenceError::NoRow { .. })), "{missing}");

            let unrelated = simba.lock_all(["ada", "bob"]).unwrap();
            let none = simba.lock_all([""; 0]).unwrap();
            for lock in [unrelated.into(), none.into(), simba.semaphore("ada", 2).unwrap().into()] {
                assert!(matches!(refused(lock, "ada").await, TransactionError::NoToken));
            }

            bank.pool.execute("update account set fencing_token = 1000").await.unwrap();
            let stale = refused(ada(simba).into(), "ada").await;
            assert!(matches!(stale, TransactionError::Stale(stale) if stale.highest.get() == 1000), "{stale}");

            bank.pool.close().await;
            let closed = refused(ada(simba).into(), "ada").await;
            assert!(matches!(closed, TransactionError::Database(sqlx::Error::PoolClosed)), "{closed}");
            assert_free(simba).await;
        }

        #[tokio::test]
        async fn several_keys_fence_their_rows_with_a_token_that_the_next_owner_exceeds() {
            let bank = Bank::open().await;
            let accounts = FencedTable::new("account", "id");
            let keys = ["bob".to_owned(), "ada".to_owned()];
            let locks = bank.simba.keyed_lock_all("account", &keys).unwrap();

            let work = async |tx: &mut Tx<'_>, term: simba::Term| deposit(tx).await.map(|_| term.token().as_i64());
            let token = transaction(locks, LONG, &bank.pool, accounts.rows(&keys), work).await.unwrap();

            let tokens: Vec<i64> = query_scalar("select fencing_token from account").fetch_all(&bank.pool).await.unwrap();
            assert_eq!((token, tokens), (2, vec![2, 2]));
            assert_eq!(bank.deposit().await.unwrap(), 2);
        }

        #[tokio::test]
        async fn an_error_a_panic_and_a_cancellation_roll_back_and_release() {
            let bank = Bank::open().await;

            let failed = bank.run(async |tx, _| deposit(tx).await.and(Err::<(), _>(sqlx::Error::RowNotFound)));
            assert!(matches!(failed.await, Err(TransactionError::Work(sqlx::Error::RowNotFound))));
            assert_eq!(bank.deposit().await.unwrap(), 1);

            let node = bank.clone();
            let panicked = tokio::spawn(async move {
                node.run(async |tx, _| deposit(tx).await.map(|balance| assert_eq!(balance, 0, "on purpose"))).await
            });
            assert!(panicked.await.unwrap_err().is_panic());
            assert_eq!(bank.deposit().await.unwrap(), 2);

            let written = Notify::new();
            let hangs = bank.run(async |tx, _| {
                deposit(tx).await?;
                written.notify_one();
                pending::<sqlx::Result<()>>().await
            });
            tokio::select! {
                result = hangs => panic!("{result:?}"),
                () = written.notified() => {}
            }
            assert_eq!(bank.deposit().await.unwrap(), 3);
        }

        #[tokio::test]
        async fn a_loss_during_the_work_rolls_back() {
            let bank = Bank::open().await;

            let lost = bank.run(async |tx, _| {
                deposit(tx).await?;
                bank.cluster.clock().advance(LONG * 2);
                pending::<sqlx::Result<()>>().await
            });

            let error = lost.await.unwrap_err();
            assert!(matches!(error, TransactionError::Lock(LockError::Lost { .. })), "{error}");
            assert_eq!(bank.other_node().deposit().await.unwrap(), 1);
        }

        /// The owner does not notice the forced release before it commits.
        #[tokio::test]
        async fn a_loss_that_shows_at_the_release_is_no_error_and_the_next_owner_sees_the_write() {
            let bank = Bank::open().await;
            let other = bank.other_node();

            let first = bank.run(async |tx, term| {
                deposit(tx).await?;
                bank.simba.inspect().force_release(term.name().as_str(), term.token()).await.unwrap();

                // Fencing a free row first must not give it a snapshot from before this commit.
                let next = tokio::spawn(async move {
                    let accounts = FencedTable::new("account", "id");
                    let fence = accounts.rows([&"bob", &"ada"]);
                    transaction(ada(&other.simba), LONG, &other.pool, fence, async |tx, _| deposit(tx).await).await
                });
                let is_taken = || bank.cluster.holder(term.name().as_str()).as_deref() == Some("b");
                while !is_taken() {
                    tokio::time::sleep(POLL).await;
                }
                // Gives the next owner time to reach its fence. The outcome must not depend on it.
                tokio::time::sleep(Duration::from_millis(200)).await;
                Ok((term, next))
            });

            let (term, next) = first.await.unwrap();
            assert!(term.loss_at_release().is_some());
            assert_eq!(next.await.unwrap().unwrap(), 2);
        }

        #[tokio::test]
        async fn a_failed_release_is_no_error() {
            let bank = Bank::open().await;

            let committed = bank.run(async |tx, _| {
                bank.cluster.cut_off("a");
                deposit(tx).await
            });

            assert_eq!(committed.await.unwrap(), 1);
            assert_eq!(bank.balance().await, 1);
            assert!(bank.cluster.holder(ada(&bank.simba).name().as_str()).is_some(), "the release has failed");
        }
    };
}

/// The tests for databases with a server.
macro_rules! on_server {
    ($driver:ident, $database:ty) => {
        use simba_sqlx::$driver::LeaseFence;

        impl Bank {
            /// The pool has one connection, which leads through the proxy.
            async fn behind_proxy(&self) -> (Self, Proxy) {
                let (proxy, url) = self.database.proxy();
                let pool = PoolOptions::new().max_connections(1).test_before_acquire(false);
                (Self { pool: pool.connect(&url).await.unwrap(), ..self.clone() }, proxy)
            }

            /// Deposits, and loses the reply to the commit. `meanwhile` runs when the server has committed.
            async fn deposit_without_reply(&self, how: Reply, meanwhile: impl AsyncFnOnce()) -> Outcome {
                let (node, proxy) = self.behind_proxy().await;
                let (done, is_done) = oneshot::channel();

                let call = node.run(async |tx, _| {
                    let balance = deposit(tx).await?;
                    proxy.hold(Direction::ToClient);
                    done.send(proxy.counts().to_server).unwrap();
                    Ok(balance)
                });
                let fault = async {
                    // The check of the transaction comes before the commit.
                    sent_more(&proxy, is_done.await.unwrap()).await;
                    proxy.lose_reply(how);
                    proxy.pass(Direction::ToClient);

                    let committed = async { while self.balance().await == 0 {} };
                    tokio::time::timeout(Duration::from_secs(60), committed).await.expect("a commit");
                    meanwhile().await;
                    loop {
                        proxy.release_replies();
                        tokio::time::sleep(POLL).await;
                    }
                };

                tokio::select! {
                    outcome = call => outcome,
                    () = fault => unreachable!(),
                }
            }
        }

        #[tokio::test]
        async fn a_graceful_leader_commits_under_its_term_after_a_close() {
            async fn save_at_stop(
                term: simba::Term,
                (pool, leads): (Pool<$database>, Arc<Notify>),
            ) -> Outcome<()> {
                leads.notify_one();
                term.revoked().await;
                transaction(term, LONG, &pool, LeaseFence::new(), async |tx, _| deposit(tx).await.map(drop))
                    .await
            }

            let bank = Bank::open().await;
            let simba = client(Simba::builder_from_url(&bank.database.url).unwrap());
            let leads = Arc::new(Notify::new());
            let election = simba.election("count").unwrap().interrupt(simba::Interrupt::Graceful);
            let _election =
                election.run_while_leader((bank.pool.clone(), leads.clone()), save_at_stop).unwrap();

            leads.notified().await;
            simba.close().await;

            assert_eq!(bank.balance().await, 1);
        }

        #[tokio::test]
        async fn a_commit_whose_reply_is_lost_is_unknown() {
            let bank = Bank::open().await;

            let outcome = bank.deposit_without_reply(Reply::Reset, async || ()).await;

            assert!(matches!(outcome, Err(TransactionError::Unknown(_))), "{outcome:?}");
            assert_eq!(bank.deposit().await.unwrap(), 2);
        }

        #[tokio::test]
        async fn a_loss_during_the_commit_is_no_error() {
            let bank = Bank::open().await;

            let outcome = bank.deposit_without_reply(Reply::Hold, async || {
                bank.cluster.clock().advance(LONG * 2);
                assert_eq!(bank.other_node().deposit().await.unwrap(), 2);
            });

            assert_eq!(outcome.await.unwrap(), 1);
        }

        #[tokio::test]
        async fn a_connection_that_breaks_before_the_commit_is_no_unknown_result() {
            let bank = Bank::open().await;
            let (node, proxy) = bank.behind_proxy().await;

            let broken =
                node.run(async |tx, _| deposit(tx).await.inspect(|_| proxy.lose_reply(Reply::Reset))).await;

            assert!(matches!(broken, Err(TransactionError::Database(_))), "{broken:?}");
            assert_eq!(bank.deposit().await.unwrap(), 1);
        }

        #[tokio::test]
        async fn a_cancelled_begin_leaves_no_open_transaction_in_the_pool() {
            let bank = Bank::open().await;
            let (node, proxy) = bank.behind_proxy().await;
            while node.pool.num_idle() == 0 {
                tokio::task::yield_now().await;
            }

            proxy.hold(Direction::ToClient);
            let is_sent = sent_more(&proxy, proxy.counts().to_server);
            tokio::select! {
                outcome = node.deposit() => panic!("{outcome:?}"),
                () = is_sent => proxy.pass(Direction::ToClient),
            }

            node.pool.execute("update account set balance = 7").await.unwrap();
            assert_eq!(bank.balance().await, 7);
        }

        #[tokio::test]
        async fn the_lease_fence_checks_every_lock_in_its_namespace() {
            let bank = Bank::open().await;
            let options = StoreOptions::default().namespace("staging".parse().unwrap());
            let simba = client(Simba::builder_with(&bank.database.url, &options).unwrap());
            let fence = || LeaseFence::new().namespace("staging".parse().unwrap());
            let run = async |fence: LeaseFence, pool: &Pool<$database>| {
                let locks = simba.keyed_lock_all("account", ["ada", "bob"]).unwrap();
                transaction(locks, LONG, pool, fence, async |tx, _| deposit(tx).await).await
            };

            assert_eq!(run(fence(), &bank.pool).await.unwrap(), 1);
            let elsewhere = run(LeaseFence::new(), &bank.pool).await;
            assert!(matches!(elsewhere, Err(TransactionError::LeaseOver(_))), "{elsewhere:?}");

            // The call waits for the only connection, while one of its locks is taken away.
            let (node, _proxy) = bank.behind_proxy().await;
            let connection = node.pool.acquire().await.unwrap();
            let bob = simba::keyed::name("account", "bob").unwrap();
            let force = async {
                let token = loop {
                    match simba.inspect().who(bob.as_str()).await.unwrap() {
                        Some(lease) if lease.held.is_some() => break lease.token,
                        _ => {}
                    }
                };
                simba.inspect().force_release(bob.as_str(), token).await.unwrap();
                drop(connection);
            };

            let (stale, ()) = tokio::join!(run(fence(), &node.pool), force);
            match stale {
                Err(
                    TransactionError::LeaseOver(name) | TransactionError::Lock(LockError::Lost { name, .. }),
                ) => {
                    assert_eq!(name, bob);
                }
                other => panic!("{other:?}"),
            }
            assert_eq!(bank.balance().await, 1);
            simba.close().await;
        }
    };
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

        assert!(matches!(outcome.await, Err(TransactionError::Database(_))));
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

            assert!(matches!(outcome.await, Err(TransactionError::Unknown(_))), "{end}");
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

        assert!(matches!(outcome.await, Err(TransactionError::Database(_))));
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

        assert!(matches!(outcome.await, Err(TransactionError::Unknown(_))));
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

        assert!(matches!(outcome.await, Err(TransactionError::Unknown(_))));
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

        assert!(matches!(outcome, Err(TransactionError::Database(_))), "{outcome:?}");
        reader.rollback().await.unwrap();
        assert_eq!(bank.deposit().await.unwrap(), 1);
    }
}
