//! Reads the claims or records of many names with few calls.
//!
//! These reads do not check the store's identity. Their callers have listed the names, or have a session.

use std::collections::BTreeMap;

use simba_backend::{Claims, LeaseName, Record, RecordKind};

use super::{inspect::Inspector, records::RECORD_PAGE};
use crate::error::Error;

impl Inspector {
    pub(crate) async fn claims_of(&self, names: &[LeaseName]) -> Result<Claims, Error> {
        let mut claims = Claims::new();
        for batch in names.chunks(self.read_batch()).map(<[_]>::to_vec) {
            claims.extend(self.call(async move |store, limit| store.claims_of(&batch, limit).await).await?);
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
                self.call(async move |store, limit| store.records_of(kind, &batch, limit).await).await??;
            records.extend(found.into_iter().map(|record| (record.name.clone(), record)));
        }
        Ok(records)
    }

    /// The most records in one call. They are much larger than claims.
    pub(crate) fn record_batch(&self) -> usize {
        self.read_batch().min(RECORD_PAGE as usize)
    }
}
