//! Claims, counts, records and listings wait for room, and each kind gets its share.

use crate::rig::MS;
use simba_core::{
    Instant,
    call_queue::{CallQueue, End, InFlight, Kind},
};
use std::time::Duration;

fn at(ms: u64) -> Instant {
    Instant::from_nanos(ms * MS)
}

fn send(queue: &mut CallQueue<u32>, now: u64) -> (Vec<u32>, Vec<InFlight>) {
    std::iter::from_fn(|| queue.next_call(at(now))).unzip()
}

/// A hundred claims, of which the first ones are in flight.
fn flooded() -> (CallQueue<u32>, Vec<InFlight>) {
    let mut queue = CallQueue::new(Duration::from_secs(5));
    (0..100).for_each(|claim| queue.add(Kind::Claim, claim));
    let (sent, in_flight) = send(&mut queue, 0);
    assert_eq!(sent, [0, 1, 2, 3]);
    (queue, in_flight)
}

#[test]
fn more_calls_go_out_only_if_the_store_serves_them_together() {
    for (replies, next) in [([100, 100, 100, 100], 8), ([100, 200, 300, 400], 4)] {
        let (mut queue, in_flight) = flooded();
        for (call, now) in in_flight.into_iter().zip(replies) {
            queue.finish(at(now), call, End::Served);
        }
        assert_eq!(send(&mut queue, 400).0.len(), next);
    }
}

#[test]
fn blocked_calls_hold_up_no_other_kind() {
    let (mut queue, _blocked) = flooded();
    queue.add(Kind::ReadClaim, 500);
    assert_eq!(send(&mut queue, 1).0, [500]);
}

#[test]
fn records_are_written_one_at_a_time_while_claims_wait() {
    let mut queue = CallQueue::new(Duration::from_secs(5));
    (0..5).for_each(|claim| queue.add(Kind::Claim, claim));
    (500..510).for_each(|record| queue.add(Kind::WriteRecord, record));

    let (sent, in_flight) = send(&mut queue, 0);
    assert_eq!(sent, [0, 500, 1, 2]);

    // The depth doubles, and the last claim leaves the rest of it to the records.
    for call in in_flight {
        queue.finish(at(1), call, End::Served);
    }
    assert_eq!(send(&mut queue, 1).0, [3, 501, 4, 502, 503, 504, 505, 506]);
}

#[test]
fn a_timeout_fails_the_waiting_calls_only_if_the_store_is_silent() {
    for (other, failed) in [(End::Served, 0), (End::Unmeasured, 96)] {
        let (mut queue, mut in_flight) = flooded();
        queue.finish(at(10), in_flight.remove(0), other);
        assert_eq!(queue.finish(at(5_000), in_flight.remove(0), End::TimedOut).len(), failed);
    }
}
