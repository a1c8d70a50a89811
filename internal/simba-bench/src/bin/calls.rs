//! Makes the calls that `commands.py` times. It prints the name of each, waits for a line of input, makes the
//! call, and prints an empty line.

#![expect(clippy::print_stdout, reason = "the script reads it")]

use std::{error::Error, io::stdin, time::Duration};

use simba::{Simba, schedule::PauseOptions};

const JOB: &str = "slow";
const LIMIT: Duration = Duration::from_secs(60);

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    let url = std::env::args().nth(1).ok_or("name the store's URL")?;
    let simba = Simba::builder_from_url(&url)?.build()?;
    simba.ready(LIMIT).await?;
    let (store, lock) = (simba.inspect(), simba.lock("once")?);

    step("lock", async { lock.acquire().await?.release().await }).await?;
    step("leases", store.leases("")).await?;
    step("schedules", store.schedules("")).await?;
    step("who", store.who(JOB)).await?;
    step("history", store.history(JOB)).await?;
    step("pause_schedule", store.pause_schedule(JOB, PauseOptions::default())).await?;
    step("resume_schedule", store.resume_schedule(JOB)).await?;
    step("trigger_schedule", store.trigger_schedule(JOB, LIMIT)).await?;
    step("cancel_run", store.cancel_run(JOB, "operator", LIMIT)).await?;

    simba.close().await;
    Ok(())
}

async fn step<T, E: Error + 'static>(
    name: &str,
    call: impl Future<Output = Result<T, E>>,
) -> Result<(), Box<dyn Error>> {
    println!("{name}");
    stdin().read_line(&mut String::new())?;
    call.await?;
    println!();
    Ok(())
}
