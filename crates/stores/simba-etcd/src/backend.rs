//! The store: each call of the contract, on one connection.

use std::{
    collections::{BTreeSet, HashMap},
    fmt,
    future::Future,
    sync::{
        Arc,
        atomic::{AtomicU32, Ordering},
    },
    time::Duration,
};

use simba_backend::{
    AcquireReport, Acquired, Backend, ClaimRequest, Claimed, Claims, Effect, Exactly, Examination, Failure,
    FailureKind, FencingToken, Forced, Grant, HintSink, Identity, KeepAlive, LeaseName, LeaseQuery, Listing,
    Opened, Owner, Owners, PlannedInstant, Profile, RecordKind, RecordPage, RecordQuery, RecordVersion,
    RecordWrite, ReleaseReport, Schema, SessionId, StoreId, Version,
};
use simba_connect::{
    Connector, Deadline, NameGuard, NameOrder, Pool, Retries, Retry, Stays, after_password, again_if_cut,
    queue::Places, release_again_if_cut,
};

use crate::{
    admin,
    config::EtcdConfig,
    connection::{Connection, EtcdConnector, Members, call},
    context::{Context, SessionMemory},
    doctor,
    failure::{Fault, timed_out},
    identity, keep_alive, keyed,
    layout::lease_of,
    lease, ledger, owners,
    queue::{AcquireMode, pass_first},
    rpc::Client,
    session, versioned, watch,
};

/// The most names in one read: the operations that etcd allows in a transaction by default.
const READ_BATCH: usize = 128;

/// Leases on etcd. Clones share the connections, which belong to the runtime of the first call.
#[derive(Clone)]
pub struct EtcdBackend(Arc<Inner>);

struct Inner {
    context: Context,
    members: Arc<Members>,
    /// For all calls. Each request is a stream of its own, and waits for no other.
    pool: Connection,
    order: NameOrder,
    renewals: AtomicU32,
}

/// A client that uses no keyed locks deletes those of crashed owners once per this many keep-alives: every
/// five minutes by default.
const SWEEP_EVERY: u32 = 60;

impl fmt::Debug for EtcdBackend {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "EtcdBackend({})", self.config().display_name())
    }
}

/// Our own limit: etcd accepts longer leases.
const MAX_LEASE: Duration = Duration::from_secs(365 * 24 * 3_600);

impl EtcdBackend {
    /// Makes a store on the members that `config` names. It connects at the first call.
    ///
    /// # Errors
    /// None at present. The first call reports problems with the members.
    pub fn new(config: EtcdConfig) -> Result<Self, Failure> {
        Self::on(config, Arc::default(), Arc::default())
    }

    /// The same store with other credentials, other certificates or more hosts. Running sessions continue,
    /// and it stays with the cluster that `self` knows.
    ///
    /// # Errors
    /// None at present.
    pub fn renewed(&self, config: EtcdConfig) -> Result<Self, Failure> {
        Self::on(config, Arc::clone(&self.0.members), Arc::clone(&self.0.context.places))
    }

    fn on(config: EtcdConfig, members: Arc<Members>, places: Arc<Places>) -> Result<Self, Failure> {
        let config = Arc::new(config);
        let connector =
            Arc::new(EtcdConnector { config: Arc::clone(&config), members: Arc::clone(&members) });
        let pool = Pool::new(&connector, Stays::Long);
        let order = NameOrder::default();
        let context = Context::new(config, places);
        Ok(Self(Arc::new(Inner { context, members, pool, order, renewals: AtomicU32::new(0) })))
    }

    /// The configuration.
    pub fn config(&self) -> &EtcdConfig {
        &self.0.context.config
    }

    /// Waits for the earlier calls with these names. Also returns the rest of the limit.
    async fn in_order(
        &self,
        names: BTreeSet<LeaseName>,
        limit: Duration,
    ) -> Result<(NameGuard, Duration), Failure> {
        let deadline = Deadline::after(limit);
        let guard = self.0.order.enter(names, deadline).await;
        Ok((guard.ok_or_else(|| timed_out(self.config(), Effect::None))?, deadline.left()))
    }

    async fn acquire_as(
        &self,
        session: SessionId,
        names: &[LeaseName],
        mode: AcquireMode<'_>,
        limit: Duration,
    ) -> Result<Acquired, Failure> {
        let Some(lease) = lease_of(session) else { return Ok(Acquired::Expired) };
        let (_order, limit) = self.in_order(names.iter().cloned().collect(), limit).await?;
        let Inner { context, pool, .. } = &*self.0;
        let deadline = Deadline::after(limit);

        let first = |client| lease::acquire(context, client, lease, names, &mode, limit);
        let Some(mut judged) = call(pool, limit, first).await? else {
            context.places.forget(lease);
            return Ok(Acquired::Expired);
        };

        let mut kept = std::mem::take(&mut judged.kept);
        let mut retries = Retries::until(deadline);
        while let Some((name, first)) = kept.iter().next()
            && let Some(retry) = retries.next().await
        {
            if retry == Retry::Pass {
                let pass = |client| async {
                    Ok(pass_first(client, &context.layout, name, i64::MAX, first.free_at).await?)
                };
                // The next attempt shows whether this succeeded.
                drop(call(pool, deadline.left(), pass).await);
            }

            let names = kept.keys().cloned().collect::<Vec<_>>();
            let limit = deadline.left();
            let mode = AcquireMode::Tries(if retry == Retry::Take { kept.clone() } else { HashMap::new() });
            let again = |client| lease::acquire(context, client, lease, &names, &mode, limit);
            // If the failed call has won a lease, the next keep-alive lists it.
            let Ok(Some(later)) = call(pool, limit, again).await else { break };
            kept.retain(|name, _| later.kept.contains_key(name));
            judged.add(later);
        }

        Ok(judged.acquired(names))
    }

