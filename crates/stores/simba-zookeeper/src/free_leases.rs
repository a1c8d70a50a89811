//! Remembers leases that have become free, so that an acquire needs one round trip instead of two.
//!
//! A refused acquire has read the version of the lease's node, and a release does not change that version. So
//! after the watch has reported the release, or after this process has released the lease itself, an acquire
//! can write at that version without a read. If the memory is old, the transaction fails as a whole, and the
//! acquire reads after all. So the memory saves time, and decides nothing.

use std::collections::BTreeMap;

use parking_lot::Mutex;
use simba_backend::LeaseName;

use crate::records::LeaseState;

#[derive(Debug)]
struct Remembered {
    node: LeaseState,
    is_free: bool,
}

/// How many leases are remembered. An acquire of any other lease reads first.
const MAX_LEASES: usize = 100_000;

#[derive(Debug, Default)]
pub(crate) struct FreeLeases(Mutex<BTreeMap<LeaseName, Remembered>>);

impl FreeLeases {
    /// Records that another session holds the lease.
    pub(crate) fn refused(&self, name: &LeaseName, node: LeaseState) {
        self.remember(name, Remembered { node, is_free: false });
    }

    /// Records that this process has released the lease.
    pub(crate) fn released(&self, name: &LeaseName, node: LeaseState) {
        self.remember(name, Remembered { node, is_free: true });
    }

    fn remember(&self, name: &LeaseName, lease: Remembered) {
        if name.is_keyed() {
            return;
        }
        let mut all = self.0.lock();
        if all.len() >= MAX_LEASES && !all.contains_key(name) {
            all.clear();
        }
        all.insert(name.clone(), lease);
    }

    /// Forgets a lease that this process has acquired.
    pub(crate) fn won(&self, name: &LeaseName) {
        self.0.lock().remove(name);
    }

    /// The watch reports that the lease is free, or that somebody has it.
    pub(crate) fn reported(&self, name: &LeaseName, is_free: bool) {
        if let Some(lease) = self.0.lock().get_mut(name) {
            lease.is_free = is_free;
        }
    }

    /// Discards the reports of a watch that has stopped, because they become stale.
    pub(crate) fn watch_ended(&self) {
        self.0.lock().values_mut().for_each(|lease| lease.is_free = false);
    }

    /// The state of the node at which the lease can be acquired, if it is free. Returns it once.
    pub(crate) fn take(&self, name: &LeaseName) -> Option<LeaseState> {
        let mut all = self.0.lock();
        let lease = all.get_mut(name).filter(|lease| lease.is_free)?;
        lease.is_free = false;
        Some(lease.node)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use simba_connect::Era;

    #[test]
    fn a_free_lease_is_returned_once_and_only_after_a_refusal_or_a_release() {
        let free = FreeLeases::default();
        let [a, b] = ["a", "b"].map(|name| LeaseName::new(name).unwrap());
        free.reported(&a, true);
        assert_eq!(free.take(&a), None, "its version is unknown");

        let node = |version| LeaseState { version, era: Era::default() };
        free.refused(&a, node(7));
        assert_eq!(free.take(&a), None, "somebody has it");
        free.reported(&a, true);
        free.reported(&b, true);
        assert_eq!((free.take(&a), free.take(&a), free.take(&b)), (Some(node(7)), None, None));

        free.reported(&a, true);
        free.reported(&a, false);
        assert_eq!(free.take(&a), None, "somebody has it again");

        free.reported(&a, true);
        free.watch_ended();
        assert_eq!(free.take(&a), None, "the report is old");

        free.reported(&a, true);
        free.won(&a);
        assert_eq!(free.take(&a), None);

        free.released(&a, node(8));
        assert_eq!((free.take(&a), free.take(&a)), (Some(node(8)), None));
    }
}
