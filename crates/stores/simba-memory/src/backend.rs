//! The store behind a mutex and a clock.

use std::{
    fmt,
    future::Future,
    pin::Pin,
    sync::{
        Arc, Mutex, MutexGuard,
        atomic::{AtomicU64, Ordering},
    },
    task::{Context, Poll},
    time::Duration,
};

use simba_backend::{
    AcquireReport, Backend, ClaimRequest, Claimed, Claims, Examination, Failure, FencingToken, Finding,
    Forced, Grant, Hint, HintSink, KeepAlive, LeaseName, LeaseQuery, Level, Listing, Opened, Owner, Owners,
    PlannedInstant, Profile, RecordPage, RecordQuery, RecordVersion, RecordWrite, ReleaseReport, SessionId,
    Survives, TokenPromise, Version,
};
use simba_connect::{new_session_id, next_token};

use crate::Store;

/// A [`Store`] in this process. Clones share it, like connections of several nodes to one store.
///
/// ```
/// use simba_memory::MemoryBackend;
/// use std::sync::{Arc, atomic::{AtomicU64, Ordering}};
///
/// // The test moves this clock, in nanoseconds.
/// let time = Arc::new(AtomicU64::new(0));
/// let clock = Arc::clone(&time);
/// let store = MemoryBackend::new(move || clock.load(Ordering::SeqCst));
/// # drop(store);
/// ```
#[derive(Clone)]
pub struct MemoryBackend(Arc<Shared>);

struct Shared {
    store: Mutex<Store>,
    clock: Box<dyn Fn() -> u64 + Send + Sync>,
    watchers: Mutex<Vec<(u64, HintSink)>>,
    next_watcher: AtomicU64,
}

impl fmt::Debug for MemoryBackend {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("MemoryBackend")
    }
}

impl MemoryBackend {
    /// Creates an empty store. `clock` returns its current instant in nanoseconds.
    pub fn new(clock: impl Fn() -> u64 + Send + Sync + 'static) -> Self {
        Self(Arc::new(Shared {
            store: Mutex::default(),
            clock: Box::new(clock),
            watchers: Mutex::default(),
            next_watcher: AtomicU64::new(0),
        }))
    }

    /// Calls `act` with the store and its current instant, for tests.
    pub fn with_store<T>(&self, act: impl FnOnce(&mut Store, u64) -> T) -> T {
        let now = (self.0.clock)();
        let (result, freed, turns) = {
            let mut store = lock(&self.0.store);
            store.tell_time(now);
            let result = act(&mut store, now);
            let freed = store.take_freed_if(!lock(&self.0.watchers).is_empty());
            (result, freed, store.take_turns())
        };

        // Outside the lock, because a sink may call the store.
        if !freed.is_empty() || !turns.is_empty() {
            let sinks: Vec<_> = lock(&self.0.watchers).iter().map(|(_, sink)| sink.clone()).collect();
            for sink in sinks {
                for name in &freed {
                    sink.send(Hint::Freed(name.clone()));
                }
                for turn in &turns {
                    sink.call(turn.clone());
                }
            }
        }

        result
    }
}

/// Ignores the panic of a test that held the lock: each operation leaves the store consistent.
fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(std::sync::PoisonError::into_inner)
}

impl Backend for MemoryBackend {
    fn profile(&self) -> Profile {
        let mut profile = Profile::default().batching_reads(1_000).reading_owners();
        profile.broadcast = true;
        profile.consecutive_tokens = true;
        profile.sees_foreign_changes = true;
        profile.keeps_queues = true;
        profile.raises_tokens = true;
        profile.keyed_locks = true;
        profile
    }

    async fn open(&self, lease: Duration, owner: &Owner, _limit: Duration) -> Result<Opened, Failure> {
        let session = new_session_id()?;
        let owner = Arc::new(owner.clone());
        Ok(self.with_store(|store, now| store.open(now, session, lease, owner)))
    }

    async fn keep_alive(
        &self,
        session: SessionId,
        known: Option<Version>,
        _limit: Duration,
    ) -> Result<KeepAlive, Failure> {
        Ok(self.with_store(|store, now| store.keep_alive(now, session, known)))
    }

