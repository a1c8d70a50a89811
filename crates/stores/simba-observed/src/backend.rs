//! The contract's calls.

use std::{sync::Arc, time::Duration};

use simba_backend::{
    AcquireReport, Backend, Blockers, ClaimRequest, Claimed, Claims, Examination, Expiry, Failure,
    FencingToken, Forced, Grant, Hint, HintSink, Identity, KeepAlive, LeaseName, LeaseQuery, Listing, Opened,
    Owner, PlannedInstant, Profile, Record, RecordQuery, RecordVersion, RecordWrite, ReleaseReport, Schema,
    SessionId, StoreId, Version,
};

use crate::{
    Change, Features, Host, ObjectStore, RequestKind, SystemHost,
    call::AT_ONCE,
    objects::{KEYED, LEASES, Lease, lease_at, lease_key},
    protocol::{Node, Protocol},
};

/// The [`Backend`] of an [`ObjectStore`]. It needs a tokio runtime with timers.
///
/// A session belongs to the backend that has opened it, and to its clones. So does the time for which it has
/// observed other sessions.
#[derive(Debug)]
pub struct Observed<S>(Arc<Protocol<S>>);

impl<S> Clone for Observed<S> {
    fn clone(&self) -> Self {
        Self(Arc::clone(&self.0))
    }
}

impl<S: ObjectStore> Observed<S> {
    /// Creates the backend, without a request.
    pub fn new(store: S) -> Self {
        Self::with_host(store, SystemHost::default())
    }

    /// As [`new`](Self::new), with other clocks. For tests.
    pub fn with_host(store: S, host: impl Host) -> Self {
        let node = Arc::new(Node::new(host, store.features().obeys_conditions));
        Self(Arc::new(Protocol { store, node }))
    }

    /// A backend for the same objects with other credentials. It shares the sessions of this one.
    #[must_use]
    pub fn reloaded(&self, store: S) -> Self {
        Self(Arc::new(Protocol { store, node: Arc::clone(&self.0.node) }))
    }

    /// The store.
    #[must_use]
    pub fn store(&self) -> &S {
        &self.0.store
    }
}

impl<S: ObjectStore> Backend for Observed<S> {
    fn profile(&self) -> Profile {
        let features: Features = self.0.store.features();
        let mut profile = Profile::default();
        profile.broadcast = features.watch;
        profile.raises_tokens = true;
        profile.expiry = Expiry::Observed;
        profile.keyed_locks = features.keyed_locks;
        profile.max_batch = Some(4 * AT_ONCE);
        profile.min_poll_interval = features.min_poll_interval;
        profile.has_unqueued_waiters = true;
        profile
    }

    async fn open(&self, lease: Duration, owner: &Owner, limit: Duration) -> Result<Opened, Failure> {
        let call = self.0.call(limit);
        let maintenance = call.maintenance();
        // A process that runs for a moment makes no keep-alive.
        tokio::join!(self.0.open_or_probe(&call, lease, owner), self.0.sweep_if_due(&maintenance, lease)).0
    }

    async fn keep_alive(
        &self,
        session: SessionId,
        known: Option<Version>,
        limit: Duration,
    ) -> Result<KeepAlive, Failure> {
        self.0.keep_alive(&self.0.call(limit).renewing(&self.0.node.redials), session, known).await
    }

    async fn redial(&self, _limit: Duration) -> Result<(), Failure> {
        self.0.node.redials.notify_waiters();
        Ok(())
    }

    async fn acquire(
        &self,
        session: SessionId,
        names: &[LeaseName],
        _once: &[LeaseName],
        _claims: &[LeaseName],
        limit: Duration,
    ) -> Result<AcquireReport, Failure> {
        self.0.acquire(&self.0.call(limit), session, names).await.map(AcquireReport::from)
    }

    async fn release(
        &self,
        session: SessionId,
        grants: &[Grant],
        limit: Duration,
    ) -> Result<ReleaseReport, Failure> {
        self.0.release(&self.0.call(limit), session, grants).await.map(ReleaseReport::from)
    }

