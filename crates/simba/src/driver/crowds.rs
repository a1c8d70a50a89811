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
    crowded: Mutex<HashMap<LeaseName, Crowd>>,
    avoided_until: Mutex<Option<Instant>>,
}

#[derive(Clone, Copy)]
struct Crowd {
    until: Instant,
    /// How long this client has waited for its last admission.
    waited: Duration,
}

impl Crowds {
    /// Returns `None` if the store has no turnstile.
    pub(super) fn on(backend: &Arc<dyn DynBackend>) -> Option<Self> {
        backend.turnstile().map(|_| Self {
            backend: Arc::downgrade(backend),
            crowded: Mutex::default(),
            avoided_until: Mutex::default(),
        })
    }

    /// Records that another client wants this lock too. `waited` is the time until the admission, if they have met at the turnstile.
    pub(crate) fn met(&self, now: Instant, name: &LeaseName, waited: Option<Duration>) {
        let mut crowded = lock(&self.crowded);
        let waited: Duration = waited.or_else(|| Some(crowded.get(name)?.waited)).unwrap_or_default();
        if crowded.len() == crowded.capacity() {
            crowded.retain(|_, crowd| now < crowd.until);
        }
        crowded.insert(name.clone(), Crowd { until: now.saturating_add(CROWDED), waited });
    }

    pub(crate) fn avoid_turnstile(&self, now: Instant) {
        *lock(&self.avoided_until) = Some(now.saturating_add(AVOIDED));
    }

    /// If the lock is crowded: returns the turnstile, and how long this client has waited there for its last admission.
    pub(crate) fn turnstile_for(
        &self,
        now: Instant,
        name: &LeaseName,
    ) -> Option<(Arc<dyn Turnstile>, Duration)> {
        let crowd: Crowd = lock(&self.crowded).get(name).copied().filter(|crowd| now < crowd.until)?;
        if lock(&self.avoided_until).is_some_and(|until| now < until) {
            return None;
        }
        Some((self.backend.upgrade()?.turnstile()?, crowd.waited))
    }
}
