//! Scheduled jobs with all their options, under operators' commands and faults.

mod advice;
mod catch_up;
mod checker;
mod definition;
mod evidence;
mod examples;
mod pages;
mod process;
mod races;
mod scene;
mod scripts;
mod world;

use std::ops::Range;

use simba::schedule::ScheduleOptions;

use crate::{Sweep, chosen_seeds, fresh_seeds, rng::Rng};

/// The worlds that CI runs must reach each of these events.
const EVENTS: &str = "trigger, backfill, lost run, mark-done, refused mark, plan, \
    edit after a repair, cancelled run, paused, resume, drain, end of a drain, step-down, stop, \
    hard stop, reload, new options, new expression, forgotten host, disable, pin, retirement, held lock, max_running, crash, \
    loss of the only host, power cut, outage, partition, failing call, lossy network, missing program, freeze, slow reads, clock step, lost write, \
    eviction, forced release, retry, retry in a catch-up, subtask, refused subtask, refused check, early return, \
    handed-over retry, \
    failed mail, alert about a disabled job, failing, overdue, hung, recovered, unreachable, unreadable, store_up, \
    brief outage";

/// `SIMBA_SEEDS` takes the place of these seeds. A single violation fails the sweep.
fn judge_worlds(seeds: Range<u64>) -> Sweep {
    let sweep = Sweep::run(chosen_seeds().unwrap_or(seeds), world::simulate);
    for (name, count) in
        sweep.counts.iter().filter(|(name, _)| name.starts_with("exception") || name.starts_with("judged"))
    {
        eprintln!("{count:>8}  {name}");
    }

    sweep.assert_no_violation("jobs");
    sweep
}

#[test]
fn a_sample_of_worlds_loses_no_run() {
    judge_worlds(150..155);
}

#[test]
fn more_worlds_let_no_run_vanish_in_silence() {
    judge_worlds(0..25);
}

#[test]
fn more_worlds_reach_every_event_and_lose_no_run() {
    judge_worlds(25..150).assert_reached(EVENTS);
}

#[test]
fn more_worlds_with_scripts_break_no_rule() {
    judge_worlds(scripts::SCRIPTED_SEEDS);
}

#[test]
#[ignore = "the sweep of a release, which needs an optimized build; `cargo xtask all` runs it"]
fn thorough_fresh_worlds_lose_no_run() {
    judge_worlds(fresh_seeds(30_000)).assert_reached(EVENTS);
}

/// A comment above a mutant names the rule that catches it.
#[test]
fn every_rule_has_a_mutant() {
    let lists = [
        include_str!("../../../../../crates/simba/tests/mutants.toml"),
        include_str!("../../../../../crates/simba-core/tests/mutants.toml"),
    ];
    let mutants = lists.iter().flat_map(|list| list.split("\n\n"));
    let in_worlds = mutants.filter(|mutant| mutant.contains("\"jobs::") && mutant.contains("::more_worlds"));
    let named: Vec<_> = in_worlds.flat_map(str::lines).filter_map(|line| line.strip_prefix("# ")).collect();

    let lacking: Vec<_> = checker::rule_names().filter(|rule| !named.contains(rule)).collect();
    assert!(lacking.is_empty(), "the worlds catch no mutant by {lacking:?}");
}

#[test]
fn every_option_of_a_schedule_is_drawn() {
    let mut rng = Rng::new(1);
    let drawn: Vec<_> = (0..100)
        .map(|_| format!("{:#?}", definition::Definition::draw(&mut rng, 0, [Some(2); 2]).settings.options))
        .collect();

    for default in format!("{:#?}", ScheduleOptions::default()).lines().filter(|line| line.contains(':')) {
        assert!(drawn.iter().any(|options| !options.contains(default)), "every world has {default}");
    }
}

#[test]
fn a_world_of_jobs_replays_exactly() {
    replay(0..1);
}

#[test]
fn more_worlds_of_jobs_replay_exactly() {
    replay(1..4);
}

fn replay(seeds: Range<u64>) {
    for seed in seeds {
        assert_eq!(world::simulate(seed, true).counts, world::simulate(seed, false).counts, "seed {seed}");
    }
}
