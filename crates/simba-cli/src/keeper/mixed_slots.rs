//! One name, used with and without slots, is two locks. This warns when both are held at once.

use std::time::Duration;

use simba::{Error, Inspector, LeaseName, Simba, Term, semaphore::slot_of};

use crate::log;

/// Shorter runs cost no call to the store.
const DELAY: Duration = Duration::from_secs(1);

/// Checks once, in the background.
pub(crate) fn warn_of_mixed_slots(client: &Simba, lock: &Term) {
    if lock.name().is_keyed() {
        return;
    }

    let store = client.inspect();
    let lock = lock.clone();
    tokio::spawn(async move {
        tokio::time::sleep(DELAY).await;

        // The renewals report a store that fails.
        if lock.is_valid() && matches!(is_other_held(&store, lock.name()).await, Ok(true)) {
            let name = slot_of(lock.name()).map_or(lock.name().as_str(), |(name, _)| name);
            log::warn(format!(
                "{name:?} is held both with and without slots: these are two locks, which do not exclude each \
                 other; use the same slots everywhere, or none"
            ));
        }
    });
}

async fn is_other_held(store: &Inspector, held: &LeaseName) -> Result<bool, Error> {
    Ok(match slot_of(held) {
        Some((name, _)) => store.who(name).await?.is_some_and(|lease| lease.held.is_some()),
        None => store.semaphore(held.as_str()).await?.is_some_and(|found| !found.holders.is_empty()),
    })
}
