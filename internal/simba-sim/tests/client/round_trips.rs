//! The exact round trips of a hot key, of `lock_all` and of permits, and what other nodes get meanwhile.

use std::{
    sync::{Arc, Mutex},
    time::Duration,
};

use simba::{Error, LockError, Simba};
use tokio::{task::JoinSet, time::sleep};

use crate::{
    rng::Rng,
    site::{Setup, SimulatedSite, Wakes, ms},
};

const TRIP: u64 = 20;
const KEYS: [&str; 5] = ["a", "b", "c", "d", "e"];

/// As Redis and PostgreSQL.
fn pipelined(round_trip: u64) -> Setup {
    let delay = (round_trip / 2, round_trip / 2);
    let mut setup = Setup { delay, is_ordered: true, reads_behind: 1_000, ..Setup::default() };
    setup.profile.pipelines = true;
    setup.profile.acquires_behind_releases = true;
    setup
}

/// As MariaDB.
fn serial(round_trip: u64) -> Setup {
    let delay = (round_trip / 2, round_trip / 2);
    Setup { wakes: Wakes::Turnstile, delay, is_all_serial: true, reads_behind: 1_000, ..Setup::default() }
}

fn run(setup: Setup, world: impl AsyncFnOnce(&SimulatedSite)) {
    let bounded = async |site: &SimulatedSite| {
        tokio::time::timeout(ms(3_600_000), world(site)).await.expect("no deadlock")
    };
    assert_eq!(SimulatedSite::run(setup, Rng::new(1), false, bounded).violation, None);
}

async fn node(site: &SimulatedSite) -> Simba {
    let simba = site.add_node().1.build().unwrap();
    simba.ready(ms(10_000)).await.unwrap();
    simba
}

/// Returns the result, and the milliseconds that it took.
async fn timed<T>(site: &SimulatedSite, acquire: impl IntoFuture<Output = Result<T, LockError>>) -> (T, u64) {
    let begun = site.time.elapsed();
    let held = acquire.await.unwrap();
    (held, site.time.elapsed() - begun)
}

fn count(site: &SimulatedSite, event: &str) -> u64 {
    site.state().report.counts.get(event).copied().unwrap_or(0)
}

async fn held_keys(simba: &Simba) -> String {
    let held = simba.inspect().keyed_locks("user").await.unwrap();
    held.iter().map(|lease| lease.name.as_str().trim_start_matches("~user=")).collect()
}

#[derive(Clone, Copy, Debug)]
struct Turn {
    node: usize,
    at: u64,
    token: u64,
}

/// Four tasks of each node take the same key so many times.
async fn take_turns(site: &SimulatedSite, nodes: &[Simba], rounds: usize) -> Vec<Turn> {
    let turns: Arc<Mutex<Vec<Turn>>> = Arc::default();
    let mut tasks = JoinSet::new();
    for (node, simba) in nodes.iter().enumerate().flat_map(|node| [node; 4]) {
        let lock = simba.keyed_lock("user", "hot").unwrap();
        let turns = Arc::clone(&turns);
        let time = site.time;

        tasks.spawn(async move {
            for _ in 0..rounds {
                let held = lock.acquire().await.unwrap();
                turns.lock().unwrap().push(Turn { node, at: time.elapsed(), token: held.token().get() });
                held.release().await.unwrap();
            }
        });
    }
    tasks.join_all().await;

    let turns = turns.lock().unwrap().clone();
    assert!(turns.is_sorted_by(|one, next| one.token < next.token), "{turns:?}");
    turns
}

fn gaps(turns: &[Turn]) -> Vec<u64> {
    turns.windows(2).map(|pair| pair[1].at - pair[0].at).collect()
}

#[test]
fn a_turn_on_a_hot_key_takes_one_round_trip_except_after_a_streak() {
    run(pipelined(TRIP), async |site| {
        let gaps = gaps(&take_turns(site, &[node(site).await], 100).await);

        // The last streak is cut short.
        for streak in gaps.split(|gap| *gap == 2 * TRIP).rev().skip(1) {
            assert!((7..=18).contains(&streak.len()) && streak.iter().all(|gap| *gap == TRIP), "{gaps:?}");
        }

        let round_trips = gaps.iter().sum::<u64>() / TRIP;
        assert!((420..440).contains(&round_trips), "{round_trips} round trips for 400 turns");
        assert_eq!([count(site, "acquire"), count(site, "release")], [400, 400]);
    });
}

