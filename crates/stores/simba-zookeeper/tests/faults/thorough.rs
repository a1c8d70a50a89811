//! What takes long: `cargo xtask all` runs it, and `cargo xtask test` does not.

use std::time::Duration;

use simba_services::TICK;

use crate::promises::a_promise_ends_in_time;

#[test]
fn promises_end_in_time_at_a_short_tick() {
    for _ in 0..3 {
        a_promise_ends_in_time(TICK, Duration::from_millis(1_150));
    }
}
