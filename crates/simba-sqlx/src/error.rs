//! Why a locked transaction failed.

use simba::LockError;
use simba_backend::{LeaseName, StaleWrite};

use crate::FenceError;

/// Why a [`transaction`](crate::transaction()) returned no value. `E` is the error of your work.
///
/// Only after [`Unknown`](Self::Unknown) may something have been committed. The message contains the cause.
/// An error of the database outside your work is also the `source`, so that you can find its code in a chain.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum TransactionError<E = sqlx::Error> {
    /// The lock was not acquired, or the lease was lost before the commit. [`LockError::kind`] says which.
    #[error("the transaction was not committed: {0}")]
    Lock(LockError),
    /// A row has accepted a higher token.
    #[error("the transaction was not committed: {0}")]
    Stale(StaleWrite),
    /// The database does not list this term as the owner of the lease.
    #[error(
        "the transaction was not committed: this database does not list the lock \"{0}\" as held by this term; if that \
         happens every time, give the fence the namespace and schema of the store, and use a pool for the store's database"
    )]
    LeaseOver(LeaseName),
    /// A row cannot be fenced, for example because it does not exist.
    #[error("the transaction was not committed: {0}")]
    Fence(FenceError),
    /// No single token stands for the locks: there are none, or rows were to be fenced with a semaphore's
    /// permit or with locks whose tokens come from different counters.
    #[error(
        "the transaction was not committed: no single token stands for its locks; use one lock, or one or more keys of \
         one family"
    )]
    NoToken,
    /// The database failed before the commit, or rejected the commit.
    #[error("the transaction was not committed: {0}")]
    Database(#[source] sqlx::Error),
    /// Your work returned this error.
    #[error("the transaction was not committed: {0:#}")]
    Work(E),
    /// The writes may or may not have been committed: the reply to the commit was lost, or the transaction
    /// had ended during the work.
    #[error(
        "the transaction may or may not have been committed: {0}; read the data before you repeat the work"
    )]
    Unknown(#[source] sqlx::Error),
}

/// Lets `?` pass on the error of [`Simba::lock`](simba::Simba::lock) and its siblings.
impl<E> From<simba::Error> for TransactionError<E> {
    fn from(error: simba::Error) -> Self {
        Self::Lock(error.into())
    }
}

impl<E> From<LockError> for TransactionError<E> {
    fn from(error: LockError) -> Self {
        Self::Lock(error)
    }
}

impl<E> From<FenceError> for TransactionError<E> {
    fn from(error: FenceError) -> Self {
        match error {
            FenceError::Database(error) => Self::Database(error),
            other => Self::Fence(other),
        }
    }
}
