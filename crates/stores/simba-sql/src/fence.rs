//! The results of the fenced writers of all stores.

pub use simba_backend::Written;

/// Whether a term still owns its lease.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[must_use = "a stale owner has to stop"]
pub enum LeaseCheck {
    /// It does, and no other client can acquire the lease before the transaction ends.
    Owned,
    /// It does not: roll back the transaction.
    Over,
}

impl LeaseCheck {
    /// Turns [`Over`](Self::Over) into an error, for `?`.
    ///
    /// # Errors
    /// [`LeaseOver`] if the term does not own its lease.
    pub const fn into_result(self) -> Result<(), LeaseOver> {
        match self {
            Self::Owned => Ok(()),
            Self::Over => Err(LeaseOver),
        }
    }
}

/// [`LeaseCheck::Over`] as an error.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("this term does not own its lease any more; roll the transaction back, and stop writing")]
#[non_exhaustive]
pub struct LeaseOver;

/// Why a fenced write failed. It says nothing about the token.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum FenceError<E> {
    /// No row has this key.
    #[error("the table {table:?} has no row with this key; create it once with `ensure`")]
    NoRow {
        /// The table.
        table: String,
    },
    /// Several rows have this key, so there is no single token to compare.
    #[error("several rows of the table {table:?} have this value in {column:?}; use a unique column")]
    ManyRows {
        /// The table.
        table: String,
        /// The key column.
        column: String,
    },
    /// The token column does not hold integers.
    #[error(
        "the token column {column:?} of the table {table:?} holds {kind} values, which may not compare as integers; declare it \
         `bigint` (in SQLite `integer`)"
    )]
    TokenColumn {
        /// The table.
        table: String,
        /// The token column.
        column: String,
        /// The type of the column or value.
        kind: String,
    },
    /// The write sets the key column or the token column.
    #[error("cannot set the column {column:?}: it holds the key or the token; remove it from the write")]
    Reserved {
        /// The column.
        column: String,
    },
    /// `admit` was called outside a transaction.
    #[error("`admit` protects only writes of the same transaction; begin one, or use `write`")]
    NoTransaction,
    /// The row exists and its token is not higher, but the database did not change it. The table may be a
    /// view, a trigger may ignore the change, or another transaction has just created the row.
    #[error(
        "the table {table:?} did not accept the write; try again, and check that it is an ordinary table without a \
         trigger that ignores changes"
    )]
    NotWritten {
        /// The table.
        table: String,
    },
    /// The database failed. If it was busy, try again with the same token.
    #[error("the fenced write failed in the database: {0}")]
    Database(#[from] E),
}
