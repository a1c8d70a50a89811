//! What the fenced tables of all databases share.

/// Defines `FencedTable`, with the `statements` of the calling module. That module adds `ensure`, `write` and
/// `highest`.
macro_rules! fenced_table {
    ($database:ty, $connection:ty) => {
        type Value<'v> = &'v dyn crate::Value<$database>;

        /// A table with a column for the highest accepted token of each row.
        #[derive(Clone, Debug, PartialEq, Eq)]
        pub struct FencedTable(Names);

        impl FencedTable {
            /// The table `table`, in which the column `key` identifies a row and the column `fencing_token`
            /// records the token. Names may have any characters.
            #[must_use]
            pub fn new(table: &str, key: &str) -> Self {
                Self(Names::new(table, key))
            }

            /// Records the token in another column.
            #[must_use]
            pub fn token_column(mut self, column: &str) -> Self {
                column.clone_into(&mut self.0.token);
                self
            }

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
