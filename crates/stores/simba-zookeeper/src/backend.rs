//! The store: each call of the contract, by its session or by the shared connection.

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
    sync::Arc,
    time::Duration,
};

use parking_lot::{Mutex, MutexGuard};
use simba_backend::{
    AcquireReport, Acquired, Backend, ClaimRequest, Claimed, Claims, Effect, Examination, Failure,
    FailureKind, FencingToken, Forced, Grant, HintSink, Identity, KeepAlive, LeaseName, LeaseQuery, Listing,
    Opened, Owner, PlannedInstant, Profile, RecordKind, RecordPage, RecordQuery, RecordVersion, RecordWrite,
    ReleaseReport, Schema, SessionId, StoreId, Version,
};
use simba_connect::{Deadline, Era, after_password, again_if_cut, queue::Places};

use crate::{
    admin, config::ZooKeeperConfig, doctor, free_leases::FreeLeases, identity, layout::server_id, ledger,
    session::Session, shared::SharedConnection, tick::LastTick, versioned, watch,
};

/// The most names in one read. Each is a request, and a server throttles its clients at 1,000 open ones.
const READ_BATCH: usize = 250;

/// Leases on ZooKeeper. Clones share the connections, which belong to the runtime of the first call.
#[derive(Clone)]
pub struct ZooKeeperBackend(Arc<Inner>);

struct Inner {
    sessions: Arc<OwnSessions>,
    /// For the watch, and for the calls that need no session.
    shared: SharedConnection,
    free: Arc<FreeLeases>,
    places: Arc<Places>,
    last_tick: Arc<LastTick>,
}

impl fmt::Debug for ZooKeeperBackend {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "ZooKeeperBackend({})", self.config().display_name())
    }
}

/// The sessions of this process. Nobody else can renew one, because it belongs to its connection.
#[derive(Default)]
struct OwnSessions(Mutex<BTreeMap<SessionId, Arc<Session>>>);

impl Drop for OwnSessions {
    fn drop(&mut self) {
        for session in self.0.lock().values() {
            session.end();
        }
    }
}

impl ZooKeeperBackend {
    /// Makes a store on the servers that `config` names. It connects at the first call.
    ///
    /// # Errors
    /// None at present. The first call reports problems with the servers.
    pub fn new(config: ZooKeeperConfig) -> Result<Self, Failure> {
        let shared = SharedConnection::new(Arc::new(config));
        let (sessions, free, places, last_tick) = Default::default();
        Ok(Self(Arc::new(Inner { sessions, shared, free, places, last_tick })))
    }

    /// The same store with other credentials, other certificates or more hosts. Running sessions continue,
    /// with both sets of credentials.
    ///
    /// # Errors
    /// None at present.
    pub fn renewed(&self, config: ZooKeeperConfig) -> Result<Self, Failure> {
        for connection in self.sessions().values().filter_map(|session| session.connection()) {
            connection.log_in_too(&config);
        }
        let Inner { sessions, free, places, last_tick, .. } = &*self.0;
        Ok(Self(Arc::new(Inner {
            sessions: Arc::clone(sessions),
            shared: SharedConnection::new(Arc::new(config)),
            free: Arc::clone(free),
            places: Arc::clone(places),
            last_tick: Arc::clone(last_tick),
        })))
    }

    /// The configuration.
    pub fn config(&self) -> &ZooKeeperConfig {
        &self.0.shared.config
    }

    fn sessions(&self) -> MutexGuard<'_, BTreeMap<SessionId, Arc<Session>>> {
        self.0.sessions.0.lock()
    }

    fn session(&self, id: SessionId) -> Option<Arc<Session>> {
        self.sessions().get(&id).cloned()
    }
}

impl Backend for ZooKeeperBackend {
    fn profile(&self) -> Profile {
        // Tokens are not consecutive, because they are transaction ids (zxids).
        let mut profile = Profile::default().batching_reads(READ_BATCH);
        profile.broadcast = self.config().broadcast;
        profile.keeps_queues = self.config().broadcast;
        // Each keep-alive looks at eight leases, so only an owner of few sees them at once.
        profile.sees_foreign_changes = true;
        profile.raises_tokens = true;
        profile.keyed_locks = true;
        profile.pipelines = true;
        profile.batches_key_releases = true;
        // Other nodes may have `broadcast=off`, even if this one does not.
        profile.has_unqueued_waiters = true;
        profile
    }

