//! Lets a client stop listening while it waits at the back of a long queue that moves quickly.
//!
//! PostgreSQL wakes the server process of every listener for every notification, whatever the channel. So a
//! handover takes longer the more clients listen. Nothing can wake a client that does not listen, so it reads
//! its position instead: each time after about half of its remaining wait. It listens again near the front,
//! when the queue is slow, and when it begins to wait for another lease.
//!
//! It keeps its advisory lock, so the queue still counts it as alive. If the queue more than doubles its
//! speed, the client may miss its turn.

use std::{collections::HashSet, time::Duration};

use simba_backend::{Acquired, Failure, LeaseName, Outcome};
use simba_connect::Deadline;
use tokio::{sync::watch, time::timeout};
use tokio_postgres::types::Type;

use super::{
    calls::MarkedClient,
    config::PostgresConfig,
    connection::{STEP, step},
    error::Error,
};
use crate::names::StoredNames;

/// The notification that a long queue moves; see `simba_call`.
pub(crate) const LONG_QUEUE: &str = "!";
/// The waiters with fewer than this many before them listen.
const FRONT: u32 = 12;
/// A client that waits for more leases always listens.
const MAX_NAMES: usize = 8;
/// The time of a handover, as a client first assumes it, and at most while the server answers quickly.
const FIRST_PACE: Duration = Duration::from_millis(2);
const SLOWEST_PACE: Duration = Duration::from_millis(20);

/// A stalled queue may resume at full speed, so it raises the assumed time no further than this.
const STILL_PACE: Duration = Duration::from_millis(4);
/// Limits the turns that are missed when an overloaded server recovers.
const MAX_PAUSE: Duration = Duration::from_secs(8);

/// If handovers are further apart, listening costs less than reading.
const SLOW: Duration = Duration::from_millis(50);

/// The leases in whose queues a client waits.
#[derive(Debug, Default)]
pub(crate) struct Awaited(watch::Sender<HashSet<LeaseName>>);

impl Awaited {
    /// Takes the reply to an acquire, which has joined the queues of the names that it `waits` for.
    pub(crate) fn judged(
        &self,
        names: &[LeaseName],
        acquired: &Acquired,
        waits: impl Fn(&LeaseName) -> bool,
    ) {
        self.0.send_if_modified(|awaited| {
            let Acquired::Judged { outcomes, .. } = acquired else {
                return !std::mem::take(awaited).is_empty();
            };
            let changes = names.iter().zip(outcomes).map(|(name, outcome)| match outcome {
                Outcome::Held(_) => waits(name) && awaited.insert(name.clone()),
                Outcome::Won { .. } => !awaited.is_empty() && awaited.remove(name),
            });
            changes.filter(|has_changed| *has_changed).count() > 0
        });
    }

    pub(crate) fn left(&self, names: &[LeaseName]) {
        self.0.send_if_modified(|awaited| names.iter().filter(|name| awaited.remove(*name)).count() > 0);
    }

    pub(crate) fn position(&self, listener: i64) -> Position {
        Position { awaited: self.0.subscribe(), listener, is_at_front: false }
    }
}

/// The position of a client in its queues.
pub(crate) struct Position {
    awaited: watch::Receiver<HashSet<LeaseName>>,
    listener: i64,
    is_at_front: bool,
}

impl Position {
    /// Reads how many wait before this client, in the queue where they are fewest. Returns `None` at the
    /// front.
    async fn ahead(&mut self, client: &MarkedClient, names: &StoredNames) -> Result<Option<u32>, Error> {
        const AHEAD: &str = "select min((select count(*) from simba_queue a where a.name = q.name and a.place_us < q.place_us)) \
                             from simba_queue q where q.name = any($1) and q.listener = $2";
        let keys: Vec<String> = {
            let awaited = self.awaited.borrow_and_update();
            if self.is_at_front && !awaited.has_changed() || !(1..=MAX_NAMES).contains(&awaited.len()) {
                return Ok(None);
            }
            awaited.iter().map(|name| names.key(name)).collect()
        };
        let rows =
            client.query_typed(AHEAD, &[(&keys, Type::TEXT_ARRAY), (&self.listener, Type::INT8)]).await?;
        let ahead: Option<i64> = rows.first().and_then(|row| row.try_get(0).ok()).flatten();
        let ahead: Option<u32> =
            ahead.and_then(|ahead| ahead.try_into().ok()).filter(|ahead| *ahead >= FRONT);
        self.is_at_front = ahead.is_none();
        Ok(ahead)
    }

