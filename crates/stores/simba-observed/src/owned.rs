//! What a session owns, in the memory of its node.
//!
//! A keep-alive reads no lease, so the node keeps the list and its version (C8). A lease enters the list only
//! after a write has succeeded, and leaves it before its release is sent.
//!
//! A write without a reply may still happen, and leave an object that names this session although no term
//! exists. So a name is **in doubt** from before each write until one has succeeded, which defeats all
//! earlier ones.

use std::{
    collections::{BTreeMap, BTreeSet},
    ops::Bound,
    time::Duration,
};

use parking_lot::{Mutex, MutexGuard};
use simba_backend::{FencingToken, Grant, LeaseName, Owned, Owner, SessionId, Version, VersionStep};
use tokio::sync::Notify;

use crate::objects::{Lease, Note, Session, Stored};

/// A session of this node.
#[derive(Debug)]
pub(crate) struct LocalSession {
    pub(crate) id: SessionId,
    pub(crate) owner: Owner,
    pub(crate) lease: Duration,
    /// The session object as last seen. Locked during a renewal.
    pub(crate) object: tokio::sync::Mutex<Stored<Session>>,
    list: Mutex<List>,
    unlocked: Notify,
}

#[derive(Debug, Default)]
pub(crate) struct List {
    version: u64,
    owned: BTreeMap<LeaseName, Stored<Lease>>,
    /// The names in doubt, each with the token that an operator has revoked, if any.
    doubts: BTreeMap<LeaseName, Option<u64>>,
    locked: BTreeSet<LeaseName>,
    /// The last lease that a keep-alive has read again.
    verified: Option<LeaseName>,
    /// When the last successful renewal was sent.
    pub(crate) renewed: Duration,
    pub(crate) is_over: bool,
}

/// Keeps other calls of the session away from one name.
pub(crate) struct NameGuard<'a>(&'a LocalSession, &'a LeaseName);

impl Drop for NameGuard<'_> {
    fn drop(&mut self) {
        self.0.list().locked.remove(self.1);
        self.0.unlocked.notify_waiters();
    }
}

impl LocalSession {
    pub(crate) fn new(id: SessionId, object: Stored<Session>, sent: Duration) -> Self {
        let owner = object.body.owner.clone();
        let lease = object.body.lease;
        let list = Mutex::new(List { renewed: sent, ..List::default() });
        Self { id, owner, lease, object: object.into(), list, unlocked: Notify::new() }
    }

    pub(crate) fn list(&self) -> MutexGuard<'_, List> {
        self.list.lock()
    }

    /// A session that its own node has not renewed for a lease duration is over, whether or not anybody has
    /// observed that.
    pub(crate) fn is_alive(&self, now: Duration) -> bool {
        let mut list = self.list();
        list.is_over |= now.saturating_sub(list.renewed) >= self.lease;
        !list.is_over
    }

    pub(crate) fn try_lock<'a>(&'a self, name: &'a LeaseName) -> Option<NameGuard<'a>> {
        let is_first: bool = self.list().locked.insert(name.clone());
        is_first.then(|| NameGuard(self, name))
    }

    pub(crate) async fn lock<'a>(&'a self, name: &'a LeaseName) -> NameGuard<'a> {
        loop {
            let unlocked = self.unlocked.notified();
            if let Some(guard) = self.try_lock(name) {
                return guard;
            }
            unlocked.await;
        }
    }
}

impl List {
    pub(crate) fn get(&self, name: &LeaseName) -> Option<&Stored<Lease>> {
        self.owned.get(name)
    }

    pub(crate) fn token(&self, name: &LeaseName) -> Option<FencingToken> {
        self.get(name)?.body.token()
    }

    /// Records an object that names this session.
    pub(crate) fn gain(&mut self, name: &LeaseName, stored: Stored<Lease>) {
        self.version += u64::from(self.token(name) != stored.body.token());
        self.owned.insert(name.clone(), stored);
    }

    pub(crate) fn lose(&mut self, name: &LeaseName) -> Option<Stored<Lease>> {
        let lost = self.owned.remove(name);
        self.version += u64::from(lost.is_some());
        lost
    }

    /// The step of a call that made this many changes. If another change came between, `before` is not the
    /// version that the engine knows, and it asks for the list.
    pub(crate) const fn step(&self, changes: u64) -> VersionStep {
        VersionStep { before: Version(self.version - changes), after: Version(self.version) }
    }

    pub(crate) fn doubt(&mut self, name: &LeaseName) {
        self.doubts.entry(name.clone()).or_default();
    }

    pub(crate) fn doubt_all(&mut self) {
        for name in self.owned.keys() {
            self.doubts.entry(name.clone()).or_default();
        }
    }

    pub(crate) fn is_in_doubt(&self, name: &LeaseName) -> bool {
        self.doubts.contains_key(name)
    }

    pub(crate) fn revoked(&self, name: &LeaseName) -> Option<u64> {
        self.doubts.get(name).copied().flatten()
    }

    /// Ends the doubt after a successful write, unless an operator has revoked the term that the list has
    /// now.
    pub(crate) fn confirm(&mut self, name: &LeaseName) {
        if !self.is_revoked(name) {
            self.doubts.remove(name);
        }
    }

    pub(crate) fn is_revoked(&self, name: &LeaseName) -> bool {
        self.token(name).is_some_and(|token| self.revoked(name) >= Some(token.get()))
    }

    pub(crate) fn doubts(&self) -> Vec<LeaseName> {
        self.doubts.keys().cloned().collect()
    }

    pub(crate) fn take_note(&mut self, name: LeaseName, note: &Note) {
        let revoked = self.doubts.entry(name).or_default();
        *revoked = note.revoked.max(*revoked);
    }

    /// Ends the session, and returns the leases that may still name it.
    pub(crate) fn close(&mut self) -> Vec<LeaseName> {
        self.is_over = true;
        self.doubts.extend(self.owned.keys().map(|name| (name.clone(), None)));
        self.doubts()
    }

    /// The next leases to read again. They take turns.
    pub(crate) fn next_to_verify(&mut self, max: usize) -> Vec<LeaseName> {
        let after = self.verified.take().map_or(Bound::Unbounded, Bound::Excluded);
        let names =
            self.owned.range((after, Bound::Unbounded)).chain(&self.owned).map(|(name, _)| name.clone());
        let names: Vec<LeaseName> = names.take(max.min(self.owned.len())).collect();
        self.verified = names.last().cloned();
        names
    }

    /// The reply to a keep-alive.
    pub(crate) fn owned_since(&mut self, known: Option<Version>) -> Owned {
        for name in self.doubts() {
            if self.is_revoked(&name) {
                self.lose(&name);
            }
        }
        if known == Some(Version(self.version)) {
            return Owned::Unchanged;
        }
        let grant = |name: &LeaseName| Some(Grant { name: name.clone(), token: self.token(name)? });
        Owned::Listed {
            version: Version(self.version),
            leases: self.owned.keys().filter_map(grant).collect(),
        }
    }
}
