//! Polls the store for all idle schedules of a client.
//!
//! # The problem
//! A leader must notice a trigger within a renew interval. With a read for each schedule, ten thousand of
//! them make two thousand calls a second.
//!
//! # Wrong answers
//! * *Poll one counter of changes.* All requests would contend for it, and each would wake every schedule.
//! * *Merge the reads of one tick.* Each schedule would still wake at each tick.
//!
//! # The idea
//! A schedule that has nothing to do says what it has read last, and sleeps. One task reads all these names
//! in batches, and wakes the schedules whose value differs. They read it again by themselves, so the poller
//! decides nothing.
//!
//! A failed batch wakes all its schedules, and each returns only after a successful read. So an unreadable
//! value affects no other schedule.
//!
//! # Limits
//! The bytes still grow with the schedules. On a store without batched reads, each schedule polls by itself.

use std::{
    collections::{BTreeMap, VecDeque},
    sync::{Arc, Mutex},
};

use simba_backend::{LeaseName, PlannedInstant, RecordKind, RecordVersion};
use tokio::sync::oneshot;

use crate::{
    driver::{Shared, record_batch},
    error::Error,
    runtime::wait::lock,
};

/// Only views and metrics need a leader to poll the pause, and a standby the leader's definition. A client
/// polls about this many records of a kind in a renew interval.
const RECORDS_PER_ROUND: usize = 20;
/// It polls each at least once in this many renew intervals.
const RAREST_POLL: usize = 12;

/// The renew intervals from one poll of a record to the next.
pub(super) fn rounds_per_poll(schedules: usize) -> usize {
    schedules.div_ceil(RECORDS_PER_ROUND).clamp(1, RAREST_POLL)
}

/// What one call can read. Each source has its own task, so that slow records delay no trigger.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Source {
    Claims,
    Records(RecordKind),
}

pub(super) struct Waiter {
    name: LeaseName,
    /// The time of the claim, or the version of the record.
    known: Option<u64>,
    /// Dropping it wakes the schedule.
    wake: oneshot::Sender<()>,
}

/// Resolves, with an error, when the schedule should read again. An `async` block would be far larger.
pub(super) type Changed = oneshot::Receiver<()>;

/// The waiters of one client, in the order of their next polls. A source has an entry while its task runs.
#[derive(Default)]
struct Waiters(Mutex<BTreeMap<Source, VecDeque<Waiter>>>);

#[derive(Clone, Copy)]
pub(super) struct Poller<'a> {
    shared: &'a Arc<Shared>,
    read_batch: usize,
}

impl<'a> Poller<'a> {
    /// `None` if the store has no batched reads.
    pub(super) fn of(shared: &'a Arc<Shared>) -> Option<Self> {
        Some(Self { shared, read_batch: shared.store.profile.read_batch?.get() })
    }

    /// Resolves when the last claim may have another time, within a renew interval.
    pub(super) fn claim_changed(self, name: &LeaseName, known: Option<PlannedInstant>) -> Changed {
        self.changed(Source::Claims, name, known.map(PlannedInstant::as_millis))
    }

    /// Resolves when the record may have another version, within [`rounds_per_poll`].
    pub(super) fn record_changed(self, kind: RecordKind, name: &LeaseName, known: RecordVersion) -> Changed {
        self.changed(Source::Records(kind), name, (known != RecordVersion::NONE).then_some(known.0))
    }

    fn changed(self, source: Source, name: &LeaseName, known: Option<u64>) -> Changed {
        let Self { shared, read_batch } = self;
        let waiters = shared.extension::<Waiters>();
        let start = || {
            shared.spawn(poll(Arc::clone(shared), source, read_batch));
            VecDeque::new()
        };

        let (wake, woken) = oneshot::channel();
        lock(&waiters.0).entry(source).or_insert_with(start).push_back(Waiter {
            name: name.clone(),
            known,
            wake,
        });
        woken
    }
}

/// Runs until nobody waits for this source.
async fn poll(shared: Arc<Shared>, source: Source, read_batch: usize) {
    let waiters = shared.extension::<Waiters>();
    let batch_size = if source == Source::Claims { read_batch } else { record_batch(read_batch) };

    let mut tick = shared.sleep_on_clock(shared.timing.renew());
    loop {
        tick.await;
        tick = shared.sleep_on_clock(shared.timing.renew());
        let Some(mut due) = take_due(&waiters, source) else { return };

        while !due.is_empty() {
            let mut batch: Vec<Waiter> = due.drain(..batch_size.min(due.len())).collect();
            // The other batches wake too, or each would wait for the timeouts of those before it.
            let Ok(values) = read(&shared, source, &batch).await else { break };

            batch.retain(|waiter| values.get(&waiter.name) == waiter.known.as_ref());
            lock(&waiters.0).entry(source).or_default().extend(batch);
        }
    }
}

/// Takes the waiters of this round. If none is left, removes the source.
fn take_due(waiters: &Waiters, source: Source) -> Option<VecDeque<Waiter>> {
    let mut all = lock(&waiters.0);
    let queue = all.get_mut(&source)?;

    queue.retain(|waiter| !waiter.wake.is_closed());
    if queue.is_empty() {
        all.remove(&source);
        return None;
    }

    let rounds = if source == Source::Claims { 1 } else { rounds_per_poll(queue.len()) };
    Some(queue.drain(..queue.len().div_ceil(rounds)).collect())
}

async fn read(shared: &Shared, source: Source, batch: &[Waiter]) -> Result<BTreeMap<LeaseName, u64>, Error> {
    let names: Vec<LeaseName> = batch.iter().map(|waiter| waiter.name.clone()).collect();

    Ok(match source {
        Source::Claims => {
            let claims = shared.claims_of(names).await?;
            claims.into_iter().map(|(name, claim)| (name, claim.planned.as_millis())).collect()
        }
        Source::Records(kind) => {
            let records = shared.records_of(kind, names).await?;
            records.into_iter().map(|record| (record.name, record.version.0)).collect()
        }
    })
}
