//! The tests for databases with a server.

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

            std::assert_matches!(outcome, Err(TransactionError::Unknown(_)));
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

            std::assert_matches!(broken, Err(TransactionError::Database(_)));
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
            std::assert_matches!(elsewhere, Err(TransactionError::LeaseOver(_)));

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
