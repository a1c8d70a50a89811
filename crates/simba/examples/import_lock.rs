//! Imports some files under a lock. A second process waits for its turn.
//!
//! ```text
//! cargo run -p simba-lease --example import_lock --features sqlite -- sqlite:/tmp/example.db
//! ```
#![expect(clippy::print_stdout, reason = "an example shows what it does")]

use simba::Simba;
use std::time::Duration;

/// Imports this many files, and returns the token of the lock.
pub(crate) async fn run(url: &str, files: u32) -> Result<u64, Box<dyn std::error::Error>> {
    let simba = Simba::connect(url).await?;
    let held = simba.lock("import")?.acquire().wait(Duration::from_secs(30)).await?;
    let token = held.token();

    for file in 1..=files {
        // Do not start a file that may outlast the lock.
        held.ensure_valid(Duration::from_secs(1))?;
        println!("file {file} with token {token}");
        tokio::time::sleep(Duration::from_millis(500)).await;
    }

    held.release().await?;
    simba.close().await;
    Ok(token.get())
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let url = std::env::args().nth(1).unwrap_or_else(|| "memory:".to_owned());
    run(&url, 10).await?;
    Ok(())
}
