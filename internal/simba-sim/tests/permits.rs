//! A semaphore that is resized while its tasks pause and die.

use simba_sim::{Permits, permits};

#[test]
fn a_semaphore_keeps_its_limit_through_resizes() {
    let mut sum = Permits::default();
    for seed in 1..200 {
        let one = permits(seed, 2_000).unwrap_or_else(|broken| panic!("seed {seed}: {broken:?}"));
        sum.granted += one.granted;
        sum.yielded += one.yielded;
        sum.refused += one.refused;
        sum.raised += one.raised;
    }
    assert!(sum.granted > 2_000 && sum.yielded > 200 && sum.refused > 2_000 && sum.raised > 100, "{sum:?}");
}
