//! The store as a plain value.
//!
//! Only [`Store::live`] decides that a session has expired. It removes the session for ever, before the
//! operation does anything else. A lease whose session is gone is free. So no order of operations revives a
//! session, even if instants go back.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use simba_backend::{
    Acquired, Claim, ClaimRequest, Claimed, FencingToken, Forced, Grant, Held, HeldRecord, InspectQuery,
    Inspection, KeepAlive, LeaseName, LeaseRecord, Opened, Outcome, Owned, Owner, Owners, Ownership,
    PlannedInstant, RecordKind, RecordVersion, ReleaseReport, Released, Repeat, SessionId, Turn, Version,
    VersionStep,
};

use crate::{listing::in_range, queue::Queues, records::Records};

/// Sessions and leases, without a place or a clock of their own.
///
/// ```
/// use simba_backend::{Acquired, LeaseName, NodeLabel, Owner, SessionId};
/// use simba_memory::Store;
/// use std::{sync::Arc, time::Duration};
///
/// let mut store = Store::default();
/// let owner = Arc::new(Owner {
///     node: NodeLabel::sanitized("a"),
///     host: NodeLabel::sanitized("h"),
///     pid: 1,
///     version: "0".into(),
/// });
/// let session = SessionId::new(1);
/// store.open(0, session, Duration::from_secs(15), owner);
/// let won = store.acquire(0, session, &[LeaseName::new("report")?]);
/// assert!(matches!(won, Acquired::Judged { .. }));
/// // Sixteen seconds later the session is over.
/// assert_eq!(store.acquire(16_000_000_000, session, &[]), Acquired::Expired);
/// # Ok::<(), simba_backend::NameError>(())
/// ```
#[derive(Clone, Debug, Default)]
pub struct Store {
    sessions: BTreeMap<SessionId, Session>,
    leases: BTreeMap<LeaseName, Lease>,
    claims: BTreeMap<LeaseName, Claim>,
    records: Records,
    freed: Vec<LeaseName>,
    queues: Queues,
    /// The last instant that the store has seen. Closing a session names none.
    now: u64,
    /// The lowest token for new terms.
    least: Option<FencingToken>,
}

#[derive(Clone, Debug)]
struct Session {
    owner: Arc<Owner>,
    lease: Duration,
    renewed_at: u64,
    expires_at: u64,
    version: Version,
    owned: BTreeSet<LeaseName>,
}

#[derive(Clone, Debug)]
struct Lease {
    token: FencingToken,
    session: Option<SessionId>,
    acquired_at: u64,
}

fn nanos(duration: Duration) -> u64 {
    u64::try_from(duration.as_nanos()).unwrap_or(u64::MAX)
}

fn between(from: u64, to: u64) -> Duration {
    Duration::from_nanos(to.saturating_sub(from))
}

impl Session {
    fn remaining(&self, now: u64) -> Duration {
        // Never longer than the lease, even if the clock has gone back since.
        between(now, self.expires_at).min(self.lease)
    }
}

/// The calls of the contract. `now` is the current instant of the store, in nanoseconds.
impl Store {
    /// Opens a session. Its id must be new.
    pub fn open(&mut self, now: u64, session: SessionId, lease: Duration, owner: Arc<Owner>) -> Opened {
        let expires_at = now.saturating_add(nanos(lease));
        let owned = BTreeSet::new();
        let record = Session { owner, lease, renewed_at: now, expires_at, version: Version(0), owned };
        self.sessions.insert(session, record);
        Opened { session, granted: lease, remaining: lease }
    }

