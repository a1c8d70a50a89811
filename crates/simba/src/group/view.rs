//! A group as its leases show it: the live members, their numbers of partitions, and the owner of each
//! partition.

use simba_backend::{HeldRecord, LeaseName, LeaseRecord, SessionId};
use simba_core::group::{Identity, Sighted, identities, partition_of, record_name, slot_of};
use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

/// A member that is alive.
#[derive(Clone, Debug)]
struct Alive {
    label: String,
    /// Its number of partitions.
    partitions: u32,
    since: Duration,
    renewed_ago: Duration,
}

/// The result of one poll of a group.
#[derive(Debug, Default)]
pub(super) struct View {
    alive: BTreeMap<SessionId, Alive>,
    taken: BTreeSet<u32>,
    held: BTreeMap<u32, HeldRecord>,
    /// The numbers of partitions of members that only seem to have crashed.
    expiring: Vec<u32>,
}

impl View {
    pub(super) fn read(group: &str, partitions: u32, leases: &[LeaseRecord]) -> Self {
        let mut view = Self::default();
        for lease in leases {
            let Some(held) = &lease.held else { continue };
            let Some(rest) = lease.name.as_str().strip_prefix(group).and_then(|rest| rest.strip_prefix('.'))
            else {
                continue;
            };

            if let Some((_, count, slot)) = slot_of(lease.name.as_str()).filter(|(of, ..)| *of == group) {
                if count == partitions {
                    view.taken.insert(slot);
                }
                view.alive.entry(held.session).or_insert_with(|| Alive {
                    label: held.owner.node.to_string(),
                    partitions: count,
                    since: held.held_for,
                    renewed_ago: held.renewed_ago,
                });
            } else if let Ok(index) = rest.parse()
                && index < partitions
            {
                view.held.insert(index, held.clone());
            }
        }

        view
    }

    pub(super) fn with_expiring(self, group: &str, leases: &[LeaseRecord]) -> Self {
        let slots =
            leases.iter().filter_map(|lease| slot_of(lease.name.as_str())).filter(|(of, ..)| *of == group);
        Self { expiring: slots.map(|(_, partitions, _)| partitions).collect(), ..self }
    }

    /// A free slot. The search starts at a position derived from the label, so that members who join at once
    /// try different slots. The positions are low, because every slot that was ever held stays in the store,
    /// and each poll lists it.
    pub(super) fn free_slot(&self, partitions: u32, label: &str) -> Option<u32> {
        let taken = u32::try_from(self.taken.len()).unwrap_or(u32::MAX);
        let near = taken.saturating_mul(2).saturating_add(8).min(partitions);
        let own = partition_of(label.as_bytes(), near);
        (own..partitions).chain(0..own).find(|slot| !self.taken.contains(slot))
    }

    /// The number of partitions of a member that has another one than this.
    pub(super) fn others(&self, partitions: u32) -> Option<u32> {
        self.alive
            .values()
            .map(|alive| alive.partitions)
            .chain(self.expiring.iter().copied())
            .find(|theirs| *theirs != partitions)
    }

    fn peers(&self, partitions: u32) -> impl Iterator<Item = (SessionId, &Alive)> {
        let peers = self.alive.iter().filter(move |(_, alive)| alive.partitions == partitions);
        peers.map(|(session, alive)| (*session, alive))
    }

    /// The identity of each session, for the assignment.
    pub(super) fn ids(&self, partitions: u32) -> BTreeMap<SessionId, Identity> {
        let alive: Vec<Sighted<'_>> = self
            .peers(partitions)
            .map(|(session, Alive { label, since, renewed_ago, .. })| Sighted {
                session,
                label,
                since: *since,
                renewed_ago: *renewed_ago,
            })
            .collect();
        identities(&alive)
    }

    pub(super) fn owners(
        &self,
        partitions: u32,
        ids: &BTreeMap<SessionId, Identity>,
    ) -> Vec<Option<Identity>> {
        let owner = |index| self.held.get(&index).and_then(|held| ids.get(&held.session)).copied();
        (0..partitions).map(owner).collect()
    }

    /// The first of these partitions that is held by somebody who is no member.
    pub(super) fn held_by_non_member(&self, partitions: &[u32]) -> Option<u32> {
        let is_stranger = |held: &HeldRecord| !self.alive.contains_key(&held.session);
        partitions.iter().copied().find(|index| self.held.get(index).is_some_and(is_stranger))
    }

    pub(super) fn labels(&self) -> BTreeMap<u32, String> {
        self.held.iter().map(|(index, held)| (*index, held.owner.node.to_string())).collect()
    }
}

/// A group as its leases show it; see [`Inspector::groups`](crate::Inspector::groups).
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct GroupRecord {
    /// Its name.
    pub name: String,
    /// Its number of partitions. Waiting members with another number appear as a record of their own.
    pub partitions: u32,
    /// The labels of its members' nodes, sorted.
    pub members: Vec<String>,
    /// The owner of each partition that has one.
    pub owners: BTreeMap<u32, HeldRecord>,
}

/// Whether this lease only records who is a member of a group, or how many partitions it has. No work runs
/// under it.
///
/// ```
/// use simba::{LeaseName, group::is_note};
///
/// assert!(is_note(&LeaseName::new("billing.m:64.3")?));
/// assert!(!is_note(&LeaseName::new("billing.3")?));
/// # Ok::<(), simba::NameError>(())
/// ```
#[must_use]
pub fn is_note(lease: &LeaseName) -> bool {
    lease.as_str().ends_with(&record_name("")) || slot_of(lease.as_str()).is_some()
}

/// Returns the groups among these leases that have a live member. Pass all leases whose names begin with the
/// group's name, sorted by name, as [`Inspector::leases`](crate::Inspector::leases) returns them.
///
/// ```
/// # tokio::runtime::Builder::new_current_thread().enable_all().build()?.block_on(async {
/// use simba::{Simba, group::groups};
///
/// let simba = Simba::connect("memory:").await?;
/// let mut task = simba.group("billing", 2)?.run((), |_, ()| std::future::pending::<()>())?;
/// while task.assignment().owned.len() < 2 {
///     task.changed().await;
/// }
/// let all = groups(&simba.inspect().leases("").await?);
/// assert_eq!((all[0].name.as_str(), all[0].partitions, all[0].owners.len()), ("billing", 2, 2));
/// # task.stop().await;
/// # simba.close().await;
/// # Ok::<(), simba::Error>(())
/// # })?;
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
#[must_use]
pub fn groups(leases: &[LeaseRecord]) -> Vec<GroupRecord> {
    let held = leases.iter().filter(|lease| lease.held.is_some());
    let slots = held.filter_map(|lease| slot_of(lease.name.as_str()));
    let found: BTreeSet<(String, u32)> =
        slots.map(|(group, partitions, _)| (group.to_owned(), partitions)).collect();
    let record = |(name, partitions): (String, u32)| {
        let view = View::read(&name, partitions, leases);
        let mut members: Vec<String> = view.peers(partitions).map(|(_, peer)| peer.label.clone()).collect();
        members.sort_unstable();
        let peers: BTreeSet<SessionId> = view.peers(partitions).map(|(session, _)| session).collect();
        let owners = view.held.into_iter().filter(|(_, held)| peers.contains(&held.session)).collect();
        GroupRecord { name, partitions, members, owners }
    };
    found.into_iter().map(record).collect()
}
