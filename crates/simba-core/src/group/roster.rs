//! What one member remembers of its group, and what it does next.

use alloc::{
    collections::{BTreeMap, BTreeSet},
    vec::Vec,
};
use core::time::Duration;

use simba_backend::SessionId;

use super::{
    assign::{assign_after, set_aside},
    identity::Identity,
};
use crate::time::Instant;

/// The memory of one member between two looks at its group.
///
/// ```
/// use core::time::Duration;
/// use simba_core::{Instant, group::Roster};
///
/// let mut roster = Roster::new(Duration::from_secs(30), Duration::from_secs(5));
/// let at = |seconds: u64| Instant::from_nanos(seconds * 1_000_000_000);
/// roster.look(at(1), "a", &["a", "b"].into(), &[Some("a"), Some("b")]);
/// // b restarts: its partition waits for it.
/// assert_eq!(roster.look(at(2), "a", &["a"].into(), &[Some("a"), None]), [Some("a"), Some("b")]);
/// // b does not return in time.
/// assert_eq!(roster.look(at(40), "a", &["a"].into(), &[Some("a"), None]), [Some("a"), Some("a")]);
/// ```
#[derive(Clone, Debug)]
pub struct Roster<M> {
    grace: Duration,
    handover_timeout: Duration,
    members: BTreeSet<M>,
    owners: Vec<Option<M>>,
    /// The last owner of each partition. A member that stops releases them one by one, so the latest look
    /// shows only some of them.
    last: Vec<Option<M>>,
    target: Vec<Option<M>>,
    /// Since when each partition has been free.
    vacant: Vec<Option<Instant>>,
    /// Since when a member has been away, and which partitions it owned.
    away: BTreeMap<M, (Instant, Vec<usize>)>,
    /// The identity of each session.
    names: BTreeMap<SessionId, M>,
    /// The instant of the last look.
    looked: Option<Instant>,
}

impl<M: Copy + Ord> Roster<M> {
    /// Creates the memory of a member that starts.
    ///
    /// A member that returns within `grace` gets its partitions back. A free partition stays with its
    /// member of the last target for `handover_timeout`: the time that a member needs to look and to
    /// acquire the lease.
    #[must_use]
    pub const fn new(grace: Duration, handover_timeout: Duration) -> Self {
        Self {
            grace,
            handover_timeout,
            members: BTreeSet::new(),
            owners: Vec::new(),
            last: Vec::new(),
            target: Vec::new(),
            vacant: Vec::new(),
            away: BTreeMap::new(),
            names: BTreeMap::new(),
            looked: None,
        }
    }

    /// Computes the target from what `me` sees now. A view without members changes nothing.
    pub fn look(
        &mut self,
        now: Instant,
        me: M,
        members: &BTreeSet<M>,
        owners: &[Option<M>],
    ) -> Vec<Option<M>> {
        if members.is_empty() {
            return self.target.clone();
        }

        self.target.resize(owners.len(), None);
        self.vacant.resize(owners.len(), None);
        self.remember(now, members, owners);

        let mut seen: Vec<Option<M>> = owners.to_vec();
        let mut expected = members.clone();
        for (member, (_, had)) in &self.away {
            for index in had {
                if let Some(owner @ None) = seen.get_mut(*index) {
                    *owner = Some(*member);
                    expected.insert(*member);
                }
            }
        }

        // A member that has just come may have been here before. The others keep its partitions for it.
        let newcomer = Some(me).filter(|me| members.contains(me) && !self.members.contains(me));
        let mut wished = Vec::with_capacity(seen.len());
        for (index, owner) in seen.iter().enumerate() {
            let since = &mut self.vacant[index];
            *since = if owner.is_some() { None } else { since.or(Some(now)) };
            let waits = since.is_some_and(|since| now.saturating_since(since) < self.handover_timeout);
            // This member's own claim expires too. Otherwise two members could both count a failing partition
            // toward their shares, and each leave another one to the other for ever.
            let wish = self.target[index].filter(|_| waits);
            wished.push(wish);
        }

        let waiting = set_aside(&mut expected, members, &seen);
        let is_open = |owner: &Option<M>| owner.is_none_or(|owner| !waiting.contains(&owner));
        let open: Vec<usize> = (0..seen.len()).filter(|index| is_open(&seen[*index])).collect();
        let of_the_open = |all: &[Option<M>]| open.iter().map(|index| all[*index]).collect::<Vec<_>>();
        let shared = assign_after(&expected, &of_the_open(&seen), &of_the_open(&wished), newcomer);

        self.target = seen;
        for (index, owner) in open.iter().zip(shared) {
            self.target[*index] = owner;
        }

        self.away.retain(|member, _| !members.contains(member));
        self.members.clone_from(members);
        self.last.resize(owners.len(), None);
        for (last, owner) in self.last.iter_mut().zip(owners).filter(|(_, owner)| owner.is_some()) {
            *last = *owner;
        }
        self.owners = owners.to_vec();
        self.looked = Some(now);

        self.target.clone()
    }

