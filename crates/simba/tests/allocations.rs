//! What the client, the engine and the memory store allocate together.

use simba::{Error, Lock, Simba, Timing};
use stats_alloc::{INSTRUMENTED_SYSTEM, Region, StatsAlloc};
use std::{alloc::System, time::Duration};
use tokio::{sync::Mutex, task::JoinSet};

#[global_allocator]
static COUNTING: &StatsAlloc<System> = &INSTRUMENTED_SYSTEM;

/// The counts are those of the whole process.
static ONE_TEST: Mutex<()> = Mutex::const_new(());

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
    let _alone = ONE_TEST.lock().await;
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

/// The bytes for the start of two groups. The second starts beside the elections of the first.
async fn bytes_for_groups(partitions: u32) -> usize {
    let timing = Timing::builder().lease(LIMIT).build().unwrap();
    let clock = std::sync::Arc::new(simba::clock::RuntimeClock::current().unwrap());
    let simba = Simba::builder_from_url("memory:")
        .unwrap()
        .timing(timing)
        .clock(clock)
        .ambient_runtime()
        .build()
        .unwrap();
    let region = Region::new(COUNTING);

    for name in ["billing", "mail"] {
        let mut member =
            simba.group(name, partitions).unwrap().run_fn(|_| std::future::pending::<()>()).unwrap();
        while member.assignment().owned.len() < partitions as usize {
            member.changed().await;
        }
    }

    let bytes = region.change().bytes_allocated;
    simba.close().await;
    bytes
}

#[tokio::test(start_paused = true)]
async fn ten_times_the_partitions_allocate_about_ten_times_as_much() {
    let _alone = ONE_TEST.lock().await;
    let small = bytes_for_groups(100).await;
    let large = bytes_for_groups(1_000).await;
    assert!(large < 15 * small, "{small} and {large} bytes");
}
