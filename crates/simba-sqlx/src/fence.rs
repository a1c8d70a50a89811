//! What a locked transaction checks before its work runs.

use simba::{Ownership, Term};
use simba_backend::BoxFuture;
use sqlx::{Database, Transaction};

use crate::TransactionError;

/// How a [`transaction`](crate::transaction()) keeps out a stale owner of its lock.
///
/// | fence | needs | checks |
/// |---|---|---|
/// | `LeaseFence` of `postgres` or `mysql` | the leases in the same database | that each lock is still held |
/// | `row` or `rows` of a `FencedTable` | a token column | that no row has accepted a higher token |
///
/// You cannot implement this trait.
pub trait Fence<DB: Database>: sealed::Check<DB> {}

impl<DB: Database, F: sealed::Check<DB>> Fence<DB> for F {}

pub(crate) mod sealed {
    use super::{BoxFuture, Database, Ownership, Term, Transaction, TransactionError};

    pub trait Check<DB: Database>: Send + Sync {
        const DIALECT: Dialect;

        /// `highest` is the one of the held locks with the highest token.
        fn check<'a, E>(
            &'a self,
            transaction: &'a mut Transaction<'_, DB>,
            held: &'a Ownership,
            highest: &'a Term,
        ) -> BoxFuture<'a, Result<(), TransactionError<E>>>;
    }

    /// What differs between the transactions of the databases.
    #[derive(Debug)]
    pub struct Dialect {
        pub(crate) begin: &'static str,
        /// Fails unless the transaction of `begin` is still open and can commit. A `commit` succeeds even
        /// after the database has rolled back, so work that ignored an error would look committed.
        pub(crate) verify: &'static str,
        /// Whether this error of `verify` may mean that the transaction has ended. The work's later
        /// statements have then committed one by one.
        pub(crate) has_ended: fn(&dyn sqlx::error::DatabaseError) -> bool,
        /// The error codes that prove that a commit has failed, beside those of violated constraints.
        pub(crate) rejections: &'static [&'static str],
    }
}
