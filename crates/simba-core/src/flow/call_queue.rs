//! Flow control for the calls in which the engine takes no part: claims, counts, records and listings.
//!
//! # The problem
//! Two thousand schedules fire in the same second, and each makes several calls. If all went out at once,
//! most would time out in the connection's queue, and so would the acquires and keep-alives behind them.
//!
//! # The idea
//! Calls wait here, where no time limit runs. As many are in flight as the store serves in about twice the
//! time of a single one, so they add little to the latency of a lock. Each kind has its own queue, and the
//! kind with the fewest calls in flight goes next. A kind without any may always send one. So neither a flood
//! nor a locked table starves the other kinds.
//!
//! A run waits for its claim, but not for its record. So while claims wait, only one record is written at a
//! time. Finishes keep their share, because a crash would report each unmarked run as interrupted.
//!
//! A silent store must not keep callers waiting for one timeout after the other. So if a call times out, and
//! none of its kind has succeeded meanwhile, those that wait behind it fail too.

use alloc::collections::{BTreeMap, VecDeque};
use core::time::Duration;
use simba_backend::{Failure, FailureKind, Latency};

use crate::{flow::depth::Depth, time::Instant};

/// These calls cannot be batched, so one slow call must not hold up all others of its kind.
const MIN_DEPTH: usize = 4;

/// A delay that does not reduce the depth. On a nearby store, the scheduler alone causes as much.
const TOLERATED_DELAY: Duration = Duration::from_millis(10);

/// Calls of one kind cost about the same. Of two kinds with equally many in flight, the earlier one goes
/// first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub enum Kind {
    /// Leaves the queues of leases.
    Leave,
    /// Reads the owners of leases, for standbys.
    ReadOwners,
    /// Writes a count, as a claim.
    Claim,
    /// Reads the last claim, or a count.
    ReadClaim,
    /// Reads records.
    ReadRecords,
    /// Writes a record.
    WriteRecord,
    /// Listings, and the calls of operators.
    Other,
}

/// How a call has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum End {
    /// The store has served it.
    Served,
    /// It has reached its time limit.
    TimedOut,
    /// It has failed in another way, or was not made. That says nothing about the store's rate.
    Unmeasured,
}

impl End {
    /// The end of a call with this result.
    pub const fn of<T>(result: &Result<T, Failure>) -> Self {
        match result {
            Ok(_) => Self::Served,
            Err(Failure { kind: FailureKind::TimedOut, .. }) => Self::TimedOut,
            Err(_) => Self::Unmeasured,
        }
    }
}

/// A call in flight. Return it to [`CallQueue::finish`].
#[derive(Debug)]
#[must_use]
pub struct InFlight {
    kind: Kind,
    sent_at: Instant,
    ahead: usize,
}

/// The calls of one client, each represented by a `T`.
#[derive(Debug)]
pub struct CallQueue<T> {
    lanes: BTreeMap<Kind, Lane<T>>,
    depth: Depth,
    /// The latency of all kinds together. It bounds the baseline of a new kind, whose first call may have
    /// waited behind many others.
    overall: Latency,
    limit: Duration,
}

#[derive(Debug)]
struct Lane<T> {
    waiting: VecDeque<T>,
    in_flight: usize,
    latency: Option<Latency>,
    served_at: Option<Instant>,
}

impl<T> CallQueue<T> {
    /// A queue for calls with this time limit.
    #[must_use]
    pub fn new(limit: Duration) -> Self {
        Self { lanes: BTreeMap::new(), depth: Depth::default(), overall: Latency::default(), limit }
    }

    /// Adds a call behind the others of its kind.
    pub fn add(&mut self, kind: Kind, call: T) {
        let new_lane = || Lane { waiting: VecDeque::new(), in_flight: 0, latency: None, served_at: None };
        self.lanes.entry(kind).or_insert_with(new_lane).waiting.push_back(call);
    }

    /// The next call to make now.
    pub fn next_call(&mut self, now: Instant) -> Option<(T, InFlight)> {
        let ahead: usize = self.lanes.values().map(|lane| lane.in_flight).sum();
        let has_waiting_claims = self.lanes.get(&Kind::Claim).is_some_and(|lane| !lane.waiting.is_empty());

        let waiting = self.lanes.iter_mut().filter(|(kind, lane)| {
            let yields = **kind == Kind::WriteRecord && lane.in_flight > 0 && has_waiting_claims;
            !lane.waiting.is_empty() && !yields
        });
        let (&kind, lane) = waiting.min_by_key(|(_, lane)| lane.in_flight)?;

        if lane.in_flight > 0 && ahead >= self.depth.get().max(MIN_DEPTH) {
            return None;
        }

        let call = lane.waiting.pop_front()?;
        lane.in_flight += 1;
        Some((call, InFlight { kind, sent_at: now, ahead }))
    }

    /// Takes the end of a call. Returns the waiting calls that fail with it.
    pub fn finish(&mut self, now: Instant, call: InFlight, end: End) -> VecDeque<T> {
        let Some(lane) = self.lanes.get_mut(&call.kind) else { return VecDeque::new() };
        lane.in_flight -= 1;

        match end {
            End::Served => {
                let took = now.saturating_since(call.sent_at);
                self.overall.record_behind(call.ahead, took);

                let latency = lane.latency.get_or_insert(Latency::assuming(self.overall.baseline() * 2));
                latency.record_behind(call.ahead, took);

                let target = (latency.baseline() * 2 + TOLERATED_DELAY).min(self.limit / 4);
                self.depth.replied(call.ahead, took, target);
                lane.served_at = Some(now);
            }
            End::TimedOut => {
                self.depth.failed();

                let is_silent = lane.served_at <= Some(call.sent_at);
                if is_silent {
                    return core::mem::take(&mut lane.waiting);
                }
            }
            End::Unmeasured => {}
        }

        VecDeque::new()
    }
}