    /// A record that stays after a failure blocks nobody, and the next sweep deletes it.
    async fn sweep_keys(&self, limit: Duration) {
        drop(call(&self.0.pool, limit, |client| keyed::sweep(&self.0.context, client)).await);
    }

    /// Carries out a call of the fenced writer.
    pub(crate) async fn call<T, F>(&self, limit: Duration, act: impl Fn(Client) -> F) -> Result<T, Failure>
    where
        F: Future<Output = Result<T, Fault>>,
    {
        call(&self.0.pool, limit, act).await
    }

    /// For calls that do nothing the second time.
    async fn repeatable<T, F>(&self, limit: Duration, act: impl Fn(Client) -> F) -> Result<T, Failure>
    where
        F: Future<Output = Result<T, Fault>>,
    {
        again_if_cut(limit, |limit| call(&self.0.pool, limit, &act)).await
    }
}

impl Backend for EtcdBackend {
    fn profile(&self) -> Profile {
        // Tokens are not consecutive, because they are revisions of the whole cluster.
        let mut profile = Profile::default().batching_reads(READ_BATCH).reading_owners();
        profile.broadcast = self.config().broadcast;
        profile.keeps_queues = self.config().broadcast;
        // Each keep-alive looks at eight leases, so only an owner of few sees them at once.
        profile.sees_foreign_changes = true;
        profile.raises_tokens = true;
        profile.keyed_locks = true;
        profile.pipelines = true;
        // Other nodes may have `broadcast=off`, even if this one does not.
        profile.has_unqueued_waiters = true;
        profile
    }

    async fn open(&self, lease: Duration, owner: &Owner, limit: Duration) -> Result<Opened, Failure> {
        if lease > MAX_LEASE || lease.is_zero() {
            let text = format!(
                "cannot use the lease duration {}; it must be above 0 and at most 365 days",
                Exactly(lease)
            );
            return Err(Failure::new(FailureKind::Unsuitable, Effect::None, text));
        }
        self.call(limit, |client| session::open(&self.0.context, client, lease, owner)).await
    }

    async fn keep_alive(
        &self,
        session: SessionId,
        known: Option<Version>,
        limit: Duration,
    ) -> Result<KeepAlive, Failure> {
        let Some(lease) = lease_of(session) else { return Ok(KeepAlive::Expired) };
        let Inner { context, pool, .. } = &*self.0;
        let deadline = Deadline::after(limit);

        let renewal = |client| keep_alive::keep_alive(context, client, lease, known, deadline);
        let kept = pool.hedged(limit, |slot, limit| async move { call(&slot, limit, renewal).await }).await;
        if kept == Ok(KeepAlive::Expired) {
            context.places.forget(lease);
        }

        let is_due = self.0.renewals.fetch_add(1, Ordering::Relaxed) % SWEEP_EVERY == SWEEP_EVERY - 1;
        if kept.is_ok() && (is_due || context.uses_keyed_locks()) {
            let this = self.clone();
            tokio::spawn(async move { this.sweep_keys(limit).await });
        }

        kept
    }

    async fn redial(&self, _limit: Duration) -> Result<(), Failure> {
        self.0.pool.connector().link().dialer().redial();
        Ok(())
    }

    async fn acquire(
        &self,
        session: SessionId,
        names: &[LeaseName],
        once: &[LeaseName],
        _claims: &[LeaseName],
        limit: Duration,
    ) -> Result<AcquireReport, Failure> {
        let mode = if self.config().broadcast {
            AcquireMode::Waits(once.iter().collect())
        } else {
            AcquireMode::Tries(HashMap::new())
        };
        self.acquire_as(session, names, mode, limit).await.map(AcquireReport::from)
    }

    async fn owners_of(&self, names: &[LeaseName], limit: Duration) -> Result<Owners, Failure> {
        self.repeatable(limit, |client| owners::owners_of(&self.0.context, client, names)).await
    }

    async fn leave_queues(
        &self,
        session: SessionId,
        names: &[LeaseName],
        limit: Duration,
    ) -> Result<(), Failure> {
        let Some(lease) = lease_of(session) else { return Ok(()) };
        let (_order, limit) = self.in_order(names.iter().cloned().collect(), limit).await?;
        self.repeatable(limit, |client| lease::leave_queues(&self.0.context, client, lease, names)).await
    }

