//! Liveness on stores with latency and a limited service rate.

use std::time::Duration;

use simba_core::Timing;
use simba_sim::{Load, Served, Waiters};

const fn ms(millis: u64) -> Duration {
    Duration::from_millis(millis)
}

/// One node takes 20 uncontended locks a second on a nearby store.
fn requests() -> Load {
    Load {
        nodes: 1,
        timing: Timing::default(),
        round_trip: ms(1),
        per_call: Duration::from_micros(500),
        per_lease: Duration::from_micros(50),
        acquire_round_trips: 1,
        waiters: Waiters::Queued,
        locks: 400,
        interval: Some(ms(50)),
        hold: ms(5),
        limit: ms(10_000),
    }
}

/// Every request is served, no call times out, and no session expires.
#[track_caller]
fn served(load: Load) -> Served {
    let served = load.run(1);
    assert_eq!((served.failed, served.timeouts, served.expired), (0, 0, 0), "{served:?} of {load:?}");
    served
}

#[test]
fn an_uncontended_lock_takes_four_round_trips_at_most() {
    for round_trip in [1, 20, 60, 100, 200, 300].map(ms) {
        for (acquire_round_trips, interval, hold) in [(1, 50, 5), (1, 5, 200), (2, 50, 5), (2, 50, 200)] {
            let load = Load {
                round_trip,
                acquire_round_trips,
                interval: Some(ms(interval)),
                hold: ms(hold),
                ..requests()
            };
            let served = served(load);
            assert!(served.median <= round_trip * 4, "{served:?} of {load:?}");
        }
    }
}

/// The store serves 1,000 locks a second, each an acquire and a release.
#[test]
fn throughput_levels_off_under_overload() {
    let timing = Timing::builder().lease(ms(3_000)).build().expect("legal");
    let load = Load {
        timing,
        per_lease: Duration::from_micros(500),
        locks: 10_000,
        limit: ms(25_000),
        ..requests()
    };
    for micros in [900, 250, 0] {
        let served = served(Load { interval: Some(Duration::from_micros(micros)), ..load });
        assert!(served.took <= ms(11_000), "{served:?}, one each {micros} us");
    }
}

/// Keep-alives and normal retries alone would take more than the server's whole time. With the longest retry interval they take all of
/// it, so the queue starts slowly.
#[test]
fn a_thousand_nodes_that_want_one_lock_at_once_are_all_served() {
    let load =
        Load { nodes: 1_000, per_call: ms(2), per_lease: ms(1), locks: 1, interval: None, ..requests() };
    let served = served(Load { limit: ms(90_000), hold: ms(1), ..load });
    assert!(served.attempts <= 12_000, "{served:?}");
}

/// A turn costs a refusal and a win. On a slow link the wait is long enough for a normal retry, and the second in line tries too.
#[test]
fn contended_locks_are_served_on_every_kind_of_store_and_link() {
    for (waiters, most_attempts) in [(Waiters::Queued, 4), (Waiters::Turnstile, 4), (Waiters::Polling, 20)] {
        for round_trip in [1, 20, 100, 300].map(ms) {
            let load = Load { nodes: 10, waiters, round_trip, locks: 20, interval: None, ..requests() };
            let served = served(Load { limit: ms(300_000), ..load });
            assert!(served.attempts <= served.served * most_attempts, "{served:?} of {load:?}");
        }
    }
}