    async fn open(&self, lease: Duration, owner: &Owner, limit: Duration) -> Result<Opened, Failure> {
        if lease.is_zero() {
            let text = "cannot use a lease duration of 0; use 1 microsecond or more";
            return Err(Failure::new(FailureKind::Unsuitable, Effect::None, text));
        }
        let Inner { shared, free, places, last_tick, .. } = &*self.0;
        let deadline = Deadline::after(limit);
        let (session, opened) =
            Session::open(&shared.config, (free, places), last_tick, lease, owner, deadline).await?;
        let mut sessions = self.sessions();
        sessions.retain(|_, session| !session.is_gone());
        sessions.insert(opened.session, session);
        Ok(opened)
    }

    async fn keep_alive(
        &self,
        session: SessionId,
        known: Option<Version>,
        limit: Duration,
    ) -> Result<KeepAlive, Failure> {
        match self.session(session) {
            // By the retry, the client library has reconnected and resumed the session.
            Some(session) => {
                again_if_cut(limit, |limit| session.keep_alive(known, Deadline::after(limit))).await
            }
            None => Ok(KeepAlive::Expired),
        }
    }

    async fn acquire(
        &self,
        session: SessionId,
        names: &[LeaseName],
        once: &[LeaseName],
        _claims: &[LeaseName],
        limit: Duration,
    ) -> Result<AcquireReport, Failure> {
        let Some(session) = self.session(session) else { return Ok(Acquired::Expired.into()) };
        let once = self.config().broadcast.then(|| once.iter().collect::<BTreeSet<_>>());
        session.acquire(names, once.as_ref(), Deadline::after(limit)).await.map(AcquireReport::from)
    }

    async fn leave_queues(
        &self,
        session: SessionId,
        names: &[LeaseName],
        limit: Duration,
    ) -> Result<(), Failure> {
        let Some(session) = self.session(session) else { return Ok(()) };
        let deadline = Deadline::after(limit);
        let _order = session.in_order(names.iter().cloned().collect(), deadline).await?;
        let left = session.leave_queues(names, deadline).await;
        left.or_else(|fault| session.over(fault, ()))
    }

    async fn release(
        &self,
        session: SessionId,
        grants: &[Grant],
        limit: Duration,
    ) -> Result<ReleaseReport, Failure> {
        match self.session(session) {
            Some(session) => session.release(grants, Deadline::after(limit)).await,
            None => Ok(ReleaseReport::expired()),
        }
    }

    async fn close(&self, session: SessionId, limit: Duration) -> Result<(), Failure> {
        let Some(open) = self.session(session) else { return Ok(()) };
        open.close(Deadline::after(limit)).await?;
        self.sessions().remove(&session);
        Ok(())
    }

    async fn list_leases(&self, query: &LeaseQuery, limit: Duration) -> Result<Listing, Failure> {
        self.0
            .shared
            .call_with_retry(limit, |call| admin::inspect(call, &query.names))
            .await
            .map(Listing::from)
    }

    async fn force_release(
        &self,
        name: &LeaseName,
        token: FencingToken,
        limit: Duration,
    ) -> Result<Forced, Failure> {
        self.0.shared.call_after_test(limit, |call| admin::force_release(call, name, token)).await
    }

    async fn evict(&self, session: SessionId, limit: Duration) -> Result<bool, Failure> {
        let Some(id) = server_id(session) else { return Ok(false) };
        self.0.shared.call_after_test(limit, |call| admin::evict(call, id)).await
    }

    async fn raise_token(
        &self,
        name: &LeaseName,
        above: FencingToken,
        limit: Duration,
    ) -> Result<FencingToken, Failure> {
        let era = Era::above(above)?;
        self.0.shared.call_after_test(limit, |call| admin::raise_token(call, name, above, era)).await
    }

    async fn claim(
        &self,
        session: SessionId,
        claim: &ClaimRequest,
        limit: Duration,
    ) -> Result<Option<Claimed>, Failure> {
        let Some(session) = self.session(session) else { return Ok(Some(Claimed::NotOwner)) };
        let guard = claim.pause.map(|version| (RecordKind::PAUSE, version));
        session.claim(&claim.grant, claim.planned, claim.repeat, guard, Deadline::after(limit)).await
    }

    async fn finish(&self, grant: &Grant, planned: PlannedInstant, limit: Duration) -> Result<bool, Failure> {
        self.0.shared.call_with_retry(limit, |call| ledger::finish(call, grant, planned)).await
    }

