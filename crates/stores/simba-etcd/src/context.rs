//! The state that all calls of a store share: its configuration, the names of its keys, and a cache of
//! sessions.
//!
//! The cache only saves reads. It may be cleared at any time.

use std::{
    collections::{BTreeMap, HashMap},
    sync::Arc,
};

use parking_lot::Mutex;
use simba_backend::{FencingToken, Grant, LeaseName, Owner, Version};
use simba_connect::{Sampler, queue::Places};

use crate::{
    carrier_renewals::CarrierRenewals, config::EtcdConfig, family::Families, layout::Layout, rpc::KeyValue,
};

pub(crate) struct Context {
    pub(crate) config: Arc<EtcdConfig>,
    pub(crate) layout: Layout,
    pub(crate) places: Arc<Places>,
    /// The sessions of this process, by their leases.
    own: Mutex<HashMap<i64, SessionMemory>>,
    /// The owners of the sessions that appeared in replies.
    owners: Mutex<HashMap<i64, Arc<Owner>>>,
    /// `None` until this client has used a keyed lock.
    families: Mutex<Option<Families>>,
}

/// The number of names that each lease carries.
pub(crate) type Carried = BTreeMap<i64, usize>;

/// The capacity of the cache. A process has one or two sessions of its own, and sees those that hold the
/// leases that it waits for.
const REMEMBERED: usize = 1_024;

fn make_room<T>(sessions: &mut HashMap<i64, T>, session: i64) {
    if sessions.len() >= REMEMBERED && !sessions.contains_key(&session) {
        sessions.clear();
    }
}

impl Context {
    pub(crate) fn new(config: Arc<EtcdConfig>, places: Arc<Places>) -> Self {
        let layout = Layout::new(config.prefix());
        let (own, owners, families) = Default::default();
        Self { config, layout, places, own, owners, families }
    }

    pub(crate) fn families<T>(&self, act: impl FnOnce(&mut Families) -> T) -> T {
        act(self.families.lock().get_or_insert_default())
    }

    pub(crate) fn uses_keyed_locks(&self) -> bool {
        self.families.lock().is_some()
    }

    /// Reads or changes the cached state of one of this process's sessions.
    pub(crate) fn session<T>(&self, session: i64, act: impl FnOnce(&mut SessionMemory) -> T) -> T {
        let mut own = self.own.lock();
        make_room(&mut own, session);
        act(own.entry(session).or_default())
    }

    pub(crate) fn owner(&self, session: i64) -> Option<Arc<Owner>> {
        self.owners.lock().get(&session).cloned()
    }

    pub(crate) fn set_owner(&self, session: i64, owner: Arc<Owner>) {
        let mut owners = self.owners.lock();
        make_room(&mut owners, session);
        owners.insert(session, owner);
    }
}

/// The cached state of a session.
#[derive(Clone, Debug, Default)]
pub(crate) struct SessionMemory {
    pub(crate) seen: Option<Seen>,
    pub(crate) holdings: Holdings,
    /// Whether `holdings` has every lease that was reported to the session.
    pub(crate) is_complete: bool,
    /// Leases that may be gone without a release. Each stays here until a keep-alive has checked or restored
    /// it: a timeout or a hedged request can cancel the keep-alive that noticed it, and etcd has no list from
    /// which to learn it again.
    pub(crate) suspects: BTreeMap<LeaseName, FencingToken>,
    pub(crate) guard: Option<GuardLease>,
    pub(crate) carriers: CarrierRenewals,
    /// Whether all counters exist that the names of a transaction need.
    pub(crate) has_counters: bool,
}

impl SessionMemory {
    /// Keeps the later revision, because replies may arrive in another order than etcd ran the calls.
    pub(crate) fn see(&mut self, seen: Seen) {
        if self.seen.is_none_or(|before| before.revision <= seen.revision) {
            self.seen = Some(seen);
        }
    }

    /// Adopts the list of leases at a revision. Those that were known, and are not in it, become suspects.
    ///
    /// An acquire or a release may be known already that came after the list. Then the list only fills an
    /// incomplete memory: each released lease that it brings back becomes a suspect, and delays the next
    /// keep-alive.
    pub(crate) fn list<'a>(&mut self, seen: Seen, leases: impl Iterator<Item = (&'a Grant, i64)>) {
        let is_latest = self.seen.is_none_or(|before| before.revision <= seen.revision);
        if std::mem::replace(&mut self.is_complete, true) && !is_latest {
            return;
        }
        let before = if is_latest { std::mem::take(&mut self.holdings) } else { Holdings::default() };
        for (grant, carrier) in leases {
            if !self.holdings.has(&grant.name) {
                self.holdings.add(grant.name.clone(), grant.token, carrier);
            }
        }
        self.see(seen);
        for (name, (token, _)) in before.leases {
            if !self.holdings.has(&name) {
                self.suspects.insert(name, token);
            }
        }
    }

    /// Lets the next keep-alive list the leases, because these have changed.
    pub(crate) fn look_again(&mut self, changed: &[Grant]) {
        self.seen = None;
        self.is_complete = false;
        changed.iter().for_each(|grant| self.holdings.remove(grant));
    }

    /// Forgets a lease that was released.
    pub(crate) fn remove(&mut self, grant: &Grant) {
        self.holdings.remove(grant);
        self.clear_suspect(grant);
    }

    /// A later term of the name stays a suspect.
    pub(crate) fn clear_suspect(&mut self, grant: &Grant) {
        if self.suspects.get(&grant.name) == Some(&grant.token) {
            self.suspects.remove(&grant.name);
        }
    }

    pub(crate) fn forget_leases(&mut self) {
        (self.seen, self.holdings, self.is_complete, self.suspects) = Default::default();
    }
}