    /// Renews a session.
    pub fn keep_alive(&mut self, now: u64, session: SessionId, known: Option<Version>) -> KeepAlive {
        // Nobody may ever ask for the keys of a crashed owner again.
        if self.leases.last_key_value().is_some_and(|(name, _)| name.is_keyed()) {
            self.tell_time(now);
            self.reap(now);
        }

        if !self.live(now, session) {
            return KeepAlive::Expired;
        }
        let Some(record) = self.sessions.get_mut(&session) else { return KeepAlive::Expired };
        record.renewed_at = now;
        record.expires_at = now.saturating_add(nanos(record.lease));

        let version = record.version;
        let lease = record.lease;
        let owned = if known == Some(version) {
            Owned::Unchanged
        } else {
            let grant = |name: &LeaseName| {
                self.leases.get(name).map(|l| Grant { name: name.clone(), token: l.token })
            };
            Owned::Listed { version, leases: record.owned.iter().filter_map(grant).collect() }
        };

        KeepAlive::Alive { remaining: lease, owned }
    }

    /// Tries to acquire each name.
    pub fn acquire(&mut self, now: u64, session: SessionId, names: &[LeaseName]) -> Acquired {
        self.acquire_or_queue(now, session, names, |_| false)
    }

    /// Tries to acquire each name, and joins the queue of those that are refused and that the session `waits`
    /// for.
    pub fn acquire_or_queue(
        &mut self,
        now: u64,
        session: SessionId,
        names: &[LeaseName],
        waits: impl Fn(&LeaseName) -> bool,
    ) -> Acquired {
        if !self.live(now, session) {
            return Acquired::Expired;
        }

        let before = self.version(session);
        let mut outcomes = Vec::with_capacity(names.len());
        for name in names {
            let outcome = self.acquire_one(now, session, name);
            match outcome {
                Outcome::Won { .. } => {
                    self.queues.leave(name, session);
                }
                Outcome::Held(_) if waits(name) => self.queues.join(name, session),
                Outcome::Held(_) => {}
            }
            outcomes.push(outcome);
        }

        Acquired::Judged { step: VersionStep { before, after: self.version(session) }, outcomes }
    }

    fn acquire_one(&mut self, now: u64, session: SessionId, name: &LeaseName) -> Outcome {
        let found = self.leases.get(name).map(|lease| (lease.session, lease.token));
        let token = match found {
            Some((Some(owner), token)) if owner == session && self.sessions.contains_key(&owner) => {
                return Outcome::Won { token };
            }
            Some((Some(owner), token)) if self.live(now, owner) => {
                return Outcome::Held(self.held(now, owner, token));
            }
            Some((_, token)) => token.next(),
            None => Some(FencingToken::FIRST),
        };

        let kept_for = self.queues.kept_for(now, name).filter(|notified| *notified != session);
        if kept_for.is_some_and(|notified| self.live(now, notified)) {
            return Outcome::Held(Held { token: found.map(|(_, token)| token), ..Held::default() });
        }

        // After 2^63 terms a name has no tokens left, and nobody gets the lease any more.
        let token = if name.is_keyed() { self.draw(name) } else { token };
        let Some(token) = token else { return Outcome::Held(Held::default()) };
        let token = self.least.map_or(token, |least| token.max(least));

        self.leases.insert(name.clone(), Lease { token, session: Some(session), acquired_at: now });
        if let Some(record) = self.sessions.get_mut(&session) {
            record.owned.insert(name.clone());
            record.version.0 += 1;
        }

        Outcome::Won { token }
    }

    /// The next token of a keyed lock's family.
    fn draw(&mut self, name: &LeaseName) -> Option<FencingToken> {
        let least = self.least.unwrap_or(FencingToken::FIRST);
        if let Some(family) = self.leases.get_mut(name.as_str().split('=').next()?) {
            family.token = family.token.next()?.max(least);
            return Some(family.token);
        }
        self.leases.insert(name.family_record()?, Lease { token: least, session: None, acquired_at: 0 });
        Some(least)
    }

    fn held(&self, now: u64, owner: SessionId, token: FencingToken) -> Held {
        let record = self.sessions.get(&owner);
        Held {
            holder: record.map(|r| Arc::clone(&r.owner)),
            token: Some(token),
            remaining: record.map(|r| r.remaining(now)),
        }
    }

