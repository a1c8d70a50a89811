//! Every short history of two real engines, one store and one name: none is wrong. The mutants of
//! `simba-core` and `simba-memory` show that the bounds are wide enough for mistakes that only a certain
//! order of events reveals.

use simba_sim::{Bounds, explore};

const MAX_STATES: u64 = 2_000_000;

fn no_history_is_wrong(bounds: Bounds, min: u64) {
    let explored = explore(bounds);
    assert_eq!(explored.violation, None);
    assert!(explored.complete && explored.states > min, "{} states", explored.states);
}

/// One thing is out of order, and an application stops or steps down.
#[test]
fn no_short_history_is_wrong() {
    no_history_is_wrong(
        Bounds { ticks: 3, lease: 2, deviations: 1, commands: 1, states: MAX_STATES },
        10_000,
    );
}

mod thorough {
    use super::*;

    /// Enough for a lease to run out after one thing was out of order.
    #[test]
    fn no_history_with_a_command_is_wrong() {
        no_history_is_wrong(
            Bounds { ticks: 6, lease: 3, deviations: 1, commands: 1, states: MAX_STATES },
            50_000,
        );
    }

    #[test]
    fn no_history_with_two_deviations_is_wrong() {
        no_history_is_wrong(
            Bounds { ticks: 5, lease: 3, deviations: 2, commands: 0, states: MAX_STATES },
            50_000,
        );
    }

    /// One lost keep-alive ends the lease.
    #[test]
    fn no_history_of_a_short_lease_is_wrong() {
        no_history_is_wrong(
            Bounds { ticks: 4, lease: 2, deviations: 2, commands: 0, states: MAX_STATES },
            50_000,
        );
    }
}
