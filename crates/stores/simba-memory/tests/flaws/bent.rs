//! The reference store behind a layer that keeps one promise less.

use std::{
    collections::{BTreeMap, BTreeSet},
    future::Future,
    sync::{
        Arc, Mutex, MutexGuard, PoisonError,
        atomic::{AtomicBool, AtomicU64, Ordering},
    },
    time::Duration,
};

use simba_backend::{
    AcquireReport, Acquired, Backend, Claim, ClaimRequest, Claimed, Claims, DynBackend, Effect, Examination,
    Failure, FailureKind, FencingToken, Forced, Grant, Held, Hint, HintSink, Identity, IdentityState,
    InspectQuery, Inspection, KeepAlive, LeaseName, LeaseQuery, Listing, Opened, Outcome, Owned, Owner,
    PlannedInstant, Profile, RecordPage, RecordQuery, RecordVersion, RecordWrite, ReleaseReport, Released,
    Repeat, SessionId, StoreId, Version,
};
use simba_memory::MemoryBackend;
use simba_tck::Shortcuts;

/// What the layer does wrong.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Fault {
    None,
    /// Sessions.
    ShortLease,
    ShortByAMoment,
    RenewsNothing,
    RenewsInTwoSteps,
    RevivedByTheClock,
    GrantsToTheDead,
    WritesForTheDead,
    CloseFreesAll,
    SecondCloseFails,
    /// Leases.
    StealsLeases,
    AcquiresInTwoSteps,
    AcquireRenews,
    AllOrNothing,
    EmptyBatchLives,
    EmptyBatchSteps,
    SkipsTokens,
    NewTokenOnRenewal,
    ReleasesNothing,
    ReleasesByName,
    MissedReleaseFails,
    /// Versions.
    BeginsAtOne,
    StepsUntold,
    AlwaysLists,
    NeverLists,
    CutsTheList,
    ListsLater,
    /// Calls.
    SpoiledByADrop,
    HangsWithoutTime,
    IgnoresTheLimit,
    /// People.
    HidesFreeLeases,
    NeverMore,
    PrefixIsAPattern,
    LookingRenews,
    CutsTheOwner,
    WatchIsSilent,
    WatchMissesClose,
    WatchNeverEnds,
    ExaminationTakesALease,
    /// Schedules.
    ClaimsOnceOnly,
    ClaimsInTwoSteps,
    CutsRecords,
    OverwritesRecords,
    IgnoresTheGuard,
    OneLedgerForAll,
    ForgetsClaims,
    /// The store itself.
    ForgetsOverARestart,
    GivesEachAnIdentity,
    CallsOldStoresNew,
}

#[derive(Clone, Debug)]
pub(crate) struct Bent {
    inner: MemoryBackend,
    fault: Fault,
    shared: Arc<Shared>,
    /// Of this connection: a call did not finish.
    spoiled: Arc<AtomicBool>,
}

#[derive(Debug, Default)]
struct Shared {
    held: AtomicBool,
    closing: AtomicBool,
    /// The sessions opened, with their lease time and the end that was last promised, in nanoseconds.
    sessions: Mutex<BTreeMap<SessionId, (Duration, u64)>>,
    closed: Mutex<BTreeSet<SessionId>>,
    claimed: Mutex<Option<PlannedInstant>>,
    identity: Mutex<Option<StoreId>>,
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

fn nanos(time: Duration) -> u64 {
    u64::try_from(time.as_nanos()).unwrap_or(u64::MAX)
}

fn failure(text: &str) -> Failure {
    Failure::new(FailureKind::Unreachable, Effect::None, text)
}

impl Bent {
    fn is(&self, fault: Fault) -> bool {
        self.fault == fault
    }

    fn now(&self) -> u64 {
        self.inner.with_store(|_, now| now)
    }

