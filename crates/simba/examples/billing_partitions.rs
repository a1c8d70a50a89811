//! Spreads customers over eight partitions, and the partitions over all running copies.
//!
//! Start it in two or three shells, and end one of them:
//!
//! ```text
//! cargo run -p simba-lease --example billing_partitions --features sqlite -- sqlite:/tmp/example.db
//! ```
#![expect(clippy::print_stdout, reason = "an example shows what it does")]

use simba::{Simba, group::Partition};
use std::{collections::BTreeSet, time::Duration};
use tokio::sync::mpsc;

const CUSTOMERS: u32 = 100;

/// Runs until this process has billed `enough` customers, and returns them.
pub(crate) async fn run(url: &str, enough: usize) -> Result<BTreeSet<u32>, Box<dyn std::error::Error>> {
    let simba = Simba::connect(url).await?;
    let (sender, mut receiver) = mpsc::unbounded_channel();

    let task = simba.group("billing", 8)?.run(sender, |partition: Partition, sender| async move {
        println!("partition {} is ours, with token {}", partition.index(), partition.token());
        let ours =
            (0..CUSTOMERS).filter(|customer| partition.holds(format!("customer-{customer}").as_bytes()));
        for customer in ours {
            partition.term().ensure_valid(Duration::from_secs(1)).map_err(|error| error.to_string())?;
            sender.send(customer).map_err(|error| error.to_string())?;
        }

        // Until another copy takes over the partition.
        partition.term().revoked().await;
        Ok::<_, String>(())
    })?;

    let mut billed = BTreeSet::new();
    while billed.len() < enough {
        billed.extend(receiver.recv().await);
    }

    task.stop().await;
    simba.close().await;
    Ok(billed)
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let url = std::env::args().nth(1).unwrap_or_else(|| "memory:".to_owned());
    // Stays a member until you stop it.
    run(&url, usize::MAX).await?;
    Ok(())
}
