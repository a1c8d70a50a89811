//! The parts of a fenced table that are the same for all databases.

/// Defines `FencedTable`, with the `statements` of the calling module. That module adds `ensure`, `write` and
/// `highest`.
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
        }
    };
}

pub(crate) use fenced_table;