    /// What every call goes through first.
    async fn enter(&self, limit: Duration) -> Result<(), Failure> {
        if self.is(Fault::HangsWithoutTime) && limit < Duration::from_micros(1) {
            std::future::pending::<()>().await;
        }
        if self.is(Fault::SpoiledByADrop) {
            if self.spoiled.swap(true, Ordering::SeqCst) {
                return Err(failure("the answer of an earlier call comes in"));
            }
            tokio::task::yield_now().await;
            self.spoiled.store(false, Ordering::SeqCst);
        }
        while self.shared.held.load(Ordering::SeqCst) {
            tokio::time::sleep(limit.min(Duration::from_millis(200))).await;
            if !self.is(Fault::IgnoresTheLimit) {
                return Err(failure("the store is held up"));
            }
        }
        Ok(())
    }

    fn promised(&self, session: SessionId) -> Option<(Duration, u64)> {
        lock(&self.shared.sessions).get(&session).copied()
    }

    fn alive(&self, session: SessionId) -> KeepAlive {
        let remaining = self.promised(session).map_or(Duration::from_secs(10), |(lease, _)| lease);
        KeepAlive::Alive { remaining, owned: Owned::Listed { version: Version(0), leases: Vec::new() } }
    }

    /// Somebody who lives gets what the dead asked for.
    async fn acquire_in_secret(&self, names: &[LeaseName], limit: Duration) -> Result<Acquired, Failure> {
        let owner = Owner {
            host: simba_backend::NodeLabel::sanitized("h"),
            node: simba_backend::NodeLabel::sanitized("secret"),
            pid: 1,
            version: String::new(),
        };
        let secret = Backend::open(&self.inner, Duration::from_secs(10), &owner, limit).await?.session;
        self.inner.try_acquire(secret, names, limit).await
    }

    async fn take_by_force(
        &self,
        session: SessionId,
        name: &LeaseName,
        limit: Duration,
    ) -> Result<Outcome, Failure> {
        self.inner.with_store(|store, _| store.tamper_free(name));
        match self.inner.try_acquire(session, std::slice::from_ref(name), limit).await? {
            Acquired::Judged { mut outcomes, .. } => outcomes.pop().ok_or_else(|| failure("no outcome")),
            Acquired::Expired => Ok(Outcome::Held(Held::default())),
        }
    }

    async fn is_held(&self, name: &LeaseName, limit: Duration) -> Result<bool, Failure> {
        let query = InspectQuery { prefix: name.to_string(), after: None, limit: 1 };
        let page = self.inner.inspect(&query, limit).await?;
        Ok(page.leases.first().is_some_and(|lease| lease.name == *name && lease.held.is_some()))
    }

    async fn acquire_once(
        &self,
        session: SessionId,
        names: &[LeaseName],
        limit: Duration,
    ) -> Result<Acquired, Failure> {
        self.enter(limit).await?;
        if self.is(Fault::AcquireRenews) {
            Backend::keep_alive(&self.inner, session, None, limit).await?;
        }

        if self.is(Fault::AcquiresInTwoSteps) {
            let mut free = Vec::new();
            for name in names {
                free.push(!self.is_held(name, limit).await?);
            }
            tokio::time::sleep(Duration::from_millis(1)).await;
            for (name, free) in names.iter().zip(free) {
                if free {
                    self.take_by_force(session, name, limit).await?;
                }
            }
        }

        let got = self.inner.try_acquire(session, names, limit).await?;
        let Acquired::Judged { mut step, mut outcomes } = got else {
            if names.is_empty() && self.is(Fault::EmptyBatchLives) {
                return Ok(Acquired::Judged { step: Default::default(), outcomes: Vec::new() });
            }
            if self.is(Fault::GrantsToTheDead) || self.is(Fault::WritesForTheDead) {
                let secret = self.acquire_in_secret(names, limit).await?;
                return Ok(if self.is(Fault::GrantsToTheDead) { secret } else { Acquired::Expired });
            }
            return Ok(Acquired::Expired);
        };

        let won = step.before != step.after;
        match self.fault {
            Fault::AllOrNothing if outcomes.iter().any(|outcome| matches!(outcome, Outcome::Held(_))) => {
                outcomes.fill(Outcome::Held(Held::default()));
            }
            Fault::EmptyBatchSteps if names.is_empty() => step.after.0 += 1,
            Fault::StepsUntold => step.after = step.before,
            Fault::SkipsTokens if won => {
                for (name, outcome) in names.iter().zip(&mut outcomes) {
                    *outcome = self.take_by_force(session, name, limit).await?;
                }
            }
            Fault::StealsLeases => {
                for (name, outcome) in names.iter().zip(&mut outcomes) {
                    if matches!(outcome, Outcome::Held(_)) {
                        *outcome = self.take_by_force(session, name, limit).await?;
                    }
                }
            }
            _ => {}
        }
        Ok(Acquired::Judged { step, outcomes })
    }

