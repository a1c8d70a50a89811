//! Shows why a lease needs a token: an old owner writes too late, and the ledger refuses the write.
#![expect(clippy::print_stdout, reason = "an example shows what it does")]

use simba::{FencedCell, Simba};

/// Two owners write one after the other. The first one writes again between the read and the write of the
/// second. Returns what the ledger holds.
pub(crate) async fn run(url: &str) -> Result<Vec<String>, Box<dyn std::error::Error>> {
    let ledger = FencedCell::new(Vec::new());
    let simba = Simba::connect(url).await?;

    let first = simba.lock("ledger")?.acquire().await?;
    let old = first.token();
    ledger.write(old, |entries| entries.push(format!("first owner, token {old}")))?;
    first.release().await?;

    let second = simba.lock("ledger")?.acquire().await?;
    let token = second.token();
    // Fence before reading. Otherwise the late write below would be accepted, and then overwritten.
    ledger.admit(token)?;
    let mut updated = ledger.read(Clone::clone);

    // A process that was paused before its release does not know that its term is over.
    let late = ledger.write(old, |entries| entries.push("late".to_owned()));
    println!("the late write: {}", late.expect_err("its token is lower"));

    updated.push(format!("second owner, token {token}"));
    ledger.write(token, |entries| *entries = updated)?;
    second.release().await?;
    simba.close().await;
    Ok(ledger.read(Clone::clone))
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let url = std::env::args().nth(1).unwrap_or_else(|| "memory:".to_owned());
    for entry in run(&url).await? {
        println!("{entry}");
    }
    Ok(())
}
