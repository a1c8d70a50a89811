//! The contract's records (C19). The version of a record is the revision that wrote its key.

use simba_backend::{
    InspectQuery, LeaseName, Record, RecordKind, RecordPage, RecordQuery, RecordVersion, RecordWrite,
};

use crate::{
    context::Context,
    failure::Fault,
    records::name,
    rpc::{Client, KeyValue, RangeRequest, behind, get, get_range, put, read_at, when, written_at},
};

pub(crate) async fn read(
    context: &Context,
    mut client: Client,
    query: &RecordQuery,
) -> Result<RecordPage, Fault> {
    let all = context.layout.versioned(query.kind, "");
    let InspectQuery { prefix, after, limit } = &query.names;
    // Appending a zero byte gives the next possible key.
    let first = after.as_ref().map_or_default(|after| format!("{after}\0")).max(prefix.clone());
    let key = format!("{all}{first}").into_bytes();
    let range_end = behind(&format!("{all}{prefix}"));
    if key >= range_end {
        return Ok(RecordPage::new());
    }

    let page = RangeRequest { key, range_end, limit: i64::from(*limit).max(1), ..RangeRequest::default() };
    let response = client.txn(vec![get_range(page)]).await?;

    read_at(&response.responses, 0).iter().map(|kv| record(kv, &all)).collect()
}

pub(crate) async fn read_named(
    context: &Context,
    mut client: Client,
    kind: RecordKind,
    names: &[LeaseName],
) -> Result<RecordPage, Fault> {
    let all = context.layout.versioned(kind, "");
    let response = client.txn(names.iter().map(|name| get(&format!("{all}{name}"))).collect()).await?;

    let found = (0..names.len()).flat_map(|index| read_at(&response.responses, index));
    found.map(|kv| record(kv, &all)).collect()
}

fn record(kv: &KeyValue, prefix: &str) -> Result<Record, Fault> {
    let version = RecordVersion(kv.mod_revision.cast_unsigned());
    Ok(Record::from_packed(name(kv, prefix)?, version, &String::from_utf8_lossy(&kv.value)))
}

pub(crate) async fn write(
    context: &Context,
    mut client: Client,
    write: &RecordWrite,
) -> Result<Option<RecordVersion>, Fault> {
    let key = context.layout.versioned(write.kind, write.name.as_str());
    let request =
        when(vec![written_at(&key, write.replaces.0.cast_signed())], vec![put(&key, write.packed(), 0)]);
    let response = client.call(request).await?;
    let revision = response.header.as_ref().ok_or("a response has no header")?.revision;
    Ok(response.succeeded.then_some(RecordVersion(revision.cast_unsigned())))
}
