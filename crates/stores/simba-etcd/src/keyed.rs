//! Keyed locks (C18).
//!
//! They have `kh/NAME` and `kl/NAME` in place of `h/NAME` and `l/NAME`, so that listings and watches of
//! leases skip them. A release deletes both. Tokens are revisions, as for all leases. `kl/~FAMILY` has the
//! era of the whole family, and an acquire compares that it is unchanged.
//!
//! `kl/NAME` must outlive a session that etcd has ended too early (see `guard.rs`), so it is attached to no
//! lease. After a crash, other clients delete it as soon as the guard is gone.

use std::collections::BTreeSet;

use simba_backend::{FencingToken, LeaseName};
use simba_connect::Era;

use crate::{
    context::Context,
    failure::Fault,
    family::Family,
    layout::CHUNK,
    owners::owners,
    records::{LastTerm, name},
    rpc::{Client, RangeRequest, behind, delete, get, made_at, nested, put, read_at, when, written_at},
};

/// How many records a sweep reads at once.
const PAGE: i64 = 1_000;

/// Returns the family of a keyed lock, and creates a missing one.
pub(crate) async fn family(
    context: &Context,
    client: &mut Client,
    name: &LeaseName,
) -> Result<Option<Family>, Fault> {
    let Some(family) = name.family() else { return Ok(None) };
    if let Some(known) = context.families(|families| families.get(family).copied()) {
        return Ok(Some(known));
    }
    let key = context.layout.family(family);
    let create = when(vec![made_at(&key, 0)], vec![put(&key, LastTerm::released(FencingToken::FIRST), 0)]);
    let found = client.txn(vec![nested(create), get(&key)]).await?;
    let record = LastTerm::read(read_at(&found.responses, 1).first().ok_or("a family has no record")?)?;
    let found = Family { era: Era::of(record.token), written: record.written };
    context.families(|families| families.insert(family.to_owned(), found));
    Ok(Some(found))
}

/// Deletes the records of keys whose sessions are over.
pub(crate) async fn sweep(context: &Context, mut client: Client) -> Result<(), Fault> {
    let layout = &context.layout;
    let all = layout.records_like(LeaseName::KEYED);
    let mut key: Vec<u8> = all.clone().into();

    loop {
        let page = client
            .call(RangeRequest { key, range_end: behind(&all), limit: PAGE, ..RangeRequest::default() })
            .await?;

        let held = |record| {
            let last = LastTerm::read(record).ok()?;
            Some((name(record, &all).ok()?, last.owner?, last.written))
        };
        let mut terms: Vec<(LeaseName, i64, i64)> = page.kvs.iter().filter_map(held).collect();

        let sessions: BTreeSet<i64> = terms.iter().map(|(_, owner, _)| *owner).collect();
        let living = owners(context, &mut client, &sessions).await?;
        terms.retain(|(_, owner, _)| !living.contains_key(owner));

        for part in terms.chunks(CHUNK) {
            let forget = |(name, owner, written): &(LeaseName, i64, i64)| {
                let record = layout.record(name);
                let compare = vec![
                    written_at(&record, *written),
                    made_at(&layout.holder(name), 0),
                    made_at(&layout.guard(*owner), 0),
                ];
                nested(when(compare, vec![delete(&record)]))
            };
            client.txn(part.iter().map(forget).collect()).await?;
        }

        match page.kvs.last() {
            Some(last) if i64::try_from(page.kvs.len()) == Ok(PAGE) => key = [&last.key[..], &[0]].concat(),
            _ => return Ok(()),
        }
    }
}
