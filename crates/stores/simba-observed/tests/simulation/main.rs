//! The protocol under real engines in virtual time, with faults from a seed. `SIMBA_SEEDS=1000` runs more
//! seeds, and `SIMBA_SEED=7` one.

mod network;
mod node;
mod scenarios;
#[path = "../support/mod.rs"]
mod support;

use std::{
    collections::BTreeSet,
    ops::Range,
    sync::{Arc, Mutex, atomic::Ordering},
    time::Duration,
};

use simba_backend::LeaseName;
use tokio::time::sleep;

use network::{Conditions, Faults, World};
use node::{Node, Order, Witness};

const YEAR: i64 = 365 * 24 * 3_600_000;
/// The default drift of one percent, in parts per million.
const DRIFT: u32 = 10_000;

fn seeds(usual: u64) -> Range<u64> {
    let number = |name| std::env::var(name).ok().map(|text| text.parse::<u64>().expect("a number"));
    number("SIMBA_SEED").map_or_else(|| 0..number("SIMBA_SEEDS").unwrap_or(usual), |seed| seed..seed + 1)
}

/// Runs one seed. The fastest clock gains `gain` parts per million on the slowest.
fn simulate(seed: u64, gain: u32) -> Witness {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_time().start_paused(true).build();
    runtime.unwrap().block_on(run(seed, gain))
}

async fn run(seed: u64, gain: u32) -> Witness {
    let conditions = if seed % 4 == 3 { Conditions::Lax } else { Conditions::Obeyed };
    let world = World::new(seed, conditions);
    let witness = Arc::<Mutex<Witness>>::default();
    let mut names: Vec<LeaseName> = vec!["a".parse().unwrap(), "b".parse().unwrap()];

    let rate = || [0, 3, 15][usize::try_from(world.below(3)).unwrap()];
    let mut faults = Faults {
        lost: rate(),
        delayed: rate(),
        repeated: rate(),
        stale: 0,
        throttled: rate(),
        retry_at: None,
        throttles_lists: false,
    };
    match seed % 4 {
        0 | 1 => faults.stale = 5 + 2 * rate(),
        2 => names.push(LeaseName::stored("~family=key").unwrap()),
        _ => {}
    }
    *world.faults.lock().unwrap() = faults;

    let start = || {
        let skew: i64 = [0, 0, 8_000, -8_000, YEAR, -YEAR][usize::try_from(world.below(6)).unwrap()];
        Node::start(world.host(if world.chance(50) { gain } else { 0 }, skew), &names, &witness)
    };
    let mut nodes: Vec<Node> = (0..3).map(|_| start()).collect();

    let mut deleted = BTreeSet::new();
    for _ in 0..40 {
        sleep(world.millis_below(10_000)).await;
        let pick = |count: usize| usize::try_from(world.below(count as u64)).unwrap();
        let node: &mut Node = &mut nodes[pick(3)];
        match world.below(12) {
            0..=4 => node.order(Order::StepDown(names[pick(names.len())].clone(), world.millis_below(3_000))),
            5 => node.order(Order::Pause(world.millis_below(25_000))),
            6..=8 => drop(node.link.is_cut_off.fetch_not(Ordering::Relaxed)),
            9 => *node = start(),
            10 => {
                node.order(Order::Close);
                sleep(world.millis_below(100)).await;
                *node = start();
            }
            _ => {
                let sessions = world.objects.list("session");
                if let Some(session) = sessions
                    .get(pick(sessions.len().max(1)))
                    .filter(|found| deleted.insert(found.key.clone()))
                {
                    world.objects.write(&session.key, None, |_| true);
                }
            }
        }
    }

    *world.faults.lock().unwrap() = Faults::default();
    nodes.iter().for_each(|node| node.link.is_cut_off.store(false, Ordering::Relaxed));
    // The last delayed request arrives, and a candidate observes what it has left.
    sleep(Duration::from_secs(150)).await;

    let mut witness: Witness = std::mem::take(&mut witness.lock().unwrap());
    for name in &names {
        if witness.leader(name).is_none() {
            witness.violations.push(format!("{name} has no owner long after the last fault"));
        }
    }
    witness
}

fn explore(seeds: Range<u64>) {
    let mut terms: usize = 0;
    for seed in seeds.clone() {
        let witness: Witness = simulate(seed, DRIFT);
        assert!(witness.violations.is_empty(), "SIMBA_SEED={seed}: {:?}", witness.violations);
        terms += witness.terms.values().sum::<u32>() as usize;
    }
    assert!(terms >= 3 * seeds.count(), "only {terms} terms began");
}

// Guarantee: Without a clock on the store, a lease has one owner under lost, delayed and repeated requests
// and stale reads.
#[test]
fn no_fault_gives_a_lease_two_owners_or_leaves_it_without_one() {
    explore(seeds(12));
}

#[test]
fn thorough_exploration() {
    explore(12..200);
}

#[test]
fn thorough_a_clock_outside_the_drift_gives_a_lease_two_owners() {
    let overlaps =
        |seed| simulate(seed, 50 * DRIFT).violations.iter().any(|text| text.starts_with("two owners"));
    assert!((0..200).any(overlaps));
}

#[test]
fn thorough_a_seed_repeats() {
    assert_eq!(simulate(1, DRIFT).terms, simulate(1, DRIFT).terms);
}