/// The lease to which a session's guard is attached; see `guard.rs`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct GuardLease {
    pub(crate) id: i64,
    /// A term of Raft that had begun before the lease was granted.
    pub(crate) term: u64,
}

/// The leases of a session at a revision.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Seen {
    pub(crate) revision: i64,
    pub(crate) version: Version,
    /// The counter that was written last, and its revision. A cluster that was restored from a backup did not
    /// write it then, whatever its own revision is by now.
    pub(crate) change: Option<(u8, i64)>,
}

impl Seen {
    pub(crate) fn new(revision: i64, counters: &[KeyValue]) -> Self {
        let number = |counter: &KeyValue| {
            let digits = counter.key.last_chunk::<2>().and_then(|digits| std::str::from_utf8(digits).ok())?;
            u8::from_str_radix(digits, 16).ok()
        };
        let last = counters.iter().max_by_key(|counter| counter.mod_revision);
        Self {
            revision,
            version: Version(counters.iter().map(|counter| counter.version.unsigned_abs()).sum()),
            change: last.and_then(|counter| Some((number(counter)?, counter.mod_revision))),
        }
    }
}

/// The leases that a session is known to own, and which of them a keep-alive looks at next.
#[derive(Clone, Debug, Default)]
pub(crate) struct Holdings {
    /// The token and the carrier of each lease.
    leases: BTreeMap<LeaseName, (FencingToken, i64)>,
    /// An empty carrier stays here, for reuse.
    carried: Carried,
    sampler: Sampler,
}

impl Holdings {
    pub(crate) fn has(&self, name: &LeaseName) -> bool {
        self.leases.contains_key(name)
    }

    pub(crate) fn add(&mut self, name: LeaseName, token: FencingToken, carrier: i64) {
        let before = self.leases.insert(name, (token, carrier));
        self.unload(before);
        *self.carried.entry(carrier).or_default() += 1;
    }

    pub(crate) const fn carried(&self) -> &Carried {
        &self.carried
    }

    fn unload(&mut self, gone: Option<(FencingToken, i64)>) {
        if let Some(names) = gone.and_then(|(_, carrier)| self.carried.get_mut(&carrier)) {
            *names = names.saturating_sub(1);
        }
    }

    /// Takes note of a new carrier.
    pub(crate) fn add_carrier(&mut self, carrier: i64) {
        self.carried.entry(carrier).or_default();
    }

    /// Removes a lease, unless it has a later term by now.
    pub(crate) fn remove(&mut self, grant: &Grant) {
        if self.leases.get(&grant.name).is_some_and(|(token, _)| *token == grant.token) {
            let gone = self.leases.remove(&grant.name);
            self.unload(gone);
        }
    }

    /// The leases that the next keep-alive checks.
    pub(crate) fn sample(&mut self) -> Vec<(LeaseName, FencingToken)> {
        self.sampler.sample(&self.leases).into_iter().map(|(name, (token, _))| (name, token)).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_late_list_undoes_no_acquire_and_no_release() {
        let grant =
            |text: &str| Grant { name: LeaseName::new(text).unwrap(), token: FencingToken::new(7).unwrap() };
        let seen = |revision| Seen::new(revision, &[]);
        let mut own = SessionMemory::default();
        let [a, b, c] = ["a", "b", "c"].map(grant);
        own.list(seen(5), [(&a, 1), (&b, 2)].into_iter());
        own.see(seen(7));
        own.holdings.add(c.name.clone(), c.token, 3);
        own.list(seen(6), [(&a, 1), (&b, 2)].into_iter());
        assert!(own.suspects.is_empty());
        assert_eq!(own.holdings.carried(), &[(1, 1), (2, 1), (3, 1)].into());
        own.list(seen(8), [(&a, 1), (&c, 3)].into_iter());
        assert_eq!(own.holdings.carried(), &[(1, 1), (3, 1)].into());
        own.list(seen(9), [(&a, 1), (&c, 3)].into_iter());
        assert_eq!(own.suspects, [(b.name.clone(), b.token)].into());
        own.remove(&Grant { token: FencingToken::FIRST, ..a.clone() });
        assert!(own.holdings.has(&a.name), "that was another term");
        own.remove(&b);
        assert!(own.suspects.is_empty(), "a release explains why it is gone");

        own.remove(&c);
        own.see(seen(11));
        own.list(seen(10), [(&a, 1), (&c, 3)].into_iter());
        own.list(seen(12), [(&a, 1)].into_iter());
        assert!(own.suspects.is_empty(), "a late list brings no released lease back");
        own.forget_leases();
        own.see(seen(14));
        own.list(seen(13), [(&a, 1)].into_iter());
        assert!(own.holdings.has(&a.name), "it fills a memory that was lost");
    }

    #[test]
    fn the_memory_has_a_limit() {
        let context = Context::new(Arc::new(EtcdConfig::from_url("etcd://one").unwrap()), Arc::default());
        let guard = |id| Some(GuardLease { id, term: 1 });
        for id in 0..5_000 {
            context.session(id, |known| known.guard = guard(id));
            assert_eq!(context.session(id, |known| known.guard), guard(id));
            assert!(context.own.lock().len() <= REMEMBERED);
        }
    }
}