    async fn acquire(
        &self,
        session: SessionId,
        names: &[LeaseName],
        once: &[LeaseName],
        _claims: &[LeaseName],
        _limit: Duration,
    ) -> Result<AcquireReport, Failure> {
        let waits = |name: &LeaseName| !once.contains(name);
        Ok(self.with_store(|store, now| store.acquire_or_queue(now, session, names, waits)).into())
    }

    async fn owners_of(&self, names: &[LeaseName], _limit: Duration) -> Result<Owners, Failure> {
        Ok(self.with_store(|store, now| store.owners_of(now, names)))
    }

    async fn leave_queues(
        &self,
        session: SessionId,
        names: &[LeaseName],
        _limit: Duration,
    ) -> Result<(), Failure> {
        self.with_store(|store, now| store.leave_queues(now, session, names));
        Ok(())
    }

    async fn release(
        &self,
        session: SessionId,
        grants: &[Grant],
        _limit: Duration,
    ) -> Result<ReleaseReport, Failure> {
        Ok(self.with_store(|store, now| store.release_and_report(now, session, grants)))
    }

    async fn close(&self, session: SessionId, _limit: Duration) -> Result<(), Failure> {
        self.with_store(|store, _| store.close(session));
        Ok(())
    }

    async fn list_leases(&self, query: &LeaseQuery, _limit: Duration) -> Result<Listing, Failure> {
        Ok(self.with_store(|store, now| store.inspect(now, &query.names)).into())
    }

    async fn force_release(
        &self,
        name: &LeaseName,
        token: FencingToken,
        _limit: Duration,
    ) -> Result<Forced, Failure> {
        Ok(self.with_store(|store, now| store.force_release(now, name, token)))
    }

    async fn evict(&self, session: SessionId, _limit: Duration) -> Result<bool, Failure> {
        Ok(self.with_store(|store, now| store.evict(now, session)))
    }

    async fn raise_token(
        &self,
        name: &LeaseName,
        above: FencingToken,
        _limit: Duration,
    ) -> Result<FencingToken, Failure> {
        let next = next_token(above)?;
        Ok(self.with_store(|store, now| store.raise_token(now, name, above, next)))
    }

    async fn claim(
        &self,
        session: SessionId,
        claim: &ClaimRequest,
        _limit: Duration,
    ) -> Result<Option<Claimed>, Failure> {
        Ok(self.with_store(|store, now| store.claim_unless_paused(now, session, claim)))
    }

    async fn finish(
        &self,
        grant: &Grant,
        planned: PlannedInstant,
        _limit: Duration,
    ) -> Result<bool, Failure> {
        Ok(self.with_store(|store, _| store.finish(grant, planned)))
    }

    async fn claims_of(&self, names: &[LeaseName], _limit: Duration) -> Result<Claims, Failure> {
        Ok(self.with_store(|store, _| {
            names.iter().filter_map(|name| Some((name.clone(), store.last_claim(name)?))).collect()
        }))
    }

    async fn read_records(&self, query: &RecordQuery, _limit: Duration) -> Result<RecordPage, Failure> {
        Ok(self.with_store(|store, _| store.records().read(query)))
    }

    async fn write_record(
        &self,
        write: &RecordWrite,
        _limit: Duration,
    ) -> Result<Option<RecordVersion>, Failure> {
        Ok(self.with_store(|store, _| store.records().write(write)))
    }

    async fn examine(&self, _limit: Duration) -> Examination {
        let findings =
            vec![Finding::new(Level::Note, "the leases are in memory, so only this process sees them", "")];
        let reason = "the store ends with its process".into();
        let advice = "use a store on a disk".into();
        let tokens = TokenPromise { survives: Survives::WhileItRuns, reason, advice };
        Examination { findings, tokens: Some(tokens) }
    }

    fn watch(&self, sink: HintSink) -> impl Future<Output = Failure> + Send {
        let id = self.0.next_watcher.fetch_add(1, Ordering::Relaxed);
        lock(&self.0.watchers).push((id, sink.clone()));
        // Releases before this moment were not heard.
        sink.send(Hint::Missed);
        Watch { shared: Arc::clone(&self.0), id }
    }
}

/// Never completes. Its drop ends the watch.
struct Watch {
    shared: Arc<Shared>,
    id: u64,
}

impl Future for Watch {
    type Output = Failure;

    fn poll(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<Failure> {
        Poll::Pending
    }
}

impl Drop for Watch {
    fn drop(&mut self) {
        lock(&self.shared.watchers).retain(|(id, _)| *id != self.id);
    }
}
