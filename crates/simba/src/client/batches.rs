//! Reads the claims or records of many names with few calls.
//!
//! These reads do not check the store's identity. Their callers have listed the names, or have a session.

use std::collections::BTreeMap;

use simba_backend::{Claims, FailureKind, LeaseName, Record, RecordKind};

use super::inspect::Inspector;
use crate::{driver::record_batch, error::Error};

impl Inspector {
    pub(crate) async fn claims_of(&self, names: &[LeaseName]) -> Result<Claims, Error> {
        let mut claims = Claims::new();
        for batch in names.chunks(self.read_batch()).map(<[_]>::to_vec) {
            claims.extend(self.call(async move |store, limit| store.claims_of(&batch, limit).await).await?);
        }
        Ok(claims)
    }

    /// Like [`claims_of`](Self::claims_of), but leaves out a claim that is unreadable, with a warning.
    pub(crate) async fn readable_claims_of(&self, names: &[LeaseName]) -> Result<Claims, Error> {
        let is_unreadable =
            |error: &Error| matches!(error, Error::Store(failure) if failure.kind == FailureKind::Unsuitable);

        let mut claims = Claims::new();
        let mut unreadable = Vec::new();
        let mut batches: Vec<&[LeaseName]> = names.chunks(self.read_batch()).collect();
        while let Some(batch) = batches.pop() {
            match (self.claims_of(batch).await, batch) {
                (Ok(found), _) => claims.extend(found),
                (Err(error), _) if !is_unreadable(&error) => return Err(error),
                // Then the fault is that of the store, such as a missing table.
                (Err(error), [_]) if unreadable.len() + 1 == names.len() => return Err(error),
                (Err(error), [name]) => unreadable.push((name, error)),
                (Err(_), _) => batches.extend(batch.chunks(batch.len().div_ceil(2))),
            }
        }

        for (name, error) in unreadable {
            tracing::warn!(lease = %name, "cannot read the last claim of {name}, so its last run may not be shown: {error}");
        }
        Ok(claims)
    }

    pub(crate) async fn records_of(
        &self,
        kind: RecordKind,
        names: &[LeaseName],
    ) -> Result<BTreeMap<LeaseName, Record>, Error> {
        let mut records = BTreeMap::new();
        for batch in names.chunks(self.record_batch()).map(<[_]>::to_vec) {
            let found =
                self.call(async move |store, limit| store.records_of(kind, &batch, limit).await).await?;
            records.extend(found.into_iter().map(|record| (record.name.clone(), record)));
        }
        Ok(records)
    }

    /// The most records in one call.
    pub(crate) fn record_batch(&self) -> usize {
        record_batch(self.read_batch())
    }
}
