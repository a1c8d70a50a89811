//! Real clients in virtual time: handles, driver and engine, on the memory store behind a faulty network.
//!
//! `docs/contributing/simulator.md` is the manual.

mod account;
mod deploys;
mod groups;
#[cfg(unix)]
mod idle_jobs;
mod jobs;
mod link;
mod load;
mod mixed;
mod months;
mod outcomes;
mod placement;
mod queued_jobs;
#[path = "../../src/rng.rs"]
mod rng;
mod round_trips;
mod sets;
mod site;
mod topologies;
mod world;

use std::{
    collections::BTreeMap,
    hash::{BuildHasher, RandomState},
    io::Write,
    ops::Range,
    panic::catch_unwind,
    sync::LazyLock,
};

use world::simulate;

/// The seeds of CI.
const SEEDS: Range<u64> = 0..300;

/// Those seeds must reach each of these events.
const EVENTS: &str = "watch, broadcast, turn, next turn, leave, visit, admission after a wait, same token twice, wait behind a dead waiter, \
    single attempt behind a dead waiter, cancellation, timeout, error, lost term, crash, shutdown, resize, list, run, repeated run, partition, \
    lost request, refused request, lost reply, broken reply, late call, lost notification, broken watch, failed turnstile";

// Guarantee: A cancelled acquire does not delay the next one, and leaves no place in a queue.
// Guarantee: By default each scheduled time runs at most once among all nodes, through crashes, pauses and
// lost replies. Guarantee: With at-least-once, the next leader repeats an interrupted run before anything
// later.
/// `SIMBA_SEEDS` selects a range such as `0..100000`, or one seed, whose trace is printed.
#[test]
fn more_worlds_of_clients_are_safe_and_prompt() {
    run_worlds("client", SEEDS, EVENTS, simulate);
}

#[test]
fn a_sample_of_clients_is_safe_and_prompt() {
    Sweep::run(300..320, simulate).assert_no_violation("client");
}

/// Fails for each world with a violation, and if the usual seeds do not reach all `events`.
fn run_worlds(
    name: &str,
    usual_seeds: Range<u64>,
    events: &str,
    simulate: fn(u64, bool) -> site::Report,
) -> Sweep {
    let sweep = Sweep::run(chosen_seeds().unwrap_or(usual_seeds), simulate);
    eprintln!("{:?}", sweep.counts);

    sweep.assert_no_violation(name);
    sweep.assert_reached(events);
    sweep
}

/// Prints a line at once. The test's runner cannot hide it, even if the test passes.
fn announce(line: &str) {
    writeln!(std::io::stderr(), "{line}").ok();
}

/// Seeds that nobody has run, unless `SIMBA_FIRST_SEED` repeats a sweep. All sweeps of a process begin with
/// the same one.
fn fresh_seeds(count: u64) -> Range<u64> {
    static FIRST: LazyLock<u64> = LazyLock::new(|| match std::env::var("SIMBA_FIRST_SEED") {
        Ok(text) => text.parse().expect("SIMBA_FIRST_SEED is the number that a sweep has printed"),
        Err(_) => RandomState::new().hash_one(()) >> 24,
    });

    let first = *FIRST;
    announce(&format!("{count} fresh worlds; repeat them with SIMBA_FIRST_SEED={first}"));
    first..first + count
}

/// The seeds that `SIMBA_SEEDS` selects.
fn chosen_seeds() -> Option<Range<u64>> {
    let text = std::env::var("SIMBA_SEEDS").ok()?;
    let number = |text: &str| text.parse::<u64>().expect("SIMBA_SEEDS is a seed, or a range such as 0..1000");

    Some(match text.split_once("..") {
        Some((from, to)) => number(from)..number(to),
        None => number(&text)..number(&text) + 1,
    })
}

/// The result of many worlds.
struct Sweep {
    /// How often each event has happened.
    counts: BTreeMap<&'static str, u64>,
    failed: usize,
    worlds: u64,
}

impl Sweep {
    /// Prints each violation, and the trace of a single seed.
    fn run(seeds: Range<u64>, simulate: fn(u64, bool) -> site::Report) -> Self {
        let mut sweep = Self { counts: BTreeMap::new(), failed: 0, worlds: seeds.end - seeds.start };

        for seed in seeds.clone() {
            // A panic must neither hide its seed, nor end a sweep of an hour.
            let report = catch_unwind(|| simulate(seed, seeds.end - seeds.start == 1)).unwrap_or_else(|_| {
                site::Report { violation: Some("has panicked".into()), ..site::Report::default() }
            });

            report.trace.iter().flatten().for_each(|line| eprintln!("{line}"));
            report.counts.iter().for_each(|(event, count)| *sweep.counts.entry(event).or_default() += count);
            if let Some(violation) = &report.violation {
                eprintln!("seed {seed} {violation}");
                sweep.failed += 1;

                // One violation catches a mutant.
                if std::env::var_os("MUTANT").is_some() {
                    break;
                }
            }
        }

        eprintln!("seeds {seeds:?}: {} with a violation", sweep.failed);
        sweep
    }

    fn assert_no_violation(&self, name: &str) {
        assert_eq!(self.failed, 0, "replay a seed with: cargo xtask sim {name} SEED");
    }

    /// Each ceiling is for 100 worlds. A sweep may have that many more, because a small one varies widely.
    fn assert_few_skips(&self, ceilings: impl IntoIterator<Item = (&'static str, u64)>) {
        for (skip, ceiling) in ceilings {
            let count = *self.counts.get(skip).unwrap_or(&0);
            let max = ceiling * (self.worlds + 100) / 100;
            assert!(count <= max, "{count} times {skip:?}, but {} worlds may have {max}", self.worlds);
        }
    }

    /// Chosen seeds may be too few for that.
    fn assert_reached(&self, events: &str) {
        let unreached: Vec<_> = events.split(", ").filter(|event| !self.counts.contains_key(event)).collect();
        assert!(chosen_seeds().is_some() || unreached.is_empty(), "no seed reaches {unreached:?}");
    }
}

#[test]
fn a_seed_replays_exactly() {
    replay(0..3);
}

#[test]
fn more_worlds_replay_exactly() {
    replay(3..30);
}

fn replay(seeds: Range<u64>) {
    for seed in seeds {
        let one = simulate(seed, true);
        let other = simulate(seed, true);
        let mut lines = one.trace.iter().flatten().zip(other.trace.iter().flatten());
        assert_eq!(lines.find(|(one, other)| one != other), None, "seed {seed}");
        assert_eq!(one.counts, simulate(seed, false).counts, "seed {seed} without its trace");
    }
}
