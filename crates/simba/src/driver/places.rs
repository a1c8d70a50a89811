//! The places of a client in the queues of the store.
//!
//! A refused candidate gets a place, if the store has queues. When it stops waiting, it must leave, or the store would notify it
//! for nothing while others wait.

use simba_backend::LeaseName;
use simba_core::Request;
use std::collections::BTreeSet;

/// By their names: a client has one election for each.
#[derive(Debug, Default)]
pub(super) struct JoinedQueues {
    /// The names that are tried once, and not waited for.
    once: BTreeSet<LeaseName>,
    /// The names that were refused, so that the store may have a place for them.
    refused: BTreeSet<LeaseName>,
}

impl JoinedQueues {
    /// An election tries once, and never joins a queue.
    pub(super) fn tries_once(&mut self, name: LeaseName) {
        self.once.insert(name);
    }

    pub(super) fn refused(&mut self, name: &LeaseName) {
        if !self.once.contains(name) {
            self.refused.insert(name.clone());
        }
    }

    /// The election waits no longer: it has the lease, or gives up. Returns whether it may have a place.
    pub(super) fn ends(&mut self, name: &LeaseName) -> bool {
        self.refused.remove(name)
    }

    /// The election is over, and the next one of this name may wait.
    pub(super) fn over(&mut self, name: &LeaseName) {
        self.once.remove(name);
    }

    /// The names of an acquire for which nobody waits.
    pub(super) fn once_in(&self, request: &Request) -> Vec<LeaseName> {
        match request {
            Request::Acquire { names, .. } if !self.once.is_empty() => {
                names.iter().filter(|name| self.once.contains(*name)).cloned().collect()
            }
            _ => Vec::new(),
        }
    }
}
