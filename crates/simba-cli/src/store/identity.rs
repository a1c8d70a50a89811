//! Which store this is: the message about a new store, and the lines of `status`, `doctor` and `config show`.

use simba::{
    Simba,
    backend::{Finding, Level},
    connecting::StoreId,
    inspecting::{Identity, IdentityState},
};

use crate::output::log;

/// Reports a store that this client was the first to use. The event may come too late for a command that ends
/// at once.
pub(crate) fn report_birth(client: &Simba) {
    if let Some(found) = client.store() {
        report_new(&found);
    }
}

/// Reports the identity to a person who has asked for it.
pub(crate) fn report(found: &Identity) {
    report_new(found);
    match (found.check(None), found.id()) {
        (Err(failure), _) => log::warn(failure.message),
        (Ok(()), Some(id)) => log::info(format!("the store ID is {id}")),
        (Ok(()), None) => {}
    }
}

fn report_new(found: &Identity) {
    if let IdentityState::Born(_) = found.state {
        log::notice(format!("created a new store at {}; no other process uses it yet", found.place));
    }
}

/// The identity for a program; `None` if the store has none.
pub(crate) fn json(found: Option<&Identity>) -> Option<String> {
    found?.id().map(|id| id.to_string())
}

/// The finding of the doctor.
pub(crate) fn finding(found: &Identity, wanted: Option<StoreId>) -> Option<Finding> {
    let Identity { place, .. } = found;
    Some(match (found.check(wanted), found.id()) {
        // The store's own findings name the servers.
        (Err(_), None) if wanted.is_none() => return None,
        (Err(failure), _) => Finding::fail(failure.message, ""),
        (Ok(()), Some(id)) => Finding::ok(format!("store {id} at {place}")),
        (Ok(()), None) if place.is_empty() => return None,
        (Ok(()), None) => Finding::new(
            Level::Note,
            format!("the store at {place} has no ID, so simba cannot detect if it is replaced"),
            "the first run creates one; if its user may not, run `simba schema apply` as the owner of the store",
        ),
    })
}
