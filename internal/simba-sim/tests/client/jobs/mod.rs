//! Scheduled jobs with all their options, under operators' commands and faults.

mod checker;
mod definition;
mod evidence;
mod examples;
mod process;
mod world;

use simba::schedule::ScheduleOptions;

use crate::{rng::Rng, run_worlds};

/// The usual seeds must reach each of these events.
const EVENTS: &str = "trigger, backfill, cancelled run, pause, drain, end of a drain, step-down, stop, hard stop, reload, \
    new expression, disable, retirement, held lock, max_running, crash, power cut, outage, partition, failing call, \
    lossy network, missing program, eviction, forced release, retry, failed mail, failing, overdue, hung, recovered, \
    unreachable, unreadable, store_up, brief outage";

#[test]
fn no_run_vanishes_in_silence() {
    run_worlds("jobs", 0..100, EVENTS, world::simulate);
}

#[test]
fn a_record_that_is_written_late_hides_no_recovery() {
    for seed in [2522, 3239, 3898, 7358, 8667] {
        assert_eq!(world::simulate(seed, false).violation, None, "seed {seed}");
    }
}

#[test]
fn thorough_more_worlds_lose_no_run() {
    run_worlds("jobs", 100..10_000, EVENTS, world::simulate);
}

#[test]
fn every_option_of_a_schedule_is_drawn() {
    let mut rng = Rng::new(1);
    let drawn: Vec<_> =
        (0..100).map(|_| format!("{:#?}", definition::draw_options(&mut rng, Some(2)))).collect();

    for default in format!("{:#?}", ScheduleOptions::default()).lines().filter(|line| line.contains(':')) {
        assert!(drawn.iter().any(|options| !options.contains(default)), "every world has {default}");
    }
}

#[test]
fn a_world_of_jobs_replays_exactly() {
    for seed in 0..4 {
        assert_eq!(world::simulate(seed, true).counts, world::simulate(seed, false).counts, "seed {seed}");
    }
}
