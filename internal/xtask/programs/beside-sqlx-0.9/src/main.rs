//! Writes to its own database, by sqlx, under a lease in a file: both use the one SQLite of this program.

use std::{error::Error, time::Duration};

use simba::Simba;
use simba_sqlx::{Written, sqlite::FencedTable};
use sqlx::SqlitePool;

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    let directory = std::env::args().nth(1).ok_or("name a directory for the files")?;
    let simba = Simba::connect(&format!("sqlite:{directory}/simba.db")).await?;
    let orders = SqlitePool::connect(&format!("sqlite:{directory}/orders.db?mode=rwc")).await?;
    sqlx::raw_sql("create table imported (id integer primary key, rows integer, fencing_token integer)")
        .execute(&orders)
        .await?;

    let held = simba.lock("import")?.acquire().wait(Duration::from_secs(10)).await?;
    let imported = FencedTable::new("imported", "id");
    let mut db = orders.acquire().await?;
    imported.ensure(&mut db, &1).await?;
    assert_eq!(imported.write(&mut db, &1, held.token(), &[("rows", &7)]).await?, Written::Accepted);
    drop(db);
    held.release().await?;

    let token: i64 = sqlx::query_scalar("select fencing_token from imported").fetch_one(&orders).await?;
    println!("sqlx 0.9: imported under token {token}");
    simba.close().await;
    Ok(())
}