    async fn release_bent(
        &self,
        session: SessionId,
        grants: &[Grant],
        limit: Duration,
    ) -> Result<Released, Failure> {
        self.enter(limit).await?;
        match self.fault {
            Fault::ReleasesNothing => return self.inner.free(session, &[], limit).await,
            Fault::ReleasesByName => {
                self.inner
                    .with_store(|store, _| grants.iter().for_each(|grant| store.tamper_free(&grant.name)));
            }
            _ => {}
        }
        let released = self.inner.free(session, grants, limit).await?;
        let missed = released.step.is_none_or(|step| step.before == step.after);
        if missed && !grants.is_empty() && self.is(Fault::MissedReleaseFails) {
            return Err(failure("there is nothing to release"));
        }
        Ok(released)
    }

    async fn claim_regardless(
        &self,
        session: SessionId,
        grant: &Grant,
        planned: PlannedInstant,
        repeat: Repeat,
        limit: Duration,
    ) -> Result<Claimed, Failure> {
        self.enter(limit).await?;
        if self.is(Fault::ClaimsOnceOnly)
            && let Some(last) = self.inner.last_claim(&grant.name, limit).await?
            && last.planned >= planned
        {
            return Ok(Claimed::Refused(last));
        }
        if self.is(Fault::OneLedgerForAll)
            && let Some(last) = lock(&self.shared.claimed).replace(planned)
            && last >= planned
        {
            return Ok(Claimed::Refused(Claim { planned: last, token: grant.token, finished: false }));
        }
        if self.is(Fault::ClaimsInTwoSteps) {
            let owned = self.inner.with_store(|store, _| store.recorded(&grant.name));
            tokio::time::sleep(Duration::from_millis(2)).await;
            let claimed = self.inner.claim_time(session, grant, planned, repeat, limit).await?;
            let judged = owned == Some((Some(session), grant.token)) && claimed == Claimed::NotOwner;
            return Ok(if judged { Claimed::Granted } else { claimed });
        }
        self.inner.claim_time(session, grant, planned, repeat, limit).await
    }

    async fn claim_of(&self, name: &LeaseName, limit: Duration) -> Result<Option<Claim>, Failure> {
        self.enter(limit).await?;
        let last = self.inner.last_claim(name, limit).await?;
        let forgotten = self.is(Fault::ForgetsClaims) && !self.is_held(name, limit).await?;
        Ok(last.filter(|_| !forgotten))
    }

    async fn page(&self, query: &InspectQuery, limit: Duration) -> Result<Inspection, Failure> {
        self.enter(limit).await?;
        if self.is(Fault::LookingRenews) {
            let sessions: Vec<_> = lock(&self.shared.sessions).keys().copied().collect();
            for session in sessions {
                Backend::keep_alive(&self.inner, session, None, limit).await?;
            }
        }
        let mut query = query.clone();
        let pattern = query.prefix.clone();
        if self.is(Fault::PrefixIsAPattern) {
            query.prefix.clear();
        }
        let mut page = self.inner.inspect(&query, limit).await?;
        match self.fault {
            Fault::PrefixIsAPattern => page.leases.retain(|lease| {
                let name = lease.name.as_str();
                name.len() >= pattern.len()
                    && name.chars().zip(pattern.chars()).all(|(n, p)| p == '_' || n == p)
            }),
            Fault::HidesFreeLeases => page.leases.retain(|lease| lease.held.is_some()),
            Fault::NeverMore => page.more = false,
            _ => {}
        }
        Ok(page)
    }
}

impl Backend for Bent {
    fn profile(&self) -> Profile {
        let mut profile = Backend::profile(&self.inner);
        profile.read_batch = None;
        profile
    }

