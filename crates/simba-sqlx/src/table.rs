//! The parts of a fenced table that are the same for all databases.

use simba::Ownership;
use sqlx::Database;
use std::fmt;

use crate::Value;

/// A [`Fence`](crate::Fence) that records the token in rows of a table; see `FencedTable::row`.
pub struct RowFence<'a, Table, DB: Database> {
    pub(crate) table: &'a Table,
    pub(crate) keys: Vec<&'a dyn Value<DB>>,
}

impl<Table: fmt::Debug, DB: Database> fmt::Debug for RowFence<'_, Table, DB> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("RowFence").field("table", self.table).finish_non_exhaustive()
    }
}

/// Whether the highest token lies above that of every earlier owner of any of the locks, and below that of
/// every later one. That takes one counter, which the keys of a family share, but not the slots of a
/// semaphore.
pub(crate) fn share_a_counter(held: &Ownership) -> bool {
    match &held.terms()[..] {
        [_] => !held.is_permit(),
        locks => locks.windows(2).all(|pair| {
            let family = pair[0].name().family();
            family.is_some() && family == pair[1].name().family()
        }),
    }
}

/// Defines `FencedTable`, with the `statements` and the `DIALECT` of the calling module. That module adds
/// `ensure`, `write` and `highest`.
macro_rules! fenced_table {
    ($database:ty, $connection:ty) => {
        type Value<'v> = &'v dyn crate::Value<$database>;

        simba_sql::define_fenced_table!();

        impl FencedTable {
            /// Records `token` for the row of `key`, to protect the other writes of the transaction. After
            /// [`Written::Stale`], roll the transaction back. A later owner's write waits until the
            /// transaction ends. If the leases are in the same PostgreSQL database, that owner terminates the
            /// transaction's connection at its next renewal.
            ///
            /// Call it before the transaction reads anything. Otherwise a stale owner can commit between your
            /// read and your write. Without a transaction, a [`write`](Self::write) of no columns records the
            /// token alone.
            ///
            /// # Errors
            /// As [`write`](Self::write).
            pub async fn admit(
                &self,
                transaction: &mut Transaction<'_, $database>,
                key: Value<'_>,
                token: FencingToken,
            ) -> Result<Written, FenceError> {
                self.write(transaction, key, token, &[]).await
            }

            /// Returns a fence for a [`transaction`](crate::transaction()), which [admits](Self::admit) the
            /// lock's token for the row of `key`. The row must exist, and always be fenced by the same lock.
            pub fn row<'a>(&'a self, key: Value<'a>) -> crate::RowFence<'a, Self, $database> {
                crate::RowFence { table: self, keys: vec![key] }
            }

            /// Like [`row`](Self::row), for several rows under one lock, or under several keys of one family.
            /// Each row records the highest of their tokens.
            pub fn rows<'a, K: crate::Value<$database> + 'a>(
                &'a self,
                keys: impl IntoIterator<Item = &'a K>,
            ) -> crate::RowFence<'a, Self, $database> {
                crate::RowFence { table: self, keys: keys.into_iter().map(|key| key as Value<'a>).collect() }
            }
        }

        impl Check<$database> for crate::RowFence<'_, FencedTable, $database> {
            const DIALECT: Dialect = DIALECT;

            fn check<'a, E>(
                &'a self,
                transaction: &'a mut Transaction<'_, $database>,
                held: &'a Ownership,
                highest: &'a Term,
            ) -> BoxFuture<'a, Result<(), TransactionError<E>>> {
                Box::pin(async move {
                    if !crate::table::share_a_counter(held) {
                        return Err(TransactionError::NoToken);
                    }

                    for &key in &self.keys {
                        let written = self.table.admit(transaction, key, highest.token()).await?;
                        written.into_result().map_err(TransactionError::Stale)?;
                    }
                    Ok(())
                })
            }
        }
    };
}

pub(crate) use fenced_table;
