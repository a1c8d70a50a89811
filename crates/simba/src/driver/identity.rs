//! Which store the client uses.
//!
//! The client asks before each session, when it has no term that could wait for the answer. A store that
//! fails to answer is used all the same, unless the user has named the only store to use, or the client
//! knows an identity and the failure may pass: the store may have restarted without its data.
//!
//! This is the first call on a new connection. With a store far away it may take longer than the engine waits
//! for a session. Its answer then counts for the next attempt, so that each attempt gets further than the one
//! before.

use simba_backend::{
    DynBackend, Effect, Failure, FailureKind, Identity, IdentityState, PlannedInstant, Profile, RestartWait,
    Roughly, StoreId,
};
use simba_core::Instant;
use std::{sync::Mutex, time::Duration};

use super::{events::Event, timeout::bounded};
use crate::runtime::wait::lock;

#[derive(Debug)]
pub(crate) struct KnownStore {
    /// The only store to use.
    pub(crate) wanted: Option<StoreId>,
    pub(crate) profile: Profile,
    memory: Mutex<Memory>,
    /// Held during a question, so that attempts side by side ask once.
    asking: tokio::sync::Mutex<()>,
}

#[derive(Debug, Default)]
struct Memory {
    found: Option<Identity>,
    /// The store's last reply, unless a session was requested since.
    fresh: Option<IdentityState>,
    /// Offered to a store whose answer was lost. The next store needs another one, even if it is at the same
    /// place.
    offered: Option<StoreId>,
    /// From the store's last reply, until a session opens.
    restart_wait: Option<RestartWait>,
    /// When the store grants leases to the last session, and why not before.
    grants_from: Option<(Instant, Failure)>,
    /// See [`KnownStore::forgotten_until`].
    forgotten_until: Option<PlannedInstant>,
}

/// Covers a store whose clock is slower, and which reads it less often.
const RESTART_WAIT_MARGIN: Duration = Duration::from_millis(200);

impl KnownStore {
    pub(super) fn new(wanted: Option<StoreId>, backend: &dyn DynBackend) -> Self {
        Self {
            wanted,
            profile: backend.profile(),
            memory: Mutex::default(),
            asking: tokio::sync::Mutex::default(),
        }
    }

    /// The identity that the store reported last.
    pub(crate) fn found(&self) -> Option<Identity> {
        lock(&self.memory).found.clone()
    }

    /// Whether a crash of the server would lose the records of many minutes.
    pub(crate) fn is_volatile(&self) -> bool {
        lock(&self.memory).found.as_ref().is_some_and(|found| found.volatility.is_some())
    }

    /// When such a server last started before this client first reached it. It may have lost any earlier
    /// write, and this client has seen none of them.
    pub(crate) fn forgotten_until(&self) -> Option<PlannedInstant> {
        lock(&self.memory).forgotten_until
    }

    /// Returns the store's identity and what there is to report, or why no session may be opened on it.
    pub(super) async fn check(
        &self,
        backend: &dyn DynBackend,
        wall: impl Fn() -> PlannedInstant,
        limit: Duration,
    ) -> Result<(Option<StoreId>, Option<Event>), Failure> {
        let _asking = self.asking.lock().await;
        if let Some(state) = &lock(&self.memory).fresh {
            return Ok((state.id(), None));
        }

        match bounded(limit, self.ask(backend, limit)).await {
            Ok(mut found) => {
                found.check(self.wanted)?;
                self.note_first_reply(&found, wall());
                lock(&self.memory).fresh = Some(found.state.clone());
                lock(&self.memory).restart_wait = found.restart_wait.take();
                Ok((found.id(), self.remember(found)))
            }
            Err(failure) if self.must_ask_again(&failure) => Err(Failure { effect: Effect::None, ..failure }),
            Err(_) => Ok((None, None)),
        }
    }

    fn note_first_reply(&self, found: &Identity, now: PlannedInstant) {
        let mut memory = lock(&self.memory);
        if memory.found.is_none()
            && found.volatility.is_some()
            && let Some(wait) = &found.restart_wait
        {
            let age = u64::try_from(wait.age().as_millis()).unwrap_or(u64::MAX);
            memory.forgotten_until = PlannedInstant::from_millis(now.as_millis().saturating_sub(age));
        }
    }

    fn must_ask_again(&self, failure: &Failure) -> bool {
        let may_pass = !matches!(failure.kind, FailureKind::Denied | FailureKind::Unsuitable);
        let had_identity = self.found().is_some_and(|found| found.id().is_some());
        self.wanted.is_some() || (may_pass && had_identity)
    }

    /// A session is asked for. The next one needs a new answer.
    pub(super) fn use_answer(&self) {
        lock(&self.memory).fresh = None;
    }

    /// A session has opened. Logs if it must wait for its first lease.
    pub(super) fn begin_restart_wait(&self, now: Instant, lease: Duration) {
        let wait = lock(&self.memory).restart_wait.take();
        let Some(wait) = wait.filter(|wait| !wait.left(lease).is_zero()) else { return };

        let left = wait.left(lease).saturating_add(RESTART_WAIT_MARGIN);
        tracing::warn!(name: "RestartWait", "waiting {}: {}", Roughly(left), wait.failure);
        lock(&self.memory).grants_from = Some((now.saturating_add(left), wait.failure));
    }

    /// How long the store still grants no lease, and why.
    pub(crate) fn restart_wait(&self, now: Instant) -> Option<(Duration, Failure)> {
        let (end, failure) = lock(&self.memory).grants_from.clone()?;
        (now < end).then(|| (end.saturating_since(now), failure))
    }

    async fn ask(&self, backend: &dyn DynBackend, limit: Duration) -> Result<Identity, Failure> {
        if self.wanted.is_some() {
            let found = backend.identify(None, limit).await?;
            // Only a store without an identity needs more. A missing one is not the wanted one, and nobody
            // wants another one there.
            if found.state != IdentityState::Unnamed {
                return Ok(found);
            }
        }
        let new = self.offer();
        backend.identify(new, limit).await
    }

    /// An identity for a store that has none; nothing if the system has no random bytes.
    fn offer(&self) -> Option<StoreId> {
        let mut memory = lock(&self.memory);
        memory.offered = memory.offered.or_else(new_store_id);
        memory.offered
    }

    fn remember(&self, found: Identity) -> Option<Event> {
        let mut memory = lock(&self.memory);
        memory.offered = None;
        let before = memory.found.as_ref().and_then(Identity::id);
        let place = found.place.as_str().into();
        let state = found.state.clone();
        if before.is_none() || found.id().is_some() {
            memory.found = Some(found);
        }
        match (before, state.id()) {
            (Some(before), Some(id)) if before != id => Some(Event::StoreChanged { place, before, id }),
            (None, Some(id)) if state == IdentityState::Born(id) => Some(Event::StoreCreated { place, id }),
            _ => None,
        }
    }
}

/// A new identity; nothing if the system has no random bytes.
pub(crate) fn new_store_id() -> Option<StoreId> {
    simba_connect::random().ok().map(|bytes| StoreId::new(u128::from_le_bytes(bytes)))
}
