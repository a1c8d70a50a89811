//! The examples of the page about fencing compile. The tests of the manual compare the page with this file.

/// Leader work and the handlers of a web service must be `Send`.
fn is_send<Arguments, T: Send>(_: impl FnOnce(Arguments) -> T) {}

#[test]
fn the_locked_transaction_compiles() {
    use simba::Simba;
    use simba_sqlx::{TransactionError, postgres::LeaseFence};
    use sqlx::PgPool;
    use std::time::Duration;

    async fn deposit(simba: &Simba, pool: &PgPool, id: &str, cents: i64) -> Result<i64, TransactionError> {
        let lock = simba.keyed_lock("account", id)?;
        simba_sqlx::transaction(lock, Duration::from_secs(2), pool, LeaseFence::new(), async |tx, _term| {
            let read = sqlx::query_scalar("select balance from account where id = $1").bind(id);
            let balance: i64 = read.fetch_one(&mut **tx).await?;

            let write = sqlx::query("update account set balance = $1 where id = $2");
            write.bind(balance + cents).bind(id).execute(&mut **tx).await?;
            Ok(balance + cents)
        })
        .await
    }

    is_send(|(simba, pool, id): (Simba, PgPool, String)| async move { deposit(&simba, &pool, &id, 1).await });
}

#[test]
fn the_transaction_with_fenced_rows_compiles() {
    use simba::Simba;
    use simba_sqlx::{TransactionError, postgres::FencedTable};
    use sqlx::{PgConnection, PgPool};

    type AnyError = Box<dyn std::error::Error + Send + Sync>;

    async fn move_money(_: &mut PgConnection, _: &str, _: &str, _: i64) -> Result<(), AnyError> {
        Ok(())
    }

    async fn transfer(
        simba: &Simba,
        pool: &PgPool,
        from: &str,
        to: &str,
        cents: i64,
    ) -> Result<(), TransactionError<AnyError>> {
        let limit = std::time::Duration::from_secs(2);
        let accounts = FencedTable::new("account", "id");
        let locks = simba.keyed_lock_all("account", [from, to])?;
        simba_sqlx::transaction(locks, limit, pool, accounts.rows([&from, &to]), async |tx, _term| {
            move_money(tx, from, to, cents).await
        })
        .await
    }

    is_send(|(simba, pool, from): (Simba, PgPool, String)| async move {
        transfer(&simba, &pool, &from, "bob", 1).await?;
        Ok::<_, AnyError>(())
    });
}

#[test]
fn the_fenced_write_compiles() {
    use simba::Term;
    use simba_sqlx::postgres::FencedTable;
    use sqlx::PgConnection;

    async fn settle(
        db: &mut PgConnection,
        term: &Term,
        batch: i64,
    ) -> Result<(), Box<dyn std::error::Error>> {
        let ledger = FencedTable::new("ledger", "id");
        ledger.ensure(db, &"eu").await?; // creates the row if it is missing
        ledger.write(db, &"eu", term.token(), &[("last_batch", &batch)]).await?.into_result()?;
        Ok(())
    }

    is_send(|(mut db, term): (PgConnection, Term)| async move { settle(&mut db, &term, 1).await.is_ok() });
}

#[tokio::test]
async fn the_statement_of_a_job_stops_at_its_timeout_on_postgres() {
    use simba::schedule::Tick;
    use simba_sqlx::{TransactionError, postgres::LeaseFence};
    use sqlx::PgPool;
    use std::time::Duration;

    async fn bill(tick: Tick, pool: PgPool) -> Result<(), TransactionError> {
        let fence = LeaseFence::new();
        simba_sqlx::transaction(tick.term(), Duration::ZERO, &pool, fence, async |tx, _term| {
            if let Some(left) = tick.time_left() {
                let limit = sqlx::query("select set_config('statement_timeout', $1, true)");
                limit.bind(left.as_millis().max(1).to_string()).execute(&mut **tx).await?;
            }
            sqlx::query("call bill_open_orders()").execute(&mut **tx).await.map(drop)
        })
        .await
    }

    // No rollback resets a sequence.
    const SLOW: &str = "create sequence calls; create procedure bill_open_orders() language sql
                        as $$ select nextval('calls'); select pg_sleep(3600) $$";
    let second = Duration::from_secs(1);

    let server = simba_services::Postgres::start();
    assert_eq!(server.sql("postgres", SLOW), "");
    let url = server.url("postgres");
    let observer = PgPool::connect(&url).await.unwrap();

    // A statement that outlives its run would keep the only connection.
    let pool = sqlx::postgres::PgPoolOptions::new().max_connections(1).connect(&url).await.unwrap();
    let simba = simba::Simba::connect(&url).await.unwrap();
    let job = simba.schedule("bill", simba::schedule::When::after(second).unwrap()).unwrap();
    job.timeout(second).retries(1_000).retry_delay(second).run(pool, bill).unwrap().detach();

    let three_calls = async {
        let calls = || sqlx::query_scalar::<_, i64>("select last_value from calls");
        while calls().fetch_one(&observer).await.unwrap() < 3 {
            tokio::time::sleep(second / 10).await;
        }
    };
    tokio::time::timeout(second * 90, three_calls).await.expect("the retries get a connection");
    simba.close().await;
}
