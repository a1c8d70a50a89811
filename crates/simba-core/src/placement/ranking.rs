//! The rule by which all nodes find the same favourite for each lease.
//!
//! The ready candidates with equal offers for a lease form a **tier**. Its favourite is the node label with
//! the highest hash of lease and label (rendezvous hashing), so a restarted host gets its jobs back, and a
//! new one takes only its own share. A label that is full is passed over, which keeps a handful of jobs even
//! too. Nodes of different versions must agree on this rule, or they would move leases back and forth.

use alloc::{
    collections::{BTreeMap, BTreeSet},
    vec::Vec,
};

use simba_backend::{LeaseName, NodeLabel, SessionId};

use super::announcement::{Announcement, Offer};
use crate::group::key_hash;

/// The load of one lease. Every number of nodes up to 16 divides it.
const ONE_LEASE: u64 = 720_720;

/// A process that competes for a lease.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Candidate {
    pub(super) node: NodeLabel,
    pub(super) session: SessionId,
}

#[derive(Debug, Default)]
struct Tier {
    sessions: BTreeMap<NodeLabel, BTreeSet<SessionId>>,
    favourite: Option<Candidate>,
}

impl Tier {
    fn has(&self, session: SessionId) -> bool {
        self.sessions.values().any(|sessions| sessions.contains(&session))
    }
}

/// An announced move.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Route {
    pub(super) from: SessionId,
    pub(super) to: SessionId,
}

/// The combined announcements of all nodes.
#[derive(Debug, Default)]
pub struct Ranking {
    tiers: BTreeMap<LeaseName, BTreeMap<Offer, Tier>>,
    routes: BTreeMap<LeaseName, Vec<Route>>,
}

impl Ranking {
    /// Ranks the candidates of these pages, whose order does not matter.
    pub fn new<'a>(pages: impl IntoIterator<Item = (&'a NodeLabel, SessionId, &'a Announcement)>) -> Self {
        let mut ranking = Self::default();
        for (node, session, page) in pages {
            ranking.add(node, session, page);
        }

        // Nobody stands aside for a successor that has withdrawn, even if the leader has not noticed.
        for (name, routes) in &mut ranking.routes {
            let tiers = ranking.tiers.get(name);
            routes.retain(|route| tiers.is_some_and(|tiers| tiers.values().any(|tier| tier.has(route.to))));
        }

        ranking.choose_favourites();
        ranking
    }

    fn add(&mut self, node: &NodeLabel, session: SessionId, page: &Announcement) {
        for (offer, names) in page.offers.iter().filter(|(offer, _)| offer.is_ready) {
            for name in names {
                let tier = self.tiers.entry(name.clone()).or_default().entry(*offer).or_default();
                tier.sessions.entry(node.clone()).or_default().insert(session);
            }
        }

        for (&to, names) in &page.moves {
            for name in names {
                self.routes.entry(name.clone()).or_default().push(Route { from: session, to });
            }
        }
    }

    fn choose_favourites(&mut self) {
        let mut room = self.capacities();

        for (name, tiers) in &mut self.tiers {
            for (offer, tier) in tiers {
                let room = room.entry(*offer).or_default();
                let rank = |node: &NodeLabel| (room[node] > 0, score(name, node.as_str().as_bytes()));
                let Some((node, sessions)) = tier.sessions.iter().max_by_key(|(node, _)| rank(node)) else {
                    continue;
                };
                room.entry(node.clone()).and_modify(|left| *left = left.saturating_sub(1));

                let session = sessions.iter().max_by_key(|session| score(name, &session.get().to_be_bytes()));
                tier.favourite = session.map(|&session| Candidate { node: node.clone(), session });
            }
        }
    }

    /// How many leases each label may get: a quarter more than its fair share. With less slack, a change of
    /// the nodes would move more leases between the others.
    fn capacities(&self) -> BTreeMap<Offer, BTreeMap<NodeLabel, u64>> {
        let mut shares = BTreeMap::<Offer, BTreeMap<NodeLabel, u64>>::new();
        for (offer, tier) in self.tiers.values().flatten() {
            let shares = shares.entry(*offer).or_default();
            for node in tier.sessions.keys() {
                *shares.entry(node.clone()).or_default() += ONE_LEASE / tier.sessions.len() as u64;
            }
        }

        for share in shares.values_mut().flat_map(BTreeMap::values_mut) {
            *share = share.div_ceil(ONE_LEASE).max(*share * 5 / 4 / ONE_LEASE);
        }
        shares
    }

    /// The candidate to which a leader with this offer should hand over.
    pub(super) fn successor(&self, name: &LeaseName, leader: SessionId, own: Offer) -> Option<&Candidate> {
        let tiers = self.tiers.get(name)?;
        let (best, best_tier) = tiers.iter().rfind(|(offer, _)| offer.is_job == own.is_job)?;

        let tier = if own.priority.is_some() && best.priority > own.priority {
            best_tier
        } else {
            // A leader that is not ready yet would give away its own share too.
            tiers.get(&own).filter(|tier| own.balance && tier.has(leader))?
        };

        tier.favourite.as_ref().filter(|favourite| favourite.session != leader)
    }

    pub(super) fn routes(&self, name: &LeaseName) -> &[Route] {
        self.routes.get(name).map_or(&[], Vec::as_slice)
    }
}

fn score(name: &LeaseName, candidate: &[u8]) -> u64 {
    key_hash(&[name.as_str().as_bytes(), b"/", candidate].concat())
}
