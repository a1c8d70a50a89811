//! Compares the store of a nested command with that of the `simba` under which it runs.

use std::env;

use simba::{Destination, connecting::ClientSettings};

use super::{
    parent::{Parent, SHARED, keys, namespace},
    sources::{Kind, Sources},
};
use crate::{
    exit::{Exit, OTHER_STORE, USAGE},
    output::log,
};

const ADVICE: &str =
    "give the outer simba --keep-url, or choose this one's store with --url, --config or SIMBA_CONFIG";

/// A nested command can find other files than its parent did, and must change the store only by an
/// explicit choice. Two URLs may lead to one store, so `client` gets the parent's ID as its `store_id`.
pub(super) fn compare(
    parent: &Parent,
    url: &str,
    destination: Option<&Destination>,
    client: &mut ClientSettings,
    sources: &mut Sources,
) {
    let origin_if_found = |key| {
        let source = sources.source_of(key).filter(|source| source.kind == Kind::Found)?;
        Some(source.value(key)?.origin.clone())
    };
    let is_same_place = destination.map_or_default(keys).iter().any(|key| parent.has(key));

    // A parent's namespace is in a variable, which overrides every file.
    let has_none = env::var_os("SIMBA_NAMESPACE").is_some_and(|name| name.is_empty());
    if let Some(origin) = origin_if_found("namespace").filter(|_| is_same_place && has_none) {
        return sources.refuse(format!(
            "{origin}: this sets a namespace, but the simba under which the command runs has none, so their leases \
             would not exclude each other; if you mean that, pass --namespace, and otherwise set SIMBA_CONFIG to \
             the settings file of the outer simba"
        ));
    }

    let Some(origin) = origin_if_found("url") else { return };
    let refusal = format!(
        "{origin}: this names another store than that of the simba under which the command runs, so their leases \
         would not exclude each other; {ADVICE}"
    );

    // Each namespace has its own ID.
    let keeps_namespace = parent.has(&namespace(client)) || origin_if_found("namespace").is_some();
    match (parent.store_id().filter(|_| keeps_namespace), client.store_id) {
        (Some(id), None) => {
            client.store_id = Some(id);
            OTHER_STORE.get_or_init(|| Exit::new(USAGE, refusal));
        }
        (Some(id), Some(own)) if own != id && origin_if_found("store_id").is_some() => {
            sources.refuse(refusal)
        }
        (Some(_), Some(_)) => {}
        // Without an ID, only a SQLite file in place of a server is surely another store.
        (None, _) if is_same_place => {}
        (None, _) if parent.has(SHARED) && url.starts_with("sqlite:") => sources.refuse(refusal),
        (None, _) => log::warn(format!(
            "{origin}: this may name another store than that of the simba under which the command runs, and their \
             IDs cannot be compared; {ADVICE}"
        )),
    }
}
