//! Scheduled jobs with all their options, under operators' commands and faults.

mod advice;
mod catch_up;
mod checker;
mod conversion;
mod definition;
mod evidence;
mod examples;
mod pages;
mod process;
mod races;
mod red_worlds;
mod scene;
mod seeds;
mod world;

use std::ops::Range;

use simba::schedule::ScheduleOptions;

use self::{
    red_worlds::RedWorlds,
    seeds::{EXCUSED, Excused, KNOWN_RED},
};
use crate::{Sweep, announce, chosen_seeds, fresh_seeds, rng::Rng};

/// The worlds that CI runs must reach each of these events.
const EVENTS: &str = "trigger, backfill, lost run, mark-done, refused mark, plan, \
    edit after a repair, cancelled run, paused, resume, drain, end of a drain, step-down, stop, \
    hard stop, reload, new options, new expression, forgotten host, disable, pin, retirement, held lock, max_running, crash, \
    loss of the only host, power cut, outage, partition, failing call, lossy network, missing program, freeze, slow reads, clock step, lost write, \
    eviction, forced release, retry, retry in a catch-up, subtask, refused subtask, refused check, early return, \
    handed-over retry, \
    failed mail, alert about a disabled job, failing, overdue, hung, recovered, unreachable, unreadable, store_up, \
    brief outage";

/// A sweep may excuse one stuck repair for so many worlds.
const WORLDS_PER_STUCK_REPAIR: u64 = 200;

/// No fixed seed may be red. Those of `SIMBA_SEEDS` count as fresh.
fn judge_worlds(fixed_seeds: Range<u64>) -> Sweep {
    match chosen_seeds() {
        Some(seeds) => judge_fresh_worlds(seeds),
        None => judge_sweep(fixed_seeds, RedWorlds::strict()),
    }
}

fn judge_fresh_worlds(seeds: Range<u64>) -> Sweep {
    let red = RedWorlds::among_fresh(seeds.end - seeds.start, KNOWN_RED);
    judge_sweep(seeds, red)
}

