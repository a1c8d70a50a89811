//! Lets a client stop listening while it waits at the back of a long queue that moves quickly.
//!
//! PostgreSQL wakes the server process of every listener for every notification, whatever the channel. So a handover takes longer the more
//! clients listen. Nothing can wake a client that does not listen, so it reads its position instead: each time after about half of its
//! remaining wait. It listens again near the front, when the queue is slow, and when it begins to wait for another lease.
//!
//! It keeps its advisory lock, so the queue still counts it as alive. If the queue more than doubles its speed, the client may miss its turn.

use std::{collections::HashSet, time::Duration};

use simba_backend::{Acquired, Failure, LeaseName, Outcome};
use tokio::sync::watch;
use tokio_postgres::{Error, types::Type};

use super::{calls::MarkedClient, config::PostgresConfig, connection::step};
use crate::names::StoredNames;

/// The notification that a long queue moves; see `simba_call`.
pub(crate) const LONG_QUEUE: &str = "!";
/// The waiters with fewer than this many before them listen.
const FRONT: u32 = 12;
/// A client that waits for more leases always listens.
const MOST_NAMES: usize = 8;
/// The time of a handover, as a client first assumes it, and at most.
const FIRST_PACE: Duration = Duration::from_millis(1);
const SLOWEST_PACE: Duration = Duration::from_millis(4);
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
    /// Reads how many wait before this client, in the queue where they are fewest. Returns `None` at the front.
    async fn ahead(&mut self, client: &MarkedClient, names: &StoredNames) -> Result<Option<u32>, Error> {
        const AHEAD: &str = "select min((select count(*) from simba_queue a where a.name = q.name and a.place_us < q.place_us)) \
                             from simba_queue q where q.name = any($1) and q.listener = $2";
        let keys: Vec<String> = {
            let awaited = self.awaited.borrow_and_update();
            if self.is_at_front && !awaited.has_changed() || !(1..=MOST_NAMES).contains(&awaited.len()) {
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

    /// If the client is far back: stops listening, waits until it should listen again, and does so. Returns whether it has stopped.
    pub(crate) async fn approach(
        &mut self,
        config: &PostgresConfig,
        client: &MarkedClient,
        names: &StoredNames,
    ) -> Result<bool, Failure> {
        let first: Option<u32> = step(config, self.ahead(client, names)).await?;
        let Some(first) = first.filter(|ahead| *ahead >= 2 * FRONT) else { return Ok(false) };
        step(config, client.run_short("unlisten *")).await?;
        let (mut ahead, mut pace, mut slept) = (first, FIRST_PACE, Duration::ZERO);
        while slept <= SLOW * (first.saturating_sub(ahead) + 2) {
            let nap: Duration = pace * ahead / 2;
            if tokio::time::timeout(nap, self.awaited.changed()).await.is_ok() {
                break;
            }
            let Some(now) = step(config, self.ahead(client, names)).await? else { break };
            pace = (nap / ahead.saturating_sub(now).max(1)).min(SLOWEST_PACE);
            (ahead, slept) = (now, slept + nap);
        }
        step(config, client.run_short(&format!("listen simba_freed; listen simba_turn_{}", self.listener)))
            .await?;
        Ok(true)
    }
}
