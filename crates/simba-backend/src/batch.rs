//! Reads of many names in one call (C20).

use alloc::collections::BTreeMap;

use crate::{Claim, Failure, LeaseName, RecordKind, RecordPage, RecordQuery};

/// The last claims of several schedules.
pub type Claims = BTreeMap<LeaseName, Claim>;

pub(crate) async fn records_one_by_one<F>(
    kind: RecordKind,
    names: &[LeaseName],
    read: impl Fn(RecordQuery) -> F,
) -> Result<RecordPage, Failure>
where
    F: Future<Output = Result<RecordPage, Failure>>,
{
    let mut records = RecordPage::new();
    for name in names {
        let page = read(RecordQuery::one(kind, name)).await?;
        records.extend(page.into_iter().filter(|record| record.name == *name));
    }
    Ok(records)
}
