//! The simulator on itself, small: some worlds, the corpus, and the same world twice. `cargo xtask sim` runs
//! thousands, and optimised.

use std::path::Path;

use simba_sim::{DIRECTORY, Kind, Level, Options, Plan, Seeds, load, run, simulate};

const HOUR: u128 = 3_600_000_000_000;

fn nothing_breaks(store: Option<Kind>, hours: u128) {
    let total = run(Seeds::Until(1, hours * HOUR), store, Level::Full, 1, 1);
    assert!(total.failures.is_empty(), "{:?}", total.failures);
}

#[test]
fn worlds_of_the_first_seeds_break_nothing() {
    nothing_breaks(None, 8);
}

/// `ZooKeeper` and etcd, whose servers are cut off, die and lead.
#[test]
fn worlds_of_several_servers_break_nothing() {
    for kind in [Kind::ZooKeeper, Kind::Etcd] {
        nothing_breaks(Some(kind), 2);
    }
}

/// Leaders with a progress timeout, whose work hangs on one node or on all, and wakes up.
#[test]
fn worlds_with_hung_work_break_nothing() {
    let watched = (1..).map(Options::draw).filter(|options| options.progress_ms > 0);
    let mut stalls = 0;
    for options in watched.take(6) {
        // Without commands of the application, only a stall makes a leader of a sound world step down.
        let options = Options { horizon_s: options.lease_ms / 25, command_ms: 0, refused: 0, ..options };
        let outcome = simulate(&Plan { trace: true, ..Plan::of(options.clone()) });
        assert_eq!(outcome.violation, None, "{}", options.to_line());
        let is_stall = |line: &&String| line.contains("Ended {") && line.contains("SteppedDown");
        stalls += outcome.transcript.iter().filter(is_stall).count();
    }
    assert!(stalls >= 5, "{stalls} stalls");
}

/// A seed and a program decide everything.
#[test]
fn the_same_seed_gives_the_same_transcript() {
    for seed in [4, 17, 43] {
        let plan = Plan { trace: true, ..Plan::seed(seed) };
        let one = simulate(&plan);
        let other = simulate(&plan);
        assert!(one.transcript.len() > 100);
        assert!(one.transcript == other.transcript, "seed {seed}");
        // Watching changes nothing.
        let unwatched = simulate(&Plan { trace: false, ..plan });
        assert_eq!((one.events, one.simulated), (unwatched.events, unwatched.simulated));
    }
}

#[test]
fn worlds_that_found_a_fault_break_nothing_any_more() {
    let entries = load(Path::new(DIRECTORY)).expect("the corpus is readable");
    assert!(!entries.is_empty());
    for entry in &entries {
        assert_eq!(entry.check(), Ok(()), "{}", entry.file);
    }
}