    async fn read_records(&self, query: &RecordQuery, limit: Duration) -> Result<RecordPage, Failure> {
        self.0.shared.call_with_retry(limit, |call| versioned::read(call, query)).await
    }

    async fn claims_of(&self, names: &[LeaseName], limit: Duration) -> Result<Claims, Failure> {
        self.0.shared.call_with_retry(limit, |call| ledger::claims_of(call, names)).await
    }

    async fn records_of(
        &self,
        kind: RecordKind,
        names: &[LeaseName],
        limit: Duration,
    ) -> Result<RecordPage, Failure> {
        self.0.shared.call_with_retry(limit, |call| versioned::read_named(call, kind, names)).await
    }

    async fn write_record(
        &self,
        write: &RecordWrite,
        limit: Duration,
    ) -> Result<Option<RecordVersion>, Failure> {
        self.0.shared.call(limit, |call| versioned::write(call, write)).await
    }

    async fn examine(&self, limit: Duration) -> Examination {
        let shared = &self.0.shared;
        after_password(&shared.config.password_source, limit, |limit| doctor::examine(shared, limit)).await
    }

    /// ZooKeeper has no tables, only a node to create for a user.
    fn schema(&self) -> Option<Schema> {
        let chroot = &self.config().chroot;
        let ends = chroot.match_indices('/').skip(1).map(|(at, _)| at).chain([chroot.len()]);
        let above: String = ends.map(|end| format!("create {} \"\" auth::cdrwa\n", &chroot[..end])).collect();
        let login = if self.config().user.is_none() && self.config().has_login() {
            "# For zkCli, with the certificate of the URL: a node for which only its owner has permissions.\n"
        } else {
            "# For zkCli: a node for which only one user has permissions; choose the password yourself.\n\
             addauth digest simba:PASSWORD\n"
        };
        let grants = format!(
            "{login}\
             # Simba creates all other nodes below it with the same ACL. A node that exists stays as it is.\n\
             {above}"
        );
        Some(Schema { version: 1, sql: "# ZooKeeper needs no tables.\n".to_owned(), grants: Some(grants) })
    }

    async fn replace_identity(&self, new: StoreId, limit: Duration) -> Result<(), Failure> {
        identity::replace(&self.0.shared, new, Deadline::after(limit)).await
    }

    async fn identify(&self, new: Option<StoreId>, limit: Duration) -> Result<Identity, Failure> {
        identity::identify(&self.0.shared, new, Deadline::after(limit)).await
    }

    async fn watch(&self, sink: HintSink) -> Failure {
        watch::watch(&self.0.shared, &self.0.free, &self.0.places, sink).await
    }
}

#[cfg(test)]
mod tests {
    use simba_proxy::Proxy;
    use simba_services::{TICK, ZooKeeper, wait_until};
    use simba_tck::rig::{Node, PLENTY, SHORT, wait};
    use zookeeper_client::Client;

    use super::*;

    /// Another connection with the session's password closes it.
    #[test]
    fn a_session_that_another_connection_closes_is_over_on_zookeeper() {
        let server = ZooKeeper::start();
        let proxy = Proxy::start(server.addr()).unwrap();
        let url = format!("zk://{}/simba?tick={TICK}", proxy.addr());
        let store = Arc::new(ZooKeeperBackend::new(ZooKeeperConfig::from_url(&url).unwrap()).unwrap());
        let node = Node::open(store.clone()).unwrap();
        let token = node.take("a", PLENTY).unwrap();
        let credentials = store.session(node.session).unwrap().connection().unwrap().credentials();
        // Two connections of one session end each other again and again, unless one cannot come back.
        proxy.refuse();
        proxy.reset();
        let hosts = server.addr().to_string();
        wait(async { drop(Client::connector().with_session(credentials).connect(&hosts).await.unwrap()) });
        let config = ZooKeeperConfig::from_url(&server.url()).unwrap();
        let next = Node::open(Arc::new(ZooKeeperBackend::new(config).unwrap())).unwrap();
        wait_until("its lease is free", || next.take("a", PLENTY).unwrap() > token);
        proxy.welcome();
        wait_until("it is over", || node.keep_alive(SHORT) == Ok(KeepAlive::Expired));
        assert_eq!(node.take("a", PLENTY), Ok(0));
    }
}
