//! Reads of many names in one call (C20).
//!
//! The defaults give correct replies, because a wrapper may report the profile of a store without forwarding
//! these calls.

use alloc::collections::BTreeMap;

use crate::{Claim, Failure, IfRecords, LeaseName, RecordKind, RecordPage, RecordQuery};

/// The last claims of several schedules.
pub type Claims = BTreeMap<LeaseName, Claim>;

pub(crate) async fn claims_one_by_one<'a, F>(
    names: &'a [LeaseName],
    read: impl Fn(&'a LeaseName) -> F,
) -> Result<Claims, Failure>
where
    F: Future<Output = Result<Option<Claim>, Failure>>,
{
    let mut claims = Claims::new();
    for name in names {
        claims.extend(read(name).await?.map(|claim| (name.clone(), claim)));
    }
    Ok(claims)
}

pub(crate) async fn records_one_by_one<F>(
    kind: RecordKind,
    names: &[LeaseName],
    read: impl Fn(RecordQuery) -> F,
) -> Result<IfRecords<RecordPage>, Failure>
where
    F: Future<Output = Result<IfRecords<RecordPage>, Failure>>,
{
    let mut records = RecordPage::new();
    for name in names {
        match read(RecordQuery::one(kind, name)).await? {
            Ok(page) => records.extend(page.into_iter().filter(|record| record.name == *name)),
            Err(missing) => return Ok(Err(missing)),
        }
    }
    Ok(Ok(records))
}