#[test]
fn a_task_that_comes_during_a_release_does_not_wait_for_its_reply() {
    run(pipelined(TRIP), async |site| {
        let lock = node(site).await.lock("hot").unwrap();
        drop(lock.acquire().await.unwrap());
        sleep(ms(1)).await;

        assert_eq!(timed(site, lock.acquire()).await.1, TRIP);
    });
}

#[test]
fn a_turn_takes_two_round_trips_on_a_store_without_that_order() {
    run(serial(TRIP), async |site| {
        assert_eq!(gaps(&take_turns(site, &[node(site).await], 10).await), [2 * TRIP; 39]);
    });
}

#[test]
fn an_acquire_that_overtakes_the_release_is_repeated_promptly() {
    run(Setup { delay: (5, TRIP / 2), is_ordered: false, ..pipelined(TRIP) }, async |site| {
        let gaps = gaps(&take_turns(site, &[node(site).await], 100).await);

        assert!(count(site, "acquire") > 500, "many acquires overtake");
        assert!(gaps.iter().all(|gap| *gap <= 4 * TRIP), "{gaps:?}");
    });
}

#[test]
fn nodes_that_share_a_hot_key_take_turns() {
    for round_trip in [2, TRIP, 100, 300] {
        run(pipelined(round_trip), async |site| {
            let nodes = [node(site).await, node(site).await, node(site).await, node(site).await];
            let owners: Vec<usize> =
                take_turns(site, &nodes, 25).await.iter().map(|turn| turn.node).collect();

            // From 100 ms on, a notified node comes after the end of its reservation.
            let window = if round_trip < 100 { 4 } else { 16 };
            let has_all = |owners: &[usize]| (0..4).all(|node| owners.contains(&node));
            assert!(owners[20..300].windows(window).all(has_all), "{round_trip} ms: {owners:?}");
        });
    }
}

#[test]
fn a_node_that_polls_gets_a_hot_key() {
    for round_trip in [2, TRIP, 100] {
        run(pipelined(round_trip), async |site| {
            let busy = [node(site).await];
            let polling = Setup { wakes: Wakes::Polling, ..serial(round_trip) };
            let lock = site.add_node_with(polling).1.build().unwrap().keyed_lock("user", "hot").unwrap();

            let polls = async {
                for _ in 0..10 {
                    sleep(ms(10 * round_trip + 1)).await;
                    drop(lock.acquire().await.unwrap());
                }
            };
            tokio::select! {
                biased;
                () = polls => {}
                _ = take_turns(site, &busy, 1_000) => panic!("it starves over {round_trip} ms"),
            }
        });
    }
}

#[test]
fn five_free_keys_take_one_call() {
    for setup in [pipelined(TRIP), serial(TRIP)] {
        run(setup, async |site| {
            let all = node(site).await.keyed_lock_all("user", KEYS).unwrap();

            assert_eq!(timed(site, all.acquire()).await.1, TRIP);
            assert_eq!(count(site, "acquire"), 1);
        });
    }
}

/// The other task takes its keys one by one.
#[test]
fn a_task_that_waits_for_a_key_holds_only_those_before_it() {
    for (busy, is_same_node) in (0..4).flat_map(|busy| [(busy, false), (busy, true)]) {
        run(pipelined(TRIP), async |site| {
            let simba = node(site).await;
            let other = if is_same_node { simba.clone() } else { node(site).await };
            let first = other.keyed_lock("user", KEYS[busy]).unwrap().acquire().await.unwrap();

            let all = tokio::spawn(simba.keyed_lock_all("user", KEYS).unwrap().acquire().into_future());
            sleep(ms(10 * TRIP)).await;
            assert_eq!(held_keys(&simba).await, KEYS[..=busy].concat());

            let second = other.keyed_lock("user", "e").unwrap().acquire().await.unwrap();
            drop((first, second));

            // The handover, and one call for all later keys.
            let (_held, took) = timed(site, async { all.await.unwrap() }).await;
            assert_eq!(took, if is_same_node { 2 * TRIP } else { 3 * TRIP });
        });
    }
}

#[test]
fn a_task_queues_for_a_later_key_that_is_reserved() {
    run(pipelined(2), async |site| {
        let [owner, dead, simba] = [node(site).await, node(site).await, node(site).await];
        let held = owner.keyed_lock("user", "b").unwrap().acquire().await.unwrap();
        tokio::spawn(dead.keyed_lock("user", "b").unwrap().acquire().into_future());
        sleep(ms(100)).await;
        site.state().nodes[1].is_dead = true;
        held.release().await.unwrap();

        // A single attempt would ask again after 150 ms.
        let (_held, took) = timed(site, simba.keyed_lock_all("user", ["a", "b"]).unwrap().acquire()).await;
        assert!((100..150).contains(&took), "{took} ms");
    });
}

