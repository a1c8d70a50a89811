//! Many clients that ask for one lock at the same instant.

use std::{sync::Arc, time::Duration};

use simba::{Lock, Simba};
use tokio::{runtime::Runtime, sync::Semaphore, task::JoinSet};

use crate::{
    STORES, Wanted,
    clock::wall,
    contention::{clients, closed},
    fixture::MeasuredStore,
    load::{HOLD, Rival, runtime},
    table::{Result, Row},
};

const CLIENTS: [usize; 3] = [40, 200, 1_000];
/// How long a trial may take.
const TRIAL_TIMEOUT: Duration = Duration::from_secs(180);

pub(crate) fn all(rows: &mut Vec<Row>, wanted: &Wanted) -> Result<()> {
    for store in STORES.into_iter().filter(|&store| store != "memory" && wanted.has_on("rush", store)) {
        let runtime: Runtime = runtime()?;
        let fixture: MeasuredStore = MeasuredStore::for_many_clients(store)?;
        let cell = |count: usize| measure(&runtime, &fixture.url(), count);
        let cells: Vec<String> = CLIENTS.into_iter().map(cell).collect::<Result<_>>()?;
        rows.push(Row::new(fixture.name(), cells));
    }
    Ok(())
}

fn measure(runtime: &Runtime, url: &str, count: usize) -> Result<String> {
    let clients: Vec<Simba> = clients(runtime, url, count)?;
    let lock = |client: &Simba| Ok(client.lock(&format!("rush-{count}"))?);
    let locks: Vec<Lock> = clients.iter().map(lock).collect::<Result<_>>()?;
    let session = |client: &Simba| client.snapshot().session.id;
    let sessions: Vec<_> = clients.iter().map(session).collect();
    let cell: String = runtime.block_on(rush(locks));
    let expired = clients.iter().zip(sessions).filter(|(client, before)| session(client) != *before).count();
    runtime.block_on(closed(&clients));
    Ok(format!("{cell}, {expired}"))
}

/// Returns the time until each client has had the lock. Those that have had it ask again.
async fn rush(locks: Vec<Lock>) -> String {
    let count: usize = locks.len();
    let served: Arc<Semaphore> = Arc::new(Semaphore::new(0));
    let begun = wall();
    let mut running: JoinSet<()> = JoinSet::new();
    for lock in locks {
        running.spawn(take_turns(lock, Arc::clone(&served)));
    }
    let all = served.acquire_many(u32::try_from(count).expect("few clients"));
    let is_in_time: bool = tokio::time::timeout(TRIAL_TIMEOUT, all).await.is_ok();
    let took: Duration = begun.elapsed();
    running.shutdown().await;
    if is_in_time {
        format!("{:.2} s", took.as_secs_f64())
    } else {
        format!("{} served in {} s", served.available_permits(), TRIAL_TIMEOUT.as_secs())
    }
}

async fn take_turns(lock: Lock, served: Arc<Semaphore>) {
    for turn in 0..=u64::MAX {
        let held = Rival::acquire(&lock).await;
        served.add_permits(usize::from(turn == 0));
        tokio::time::sleep(HOLD).await;
        // An overloaded store may have let the session expire.
        drop(held.release().await);
    }
}
