//! A job's record under `step`, without a client: scripted examples, and worlds of nodes, operators and alert
//! senders around one compare-and-set record. The checker sees every write, so it needs no exceptions.
//!
//! `docs/contributing/simulator.md` is the manual.

mod checker;
mod examples;
#[path = "../../src/rng.rs"]
#[expect(dead_code, reason = "the other simulations use the rest")]
mod rng;
mod world;

use std::{
    collections::BTreeMap,
    hash::{BuildHasher, RandomState},
    ops::Range,
    panic::catch_unwind,
    time::Duration,
};

use simba_backend::PlannedInstant as Time;
use simba_core::job;
use simba_parse::When;

type Job = job::Job<When>;
type Event = job::Event<When>;
type Reply = job::Reply<When>;
type Run = job::Run<When>;
type Term = job::Term<When>;
type Plan = job::Plan<When>;

const EPOCH: Time = Time::from_millis(0).unwrap();
const MINUTE: Duration = Duration::from_mins(1);
const HOUR: Duration = Duration::from_hours(1);

fn later(time: Time, by: Duration) -> Time {
    Time::from_millis(time.as_millis() + u64::try_from(by.as_millis()).unwrap()).unwrap_or(Time::MAX)
}

fn earlier(time: Time, by: Duration) -> Time {
    Time::from_millis(time.as_millis().saturating_sub(by.as_millis().try_into().unwrap())).unwrap()
}

/// The worlds of CI must reach each of these events.
const EVENTS: &str = "conflict, unanswered write, late write, rollback, Scheduled, Trigger, Repair, Backfill, retry, \
    restart, unstarted attempt, Failing, Overdue, Hung, Recovered, Missed, Blocked, Displaced, Paused, Failed, \
    TimedOut, Interrupted, Abandoned, Cancelled, cleared, uncertain, moot attempt, mark ahead, moved time, rewind, \
    retirement, evicted request, stalled sender, daylight saving time";

/// Fails with the seeds that break a rule. `SIMBA_SEEDS` selects a range such as `0..1000`, or one seed,
/// whose trace is printed.
fn sweep(usual_seeds: Range<u64>) -> BTreeMap<String, u64> {
    let seeds = std::env::var("SIMBA_SEEDS").map_or(usual_seeds, |text| {
        let number = |text: &str| text.parse::<u64>().expect("a seed, or a range such as 0..1000");
        text.split_once("..").map_or_else(|| number(&text)..number(&text) + 1, |(a, b)| number(a)..number(b))
    });
    let is_traced = seeds.end - seeds.start == 1;

    let mut counts = BTreeMap::new();
    let mut red = Vec::new();
    for seed in seeds.clone() {
        match catch_unwind(|| world::simulate(seed, is_traced)) {
            Ok(more) => more.into_iter().for_each(|(event, n)| *counts.entry(event).or_default() += n),
            Err(_) => red.push(seed),
        }

        // One violation catches a mutant.
        if !red.is_empty() && std::env::var_os("MUTANT").is_some() {
            break;
        }
    }

    eprintln!("seeds {seeds:?}: {counts:?}");
    assert!(red.is_empty(), "replay one of {red:?} with: cargo xtask sim record SEED");
    counts
}

#[test]
fn a_sample_of_worlds_breaks_no_rule() {
    sweep(0..32);
}

#[test]
fn more_worlds_reach_every_event_and_break_no_rule() {
    let counts = sweep(32..600);

    let unreached: Vec<_> = EVENTS.split(", ").filter(|event| !counts.contains_key(*event)).collect();
    assert!(
        std::env::var_os("SIMBA_SEEDS").is_some() || unreached.is_empty(),
        "no seed reaches {unreached:?}"
    );
}

#[test]
#[ignore = "the sweep of a release, which needs an optimized build; `cargo xtask all` runs it"]
fn thorough_fresh_worlds_break_no_rule() {
    let first = std::env::var("SIMBA_FIRST_SEED").map_or_else(
        |_| RandomState::new().hash_one(()) >> 24,
        |text| text.parse().expect("SIMBA_FIRST_SEED is the number that a sweep has printed"),
    );

    eprintln!("fresh worlds; repeat them with SIMBA_FIRST_SEED={first}");
    sweep(first..first + 30_000);
}

#[test]
fn a_world_replays_exactly() {
    assert_eq!(world::simulate(3, false), world::simulate(3, false));
}