#[test]
fn overlapping_sets_of_keys_never_deadlock() {
    let mut unordered = Setup { delay: (1, TRIP), is_ordered: false, ..pipelined(TRIP) };
    unordered.profile.max_batch = Some(2);

    for setup in [pipelined(TRIP), serial(TRIP), unordered] {
        run(setup, async |site| {
            let nodes = [node(site).await, node(site).await, node(site).await];
            let mut tasks = JoinSet::new();
            for (seed, simba) in (0..9).zip(nodes.iter().cycle().cloned()) {
                let mut rng = Rng::new(seed);
                tasks.spawn(async move {
                    for _ in 0..20 {
                        let keys = KEYS.into_iter().filter(|_| rng.chance(500));
                        let _held = simba.keyed_lock_all("user", keys).unwrap().acquire().await.unwrap();
                        sleep(ms(rng.below(TRIP))).await;
                    }
                });
            }
            tasks.join_all().await;
        });
    }
}

/// A node that knows the count of the semaphore.
async fn pool(site: &SimulatedSite, slots: u32) -> simba::Semaphore {
    let pool = node(site).await.semaphore("pool", slots).unwrap();
    pool.acquire().await.unwrap().release().await.unwrap();
    pool
}

/// The sorted waits of so many tasks, each of which holds a permit for a millisecond.
async fn permit_waits(
    site: &SimulatedSite,
    pool: &simba::Semaphore,
    tasks: u32,
    interval: Duration,
) -> Vec<u64> {
    let mut waits = JoinSet::new();
    for number in 0..tasks {
        let acquire = pool.acquire();
        let site = site.clone();

        waits.spawn(async move {
            sleep(interval * number).await;
            let (_permit, took) = timed(&site, acquire).await;
            sleep(ms(1)).await;
            took
        });
    }

    let mut waits = waits.join_all().await;
    waits.sort_unstable();
    waits
}

#[test]
fn a_permit_takes_one_round_trip_if_the_store_reads_the_count_behind_it() {
    let without_read = Setup { reads_behind: 0, ..pipelined(TRIP) };
    for (setup, round_trips) in [(pipelined(TRIP), 1), (serial(TRIP), 1), (without_read, 2)] {
        run(setup, async |site| {
            let pool = pool(site, 3).await;

            let (_first, took) = timed(site, pool.acquire()).await;
            assert_eq!(took, round_trips * TRIP);
            assert_eq!(timed(site, pool.try_acquire()).await.1, round_trips * TRIP);
        });
    }
}

#[test]
fn tasks_that_draw_the_same_slot_lose_no_round_trip() {
    run(pipelined(TRIP), async |site| {
        assert_eq!(permit_waits(site, &pool(site, 16).await, 16, Duration::ZERO).await, [TRIP; 16]);
    });
}

#[test]
fn a_slot_of_another_node_costs_one_round_trip() {
    run(pipelined(TRIP), async |site| {
        let _other = pool(site, 2).await.acquire().await.unwrap();

        let mut waits = permit_waits(site, &pool(site, 2).await, 20, ms(10 * TRIP)).await;
        waits.dedup();
        assert_eq!(waits, [TRIP, 2 * TRIP]);
    });
}

#[test]
fn the_count_behind_an_acquire_shows_a_resize() {
    run(pipelined(TRIP), async |site| {
        let pool = pool(site, 3).await;
        node(site).await.semaphore("pool", 2).unwrap().resize().await.unwrap();

        let refused = pool.acquire().await;
        std::assert_matches!(refused, Err(LockError::Simba(Error::SlotsDiffer { recorded: 2, .. })));
    });
}

/// The load of the benchmark.
#[test]
fn two_hundred_permits_a_second_fit_through_one_serial_connection() {
    run(serial(100), async |site| {
        let waits = permit_waits(site, &pool(site, 100).await, 600, ms(5)).await;

        assert_eq!(waits[300], 195, "the median");
    });
}

/// Each slot serves a task every four calls, unless reads of the count take the connection's time.
#[test]
fn a_semaphore_that_is_full_keeps_its_rate() {
    run(serial(100), async |site| {
        let pool = pool(site, 20).await;
        let reads = count(site, "last claim");

        let waits = permit_waits(site, &pool, 300, ms(15)).await;
        assert_eq!(count(site, "last claim"), reads);
        assert!(waits[299] <= 2_000, "{waits:?}");
    });
}