    /// The owners of those `names` that have one. After the clock has gone back, only an acquire shortens
    /// their sessions, so it leaves out those that would live too long.
    #[must_use]
    pub fn owners_of(&self, now: u64, names: &[LeaseName]) -> Owners {
        let ownership = |name: &LeaseName| {
            let lease = self.leases.get(name)?;
            let session = lease.session?;
            let owner = self.sessions.get(&session)?;

            let left = between(now, owner.expires_at);
            let found = Ownership::new(lease.token, session, owner.version, left);
            (!left.is_zero() && left <= owner.lease).then(|| (name.clone(), found))
        };

        names.iter().filter_map(ownership).collect()
    }

    /// Frees the leases that the session still owns with these tokens.
    pub fn release(&mut self, now: u64, session: SessionId, grants: &[Grant]) -> Released {
        if !self.live(now, session) {
            return Released { step: None };
        }
        let before = self.version(session);
        for grant in grants {
            let Some(lease) = self.leases.get(&grant.name) else { continue };
            if lease.session == Some(session) && lease.token == grant.token {
                self.free(&grant.name.clone());
            }
        }
        Released { step: Some(VersionStep { before, after: self.version(session) }) }
    }

    /// Like [`release`](Self::release), and reports the grants that the session did not own.
    pub fn release_and_report(&mut self, now: u64, session: SessionId, grants: &[Grant]) -> ReleaseReport {
        if !self.live(now, session) {
            return ReleaseReport::expired();
        }

        let is_lost = |grant: &&Grant| {
            let lease = self.leases.get(&grant.name);
            lease.is_none_or(|lease| lease.session != Some(session) || lease.token != grant.token)
        };
        let lost = grants.iter().filter(is_lost).cloned().collect();

        ReleaseReport::new(self.release(now, session, grants), lost)
    }

    /// Takes a session out of the queues of these names.
    pub fn leave_queues(&mut self, now: u64, session: SessionId, names: &[LeaseName]) {
        self.now = now;
        for name in names {
            if self.queues.leave(name, session) {
                self.announce(name.clone());
            }
        }
    }

    /// Ends a session.
    pub fn close(&mut self, session: SessionId) {
        self.end(session);
    }

    /// Frees a lease whose term has this token, and raises the record's token.
    pub fn force_release(&mut self, now: u64, name: &LeaseName, token: FencingToken) -> Forced {
        if let Some(owner) = self.leases.get(name).and_then(|lease| lease.session) {
            self.live(now, owner);
        }
        let Some(lease) = self.leases.get_mut(name).filter(|lease| lease.session.is_some()) else {
            return Forced::Free;
        };
        if lease.token != token {
            return Forced::Other { token: lease.token };
        }
        // The last token cannot rise. The lease becomes free, but nobody gets it any more.
        let raised = lease.token.next().unwrap_or(lease.token);
        lease.token = raised;
        self.tamper_free(name);
        Forced::Freed { token: raised }
    }

    /// Raises the token of a lease above `above`, if it is lower, and returns it. `next` is the token after
    /// `above`.
    pub fn raise_token(
        &mut self,
        now: u64,
        name: &LeaseName,
        above: FencingToken,
        next: FencingToken,
    ) -> FencingToken {
        if let Some(owner) = self.leases.get(name).and_then(|lease| lease.session) {
            self.live(now, owner);
        }

        let record = Lease { token: above, session: None, acquired_at: now };
        let lease = self.leases.entry(name.clone()).or_insert(record);
        if lease.token < above {
            // The owner's term has another token than the record from now on.
            lease.token = if lease.session.is_some() { next } else { above };
            if let Some(owner) = lease.session.and_then(|owner| self.sessions.get_mut(&owner)) {
                owner.version.0 += 1;
            }
        }

        lease.token
    }

    /// Ends any session, and returns whether it was alive.
    pub fn evict(&mut self, now: u64, session: SessionId) -> bool {
        let alive = self.live(now, session);
        self.end(session);
        alive
    }