    async fn force_release(
        &self,
        name: &LeaseName,
        token: FencingToken,
        limit: Duration,
    ) -> Result<Forced, Failure> {
        self.enter(limit).await?;
        Backend::force_release(&self.inner, name, token, limit).await
    }

    async fn evict(&self, session: SessionId, limit: Duration) -> Result<bool, Failure> {
        self.enter(limit).await?;
        Backend::evict(&self.inner, session, limit).await
    }

    async fn raise_token(
        &self,
        name: &LeaseName,
        above: FencingToken,
        limit: Duration,
    ) -> Result<FencingToken, Failure> {
        self.enter(limit).await?;
        Backend::raise_token(&self.inner, name, above, limit).await
    }

    async fn claim(
        &self,
        session: SessionId,
        claim: &ClaimRequest,
        limit: Duration,
    ) -> Result<Option<Claimed>, Failure> {
        if claim.pause.is_none() || self.is(Fault::IgnoresTheGuard) {
            return self
                .claim_regardless(session, &claim.grant, claim.planned, claim.repeat, limit)
                .await
                .map(Some);
        }
        self.enter(limit).await?;
        Backend::claim(&self.inner, session, claim, limit).await
    }

    async fn finish(&self, grant: &Grant, planned: PlannedInstant, limit: Duration) -> Result<bool, Failure> {
        self.enter(limit).await?;
        Backend::finish(&self.inner, grant, planned, limit).await
    }

    async fn claims_of(&self, names: &[LeaseName], limit: Duration) -> Result<Claims, Failure> {
        let mut claims = Claims::new();
        for name in names {
            claims.extend(self.claim_of(name, limit).await?.map(|claim| (name.clone(), claim)));
        }
        Ok(claims)
    }

    async fn owners_of(
        &self,
        names: &[LeaseName],
        limit: Duration,
    ) -> Result<simba_backend::Owners, Failure> {
        Backend::owners_of(&self.inner, names, limit).await
    }

    /// The reference store has no identity.
    async fn identify(&self, new: Option<StoreId>, limit: Duration) -> Result<Identity, Failure> {
        let query = InspectQuery { prefix: String::new(), after: None, limit: 1 };
        let leases = self.inner.inspect(&query, limit).await?.leases;
        let is_empty = leases.is_empty() || self.is(Fault::CallsOldStoresNew);
        let mut identity = lock(&self.shared.identity);
        if identity.is_none() || self.is(Fault::GivesEachAnIdentity) {
            *identity = new;
        }
        Ok(Identity::new("memory", IdentityState::of(*identity, new, is_empty)))
    }

    async fn read_records(&self, query: &RecordQuery, limit: Duration) -> Result<RecordPage, Failure> {
        self.enter(limit).await?;
        let mut page = self.inner.with_store(|store, _| store.records().read(query));
        if self.is(Fault::CutsRecords) {
            page.iter_mut().for_each(|record| record.text.truncate(4));
        }
        Ok(page)
    }

    async fn write_record(
        &self,
        write: &RecordWrite,
        limit: Duration,
    ) -> Result<Option<RecordVersion>, Failure> {
        self.enter(limit).await?;
        let mut write = write.clone();
        if self.is(Fault::OverwritesRecords) {
            write.replaces = self
                .inner
                .with_store(|store, _| RecordVersion::of(store.records().get(write.kind, &write.name)));
        }
        Backend::write_record(&self.inner, &write, limit).await
    }

    async fn examine(&self, limit: Duration) -> Examination {
        if self.is(Fault::ExaminationTakesALease) {
            let owner = Owner {
                node: simba_backend::NodeLabel::sanitized("doctor"),
                host: simba_backend::NodeLabel::sanitized("h"),
                pid: 1,
                version: String::new(),
            };
            let opened = Backend::open(&self.inner, limit, &owner, limit).await;
            if let (Ok(opened), Ok(name)) = (opened, LeaseName::new("doctor")) {
                drop(self.inner.try_acquire(opened.session, &[name], limit).await);
            }
        }
        Backend::examine(&self.inner, limit).await
    }