/// Also fails if the checker has exempted too many scheduled times, alerts or stuck repairs, or has
/// skipped too many cases.
fn judge_sweep(seeds: Range<u64>, mut red: RedWorlds) -> Sweep {
    let worlds = seeds.end - seeds.start;
    let is_sample = worlds >= 25;
    let sweep = Sweep::run_with(seeds, world::simulate, |seed, report| {
        announce(&red.add(seed, &report.broken_rules));
    });

    let (table, has_judged_enough) = checker::summarize(&sweep.counts);
    let events = EVENTS.split(", ").map(|event| (event, sweep.counts.get(event).unwrap_or(&0)));
    eprintln!("{table}\nevents: {:?}", events.collect::<Vec<_>>());

    if sweep.failed > 0 {
        announce(&red.summary());
    }
    assert!(red.are_tolerable(), "replay a seed with: cargo xtask sim jobs SEED");
    assert!(has_judged_enough || !is_sample, "the checker exempts too many scheduled times or alerts");
    sweep.assert_few_skips(checker::skip_ceilings());

    let stuck = *sweep.counts.get(world::STUCK_REPAIR).unwrap_or(&0);
    let max_stuck = worlds.div_ceil(WORLDS_PER_STUCK_REPAIR);
    assert!(stuck <= max_stuck, "{stuck} repairs were stuck in {worlds} worlds, which may have {max_stuck}");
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

/// Few worlds reach these races. Mutants prove that the seeds still do after a change of the generator.
#[test]
fn more_worlds_with_rare_races_lose_no_run() {
    for (seed, race) in [
        (162, "a job is enabled on another host while its run waits"),
        (168, "a run waits for a lock that another job keeps for its retry"),
        (313, "only hosts that have a job disabled can report it"),
        (408, "a run needs a slot while another job waits for its retry"),
        (1016, "a time is given up before its random delay is over"),
        (2052, "a failure follows a repair that no node has noticed"),
        (5_002_125, "a backfill succeeds while a retry is handed over, and an edit discards that retry"),
        (5_003_095, "a retry stays pending through a whole term, and a leader with new options restarts it"),
        (5_003_444, "a success between two failures reaches the history only after both"),
        (5_005_861, "two nodes give a run up in an outage, and the first one waits for a renewal again"),
        (6_000_552, "a node that was cut off records a run after the retirement of its job"),
        (7_002_400, "a fast clock's run is interrupted, and a fixed delay succeeds with an earlier time"),
        (7_005_224, "an inherited retry is given up after the alert about a manual run"),
        (7_008_058, "a time passes during a frozen run that is cancelled, and is late only from its end"),
        (7_008_500, "a job with a fixed delay returns after its retirement"),
        (7_010_208, "a run with a fixed delay waits for its retry while the history cannot be written"),
        (7_011_017, "a manual run alerts, and a later leader gives up the retry of the run before it"),
        (7_012_911, "by a new leader's slow clock, a time comes only during its first run"),
        (9_300_171, "a step-down waits for the subtask of a graceful attempt that has timed out"),
        (508_340_911, "a leader whose clock is ahead alerts about a run that the history lacks"),
        (508_342_786, "a forgotten host catches up a time that passed under a fixed delay"),
        (508_350_343, "a handover waits until the end of a manual run is recorded"),
        (508_351_818, "a stalled run is reported only after the cooldown of the only node"),
        (508_352_700, "a new expression catches up a time from before the edit"),
        (810_252, "a run outlasts a reload, and a time from before it becomes too old"),
        (811_796, "a run outlasts a reload, and the job is switched off meanwhile"),
        (820_334, "a time passes during a retry that was handed over, and its leader steps down"),
        (831_942, "a summary takes the place of a failure that has reached nobody"),
        (902_030, "a pause is over before a retry is handed over"),
        (1_050_336_767, "a clock is set back into the times that were missed"),
        (1_050_336_895, "the history lacks the end of a run, and the ledger has a later one"),
        (1_050_336_924, "a time is given up between two manual runs that fail"),
        (1_050_338_775, "another job waits while the success of a repair cannot be written"),
        (10_095_845_039, "a time limit passes during a freeze, which the lease outlasts"),
        (10_095_845_977, "the store loses the plan of a term that ends just before a time"),
        (35_514_859_179, "reads fail after writes, so an edit is not yet recorded when the next is planned"),
        (91_461_024_704, "a leader is cut off before the retry that it has inherited expires"),
        (91_461_024_782, "a pause ends during an outage, and a time is missed before the leader learns that"),
        (92_601_173_311, "after an edit, a mark is refused for a run of the former expression"),
        (92_601_173_624, "the only host is lost with a retry that was handed over after an edit"),
        (92_601_174_004, "a node wakes up without a session, and delivers a recovery after a new failure"),
        (114_522_428_176, "a leader that inherits the retry of a fixed delay cannot write the history"),
        (133_373_354_539, "a time has not come by its leader's clock, while another job waits for its retry"),
        (243_276_861_982, "a pause ends while its read fails, and a time comes just after the fault"),
        (258_413_917_004, "a mark for the new time of a job makes a restart needless"),
        (346_140_254_119, "the store loses the end of an attempt whose retry succeeds"),
        (346_140_254_160, "several times pass in a move, after a term that could not record its plan"),
        (753_694_305_412, "a job with another route is enabled during an outage"),
        (753_694_306_061, "a slower clock follows a leader that could not start its run"),
        (753_694_306_524, "the store loses the claim of a run, and records its retry"),
        (778_848_363_198, "the store loses the end of a failed delivery, and its sender crashes"),
        (813_433_019_914, "a power cut hides the success of a restart"),
        (846_393_799_007, "a run waits behind a retry that a slow clock gives up late"),
        (882_534_724_554, "a success has no result in the history until the next run has failed"),
        (882_534_726_210, "a manual run serves a missed time, and a slow clock has not reached the next"),
        (882_534_726_229, "a missed time waits behind a later one, and new options catch up on both"),
        (912_000_000_101, "a node wins the lease back after its move, and fails before it records its plan"),
        (1_013_552_252_406, "a run restarts after another expression has given up a later time"),
        (1_037_084_136_678, "the store loses the record that a job was enabled again"),
        (1_041_096_082_249, "the store loses the claim of an inherited retry, and its leader crashes"),
        (1_100_000_000_002, "a restart cannot record its success"),
        (1_100_000_000_005, "a success reaches the store after a later run has become overdue"),
        (
            1_100_000_000_007,
            "a backlog waits behind a slow restart, after a handover that has delayed no time",
        ),
        (1_100_000_000_008, "a missed time waits for its lock, after a handover that has delayed no time"),
        (1_100_000_000_011, "a slow clock keeps a retry pending, and its leader crashes"),
        (1_100_000_000_012, "a job is retired after a hung run"),
        (1_100_000_000_030, "a clock is set back during a spread, so a run succeeds before its time"),
        (2_000_005_000_671, "a route is down from a failure until after its repair, and a run is missed"),
        (2_000_006_000_330, "a manual run starts in the very millisecond of a scheduled time"),
        (2_000_006_000_544, "a repair succeeds too long after its term, and the next run fails"),
        (2_000_006_001_020, "a success reaches the store during its restart, whose failure needs no retry"),
        (2_000_007_002_114, "the retry of a manual run clears a time from after its first attempt"),
        (2_000_007_002_971, "the last time before an edit stands for one that waits behind a restart"),
        (2_000_007_004_249, "a job that has only a mark becomes less frequent while its leader is dead"),
        (2_010_095_844_297, "a job is edited after a manual run has blocked one time, and before it hangs"),
        (2_010_095_844_417, "the store loses a recovery, and later times are missed"),
        (2_035_514_858_546, "a run fails after a brief outage, and restarts when its retry has expired"),
        (2_035_514_858_576, "a slower clock inherits a time of another expression, whose run is interrupted"),
        (2_092_601_173_290, "a past time of a new expression is handed over, and the next one stands for it"),
        (2_133_373_355_049, "a second edit has a time that passes before a leader records it"),
        (2_133_373_355_063, "a reload cancels a restart, and finds a missed time too old"),
        (2_152_532_716_246, "a restart waits for another job's time, which a slow clock has not reached"),
        (2_232_021_727_264, "a waiting time goes to a slower clock with another expression, and back"),
        (2_232_021_727_714, "a cancel loses its reply, and the leader cannot record it"),
        (2_235_425_364_446, "a run is marked as done as it starts, and is interrupted"),
        (2_243_276_860_009, "a time is marked before it is listed, and a later one is recorded first"),
        (2_258_413_916_367, "a pause discards a run that was handed over, and the latest time is marked"),
        (2_346_140_253_311, "a term ends in a freeze, and passes on a time that has come since"),
        (2_669_955_939_710, "a manual run has the second of a scheduled time, which is then repaired"),
        (2_778_848_361_345, "a clock is set back between a cancel and the repair of that run"),
        (
            2_941_760_994_200,
            "a run waits for a manual one, is interrupted, and has no leader for its restart",
        ),
        (3_013_552_250_776, "a clock is set back between two manual runs, and a repair follows"),
        (3_013_552_250_940, "the store loses a plan, and the host of the leader before disables the job"),
        (3_037_084_136_173, "a time limit and a term end together, and the retry is handed over"),
    ] {
        assert_eq!(world::simulate(seed, false).violation, None, "seed {seed}: {race}");
    }
}

#[test]
fn more_worlds_with_scripts_break_no_rule() {
    judge_worlds(seeds::SITUATION_SEEDS);
}

#[test]
fn more_worlds_at_documented_limits_count_their_causes() {
    let mut unreached = Vec::new();
    for Excused { seed, cause, .. } in EXCUSED {
        let report = world::simulate(*seed, false);
        assert_eq!(report.violation, None, "seed {seed}");
        unreached.extend((!report.counts.contains_key(cause)).then_some((seed, cause)));
    }
    assert!(unreached.is_empty(), "these seeds no longer reach their causes: {unreached:?}");
}

#[test]
fn more_worlds_with_known_faults_stay_red() {
    for known in KNOWN_RED {
        let broken = world::simulate(known.seed, false).broken_rules;
        let listed = KNOWN_RED.iter().filter(|other| other.seed == known.seed).map(|other| other.rule);
        assert_eq!(broken, listed.collect(), "remove it if its fault is fixed, or replace it: {known:?}");
    }
}

#[test]
#[ignore = "the sweep of a release, which needs an optimized build; `cargo xtask all` runs it"]
fn thorough_fresh_worlds_lose_no_run() {
    judge_fresh_worlds(chosen_seeds().unwrap_or_else(|| fresh_seeds(2_000))).assert_reached(EVENTS);
}

/// A comment above a mutant names the rule that catches it.
#[test]
fn every_fatal_rule_has_a_mutant() {
    let lists = [
        include_str!("../../../../../crates/simba/tests/mutants.toml"),
        include_str!("../../../../../crates/simba-core/tests/mutants.toml"),
    ];
    let mutants = lists.iter().flat_map(|list| list.split("\n\n"));
    let in_worlds = mutants.filter(|mutant| mutant.contains("\"jobs::") && mutant.contains("::more_worlds"));
    let named: Vec<_> = in_worlds.flat_map(str::lines).filter_map(|line| line.strip_prefix("# ")).collect();

    let lacking: Vec<_> =
        checker::rule_names().filter(|rule| checker::is_fatal(rule) && !named.contains(rule)).collect();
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
