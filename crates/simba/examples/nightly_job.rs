//! Runs a nightly job on one of several copies. A night lasts a second in this example.
//!
//! ```text
//! cargo run -p simba-lease --example nightly_job --features sqlite -- sqlite:/tmp/example.db
//! ```
#![expect(clippy::print_stdout, reason = "an example shows what it does")]

use simba::{
    Simba,
    schedule::{Missed, Tick, When},
};
use std::time::Duration;
use tokio::sync::mpsc;

/// Runs until this copy has done this many nights, and returns them in milliseconds since 1970.
pub(crate) async fn run(url: &str, nights: usize) -> Result<Vec<u64>, Box<dyn std::error::Error>> {
    let simba = Simba::connect(url).await?;
    simba.set_grace(Duration::from_secs(60)); // a stop lets the run in progress finish
    let (told, mut tell) = mpsc::unbounded_channel();
    // With the feature `cron`: When::cron("0 3 * * *", "Europe/Berlin")?
    let schedule = simba.schedule("nightly", When::every(Duration::from_secs(1))?)?;
    let task = schedule.missed(Missed::Once).run(told, |tick: Tick, told| async move {
        let night = tick.planned_instant().as_millis();
        println!("the night of {}, with token {}", night, tick.token());
        // Simba reports an error as an event, and the schedule continues.
        told.send(night).map_err(|error| error.to_string())
    })?;
    let mut done = Vec::new();
    while done.len() < nights {
        done.extend(tell.recv().await);
    }
    task.stop().await;
    simba.close().await;
    Ok(done)
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let url = std::env::args().nth(1).unwrap_or_else(|| "memory:".to_owned());
    let done = run(&url, 60).await?;
    println!("{} nights are done", done.len());
    Ok(())
}