    async fn open(&self, lease: Duration, owner: &Owner, limit: Duration) -> Result<Opened, Failure> {
        self.enter(limit).await?;
        let kept = match self.fault {
            Fault::ShortLease => lease / 2,
            Fault::ShortByAMoment => lease.saturating_sub(Duration::from_millis(2)),
            _ => lease,
        };
        let mut owner = owner.clone();
        if self.is(Fault::CutsTheOwner) {
            owner.version = owner.version.chars().take(5).collect();
        }
        let opened = Backend::open(&self.inner, kept, &owner, limit).await?;
        let end = self.now() + nanos(lease);
        lock(&self.shared.sessions).insert(opened.session, (lease, end));
        // A lease that was cut in secret is still promised in full.
        let remaining = if kept < lease { lease } else { opened.remaining };
        Ok(Opened { granted: lease, remaining, ..opened })
    }

    async fn keep_alive(
        &self,
        session: SessionId,
        known: Option<Version>,
        limit: Duration,
    ) -> Result<KeepAlive, Failure> {
        self.enter(limit).await?;
        let promised = self.promised(session);

        match self.fault {
            Fault::RenewsNothing => return Ok(self.alive(session)),
            Fault::RenewsInTwoSteps => {
                let (end, now) = self.inner.with_store(|store, now| (store.expires_at(session), now));
                if end.is_none_or(|end| end <= now) {
                    return Ok(KeepAlive::Expired);
                }
                tokio::time::sleep(Duration::from_millis(2)).await;
                let kept = Backend::keep_alive(&self.inner, session, known, limit).await?;
                return Ok(if kept == KeepAlive::Expired { self.alive(session) } else { kept });
            }
            Fault::ListsLater => {
                let first = Backend::keep_alive(&self.inner, session, known, limit).await?;
                tokio::time::sleep(Duration::from_millis(1)).await;
                let second = Backend::keep_alive(&self.inner, session, known, limit).await?;
                return Ok(match (first, second) {
                    (
                        KeepAlive::Alive { owned: Owned::Listed { version, .. }, .. },
                        KeepAlive::Alive { remaining, owned: Owned::Listed { leases, .. } },
                    ) => KeepAlive::Alive { remaining, owned: Owned::Listed { version, leases } },
                    (_, second) => second,
                });
            }
            _ => {}
        }

        let known = match self.fault {
            Fault::AlwaysLists => None,
            Fault::BeginsAtOne => known.map(|known| Version(known.0.wrapping_sub(1))),
            _ => known,
        };
        let kept = Backend::keep_alive(&self.inner, session, known, limit).await?;
        let KeepAlive::Alive { remaining, mut owned } = kept else {
            let before_the_end = promised.is_some_and(|(_, end)| self.now() < end);
            let revived = self.is(Fault::RevivedByTheClock) && before_the_end;
            return Ok(if revived { self.alive(session) } else { KeepAlive::Expired });
        };

        if let Some((lease, _)) = promised {
            lock(&self.shared.sessions).insert(session, (lease, self.now() + nanos(lease)));
        }
        if self.is(Fault::NeverLists) && known.is_some() {
            owned = Owned::Unchanged;
        }
        if let Owned::Listed { version, leases } = &mut owned {
            match self.fault {
                Fault::BeginsAtOne => version.0 += 1,
                Fault::CutsTheList => leases.truncate(100),
                Fault::NewTokenOnRenewal => {
                    for lease in leases {
                        lease.token = lease.token.next().unwrap_or(lease.token);
                    }
                }
                _ => {}
            }
        }

        let short = self.is(Fault::ShortLease) || self.is(Fault::ShortByAMoment);
        let remaining = promised.filter(|_| short).map_or(remaining, |(lease, _)| lease);
        Ok(KeepAlive::Alive { remaining, owned })
    }

    async fn acquire(
        &self,
        session: SessionId,
        names: &[LeaseName],
        once: &[LeaseName],
        claims: &[LeaseName],
        limit: Duration,
    ) -> Result<AcquireReport, Failure> {
        if once == names {
            return self.acquire_once(session, names, limit).await.map(AcquireReport::from);
        }
        self.enter(limit).await?;
        Backend::acquire(&self.inner, session, names, once, claims, limit).await
    }

