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
    let sum = all(1..4, false);
    assert!(sum.terms > 1_500 && sum.crashes >= 3, "{sum:?}");
}

#[test]
fn nodes_heal_the_counter_of_a_family() {
    let sum = all(1..4, true);
    assert!(sum.terms > 1_500 && sum.raises >= 3, "{sum:?}");
}

#[test]
fn thorough_keys() {
    for loses_data in [false, true] {
        all(4..60, loses_data);
    }
}
