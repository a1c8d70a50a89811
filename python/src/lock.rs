//! Locks and semaphores.

use std::{sync::Mutex, time::Duration};

use pyo3::prelude::*;
use simba::{LeaseName, LockTerm, Permit, Semaphore, Simba};

use crate::{
    client::Client,
    errors::{of_client, of_lock, of_term, owner, raise},
    local::Local,
    operation::{Operation, lock},
    seconds::Seconds,
    term::Term,
};

/// What to acquire. It belongs to no client, so it survives a fork.
#[pyclass(frozen, module = "simba_lease._native")]
pub(crate) struct Lock {
    name: LeaseName,
    key: Option<Vec<u8>>,
    slots: Option<u32>,
    wait: Option<Duration>,
}

#[pymethods]
impl Lock {
    #[new]
    fn new(name: &str, key: Option<&[u8]>, slots: Option<u32>, wait: Option<Seconds>) -> PyResult<Self> {
        let name = LeaseName::new(name).map_err(|error| of_client(error.into()))?;
        Ok(Self { name, key: key.map(<[u8]>::to_vec), slots, wait: wait.map(|wait| wait.0) })
    }

    fn acquire(&self, client: &Client) -> PyResult<Operation> {
        let (simba, name) = (client.get()?, self.name.as_str());
        let lock = match (self.slots, &self.key) {
            (Some(slots), _) => {
                let semaphore = simba.semaphore(name, slots).map_err(of_client)?;
                return Ok(Operation::new(acquire_permit(semaphore, self.wait)));
            }
            (None, Some(key)) => simba.keyed_lock(name, key),
            (None, None) => simba.lock(name),
        };
        Ok(Operation::new(acquire_lock(simba.clone(), lock.map_err(of_client)?, self.wait)))
    }
}

async fn acquire_lock(simba: Simba, lock: simba::Lock, wait: Option<Duration>) -> PyResult<Held> {
    let held = match wait {
        None => lock.acquire().await.map(Some),
        Some(Duration::ZERO) => lock.try_acquire().await,
        Some(limit) => lock.acquire().wait(limit).await.map(Some),
    };
    if let Some(held) = held.map_err(of_lock)? {
        return Ok(Held::new(held, None));
    }
    // The lock is busy, whether or not the store says who holds it.
    let record = simba.inspect().who(lock.name().as_str()).await.ok().flatten();
    let holder = record.and_then(|record| Some(owner(&record.held?.owner, Some(record.token), None)));
    let by = holder
        .as_ref()
        .map(|(node, host, pid, ..)| format!(": it is held by {node} (host {host}, pid {pid})"));
    let message = format!("the lock \"{}\" is busy{}", lock.name(), by.unwrap_or_default());
    Err(raise("Busy", (message, holder)))
}

async fn acquire_permit(semaphore: Semaphore, wait: Option<Duration>) -> PyResult<Held> {
    let permit = match wait {
        None => semaphore.acquire().await.map(Some),
        Some(Duration::ZERO) => semaphore.try_acquire().await,
        Some(limit) => semaphore.acquire().wait(limit).await.map(Some),
    };
    let permit: Permit = permit.map_err(of_lock)?.ok_or_else(|| {
        raise("Busy", (format!("the semaphore \"{}\" has no free slot", semaphore.name()),))
    })?;
    let slot = permit.slot();
    Ok(Held::new(permit.into_lock(), Some(slot)))
}

/// A lock or a permit until its release. A forked child cannot release it.
#[pyclass(frozen, module = "simba_lease._native")]
pub(crate) struct Held {
    guard: Local<Mutex<Option<LockTerm>>>,
    term: Term,
    #[pyo3(get)]
    slot: Option<u32>,
}

impl Held {
    fn new(guard: LockTerm, slot: Option<u32>) -> Self {
        Self { term: guard.term().into(), guard: Local::new(Mutex::new(Some(guard))), slot }
    }
}

#[pymethods]
impl Held {
    #[getter]
    fn term(&self) -> PyResult<Term> {
        Ok(self.term.get()?.into())
    }

    /// The operation raises `Lost` if the term had ended. If it is cancelled, the release continues.
    fn release(&self) -> PyResult<Operation> {
        let expired = self.term.get()?.ensure_valid(Duration::ZERO);
        let guard = lock(self.guard.get()?).take();
        Ok(Operation::new(async move {
            if let Some(guard) = guard {
                guard.release().await.map_err(of_lock)?;
            }
            expired.map_err(of_term)
        }))
    }
}