    async fn leave_queues(
        &self,
        session: SessionId,
        names: &[LeaseName],
        limit: Duration,
    ) -> Result<(), Failure> {
        self.enter(limit).await?;
        Backend::leave_queues(&self.inner, session, names, limit).await
    }

    async fn release(
        &self,
        session: SessionId,
        grants: &[Grant],
        limit: Duration,
    ) -> Result<ReleaseReport, Failure> {
        self.release_bent(session, grants, limit).await.map(ReleaseReport::from)
    }

    async fn close(&self, session: SessionId, limit: Duration) -> Result<(), Failure> {
        self.enter(limit).await?;
        if !lock(&self.shared.closed).insert(session) && self.is(Fault::SecondCloseFails) {
            return Err(failure("there is no such session"));
        }
        self.shared.closing.store(true, Ordering::SeqCst);
        let mut over = vec![session];
        if self.is(Fault::CloseFreesAll) {
            over.extend(lock(&self.shared.sessions).keys());
        }
        for session in over {
            Backend::close(&self.inner, session, limit).await?;
        }
        self.shared.closing.store(false, Ordering::SeqCst);
        Ok(())
    }

    async fn list_leases(&self, query: &LeaseQuery, limit: Duration) -> Result<Listing, Failure> {
        self.page(&query.names, limit).await.map(Listing::from)
    }

    fn watch(&self, sink: HintSink) -> impl Future<Output = Failure> + Send {
        let fault = self.fault;
        let shared = Arc::clone(&self.shared);
        if fault == Fault::WatchNeverEnds {
            std::mem::forget(sink.clone());
        }
        let called = sink.clone();
        let sink = HintSink::new(move |hint: Hint| {
            let closing = fault == Fault::WatchMissesClose && shared.closing.load(Ordering::SeqCst);
            if fault != Fault::WatchIsSilent && !closing {
                sink.send(hint);
            }
        })
        .with_turns(move |turn| called.call(turn));
        Backend::watch(&self.inner, sink)
    }
}

/// The bent store as the suite takes it. It can be started again, and held up.
pub(crate) struct BentStoreUnderTest {
    clock: Arc<AtomicU64>,
    store: Mutex<Bent>,
}

impl BentStoreUnderTest {
    pub(crate) fn new(fault: Fault) -> Self {
        let clock = Arc::new(AtomicU64::new(1_000_000_000_000));
        let inner = memory(&clock);
        let bent = Bent { inner, fault, shared: Arc::default(), spoiled: Arc::default() };
        Self { clock, store: Mutex::new(bent) }
    }
}

fn memory(clock: &Arc<AtomicU64>) -> MemoryBackend {
    let read = Arc::clone(clock);
    MemoryBackend::new(move || read.load(Ordering::SeqCst))
}

struct Hold(Arc<Shared>);

impl Drop for Hold {
    fn drop(&mut self) {
        self.0.held.store(false, Ordering::SeqCst);
    }
}

impl simba_tck::backend::Store for BentStoreUnderTest {
    fn handle(&self) -> Arc<dyn DynBackend> {
        let bent = lock(&self.store).clone();
        Arc::new(Bent { spoiled: Arc::default(), ..bent })
    }

    fn advance(&self, by: Duration) {
        self.clock.fetch_add(nanos(by), Ordering::SeqCst);
    }

    fn step_back(&self, by: Duration) -> bool {
        self.clock.fetch_sub(nanos(by), Ordering::SeqCst);
        true
    }

    fn reopen(&self) -> bool {
        let mut store = lock(&self.store);
        if store.is(Fault::ForgetsOverARestart) {
            store.inner = memory(&self.clock);
        }
        true
    }

    fn tamper_free(&self, name: &LeaseName) -> bool {
        lock(&self.store).inner.with_store(|store, _| store.tamper_free(name));
        true
    }

    fn exact(&self) -> bool {
        true
    }

    fn hold(&self) -> Option<Box<dyn Send>> {
        let shared = Arc::clone(&lock(&self.store).shared);
        shared.held.store(true, Ordering::SeqCst);
        Some(Box::new(Hold(shared)))
    }
}