    /// Whether the next look at the partitions can wait.
    ///
    /// It can if the last poll found all partitions with their target owners, the same `members` are alive,
    /// and this member still has its `owned` partitions. After `age` it polls again anyway, because an
    /// operator may have moved a lease.
    ///
    /// ```
    /// use core::time::Duration;
    /// use simba_core::{Instant, group::Roster};
    ///
    /// let mut roster = Roster::new(Duration::ZERO, Duration::ZERO);
    /// let age = Duration::from_secs(15);
    /// let at = |seconds: u64| Instant::from_nanos(seconds * 1_000_000_000);
    /// let both = ["a", "b"].into();
    /// let own = [0].into();
    /// roster.look(at(1), "a", &both, &[Some("a"), None]);
    /// assert!(!roster.rests(at(2), "a", &both, &own, age), "one is on its way");
    /// roster.look(at(3), "a", &both, &[Some("a"), Some("b")]);
    /// assert!(roster.rests(at(4), "a", &both, &own, age));
    /// assert!(!roster.rests(at(4), "a", &["a"].into(), &own, age), "b has gone");
    /// assert!(!roster.rests(at(4), "a", &both, &[].into(), age), "it has lost its own");
    /// assert!(!roster.rests(at(18), "a", &both, &own, age), "that was long ago");
    /// ```
    #[must_use]
    pub fn rests(
        &self,
        now: Instant,
        me: M,
        members: &BTreeSet<M>,
        owned: &BTreeSet<u32>,
        age: Duration,
    ) -> bool {
        let is_recent = self.looked.is_some_and(|looked| now.saturating_since(looked) < age);
        is_recent
            && self.members == *members
            && self.owners == self.target
            && (0..).zip(&self.target).all(|(index, owner)| match owner {
                Some(owner) => (*owner == me) == owned.contains(&index),
                None => false,
            })
    }

    /// Remembers members that have left since the last look, with their free partitions. Forgets those that
    /// are away too long.
    fn remember(&mut self, now: Instant, members: &BTreeSet<M>, owners: &[Option<M>]) {
        for gone in self.members.difference(members) {
            let is_free = |index: &usize| owners.get(*index).is_none_or(Option::is_none);
            let of = |all: &[Option<M>], index: usize| all.get(index) == Some(&Some(*gone));
            let had = (0..self.last.len()).filter(|index| of(&self.last, *index) && of(&self.target, *index));
            let had: Vec<usize> = had.filter(is_free).collect();

            // Only once: if it dies again before it has them back, the others take them.
            for index in &had {
                self.last[*index] = None;
            }
            self.away.insert(*gone, (now, had));
        }

        let grace = self.grace;
        self.away.retain(|_, (since, _)| now.saturating_since(*since) < grace);
    }

    /// The moves of a member towards the last target.
    ///
    /// It gives up at most `max` of the partitions that it owns at a time, and immediately all others
    /// that it contends for. A member that did not see itself in the last look (`None`), or has no part in
    /// the target, has a wrong view. It moves nothing.
    ///
    /// ```
    /// use core::time::Duration;
    /// use simba_core::{Instant, group::Roster};
    ///
    /// let mut roster = Roster::new(Duration::ZERO, Duration::ZERO);
    /// let owners = [None, Some("b"), Some("b"), Some("b")];
    /// let target = roster.look(Instant::from_nanos(1), "a", &["a", "b"].into(), &owners);
    /// assert_eq!(target, [Some("a"), Some("b"), Some("b"), Some("a")]);
    /// let own = [1, 2, 3].into();
    /// assert_eq!(roster.moves(Some("b"), &own, &own, 1).end, [3]);
    /// assert_eq!(roster.moves(Some("a"), &[].into(), &[].into(), 1).begin, [0, 3]);
    /// assert_eq!(roster.moves(None, &own, &own, 1), Default::default());
    /// ```
    #[must_use]
    pub fn moves(
        &self,
        me: Option<M>,
        contending: &BTreeSet<u32>,
        owning: &BTreeSet<u32>,
        max: usize,
    ) -> Moves {
        let part = (0..).zip(&self.target).filter(|(_, owner)| me.is_some() && **owner == me);
        let mine: BTreeSet<u32> = part.map(|(index, _)| index).collect();
        if mine.is_empty() {
            return Moves::default();
        }

        let begin = mine.difference(contending).copied().collect();
        let mut owned = 0;
        let end = contending.difference(&mine).copied().filter(|index| {
            let owns = owning.contains(index);
            owned += usize::from(owns);
            !owns || owned <= max
        });

        Moves { begin, end: end.collect() }
    }
}

impl Roster<Identity> {
    /// Sets the identities of the members for the next poll.
    ///
    /// The same process may have another identity than before, for example once a second process with its
    /// label has joined. The group does not wait for the old identity. Nor does it wait for one of several
    /// processes with one label while another one is alive: it would return with a new identity.
    pub fn meet(&mut self, me: Option<SessionId>, names: &BTreeMap<SessionId, Identity>) {
        let members: BTreeSet<Identity> = names.values().copied().collect();

        // If two sessions shared an identity, the first to be renamed inherits it, so our own goes first.
        for session in me.iter().chain(names.keys()) {
            if let (Some(was), Some(is)) = (self.names.get(session).copied(), names.get(session))
                && !members.contains(&was)
            {
                self.rename(was, *is);
            }
        }

        let waits = |absent: &Identity| {
            members.contains(absent)
                || absent.process.is_none() && members.iter().all(|member| member.label != absent.label)
        };
        self.members.retain(waits);
        self.away.retain(|absent, _| waits(absent));
        self.names.clone_from(names);
    }

    fn rename(&mut self, from: Identity, to: Identity) {
        if self.members.remove(&from) {
            self.members.insert(to);
        }
        for known in self
            .owners
            .iter_mut()
            .chain(&mut self.last)
            .chain(&mut self.target)
            .flatten()
            .filter(|known| **known == from)
        {
            *known = to;
        }
    }
}

/// The moves of a member after a look.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Moves {
    /// Start to contend for these.
    pub begin: Vec<u32>,
    /// Stop contending for these, and hand them over if they are owned.
    pub end: Vec<u32>,
}