    async fn close(&self, session: SessionId, limit: Duration) -> Result<(), Failure> {
        self.0.close(&self.0.call(limit), session).await
    }

    async fn list_leases(&self, query: &LeaseQuery, limit: Duration) -> Result<Listing, Failure> {
        self.0.list_leases(&self.0.call(limit), query).await
    }

    async fn force_release(
        &self,
        name: &LeaseName,
        token: FencingToken,
        limit: Duration,
    ) -> Result<Forced, Failure> {
        self.0.force_release(&self.0.call(limit), name, token).await
    }

    async fn evict(&self, session: SessionId, limit: Duration) -> Result<bool, Failure> {
        self.0.evict(&self.0.call(limit), session).await
    }

    async fn raise_token(
        &self,
        name: &LeaseName,
        above: FencingToken,
        limit: Duration,
    ) -> Result<FencingToken, Failure> {
        self.0.raise_token(&self.0.call(limit), name, above).await
    }

    async fn blockers(&self, lease: Option<&LeaseName>, limit: Duration) -> Result<Blockers, Failure> {
        let Some(name) = lease else { return Ok(Blockers::new()) };
        self.0.blockers(&self.0.call(limit), name).await
    }

    async fn claim(
        &self,
        session: SessionId,
        claim: &ClaimRequest,
        limit: Duration,
    ) -> Result<Option<Claimed>, Failure> {
        self.0.claim(&self.0.call(limit), session, claim).await
    }

    async fn finish(&self, grant: &Grant, planned: PlannedInstant, limit: Duration) -> Result<bool, Failure> {
        Protocol::finish(&self.0.call(limit), grant, planned).await
    }

    async fn claims_of(&self, names: &[LeaseName], limit: Duration) -> Result<Claims, Failure> {
        let mut claims = Claims::new();
        for name in names {
            let lease = self.0.call(limit).read::<Lease>(&lease_key(name)).await?;
            claims.extend(lease.and_then(|lease| Some((name.clone(), lease.body.claim()?))));
        }
        Ok(claims)
    }

    async fn read_records(&self, query: &RecordQuery, limit: Duration) -> Result<Vec<Record>, Failure> {
        self.0.read_records(&self.0.call(limit), query).await
    }

    async fn write_record(
        &self,
        write: &RecordWrite,
        limit: Duration,
    ) -> Result<Option<RecordVersion>, Failure> {
        Protocol::write_record(&self.0.call(limit), write).await
    }

    async fn examine(&self, limit: Duration) -> Examination {
        self.0.examine(&self.0.call(limit)).await
    }

    fn schema(&self) -> Option<Schema> {
        self.0.store.schema()
    }

    async fn replace_identity(&self, new: StoreId, limit: Duration) -> Result<(), Failure> {
        self.0.replace_identity(&self.0.call(limit), new).await
    }

    async fn identify(&self, new: Option<StoreId>, limit: Duration) -> Result<Identity, Failure> {
        self.0.identify(&self.0.call(limit), new).await
    }

    /// Watches no sessions: each node would hear every other node's renewals.
    async fn watch(&self, sink: HintSink) -> Failure {
        let report = move |change: Change<'_>| match change {
            Change::Began => sink.send(Hint::Missed),
            Change::Object { key, body } => {
                // A keyed lock is free only for the moment before it is taken, and its release is the delete.
                let is_freed =
                    |name: &LeaseName| body.is_none_or(|body| !name.is_keyed() && Lease::is_free(body));
                if let Some(name) = lease_at(key).filter(is_freed) {
                    sink.send(Hint::Freed(name));
                }
            }
        };

        // A watch may begin with a listing.
        for kind in [RequestKind::Watch, RequestKind::List] {
            if let Some((pause, _)) = self.0.store.retry_after_for(kind) {
                tokio::time::sleep(pause).await;
            }
        }
        self.0.store.watch(&[LEASES, KEYED], &report).await
    }
}
