//! The records of the store (C19).

use std::collections::BTreeMap;

use simba_backend::{LeaseName, Record, RecordKind, RecordQuery, RecordVersion, RecordWrite};

use crate::listing::in_range;

/// Records as a plain value.
#[derive(Clone, Debug, Default)]
pub struct Records(BTreeMap<RecordKind, BTreeMap<LeaseName, Record>>);

impl Records {
    /// One record.
    #[must_use]
    pub fn get(&self, kind: RecordKind, name: &LeaseName) -> Option<&Record> {
        self.0.get(&kind)?.get(name)
    }

    /// A page of records.
    #[must_use]
    pub fn read(&self, RecordQuery { kind, names, .. }: &RecordQuery) -> Vec<Record> {
        let matching = self.0.get(kind).into_iter().flat_map(|records| in_range(records, names));
        matching.take(names.limit.max(1) as usize).map(|(_, record)| record.clone()).collect()
    }

    /// Replaces a record, unless it has another version.
    pub fn write(&mut self, write: &RecordWrite) -> Option<RecordVersion> {
        if RecordVersion::of(self.get(write.kind, &write.name)) != write.replaces {
            return None;
        }
        let version = RecordVersion(write.replaces.0 + 1);
        self.0.entry(write.kind).or_default().insert(write.name.clone(), write.clone().written(version));
        Some(version)
    }
}
