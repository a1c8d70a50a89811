//! Locks and semaphores.

use std::{
    collections::BTreeSet,
    future::pending,
    ops::Deref,
    slice,
    sync::{
        Arc, Mutex,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use pyo3::prelude::*;
use simba::{
    Error, InTheWay, Inspector, LeaseName, LeaseRecord, LockError, LockTerm, LockTerms, Semaphore,
    SessionStatus, Simba, backend::FailureKind, keyed,
};

use crate::{
    client::Client,
    errors::{OwnerFields, invalid, of_client, of_lock, of_term, owner, raise},
    local::Local,
    operation::{Operation, lock},
    seconds::Seconds,
    term::Term,
};

/// How long a wait without a limit bears what may never end: a holder in its own process, or one refusal of
/// the store.
const PATIENCE: Duration = Duration::from_secs(3);

/// What to acquire. It belongs to no client, so it survives a fork.
#[pyclass(frozen, module = "simba_lease._native")]
pub(crate) struct Lock {
    name: LeaseName,
    keys: Vec<Vec<u8>>,
    slots: Option<u32>,
}

#[pymethods]
impl Lock {
    #[new]
    fn new(name: &str, keys: Vec<Vec<u8>>, slots: Option<u32>) -> PyResult<Self> {
        Ok(Self { name: LeaseName::new(name).map_err(|error| of_client(error.into()))?, keys, slots })
    }

    /// Checks a time limit, and returns it in seconds.
    #[staticmethod]
    fn seconds(wait: Seconds) -> f64 {
        wait.0.as_secs_f64()
    }

    /// Logs the text of `suspect` if that holder still has its lock after some time.
    fn acquire(
        &self,
        client: &Client,
        wait: Option<Seconds>,
        suspect: Option<(PyRef<'_, Held>, String)>,
    ) -> PyResult<Operation> {
        let (simba, name, wait) = (client.get()?.clone(), self.name.as_str(), wait.map(|wait| wait.0));
        let wanted = match (self.slots, &self.keys[..]) {
            (Some(slots), _) => simba.semaphore(name, slots).map(Wanted::Permit),
            (None, []) => simba.lock(name).map(Wanted::One),
            (None, [key]) => simba.keyed_lock(name, key).map(Wanted::One),
            (None, keys) => {
                simba.keyed_lock_all(name, keys).and_then(|all| Ok(Wanted::All(all, self.leases()?)))
            }
        };
        let wanted = wanted.map_err(of_client)?;
        let suspect = suspect.and_then(|(held, text)| {
            Some((held.term.get().ok()?.clone(), Arc::clone(&held.is_reported), text))
        });
        let report = async {
            if let Some((term, is_reported, text)) = suspect
                && term.sleep(PATIENCE).await.is_ok()
                && !is_reported.swap(true, Ordering::Relaxed)
            {
                tracing::warn!("{text}");
            }
            pending().await
        };
        Ok(Operation::new(async move {
            tokio::select! {
                biased;
                held = wanted.acquire(&simba, wait) => held,
                error = refusal(&simba), if wait.is_none() => Err(error),
                never = report => never,
            }
        }))
    }

    /// The operation returns the owner of each lease that is held.
    fn holders(&self, client: &Client) -> PyResult<Operation> {
        let (simba, leases) = (client.get()?.clone(), self.leases().map_err(of_client)?);
        let semaphore = self.slots.map(|_| self.name.clone());
        Ok(Operation::new(async move {
            first_attempt(&simba).await;
            let Some(name) = semaphore else { return holders(&simba, &leases).await.map_err(of_client) };
            let record = inspector(&simba).semaphore(name.as_str()).await.map_err(of_client)?;
            Ok(record.iter().flat_map(|record| record.holders.values()).filter_map(holder).collect())
        }))
    }
}

impl Lock {
    /// In the order in which they are acquired.
    fn leases(&self) -> Result<Vec<LeaseName>, Error> {
        if self.keys.is_empty() {
            return Ok(vec![self.name.clone()]);
        }
        let names = self.keys.iter().map(|key| keyed::name(self.name.as_str(), key));
        Ok(names.collect::<Result<BTreeSet<_>, _>>()?.into_iter().collect())
    }
}

enum Wanted {
    One(simba::Lock),
    All(simba::LockAll, Vec<LeaseName>),
    Permit(Semaphore),
}

/// The three have the same methods, and no common trait.
macro_rules! acquire {
    ($lock:expr, $wait:expr) => {
        match $wait {
            None => $lock.acquire().await.map(Some),
            Some(Duration::ZERO) => $lock.try_acquire().await,
            Some(limit) => $lock.acquire().wait(limit).await.map(Some),
        }
    };
}

impl Wanted {
    async fn acquire(&self, simba: &Simba, wait: Option<Duration>) -> PyResult<Held> {
        let (guard, leases) = match self {
            Self::One(lock) => {
                (acquire!(lock, wait).map(|held| held.map(Guard::One)), slice::from_ref(lock.name()))
            }
            Self::All(all, leases) => (acquire!(all, wait).map(|held| held.map(Guard::All)), &leases[..]),
            Self::Permit(semaphore) => {
                let permit = acquire!(semaphore, wait).map_err(of_lock)?.ok_or_else(|| {
                    raise("Busy", (format!("the semaphore \"{}\" has no free slot", semaphore.name()),))
                })?;
                let slot = permit.slot();
                return Ok(Held::new(Guard::One(permit.into_lock()), Some(slot)));
            }
        };
        match guard {
            Ok(Some(guard)) => Ok(Held::new(guard, None)),
            Ok(None) => Err(busy(simba, leases).await),
            // The library's text suspects a nested lock, and names no holder.
            Err(LockError::TimedOut { name, in_the_way: InTheWay::ThisClient, failure: None, .. }) => {
                Err(busy(simba, &[name]).await)
            }
            Err(error) => Err(of_lock(error)),
        }
    }
}

/// The lock is busy, whether or not the store says who holds it.
async fn busy(simba: &Simba, leases: &[LeaseName]) -> PyErr {
    // From the last one: a failed attempt may still be releasing those before the one that was in its way.
    for lease in leases.iter().rev() {
        let Ok(record) = inspector(simba).who(lease.as_str()).await else { break };
        if let Some(holder) = record.as_ref().and_then(holder) {
            let (node, host, pid, ..) = &holder;
            let message =
                format!("the lock \"{lease}\" is busy: it is held by {node} (host {host}, pid {pid})");
            return raise("Busy", (message, holder));
        }
    }
    let names: Vec<&str> = leases.iter().map(LeaseName::as_str).collect();
    raise("Busy", (format!("the lock \"{}\" is busy", names.join("\" or \"")),))
}

async fn holders(simba: &Simba, leases: &[LeaseName]) -> Result<Vec<OwnerFields>, Error> {
    let mut found = Vec::new();
    for lease in leases {
        found.extend(inspector(simba).who(lease.as_str()).await?.as_ref().and_then(holder));
    }
    Ok(found)
}

/// The default timeout is the renew interval, which is milliseconds in a test's cluster.
fn inspector(simba: &Simba) -> Inspector {
    simba.inspect().limit(simba.timing().renew().max(PATIENCE))
}

fn holder(record: &LeaseRecord) -> Option<OwnerFields> {
    Some(owner(&record.held.as_ref()?.owner, Some(record.token), None))
}

/// Waits until a new client has a session, or has failed to open one. That creates the store's file or
/// tables, which a read does not.
pub(crate) async fn first_attempt(simba: &Simba) {
    while simba.status() == SessionStatus::Opening
        && let Err(Error::NotReady { last: None, .. }) = simba.ready(Duration::from_millis(100)).await
    {}
}

/// Resolves if the store keeps refusing a session, as for a wrong password. One refusal may be part of a
/// failover.
async fn refusal(simba: &Simba) -> PyErr {
    let mut was_refused = false;
    while simba.status() == SessionStatus::Opening {
        let Err(Error::NotReady { last, .. }) = simba.ready(PATIENCE).await else { break };
        let refusal = last.filter(|last| matches!(last.kind, FailureKind::Denied | FailureKind::Unsuitable));
        match refusal {
            Some(failure) if was_refused => return of_client(Error::Store(failure)),
            _ => was_refused = refusal.is_some(),
        }
    }
    pending().await
}

enum Guard {
    One(LockTerm),
    All(LockTerms),
}

impl Deref for Guard {
    type Target = [LockTerm];

    fn deref(&self) -> &[LockTerm] {
        match self {
            Self::One(held) => slice::from_ref(held),
            Self::All(held) => held,
        }
    }
}

/// A lock or a permit until its release. A forked child cannot release it.
#[pyclass(frozen, module = "simba_lease._native")]
pub(crate) struct Held {
    guard: Local<Mutex<Option<Guard>>>,
    term: Term,
    #[pyo3(get)]
    slot: Option<u32>,
    /// Whether the log has named this holder as a possible deadlock.
    is_reported: Arc<AtomicBool>,
}

impl Held {
    fn new(guard: Guard, slot: Option<u32>) -> Self {
        let all = (guard.len() > 1).then(|| guard.iter().map(|held| held.term().clone()).collect());
        let term = Term::joint(guard[0].term(), all.as_ref());
        Self { term, guard: Local::new(Mutex::new(Some(guard))), slot, is_reported: Arc::default() }
    }
}

#[pymethods]
impl Held {
    #[getter]
    fn term(&self) -> PyResult<Term> {
        Term::new(&self.term)
    }

    /// Returns the term of one key. A family has one counter, so the highest token among the key's spellings
    /// is above that of every earlier holder of any spelling, and below that of every later one.
    fn term_of(&self, spellings: Vec<Vec<u8>>) -> PyResult<Term> {
        let Some(all) = self.term.joined() else { return self.term() };
        let family = self.term.name.family().unwrap_or_default();
        let names: Vec<_> = spellings.into_iter().filter_map(|key| keyed::name(family, key).ok()).collect();
        let term = all.iter().filter(|term| names.contains(term.name())).max_by_key(|term| term.token());
        Ok(Term::joint(term.ok_or_else(|| invalid("this lock does not have that key"))?, Some(all)))
    }

    /// The operation raises `Lost` if the term had ended. If it is cancelled, the release continues.
    fn release(&self) -> PyResult<Operation> {
        let expired = self.term.weakest()?.ensure_valid(Duration::ZERO);
        let guard = lock(self.guard.get()?).take();
        Ok(Operation::new(async move {
            match guard {
                Some(Guard::One(held)) => held.release().await.map_err(of_lock)?,
                Some(Guard::All(held)) => held.release().await.map_err(of_lock)?,
                None => {}
            }
            expired.map_err(of_term)
        }))
    }
}
