//! Which locks many clients want at the moment, on a store with a [`Turnstile`].

use simba_backend::{DynBackend, LeaseName, Turnstile};
use simba_core::Instant;
use std::{
    collections::HashMap,
    sync::{Arc, Mutex, Weak},
    time::Duration,
};

use crate::wait::lock;

/// How long a lock counts as crowded after this client has met another one there.
const CROWDED: Duration = Duration::from_secs(2);

/// How long the client avoids a turnstile that has failed. The server may have none, or no connection to spare.
const AVOIDED: Duration = Duration::from_secs(10);

pub(crate) struct Crowds {
    /// Weak, so that the connections end with the driver.
    backend: Weak<dyn DynBackend>,
    crowded_until: Mutex<HashMap<LeaseName, Instant>>,
    avoided_until: Mutex<Option<Instant>>,
}

impl Crowds {
    /// Returns `None` if the store has no turnstile.
    pub(super) fn on(backend: &Arc<dyn DynBackend>) -> Option<Self> {
        backend.turnstile().map(|_| Self {
            backend: Arc::downgrade(backend),
            crowded_until: Mutex::default(),
            avoided_until: Mutex::default(),
        })
    }

    /// Records that another client wants this lock too.
    pub(crate) fn met(&self, now: Instant, name: &LeaseName) {
        let mut crowded = lock(&self.crowded_until);
        if crowded.len() == crowded.capacity() {
            crowded.retain(|_, until| now < *until);
        }
        crowded.insert(name.clone(), now.saturating_add(CROWDED));
    }

    pub(crate) fn avoid_turnstile(&self, now: Instant) {
        *lock(&self.avoided_until) = Some(now.saturating_add(AVOIDED));
    }

    /// Returns the turnstile if the lock is crowded.
    pub(crate) fn turnstile_for(&self, now: Instant, name: &LeaseName) -> Option<Arc<dyn Turnstile>> {
        let is_crowded = lock(&self.crowded_until).get(name).is_some_and(|until| now < *until);
        if !is_crowded || lock(&self.avoided_until).is_some_and(|until| now < until) {
            return None;
        }
        self.backend.upgrade()?.turnstile()
    }
}
