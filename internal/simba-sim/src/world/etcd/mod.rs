//! etcd, as nodes see it: several members, one of which leads in a term of Raft.
//!
//! A transaction needs a majority, but a keep-alive does not: a member that believes to lead replies from its
//! own account of leases. A leader that is cut off, or whose disk hangs, continues to do so. Meanwhile the
//! others elect a new leader. It gives each lease its whole time again, and ends it by its own account. When
//! the old leader wakes up, it ends all sessions that have expired by its old account. The leases of such a
//! session stay its own until its guard expires, which is a lease that the old leader cannot know. See
//! `guard.rs` of `simba-etcd`.
//!
//! The reference store holds what the members have agreed on. Its sessions never expire by themselves here.
//! `simba_backend::renewal`, the code that ships, turns replies into promises.
//!
//! The model is simpler than the real one. A transaction executes at the instant at which it reaches a member
//! with a majority, and is lost otherwise. A client asks one member in a call, and the next one after a call
//! without a reply. At most one member is cut off at a time.
//!
//! Tokens are revisions. The model also has etcd's whole seconds and late answers.

use std::{
    collections::{BTreeMap, BTreeSet},
    rc::Rc,
};

use simba_backend::{
    SessionId,
    renewal::{Answer, Seat},
};
use simba_core::{CallId, Reply, Request};

use super::{Event, World};
use crate::swarm::Options;

mod client;
mod members;

use client::Connection;
use members::{Guard, Guarded, Member};

/// One call of a node's engine, on its way through several questions.
#[derive(Clone, Debug)]
pub(crate) struct Call {
    node: usize,
    boot: u32,
    id: CallId,
    request: Rc<Request>,
    member: usize,
    /// How often a keep-alive was begun again.
    tries: u32,
    /// The answer to the keep-alive, while the transaction after it is on its way.
    renewed: Option<Answer>,
    /// What that transaction does with the session's guard.
    guarded: Option<Guarded>,
}

#[derive(Clone, Copy, Debug)]
pub(crate) enum ToMember {
    /// A read that needs a majority, before a connection is used.
    Probe,
    KeepAlive(SessionId),
    Transaction,
}

#[derive(Clone, Debug)]
pub(crate) enum FromMember {
    HasMajority,
    Renewed(Answer),
    /// And whether the guard was found where the node believed it to be; if not, which one was found.
    Committed(Seat, Reply, Result<(), u64>),
}

/// Something that happens on the way or at its ends.
#[derive(Clone, Debug)]
pub(crate) enum ClusterEvent {
    AtMember(Call, ToMember),
    AtClient(Call, FromMember),
    /// The leader revokes what has run out.
    Revokes,
    /// A member is cut off from the others, or its disk stands still.
    Outage,
    Healed(usize),
    /// The guard of a session has run out that was ended before its time.
    Unguarded(SessionId),
    /// A leader that hears of nobody takes itself for one no longer.
    StepsDown {
        member: usize,
        term: u64,
    },
    Elects {
        term: u64,
    },
}

impl ClusterEvent {
    /// The node at which it happens, if it is one.
    pub(super) const fn node(&self) -> Option<usize> {
        match self {
            Self::AtClient(Call { node, .. }, _) => Some(*node),
            Self::AtMember(..)
            | Self::Revokes
            | Self::Outage
            | Self::Healed(_)
            | Self::Unguarded(_)
            | Self::StepsDown { .. }
            | Self::Elects { .. } => None,
        }
    }
}

/// The members, and the clients on the nodes.
#[derive(Debug)]
pub(crate) struct Cluster {
    members: Vec<Member>,
    leader: usize,
    term: u64,
    revision: u64,
    /// So long a member waits for its leader before it stands for election.
    election: u64,
    outages: u64,
    /// The leases that all have agreed on, with their whole times.
    leases: BTreeMap<SessionId, u64>,
    guards: BTreeMap<SessionId, Guard>,
    /// What the nodes believe of them: a session is renewed by one node.
    believed: BTreeMap<SessionId, Guard>,
    granted: u64,
    /// Sessions that were ended before their time. For the reference store they live until nobody guards
    /// them.
    ended: BTreeSet<SessionId>,
    /// By node: for sessions, and for what they own.
    connections: Vec<[Connection; 2]>,
}

impl Cluster {
    pub(super) fn new(options: &Options, nodes: usize) -> Self {
        let members = usize::try_from(options.servers).unwrap_or(0);
        Self {
            members: (0..members).map(|_| Member::of(1, 0)).collect(),
            leader: 0,
            term: 1,
            revision: 1,
            election: options.tick_ms.max(1) * 1_000_000,
            outages: options.outage_ms * 1_000_000,
            leases: BTreeMap::new(),
            guards: BTreeMap::new(),
            believed: BTreeMap::new(),
            granted: 0,
            ended: BTreeSet::new(),
            connections: (0..nodes).map(|_| <[Connection; 2]>::default()).collect(),
        }
    }
}

impl World {
    fn cluster(&mut self, after: u64, happening: ClusterEvent) {
        self.plan(after, Event::Cluster(Box::new(happening)));
    }

    /// A new process has new connections.
    pub(super) fn reconnect(&mut self, node: usize) {
        let member = self.rng.index(self.cluster.members.len());
        self.cluster.connections[node] = [Connection::with(member), Connection::with(member)];
    }

    pub(super) fn begin_cluster(&mut self) {
        self.cluster(members::REVOKES, ClusterEvent::Revokes);
        self.next_member_outage();
    }

    pub(super) fn in_cluster(&mut self, happening: ClusterEvent) {
        match happening {
            ClusterEvent::AtMember(call, ask) => self.at_member(call, ask),
            ClusterEvent::AtClient(call, told) => self.at_caller(call, told),
            ClusterEvent::Revokes => self.revoke(),
            ClusterEvent::Outage => self.member_outage(),
            ClusterEvent::Healed(member) => self.member_healed(member),
            ClusterEvent::Unguarded(session) => self.ran_out(session),
            ClusterEvent::StepsDown { member, term } => self.steps_down(member, term),
            ClusterEvent::Elects { term } => self.elects_member(term),
        }
    }
}