    /// Claims a scheduled time of the schedule with the lease of `grant`.
    pub fn claim(
        &mut self,
        now: u64,
        session: SessionId,
        grant: &Grant,
        planned: PlannedInstant,
        repeat: Repeat,
    ) -> Claimed {
        let alive = self.live(now, session);
        let owns = self
            .leases
            .get(&grant.name)
            .is_some_and(|lease| lease.session == Some(session) && lease.token == grant.token);
        if !alive || !owns {
            return Claimed::NotOwner;
        }

        let claim = Claim { planned, token: grant.token, finished: false };
        match self.claims.get(&grant.name) {
            Some(last) if !last.gives_way(planned, grant.token, repeat) => Claimed::Refused(*last),
            Some(_) | None => {
                self.claims.insert(grant.name.clone(), claim);
                Claimed::Granted
            }
        }
    }

    /// Like [`claim`](Self::claim), unless the pause has another version than the request names.
    pub fn claim_unless_paused(
        &mut self,
        now: u64,
        session: SessionId,
        claim: &ClaimRequest,
    ) -> Option<Claimed> {
        let version = RecordVersion::of(self.records.get(RecordKind::PAUSE, &claim.grant.name));
        claim
            .pause
            .is_none_or(|known| known == version)
            .then(|| self.claim(now, session, &claim.grant, claim.planned, claim.repeat))
    }

    /// The records.
    pub const fn records(&mut self) -> &mut Records {
        &mut self.records
    }

    /// Records the end of a run, and returns whether it is the last one claimed.
    pub fn finish(&mut self, grant: &Grant, planned: PlannedInstant) -> bool {
        let Some(last) = self.claims.get_mut(&grant.name) else { return false };
        let this = last.planned == planned && last.token == grant.token;
        last.finished |= this;
        this
    }

    /// The last claim of a schedule.
    #[must_use]
    pub fn last_claim(&self, name: &LeaseName) -> Option<Claim> {
        self.claims.get(name).copied()
    }

    /// A page of leases for operators.
    #[must_use]
    pub fn inspect(&self, now: u64, query: &InspectQuery) -> Inspection {
        let mut matching =
            in_range(&self.leases, query).filter(|(name, _)| !name.is_keyed() || !query.prefix.is_empty());
        let limit = query.limit.max(1) as usize;
        let leases =
            matching.by_ref().take(limit).map(|(name, lease)| self.record(now, name, lease)).collect();
        Inspection { leases, more: matching.next().is_some() }
    }

    fn record(&self, now: u64, name: &LeaseName, lease: &Lease) -> LeaseRecord {
        let live = |id: SessionId| self.sessions.get(&id).filter(|s| s.expires_at > now).map(|s| (id, s));
        let held = lease.session.and_then(live).map(|(session, record)| HeldRecord {
            session,
            owner: Arc::clone(&record.owner),
            held_for: between(lease.acquired_at, now),
            renewed_ago: between(record.renewed_at, now),
            remaining: record.remaining(now),
        });
        LeaseRecord { name: name.clone(), token: lease.token, held }
    }

    /// Takes the names that have become free since the last call and that nobody was notified of, for
    /// announcements.
    pub fn take_freed(&mut self) -> Vec<LeaseName> {
        std::mem::take(&mut self.freed)
    }

    /// Without a reader it discards the names, and keeps their memory for the next release.
    pub(crate) fn take_freed_if(&mut self, has_reader: bool) -> Vec<LeaseName> {
        self.freed.drain(..).filter(|_| has_reader).collect()
    }

    /// Takes the notifications of the queues since the last call.
    pub fn take_turns(&mut self) -> Vec<Turn> {
        self.queues.take_notifications()
    }

    /// Tells the store the time, for calls that name none.
    pub const fn tell_time(&mut self, now: u64) {
        self.now = now;
    }

    /// The session for which a free lease is kept.
    #[must_use]
    pub fn kept_for(&self, now: u64, name: &LeaseName) -> Option<SessionId> {
        self.queues.kept_for(now, name)
    }
}

