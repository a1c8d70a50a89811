//! The contract's records (C19). The version of a record is that of its node plus one.

use simba_backend::{
    Effect, LeaseName, Record, RecordKind, RecordPage, RecordQuery, RecordVersion, RecordWrite,
};
use zookeeper_client::Error;

use crate::{
    connection::{ANY, Op, Read},
    failure::Fault,
    shared::Call,
};

/// The version of a record's node; `None` if it is missing.
fn node_version(version: RecordVersion) -> Option<i32> {
    version.0.checked_sub(1).map(|version| i32::try_from(version).unwrap_or(i32::MAX))
}

/// The steps of a transaction that fail unless a record has this version. Only a create can check that a node
/// is missing.
pub(crate) fn check(node: String, version: RecordVersion) -> Vec<Op> {
    match node_version(version) {
        Some(version) => vec![Op::Check(node, version)],
        None => vec![Op::Create(node.clone(), Vec::new()), Op::Delete(node, ANY)],
    }
}

pub(crate) async fn read(call: Call<'_>, query: &RecordQuery) -> Result<RecordPage, Fault> {
    let RecordQuery { kind, names: wanted, .. } = query;

    let mut names: Vec<LeaseName> = query.only().cloned().into_iter().collect();
    if names.is_empty() {
        let nodes = call.connection.children(&call.shared.layout.fires(), call.deadline).await?;
        let name = |node: &String| LeaseName::new(node.strip_prefix(kind.as_str())?.strip_prefix('@')?).ok();
        names.extend(nodes.iter().filter_map(name));
        names.retain(|name| name.as_str().starts_with(&wanted.prefix) && Some(name) > wanted.after.as_ref());
        names.sort_unstable();
        names.truncate(wanted.limit.max(1) as usize);
    }

    read_named(call, *kind, &names).await
}

pub(crate) async fn read_named(
    call: Call<'_>,
    kind: RecordKind,
    names: &[LeaseName],
) -> Result<RecordPage, Fault> {
    let Call { shared, connection, deadline } = call;

    let reads: Vec<_> = names.iter().map(|name| Read::Data(shared.layout.versioned(kind, name))).collect();
    let mut records = RecordPage::new();
    for (name, node) in names.iter().cloned().zip(connection.read(&reads, Effect::None, deadline).await?) {
        let Some(stat) = node.stat else { continue };
        let version = RecordVersion(u64::from(stat.version.cast_unsigned()) + 1);
        records.push(Record::from_packed(name, version, &String::from_utf8_lossy(&node.data)));
    }

    Ok(records)
}

pub(crate) async fn write(call: Call<'_>, write: &RecordWrite) -> Result<Option<RecordVersion>, Fault> {
    let Call { shared, connection, deadline } = call;
    let node = shared.layout.versioned(write.kind, &write.name);
    let data = write.packed().into_bytes();
    let op = match node_version(write.replaces) {
        Some(version) => Op::Set(node, data, version),
        None => Op::Create(node, data),
    };
    match connection.commit(&[op], deadline).await {
        Ok(_) => Ok(Some(RecordVersion(write.replaces.0 + 1))),
        // A create finds no parent only if the store is missing.
        Err(Fault::Node { error, .. }) if write.replaces != RecordVersion::NONE || error != Error::NoNode => {
            Ok(None)
        }
        Err(fault) => Err(fault),
    }
}
