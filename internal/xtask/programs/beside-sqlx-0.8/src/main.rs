//! Keeps its leases in a file, and has its data on a server of another kind.

use std::{error::Error, time::Duration};

use simba::Simba;
use sqlx::{Postgres, QueryBuilder, types::Uuid};

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    let directory = std::env::args().nth(1).ok_or("name a directory for the files")?;
    let simba = Simba::connect(&format!("sqlite:{directory}/simba.db")).await?;
    let held = simba.lock("import")?.acquire().wait(Duration::from_secs(10)).await?;

    let token = i64::try_from(held.token().get())?;
    let mut insert = QueryBuilder::<Postgres>::new("insert into imported values (");
    insert.separated(", ").push_bind(Uuid::nil()).push_bind(token);
    println!("sqlx 0.8: under token {token} {})", insert.sql());

    held.release().await?;
    simba.close().await;
    Ok(())
}
