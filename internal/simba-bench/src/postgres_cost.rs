//! What a keyed lock costs PostgreSQL, by the server's own counters.

use std::time::Duration;

use simba::{
    Simba,
    postgres::{
        PostgresBackend, PostgresConfig, schema,
        tokio_postgres::{self, NoTls},
    },
};
use simba_services::Postgres;
use tokio::time::sleep;

use crate::{
    Wanted,
    load::{new_key, runtime},
    table::{Result, Row},
};

/// The locks of one measurement.
const SAMPLE: u32 = 1_000;

const COUNTERS: &str = "\
select sum(heap_blks_hit + heap_blks_read + idx_blks_hit + idx_blks_read), pg_current_wal_insert_lsn() - '0/0', \
    pg_snapshot_xmax(pg_current_snapshot()) from pg_statio_user_tables";

pub(crate) fn all(rows: &mut Vec<Row>, wanted: &Wanted) -> Result<()> {
    if wanted.has_on("cost", "postgres") {
        rows.push(Row::new("default", runtime()?.block_on(measure())?));
    }
    Ok(())
}

async fn measure() -> Result<Vec<String>> {
    let server = Postgres::start_with(&["fsync=off", "autovacuum=off"]);
    let url = server.url("postgres");
    assert_eq!(server.sql("postgres", schema::sql()), "");

    let store = PostgresBackend::new(PostgresConfig::from_url(&url)?.create(false))?;
    let client = Simba::builder(store).build()?;
    lock(&client, 200).await?;

    let [pages, wal, transactions] = cost(&server, &client).await?;
    let mut cells = vec![format!("{pages:.0}"), format!("{wal:.0}"), format!("{transactions:.1}")];

    let (backup, connection) = tokio_postgres::connect(&url, NoTls).await?;
    tokio::spawn(connection);
    backup.batch_execute("begin isolation level repeatable read; select 1").await?;

    lock(&client, 6_000).await?;
    cells.push(format!("{:.0}", cost(&server, &client).await?[0]));

    lock(&client, 54_000 - SAMPLE).await?;
    cells.push(format!("{:.0}", cost(&server, &client).await?[0]));

    client.close().await;
    Ok(cells)
}

async fn lock(client: &Simba, count: u32) -> Result<()> {
    for _ in 0..count {
        client.keyed_lock("order", new_key().to_string())?.acquire().await?.release().await?;
    }
    Ok(())
}

/// The pages, the bytes of WAL and the transaction IDs of one lock.
async fn cost(server: &Postgres, client: &Simba) -> Result<[f64; 3]> {
    let before = counters(server, client).await?;
    lock(client, SAMPLE - 1).await?;
    let after = counters(server, client).await?;

    Ok([0, 1, 2].map(|index| (after[index] - before[index]) / f64::from(SAMPLE)))
}

async fn counters(server: &Postgres, client: &Simba) -> Result<Vec<f64>> {
    // A server process reports at its first transaction after a second.
    sleep(Duration::from_millis(1_200)).await;
    lock(client, 1).await?;

    server.sql("postgres", COUNTERS).trim().split('|').map(|number| Ok(number.parse()?)).collect()
}