    async fn release(
        &self,
        session: SessionId,
        grants: &[Grant],
        limit: Duration,
    ) -> Result<ReleaseReport, Failure> {
        let Some(lease) = lease_of(session) else { return Ok(ReleaseReport::expired()) };
        let (_order, limit) =
            self.in_order(grants.iter().map(|grant| grant.name.clone()).collect(), limit).await?;
        let Inner { context, pool, .. } = &*self.0;
        let call = |limit| call(pool, limit, |client| lease::release(context, client, lease, grants));
        release_again_if_cut(limit, call).await
    }

    async fn close(&self, session: SessionId, limit: Duration) -> Result<(), Failure> {
        let Some(lease) = lease_of(session) else { return Ok(()) };
        let context = &self.0.context;
        context.session(lease, |own| *own = SessionMemory::default());
        context.places.forget(lease);
        let deadline = Deadline::after(limit);
        // Closing a session that has already expired is not an error.
        self.repeatable(limit, |client| session::end(context, client, lease)).await?;
        if context.uses_keyed_locks() {
            self.sweep_keys(deadline.left()).await;
        }
        Ok(())
    }

    async fn list_leases(&self, query: &LeaseQuery, limit: Duration) -> Result<Listing, Failure> {
        self.repeatable(limit, |client| admin::inspect(&self.0.context, client, &query.names))
            .await
            .map(Listing::from)
    }

    async fn force_release(
        &self,
        name: &LeaseName,
        token: FencingToken,
        limit: Duration,
    ) -> Result<Forced, Failure> {
        self.call(limit, |client| admin::force_release(&self.0.context, client, name, token)).await
    }

    async fn evict(&self, session: SessionId, limit: Duration) -> Result<bool, Failure> {
        let Some(lease) = lease_of(session) else { return Ok(false) };
        let deadline = Deadline::after(limit);
        let lived = self.call(limit, |client| session::end(&self.0.context, client, lease)).await?;
        self.sweep_keys(deadline.left()).await;
        Ok(lived)
    }

    async fn raise_token(
        &self,
        name: &LeaseName,
        above: FencingToken,
        limit: Duration,
    ) -> Result<FencingToken, Failure> {
        self.call(limit, |client| admin::raise_token(&self.0.context, client, name, above)).await
    }

    async fn claim(
        &self,
        session: SessionId,
        claim: &ClaimRequest,
        limit: Duration,
    ) -> Result<Option<Claimed>, Failure> {
        let Some(lease) = lease_of(session) else { return Ok(Some(Claimed::NotOwner)) };
        self.call(limit, |client| ledger::claim(&self.0.context, client, lease, claim)).await
    }

    async fn finish(&self, grant: &Grant, planned: PlannedInstant, limit: Duration) -> Result<bool, Failure> {
        self.repeatable(limit, |client| ledger::finish(&self.0.context, client, grant, planned)).await
    }

    async fn read_records(&self, query: &RecordQuery, limit: Duration) -> Result<RecordPage, Failure> {
        self.repeatable(limit, |client| versioned::read(&self.0.context, client, query)).await
    }

    async fn claims_of(&self, names: &[LeaseName], limit: Duration) -> Result<Claims, Failure> {
        self.repeatable(limit, |client| ledger::claims_of(&self.0.context, client, names)).await
    }

    async fn records_of(
        &self,
        kind: RecordKind,
        names: &[LeaseName],
        limit: Duration,
    ) -> Result<RecordPage, Failure> {
        self.repeatable(limit, |client| versioned::read_named(&self.0.context, client, kind, names)).await
    }

    async fn write_record(
        &self,
        write: &RecordWrite,
        limit: Duration,
    ) -> Result<Option<RecordVersion>, Failure> {
        self.call(limit, |client| versioned::write(&self.0.context, client, write)).await
    }

    async fn examine(&self, limit: Duration) -> Examination {
        let config = &self.0.context.config;
        let source = if config.user.is_some() { &config.password_source } else { &Default::default() };

        after_password(source, limit, |limit| doctor::examine(&self.0.context, &self.0.pool, limit)).await
    }

    /// etcd has no tables, only permissions.
    fn schema(&self) -> Option<Schema> {
        let grants = format!(
            "# A user with only the permissions that leases need; etcdctl asks for the password of a new one.\n\
             etcdctl role get simba >/dev/null 2>&1 || etcdctl role add simba\n\
             etcdctl role grant-permission simba --prefix=true readwrite {}\n\
             etcdctl user get simba >/dev/null 2>&1 || etcdctl user add simba\n\
             etcdctl user grant-role simba simba\n",
            self.config().prefix
        );
        Some(Schema { version: 1, sql: "# etcd needs no tables.\n".to_owned(), grants: Some(grants) })
    }

    async fn replace_identity(&self, new: StoreId, limit: Duration) -> Result<(), Failure> {
        identity::replace(&self.0.context, &self.0.pool, new, limit).await
    }

    async fn identify(&self, new: Option<StoreId>, limit: Duration) -> Result<Identity, Failure> {
        identity::identify(&self.0.context, &self.0.pool, new, limit).await
    }

    async fn watch(&self, sink: HintSink) -> Failure {
        watch::watch(&self.0.context, self.0.pool.connector(), sink).await
    }
}
