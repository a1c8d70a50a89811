//! Keyed locks under faults, with and without a store that loses its data.

use std::ops::Range;

use simba_sim::{Keys, keyed_locks};

fn all(seeds: Range<u64>, loses_data: bool) -> Keys {
    let mut sum = Keys::default();
    for seed in seeds {
        let one = keyed_locks(seed, loses_data).unwrap_or_else(|broken| panic!("seed {seed}: {broken:?}"));
        sum.terms += one.terms;
        sum.crashes += one.crashes;
        sum.raises += one.raises;
    }
    sum
}

#[test]
fn keys_are_exclusive_and_leave_nothing_behind() {
    let sum = all(1..16, false);
    assert!(sum.terms > 10_000 && sum.crashes > 20, "{sum:?}");
}

#[test]
fn nodes_heal_the_counter_of_a_family() {
    let sum = all(1..16, true);
    assert!(sum.terms > 10_000 && sum.raises >= 15, "{sum:?}");
}

#[test]
fn thorough_keys() {
    for loses_data in [false, true] {
        all(16..300, loses_data);
    }
}