/// Expiry and ownership.
impl Store {
    /// Whether the session is alive at `now`. Removes it for ever if it is not.
    ///
    /// If the clock has gone back, the session gets at most its lease duration from now on. Otherwise a dead
    /// owner would keep its leases for as long as the clock has gone back.
    fn live(&mut self, now: u64, session: SessionId) -> bool {
        self.now = now;
        match self.sessions.get_mut(&session) {
            Some(record) if record.expires_at > now => {
                record.expires_at = record.expires_at.min(now.saturating_add(nanos(record.lease)));
                true
            }
            Some(_) => {
                self.end(session);
                false
            }
            None => false,
        }
    }

    fn end(&mut self, session: SessionId) {
        let Some(record) = self.sessions.remove(&session) else { return };
        for name in record.owned {
            if let Some(lease) = self.leases.get_mut(&name).filter(|l| l.session == Some(session)) {
                lease.session = None;
                self.forget_key(&name);
                self.announce(name);
            }
        }
    }

    fn free(&mut self, name: &LeaseName) {
        let Some(lease) = self.leases.get_mut(name) else { return };
        if let Some(record) = lease.session.take().and_then(|owner| self.sessions.get_mut(&owner)) {
            record.owned.remove(name);
            record.version.0 += 1;
        }
        self.forget_key(name);
        self.announce(name.clone());
    }

    /// A free keyed lock has no record.
    fn forget_key(&mut self, name: &LeaseName) {
        if name.is_keyed() {
            self.leases.remove(name);
        }
    }

    /// Notifies the first waiter for a free lease. Without one, it announces the release to all clients.
    fn announce(&mut self, name: LeaseName) {
        let now = self.now;
        let sessions = &self.sessions;
        let lives = |session| sessions.get(&session).is_some_and(|record| record.expires_at > now);
        if !self.queues.notify(&name, now.saturating_add(nanos(Turn::LASTS)), lives) {
            self.freed.push(name);
        }
    }

    fn version(&self, session: SessionId) -> Version {
        self.sessions.get(&session).map_or(Version(0), |record| record.version)
    }
}

/// Events from outside the contract, for simulators and tests.
impl Store {
    /// Ends all sessions that have expired at `now`, like the clean-up of a store.
    pub fn reap(&mut self, now: u64) {
        let over: Vec<_> =
            self.sessions.iter().filter(|(_, s)| s.expires_at <= now).map(|(id, _)| *id).collect();
        for session in over {
            self.end(session);
        }
    }

    /// Sets the lowest token for new terms, as on stores whose tokens are numbers of transactions.
    pub const fn number_from(&mut self, least: FencingToken) {
        self.least = Some(least);
    }

    /// Frees a lease as a manual edit of the store would. The owner's version rises.
    pub fn tamper_free(&mut self, name: &LeaseName) {
        self.free(name);
    }

    /// Loses the record of a lease, as through an eviction. Its tokens start at the first one again.
    pub fn lose_lease(&mut self, name: &LeaseName) {
        if let Some(lease) = self.leases.remove(name)
            && let Some(record) = lease.session.and_then(|owner| self.sessions.get_mut(&owner))
        {
            record.owned.remove(name);
        }
    }

    /// Whether the store has a record of this session, expired or not.
    #[must_use]
    pub fn knows(&self, session: SessionId) -> bool {
        self.sessions.contains_key(&session)
    }

    /// The recorded owner and token of a lease. The owner may have expired.
    #[must_use]
    pub fn recorded(&self, name: &LeaseName) -> Option<(Option<SessionId>, FencingToken)> {
        self.leases.get(name).map(|lease| (lease.session, lease.token))
    }

    /// When a session expires, in nanoseconds of the store's clock.
    #[must_use]
    pub fn expires_at(&self, session: SessionId) -> Option<u64> {
        self.sessions.get(&session).map(|record| record.expires_at)
    }
}
