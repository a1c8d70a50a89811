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

use simba_backend::{LeaseName, RecordKind, RecordVersion};
use tokio::sync::oneshot;

use super::record::WAKE;
use crate::{
    driver::{Shared, record_batch},
    error::Error,
    runtime::wait::lock,
};

/// No run waits for a poll of a job's record, for example by a standby that compares definitions. A client
/// polls about this many records of a kind in a renew interval.
const RECORDS_PER_ROUND: usize = 20;
/// It polls each at least once in this many renew intervals.
const RAREST_POLL: usize = 12;

/// The renew intervals from one poll of a record to the next.
pub(super) fn rounds_per_poll(schedules: usize) -> usize {
    schedules.div_ceil(RECORDS_PER_ROUND).clamp(1, RAREST_POLL)
}

pub(super) struct Waiter {
    name: LeaseName,
    known: RecordVersion,
    /// Dropping it wakes the schedule.
    wake: oneshot::Sender<()>,
}

/// Resolves, with an error, when the schedule should read again. An `async` block would be far larger.
pub(super) type Changed = oneshot::Receiver<()>;

/// The waiters of one client, in the order of their next polls. Each kind has an entry and a task, so
/// that large records delay no trigger.
#[derive(Default)]
struct Waiters(Mutex<BTreeMap<RecordKind, VecDeque<Waiter>>>);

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

    /// Resolves when the record may have another version: within a renew interval for a wake-up, and
    /// otherwise within [`rounds_per_poll`].
    pub(super) fn changed(self, kind: RecordKind, name: &LeaseName, known: RecordVersion) -> Changed {
        let Self { shared, read_batch } = self;
        let waiters = shared.extension::<Waiters>();
        let start = || {
            shared.spawn(poll(Arc::clone(shared), kind, read_batch));
            VecDeque::new()
        };

        let (wake, woken) = oneshot::channel();
        lock(&waiters.0).entry(kind).or_insert_with(start).push_back(Waiter {
            name: name.clone(),
            known,
            wake,
        });
        woken
    }
}

/// Runs until nobody waits for this kind.
async fn poll(shared: Arc<Shared>, kind: RecordKind, read_batch: usize) {
    let waiters = shared.extension::<Waiters>();
    let batch_size = if kind == WAKE { read_batch } else { record_batch(read_batch) };

    let mut tick = shared.sleep_on_clock(shared.timing.renew());
    loop {
        tick.await;
        tick = shared.sleep_on_clock(shared.timing.renew());
        let Some(mut due) = take_due(&waiters, kind) else { return };

        while !due.is_empty() {
            let mut batch: Vec<Waiter> = due.drain(..batch_size.min(due.len())).collect();
            // The other batches wake too, or each would wait for the timeouts of those before it.
            let Ok(values) = read(&shared, kind, &batch).await else { break };

            batch.retain(|waiter| values.get(&waiter.name).copied().unwrap_or_default() == waiter.known);
            lock(&waiters.0).entry(kind).or_default().extend(batch);
        }
    }
}

/// Takes the waiters of this round. If none is left, removes the kind.
fn take_due(waiters: &Waiters, kind: RecordKind) -> Option<VecDeque<Waiter>> {
    let mut all = lock(&waiters.0);
    let queue = all.get_mut(&kind)?;

    queue.retain(|waiter| !waiter.wake.is_closed());
    if queue.is_empty() {
        all.remove(&kind);
        return None;
    }

    let rounds = if kind == WAKE { 1 } else { rounds_per_poll(queue.len()) };
    Some(queue.drain(..queue.len().div_ceil(rounds)).collect())
}

async fn read(
    shared: &Shared,
    kind: RecordKind,
    batch: &[Waiter],
) -> Result<BTreeMap<LeaseName, RecordVersion>, Error> {
    let names = batch.iter().map(|waiter| waiter.name.clone()).collect();
    let records = shared.records_of(kind, names).await?;
    Ok(records.into_iter().map(|record| (record.name, record.version)).collect())
}
