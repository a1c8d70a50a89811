//! What a short lock allocates, in the client, the engine and the memory store together. One test alone,
//! because it counts the allocations of the whole process.

use simba::{Error, Lock, Simba, Timing};
use stats_alloc::{INSTRUMENTED_SYSTEM, Region, StatsAlloc};
use std::{alloc::System, time::Duration};
use tokio::task::JoinSet;

#[global_allocator]
static COUNTING: &StatsAlloc<System> = &INSTRUMENTED_SYSTEM;

const LIMIT: Duration = Duration::from_secs(3_600);
const PAIRS: usize = 640;

type Find = fn(&Simba, &str) -> Result<Lock, Error>;

/// The mean for one acquire with a time limit and its release, including the lock's name.
async fn allocations_per_pair(simba: &Simba, find: Find, tasks: usize) -> f64 {
    let region = Region::new(COUNTING);
    let task = |number: usize| {
        let simba = simba.clone();
        let name = format!("order-{number}");
        async move {
            for _ in 0..PAIRS / tasks {
                find(&simba, &name).unwrap().acquire().wait(LIMIT).await.unwrap().release().await.unwrap();
            }
        }
    };
    (0..tasks).map(task).collect::<JoinSet<()>>().join_all().await;
    let counts = region.change();
    (counts.allocations + counts.reallocations) as f64 / PAIRS as f64
}

/// Time is paused, so that what the client does once a second does not count.
#[tokio::test(start_paused = true)]
async fn a_short_lock_allocates_at_most_15_times() {
    let timing = Timing::builder().lease(LIMIT).build().unwrap();
    let simba = Simba::builder_from_url("memory:").unwrap().timing(timing).ambient_runtime().build().unwrap();
    // With assertions on, an engine with up to 16 elections checks itself after each input, which allocates.
    let names = (0..17).map(|number| format!("other-{number}"));
    let _others = simba.lock_all(names).unwrap().acquire().await.unwrap();
    let kinds: [(&str, Find); 2] =
        [("named", Simba::lock), ("keyed", |simba, key| simba.keyed_lock("account", key))];
    for (kind, find) in kinds {
        // The first round lets the tables grow.
        allocations_per_pair(&simba, find, 64).await;
        for tasks in [64, 1] {
            let each: f64 = allocations_per_pair(&simba, find, tasks).await;
            eprintln!("{kind}, {tasks} tasks: {each:.1} allocations per pair");
            assert!(each <= 15.0, "{kind}, {tasks} tasks: {each:.1}");
        }
    }
}
