//! Why a lock was not acquired, or was lost.

use simba_backend::{Failure, FencingToken, Held, LeaseName, Roughly};
use simba_core::RevokeReason;
use std::{fmt, time::Duration};

use crate::error::{Error, ErrorKind};

/// Who holds a lock that you could not acquire.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum InTheWay {
    /// A task of this same client holds the lock or waits for it. It may be the caller itself.
    ThisClient,
    /// Another session holds the lock, as the store last reported.
    Held(Held),
    /// All permits of the [semaphore](crate::Semaphore) are held.
    Full {
        /// Its number of slots.
        slots: u32,
    },
    /// The host of this client is [drained](crate::Builder::drainable) for this time, so the client acquires
    /// no lock.
    Drain(Duration),
    /// The store has not reported an owner.
    Unknown,
}

impl fmt::Display for InTheWay {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let held = match self {
            Self::ThisClient => {
                return write!(
                    f,
                    "a task of this client holds it or waits for it; try again or wait longer, unless the caller itself holds it \
                     (a lock is not reentrant)"
                );
            }
            Self::Drain(left) => {
                return write!(
                    f,
                    "this host is drained for another {left:.0?}; run `simba drain --end` to cancel the drain"
                );
            }
            Self::Full { slots: 1 } => return f.write_str("the only slot is held"),
            Self::Full { slots } => return write!(f, "all {slots} slots are held"),
            Self::Unknown => return write!(f, "the store did not reply in that time; use a longer timeout"),
            Self::Held(held) => held,
        };

        match &held.holder {
            Some(owner) => {
                write!(f, "it is held by {} (host {}, pid {})", owner.node, owner.host, owner.pid)?
            }
            None => write!(f, "it is held by another session")?,
        }
        if let Some(token) = held.token {
            write!(f, ", token {token}")?;
        }
        if let Some(remaining) = held.remaining {
            write!(f, ", free in at most {} if its owner dies", Roughly(remaining))?;
        }
        Ok(())
    }
}

/// Why a lock was not acquired, or was lost. You hold nothing then, and nothing waits for the lock any more.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum LockError {
    /// The wait timed out.
    TimedOut {
        /// The lock.
        name: LeaseName,
        /// How long the caller has waited.
        waited: Duration,
        /// Who holds the lock.
        in_the_way: InTheWay,
        /// How the last call to the store failed, if the store has not replied since.
        failure: Option<Box<Failure>>,
    },
    /// The term ended before you released the lock, or the release found that the store had taken it away.
    /// Another node may have held it since.
    Lost {
        /// The lock.
        name: LeaseName,
        /// The token of the term.
        token: FencingToken,
        /// Why the term ended.
        reason: RevokeReason,
    },
    /// The wait could not start, or the client was closed.
    Simba(Error),
}

impl LockError {
    /// Returns the kind of this error.
    #[must_use]
    pub fn kind(&self) -> ErrorKind {
        match self {
            Self::TimedOut { .. } if self.is_store_unavailable() => ErrorKind::StoreUnavailable,
            Self::TimedOut { .. } => ErrorKind::Busy,
            Self::Lost { .. } => ErrorKind::Lost,
            Self::Simba(error) => error.kind(),
        }
    }

    /// Whether the wait timed out because somebody else held the lock: another node, or another task of this
    /// client. An HTTP service would reply with 409 or 423.
    ///
    /// ```
    /// # use std::time::Duration;
    /// # tokio::runtime::Builder::new_current_thread().build()?.block_on(async {
    /// let simba = simba::Simba::connect("memory:").await?;
    /// let held = simba.lock("import")?.acquire().await?;
    /// let error = simba.lock("import")?.acquire().wait(Duration::from_millis(20)).await.unwrap_err();
    /// assert!(error.is_contended() && !error.is_store_unavailable());
    /// # held.release().await?;
    /// # simba.close().await;
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// # })?;
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    #[must_use]
    pub const fn is_contended(&self) -> bool {
        match self {
            Self::TimedOut { failure: None, in_the_way, .. } => {
                !matches!(in_the_way, InTheWay::Unknown | InTheWay::Drain(_))
            }
            Self::TimedOut { .. } | Self::Lost { .. } | Self::Simba(_) => false,
        }
    }

    /// Whether the lock was not acquired because the store failed or did not reply in time. An HTTP service
    /// would reply with 503.
    ///
    /// A drain, a lost lock and a closed client count neither as this nor as
    /// [contention](Self::is_contended).
    #[must_use]
    pub const fn is_store_unavailable(&self) -> bool {
        matches!(
            self,
            Self::TimedOut { failure: Some(_), .. }
                | Self::TimedOut { in_the_way: InTheWay::Unknown, .. }
                | Self::Simba(Error::Store(_) | Error::NotReady { .. })
        )
    }
}

impl From<Error> for LockError {
    fn from(error: Error) -> Self {
        Self::Simba(error)
    }
}

impl fmt::Display for LockError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::TimedOut { name, waited, in_the_way, failure } => {
                let what = if matches!(in_the_way, InTheWay::Full { .. }) { "semaphore" } else { "lock" };
                write!(f, "timed out after {} waiting for {what} \"{name}\": ", Roughly(*waited))?;
                match failure {
                    Some(failure) => write!(f, "{failure}"),
                    None => write!(f, "{in_the_way}"),
                }
            }
            Self::Lost { name, token, reason: reason @ RevokeReason::Stopped } => write!(
                f,
                "the lock \"{name}\" with token {token} was lost ({reason}): it reached its hold limit, or its client was closed; \
                 unfinished work may have overlapped with the next owner: make the resource reject stale tokens"
            ),
            Self::Lost { name, token, reason } => write!(
                f,
                "the lock \"{name}\" with token {token} was lost ({reason}); unfinished work may have overlapped with the next owner: \
                 make the resource reject stale tokens"
            ),
            Self::Simba(error) => error.fmt(f),
        }
    }
}

impl std::error::Error for LockError {
    /// The [`Error`] of Simba, or the [`Failure`] of the store because of which the wait timed out.
    ///
    /// The message of this error already contains theirs. So print it with `{}`: a report of the whole chain,
    /// such as anyhow's `{:#}`, repeats the cause.
    fn source(&self) -> Option<&(dyn std::error::Error + 'static)> {
        match self {
            Self::Simba(error) => Some(error),
            Self::TimedOut { failure, .. } => failure.as_deref().map(|failure| failure as _),
            Self::Lost { .. } => None,
        }
    }
}
