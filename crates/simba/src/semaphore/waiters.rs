//! The tasks of one client that wait for the same semaphore.
//!
//! They share one pending acquire for each slot, which the first task polls. When that task wins a slot, the
//! next one inherits the other acquires with their places in the store's queues. The last task drops them,
//! which leaves the queues.

use futures_util::{FutureExt, StreamExt, future::BoxFuture, stream::FuturesUnordered};
use simba_core::{Instant, semaphore::Count};
use std::{
    any::Any,
    future::IntoFuture,
    sync::{Arc, atomic::AtomicU64},
};
use tokio::sync::{Mutex, OwnedSemaphorePermit, Semaphore};

use crate::{
    driver::{SemaphoreKey, Shared},
    error::Error,
    lock::{Lock, LockError, LockTerm},
    runtime::wait::lock,
};

struct Waiters {
    shared: Arc<Shared>,
    key: SemaphoreKey,
    /// More searches at once than there are slots would only load the store.
    searches: Arc<Semaphore>,
    pending: Mutex<Pending>,
    seen: Arc<SeenCounts>,
}

/// The latest versions of the count that some tasks have read, or 0.
#[derive(Debug, Default)]
pub(super) struct SeenCounts {
    /// With their own number of slots.
    pub(super) own: AtomicU64,
    /// With a higher number, under which they have continued.
    pub(super) raised: AtomicU64,
    /// The last count that came with a slot, and when.
    pub(super) with_last_win: std::sync::Mutex<Option<(Instant, Count)>>,
}

struct Pending {
    acquires: FuturesUnordered<BoxFuture<'static, (u32, Result<LockTerm, LockError>)>>,
    /// The slots without a pending acquire.
    missing: Vec<u32>,
}

/// One waiting task.
pub(super) struct Waiter {
    all: Arc<Waiters>,
    search: Option<OwnedSemaphorePermit>,
}

impl Waiter {
    pub(super) fn new(shared: &Arc<Shared>, key: SemaphoreKey) -> Self {
        let mut table = lock(&shared.semaphores.waiters);
        if let Some(all) = table.get(&key).and_then(|all| all.upgrade()?.downcast().ok()) {
            return Self { all, search: None };
        }

        let (_, slots, _) = key;
        let pending = Pending { acquires: FuturesUnordered::new(), missing: (0..slots).collect() };
        let all = Arc::new(Waiters {
            shared: Arc::clone(shared),
            key: key.clone(),
            searches: Arc::new(Semaphore::new(slots as usize)),
            pending: Mutex::new(pending),
            seen: Arc::default(),
        });

        table.insert(key, Arc::downgrade(&(Arc::clone(&all) as Arc<dyn Any + Send + Sync>)));
        Self { all, search: None }
    }

    pub(super) fn seen(&self) -> Arc<SeenCounts> {
        Arc::clone(&self.all.seen)
    }

    /// Whether this task has to wait before it may search.
    pub(super) fn must_queue(&self) -> bool {
        self.all.searches.available_permits() == 0
    }

    /// Waits until this task may search.
    pub(super) async fn enter(&mut self) {
        // It is never closed.
        self.search = Arc::clone(&self.all.searches).acquire_owned().await.ok();
    }

    /// Whether another task has found all slots held, and still waits.
    pub(super) fn is_behind_others(&self) -> bool {
        self.all.pending.try_lock().is_err()
    }

    /// Waits for the earlier tasks, and then for any slot.
    pub(super) async fn first_free(
        &self,
        lock_of: impl Fn(u32) -> Result<Lock, Error>,
    ) -> Result<(u32, LockTerm), LockError> {
        let mut pending = self.all.pending.lock().await;
        while let Some(&slot) = pending.missing.last() {
            let acquire = lock_of(slot)?.acquire().into_future();
            pending.acquires.push(acquire.map(move |held| (slot, held)).boxed());
            pending.missing.pop();
        }

        let (slot, held) = pending.acquires.next().await.ok_or(Error::Closed)?;
        pending.missing.push(slot);
        Ok((slot, held?))
    }
}

impl Drop for Waiters {
    fn drop(&mut self) {
        let mut table = lock(&self.shared.semaphores.waiters);
        // A new task may have replaced the entry.
        if table.get(&self.key).is_some_and(|all| all.strong_count() == 0) {
            table.remove(&self.key);
        }
    }
}
