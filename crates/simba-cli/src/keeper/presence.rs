//! A presence marker, by which each service appears in the list of nodes.
//!
//! A store lists processes by the leases that they hold, and a process that stands by holds none. So each service holds one of the leases
//! `simba.node:1`, `simba.node:2` and so on. Nobody works under them, and a service works without one. The store keeps a name for ever, so
//! there are only as many as there were services at a time.

use std::collections::HashSet;

use simba::{LockError, LockTerm, Simba};
use simba_axum::view::PLACES;

/// Holds a marker until the client closes.
pub(super) async fn hold(client: Simba) {
    loop {
        // A call that failed is repeated, as is one that another service has forestalled.
        if let Ok(Some(marker)) = take(&client).await {
            marker.revoked().await;
        }
        tokio::time::sleep(client.timing().renew()).await;
    }
}

async fn take(client: &Simba) -> Result<Option<LockTerm>, LockError> {
    let markers = client.inspect().leases(PLACES).await?;
    let held: HashSet<String> = markers
        .into_iter()
        .filter(|marker| marker.held.is_some())
        .map(|marker| marker.name.to_string())
        .collect();
    let mut free = (1u32..).map(|number| format!("{PLACES}{number}")).filter(|name| !held.contains(name));
    // Services that start at once choose different markers.
    let skipped = std::process::id() as usize % (held.len() / 2 + 4);
    match free.nth(skipped) {
        Some(name) => client.lock(&name)?.note().try_acquire().await,
        None => Ok(None),
    }
}
