//! The stores on servers, each a private one of its own: acquire and release beside raw round trips of the
//! same driver, the keep-alive from 1 to 100,000 leases, a mass acquire.

use std::error::Error;

use simba_services::{MariaDb, Postgres, Redis};
use tokio::runtime::Runtime;

use crate::{
    Wanted,
    store::{Bench, MAX_LEASES},
    table::{Result, Row},
};

pub(crate) fn all(rows: &mut Vec<Row>, wanted: &Wanted) -> Result<()> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    if wanted.has("redis") {
        redis(rows, &runtime)?;
    }
    if wanted.has("postgres") {
        postgres(rows, &runtime)?;
    }
    if wanted.has("mariadb") {
        mariadb(rows, &runtime)?;
    }
    Ok(())
}

fn redis(rows: &mut Vec<Row>, runtime: &Runtime) -> Result<()> {
    let server = Redis::start();
    let bench = Bench::open("Redis", runtime, &server.url())?;

    let client = simba::redis::redis::Client::open(server.url())?;
    let raw = runtime.block_on(client.get_multiplexed_async_connection())?;
    let round_trip = |command: &'static [&'static str]| {
        let mut raw = raw.clone();
        async move {
            let mut command_of = simba::redis::redis::cmd(command[0]);
            command_of.arg(&command[1..]);
            command_of.query_async::<simba::redis::redis::Value>(&mut raw).await.expect("an answer");
        }
    };

    bench.pair(rows, "two raw writes (HSET)", || round_trip(&["HSET", "raw", "field", "value"]))?;
    bench.pair(rows, "two raw scripts of one write (EVAL)", || {
        round_trip(&[
            "EVAL",
            "return redis.call('HSET', KEYS[1], 'field', redis.call('TIME')[1])",
            "1",
            "raw",
        ])
    })?;
    bench.measure_idle(rows, MAX_LEASES)
}

fn postgres(rows: &mut Vec<Row>, runtime: &Runtime) -> Result<()> {
    for (name, settings) in [("PostgreSQL", &[][..]), ("PostgreSQL, fsync off", &["fsync=off"][..])] {
        let server = Postgres::start_with(settings);
        assert_eq!(
            server.sql(
                "postgres",
                "create table raw (id int primary key, n int); insert into raw values (1, 0)"
            ),
            ""
        );
        let bench = Bench::open(name, runtime, &server.url("postgres"))?;

        let client = runtime.block_on(async {
            let url = server.url("postgres");
            let connected =
                simba::postgres::tokio_postgres::connect(&url, simba::postgres::tokio_postgres::NoTls);
            let (client, wire) = connected.await?;
            tokio::spawn(wire);
            Ok::<_, Box<dyn Error>>(client)
        })?;

        let write = || async {
            client.query_typed("update raw set n = n + 1 where id = 1", &[]).await.expect("an answer");
        };
        bench.pair(rows, "two raw updates of one row", write)?;
        bench.measure_idle(rows, MAX_LEASES)?;
    }
    Ok(())
}

fn mariadb(rows: &mut Vec<Row>, runtime: &Runtime) -> Result<()> {
    use simba::mysql::mysql_async::{Conn, Opts, prelude::Queryable};
    let server = MariaDb::start();
    server.create_database("bench");
    let table = "create table raw (id int primary key, n int); insert into raw values (1, 0)";
    assert_eq!(server.sql("bench", table), "");
    let bench = Bench::open("MariaDB", runtime, &server.url("bench"))?;
    let raw = runtime.block_on(Conn::new(Opts::from_url(&server.url("bench"))?))?;
    let raw = std::cell::RefCell::new(Some(raw));
    let write = || async {
        let mut conn = raw.borrow_mut().take().expect("one at a time");
        conn.query_drop("update raw set n = n + 1 where id = 1").await.expect("an answer");
        raw.replace(Some(conn));
    };
    bench.pair(rows, "two raw updates of one row", write)?;
    bench.measure_idle(rows, MAX_LEASES)
}
