//! Several locks at once: all of them or none.

use simba_backend::LeaseName;
use std::{
    future::{Future, IntoFuture},
    ops::Deref,
    pin::Pin,
    time::Duration,
};

use super::{acquire::Lock, error::LockError, term::LockTerm};
use crate::{client::Simba, error::Error};

/// Several named locks. Simba always acquires them sorted by name. So two tasks that need the same locks
/// never deadlock, whatever order they give.
///
/// ```
/// # use simba::Simba;
/// # tokio::runtime::Builder::new_current_thread().build()?.block_on(async {
/// let simba = Simba::connect("memory:").await?;
/// let held = simba.lock_all(["to", "from"])?.acquire().await?;
/// assert_eq!(held.iter().map(|lock| lock.name().as_str()).collect::<Vec<_>>(), ["from", "to"]);
/// held.release().await?;
/// # simba.close().await;
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// # })?;
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
#[derive(Clone, Debug)]
#[must_use = "locks do nothing until they are acquired"]
pub struct LockAll {
    client: Simba,
    locks: Vec<Lock>,
}

impl Simba {
    /// Returns several locks by their names, without acquiring them.
    ///
    /// # Errors
    /// [`Error::Name`], [`Error::NamedTwice`], [`Error::Closed`], [`Error::Forked`].
    pub fn lock_all<N: AsRef<str>>(&self, names: impl IntoIterator<Item = N>) -> Result<LockAll, Error> {
        self.shared().check()?;
        LockAll::new(
            self,
            names.into_iter().map(|name| LeaseName::new(name.as_ref())).collect::<Result<_, _>>()?,
        )
    }
}

impl LockAll {
    pub(crate) fn new(client: &Simba, mut names: Vec<LeaseName>) -> Result<Self, Error> {
        names.sort_unstable();
        if let Some(twice) = names.windows(2).find(|pair| pair[0] == pair[1]) {
            return Err(Error::NamedTwice(twice[0].clone()));
        }
        let locks = names.into_iter().map(|name| Lock::new(client.clone(), name)).collect();
        Ok(Self { client: client.clone(), locks })
    }

    /// Waits for all locks, forever or as long as [`AcquireAll::wait`] says. While it waits for one lock, it
    /// holds those before it.
    pub fn acquire(&self) -> AcquireAll {
        AcquireAll { all: self.clone(), limit: None }
    }

    /// Tries once to acquire all locks. Returns `None`, and holds none, if somebody holds one of them.
    ///
    /// # Errors
    /// As for [`Lock::try_acquire`], and [`LockError::Lost`].
    ///
    /// # Cancel safety
    /// As for [`acquire`](Self::acquire).
    pub async fn try_acquire(&self) -> Result<Option<LockTerms>, LockError> {
        let mut held = Vec::with_capacity(self.locks.len());
        for lock in &self.locks {
            match lock.try_acquire().await? {
                Some(term) => held.push(term),
                None => return Ok(None),
            }
        }
        LockTerms::whole(held).map(Some)
    }
}

/// Acquires several locks when you await it; see [`LockAll::acquire`].
///
/// # Errors
/// As for [`Acquire`](super::Acquire), and [`LockError::Lost`] if one lock was lost while it waited for
/// another. You hold none of them then.
///
/// # Cancel safety
/// Dropping the future releases the acquired locks in the background.
#[derive(Clone, Debug)]
#[must_use = "nothing is acquired until this is awaited"]
pub struct AcquireAll {
    all: LockAll,
    limit: Option<Duration>,
}

impl AcquireAll {
    /// Sets a timeout for the whole wait, for all locks together.
    pub const fn wait(mut self, limit: Duration) -> Self {
        self.limit = Some(limit);
        self
    }
}

impl IntoFuture for AcquireAll {
    type Output = Result<LockTerms, LockError>;
    type IntoFuture = Pin<Box<dyn Future<Output = Self::Output> + Send>>;

    fn into_future(self) -> Self::IntoFuture {
        Box::pin(async move {
            let clock = &self.all.client.shared().clock;
            let begun = clock.now();
            let mut held = Vec::with_capacity(self.all.locks.len());
            for lock in &self.all.locks {
                let acquire = match self.limit {
                    Some(limit) => {
                        lock.acquire().wait(limit.saturating_sub(clock.now().saturating_since(begun)))
                    }
                    None => lock.acquire(),
                };
                held.push(acquire.await?);
            }
            LockTerms::whole(held)
        })
    }
}

/// Several locks that you hold, sorted by name. Each is a separate term with its own token, and can be lost
/// independently. Dropping this releases all of them in the background.
#[derive(Debug)]
#[must_use = "the locks are released when this is dropped"]
pub struct LockTerms(Vec<LockTerm>);

impl LockTerms {
    /// The first ones may have been lost while the last ones were waited for.
    fn whole(held: Vec<LockTerm>) -> Result<Self, LockError> {
        for term in &held {
            if let Err(expired) = term.ensure_valid(Duration::ZERO) {
                let reason = expired.reason.unwrap_or(simba_core::RevokeReason::DeadlinePassed);
                return Err(term.lost(reason));
            }
        }
        Ok(Self(held))
    }

    /// Releases all locks, as [`LockTerm::release`] does.
    ///
    /// # Errors
    /// [`LockError::Lost`] for the first lock whose term had ended before. All locks are released
    /// nevertheless.
    ///
    /// # Cancel safety
    /// If you drop the future, the releases continue.
    pub async fn release(self) -> Result<(), LockError> {
        // All are begun before one is waited for, so that they share a call.
        let ends: Vec<_> = self.0.iter().map(LockTerm::end).collect();
        drop(self.0);
        let mut first = Ok(());
        for end in ends {
            first = first.and(end.await);
        }
        first
    }
}

impl Deref for LockTerms {
    type Target = [LockTerm];

    fn deref(&self) -> &[LockTerm] {
        &self.0
    }
}
