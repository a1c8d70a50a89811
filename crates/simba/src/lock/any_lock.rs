//! One interface over a lock, several locks and a permit.

use simba_backend::{FailureKind, LeaseName, LeaseRecord};
use simba_core::SessionStatus;
use std::{future::pending, slice, time::Duration};

use crate::{
    client::{Inspector, Simba},
    error::Error,
    lock::{Lock, LockAll, LockError, LockTerms},
    semaphore::Semaphore,
};

/// The time between two looks at a store that refuses a session. One refusal may be part of a failover, which
/// is usually over by then.
const REFUSAL_INTERVAL: Duration = Duration::from_secs(3);

/// The shortest timeout for looking up a holder. The default is the renew interval, which is milliseconds in
/// some tests.
const MIN_LOOKUP_TIMEOUT: Duration = Duration::from_secs(3);

/// A [`Lock`], a [`LockAll`] or a [`Semaphore`], for code that learns only at run time which one it needs.
///
/// ```
/// use simba::{Simba, locking::AnyLock};
/// use std::time::Duration;
///
/// # let slots = Some(2);
/// # tokio::runtime::Builder::new_current_thread().build()?.block_on(async {
/// let simba = Simba::connect("memory:").await?;
/// let lock: AnyLock = match slots {
///     Some(slots) => simba.semaphore("backup", slots)?.into(),
///     None => simba.lock("backup")?.into(),
/// };
///
/// let held = lock.acquire(Some(Duration::from_secs(10))).await?;
/// held.term().ensure_valid(Duration::from_secs(1))?;
/// held.release().await?;
/// # simba.close().await;
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// # })?;
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
#[derive(Clone, Debug)]
#[must_use = "a lock does nothing until it is acquired"]
pub struct AnyLock(Kind);

#[derive(Clone, Debug)]
enum Kind {
    One(Lock),
    All(LockAll),
    Permit(Semaphore),
}

impl From<Lock> for AnyLock {
    fn from(lock: Lock) -> Self {
        Self(Kind::One(lock))
    }
}

impl From<LockAll> for AnyLock {
    fn from(locks: LockAll) -> Self {
        Self(Kind::All(locks))
    }
}

impl From<Semaphore> for AnyLock {
    fn from(semaphore: Semaphore) -> Self {
        Self(Kind::Permit(semaphore))
    }
}

impl AnyLock {
    /// Limits how long the lock is held after each acquire; see [`Lock::hold_at_most`].
    pub fn hold_at_most(self, limit: Duration) -> Self {
        match self.0 {
            Kind::One(lock) => lock.hold_at_most(limit).into(),
            Kind::All(locks) => locks.hold_at_most(limit).into(),
            Kind::Permit(semaphore) => semaphore.hold_at_most(limit).into(),
        }
    }

    /// Waits at most `limit` for the lock, or indefinitely. A limit of zero tries once.
    ///
    /// # Errors
    /// The errors of the lock's own `acquire`. Without a limit also [`Error::Store`], if the client has no
    /// session and the store keeps refusing one, as for a wrong password.
    ///
    /// # Cancel safety
    /// Dropping the future releases what it has acquired, in the background.
    pub async fn acquire(&self, limit: Option<Duration>) -> Result<LockTerms, LockError> {
        tokio::select! {
            biased;
            held = self.wait(limit) => held,
            error = lasting_refusal(self.client()), if limit.is_none() => Err(error.into()),
        }
    }

    async fn wait(&self, limit: Option<Duration>) -> Result<LockTerms, LockError> {
        match &self.0 {
            Kind::One(lock) => Ok(LockTerms::new(vec![lock.acquire_within(limit).await?], None)),
            Kind::All(locks) => locks.acquire_within(limit).await,
            Kind::Permit(semaphore) => {
                let permit = semaphore.acquire_within(limit).await?;
                let slot = permit.slot();
                Ok(LockTerms::new(vec![permit.into_lock()], Some(slot)))
            }
        }
    }

    /// Asks the store which of the leases or slots are held, and by whom. The answer may be outdated at once.
    ///
    /// # Errors
    /// As for [`Inspector::who`].
    pub async fn holders(&self) -> Result<Vec<LeaseRecord>, Error> {
        let locks = match &self.0 {
            Kind::One(lock) => slice::from_ref(lock),
            Kind::All(locks) => locks.locks(),
            Kind::Permit(semaphore) => {
                let record = self.inspector().semaphore(semaphore.name().as_str()).await?;
                return Ok(record.into_iter().flat_map(|record| record.holders.into_values()).collect());
            }
        };

        let mut held = Vec::new();
        for lock in locks {
            held.extend(self.holder_of(lock.name()).await?);
        }
        Ok(held)
    }

    /// Asks the store who holds one lease, such as the one that a [`LockError::TimedOut`] names.
    ///
    /// # Errors
    /// As for [`Inspector::who`].
    pub async fn holder_of(&self, lease: &LeaseName) -> Result<Option<LeaseRecord>, Error> {
        let record = self.inspector().who(lease.as_str()).await?;
        Ok(record.filter(|record| record.held.is_some()))
    }

    const fn client(&self) -> &Simba {
        match &self.0 {
            Kind::One(lock) => lock.client(),
            Kind::All(locks) => locks.client(),
            Kind::Permit(semaphore) => semaphore.client(),
        }
    }

    fn inspector(&self) -> Inspector {
        let client = self.client();
        client.inspect().limit(client.timing().renew().max(MIN_LOOKUP_TIMEOUT))
    }
}

/// Resolves if the store refuses a session at two looks in a row.
async fn lasting_refusal(client: &Simba) -> Error {
    let mut was_refused = false;
    while client.status() == SessionStatus::Opening {
        let Err(Error::NotReady { last, .. }) = client.connected(REFUSAL_INTERVAL).await else { break };

        let refusal = last.filter(|last| matches!(last.kind, FailureKind::Denied | FailureKind::Unsuitable));
        match refusal {
            Some(failure) if was_refused => return Error::Store(failure),
            _ => was_refused = refusal.is_some(),
        }
    }

    pending().await
}