    /// If the client is far back: stops listening, waits until it should listen again, and does so. Returns
    /// whether it has stopped.
    pub(crate) async fn approach(
        &mut self,
        config: &PostgresConfig,
        client: &MarkedClient,
        names: &StoredNames,
    ) -> Result<bool, Failure> {
        let first: Option<u32> = step(config, self.ahead(client, names)).await?;
        let Some(first) = first.filter(|ahead| *ahead >= 2 * FRONT) else { return Ok(false) };

        step(config, client.run_short("unlisten *")).await?;
        let mut estimate = Estimate::new(first);
        while let Some(pause) = estimate.pause() {
            if timeout(pause, self.awaited.changed()).await.is_ok() {
                break;
            }
            let limit = Deadline::after(STEP);
            let Some(ahead) = step(config, self.ahead(client, names)).await? else { break };
            estimate.update(pause, ahead, STEP.saturating_sub(limit.left()));
        }

        step(config, client.run_short(&format!("listen simba_freed; listen simba_turn_{}", self.listener)))
            .await?;
        Ok(true)
    }
}

/// Decides when a client reads its position next.
struct Estimate {
    first: u32,
    ahead: u32,
    /// The assumed time of a handover.
    pace: Duration,
    /// Its time during the last pause.
    measured: Duration,
    slept: Duration,
    slowest_read: Duration,
}

impl Estimate {
    const fn new(ahead: u32) -> Self {
        Self {
            first: ahead,
            ahead,
            pace: FIRST_PACE,
            measured: STILL_PACE,
            slept: Duration::ZERO,
            slowest_read: Duration::ZERO,
        }
    }

    /// The time until the next read; `None` if the queue is so slow that the client should listen. More
    /// listeners would only add to an overload, so slow reads make it wait longer, and so does a position
    /// far back.
    fn pause(&self) -> Option<Duration> {
        let max_wait: Duration =
            SLOW.max(self.slowest_read * 4) * (self.first.saturating_sub(self.ahead) + self.ahead / 4);
        (self.slept <= max_wait).then(|| MAX_PAUSE.min(self.pace * self.ahead / 2))
    }

    /// Takes the position after a pause, and how long the read took. No handover is quicker than a read.
    fn update(&mut self, pause: Duration, ahead: u32, read: Duration) {
        let served: u32 = self.ahead.saturating_sub(ahead);
        let measured: Duration =
            (pause + read).checked_div(served).unwrap_or(STILL_PACE.max(self.pace).max(read));
        // A single slow measurement may contain a standstill.
        let before: Duration = std::mem::replace(&mut self.measured, measured);
        self.pace = measured.min(before).min(self.pace * 2).min(SLOWEST_PACE.max(read));
        self.ahead = ahead;
        self.slept += pause;
        self.slowest_read = self.slowest_read.max(read);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MS: Duration = Duration::from_millis(1);

    /// A client behind `first` others, in a queue that stands still for a while and then moves. Returns its
    /// reads, and how many are before it when it listens again.
    fn approach(first: u32, still: Duration, handover: Duration, read: Duration) -> (u32, u32) {
        let mut estimate = Estimate::new(first);
        let mut now = Duration::ZERO;
        let mut reads = 0;
        while let Some(pause) = estimate.pause().filter(|_| estimate.ahead >= FRONT) {
            now += pause + read;
            reads += 1;
            let served = u32::try_from(now.saturating_sub(still).as_micros() / handover.as_micros()).unwrap();
            estimate.update(pause, first.saturating_sub(served), read);
        }
        (reads, estimate.ahead)
    }

    #[test]
    fn a_client_listens_shortly_before_its_turn_also_after_a_standstill() {
        for first in [24, 200, 1_000] {
            for handover in [3, 10, 20].map(|ms| MS * ms) {
                for still in [Duration::ZERO, MS * 5 * first] {
                    let (reads, ahead) = approach(first, still, handover, MS);
                    assert!(
                        (1..FRONT).contains(&ahead) && reads <= 20,
                        "{first} {handover:?} {still:?}: {reads}, {ahead}"
                    );
                }
            }
        }
    }

    #[test]
    fn a_client_listens_in_a_slow_queue_but_not_on_an_overloaded_server() {
        let (reads, ahead) = approach(1_000, Duration::ZERO, MS * 250, MS);
        assert!(ahead > 900 && reads <= 10, "{reads}, {ahead}");
        let (reads, ahead) = approach(1_000, Duration::ZERO, MS * 250, MS * 100);
        assert!((1..FRONT).contains(&ahead) && reads <= 50, "{reads}, {ahead}");
    }
}
