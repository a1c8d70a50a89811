//! The client on a node: which member it asks, and what it concludes from replies.

use std::{collections::BTreeSet, rc::Rc, time::Duration};

use simba_backend::{
    Effect, FailureKind, KeepAlive, Owned,
    renewal::{Answer, Proof},
};
use simba_core::{CallId, Reply, Request};

use super::{
    Call, ClusterEvent, FromMember, ToMember,
    members::{Guard, Guarded},
};
use crate::world::{World, net::failure};

/// A connection with one member.
#[derive(Debug, Default)]
pub(super) struct Connection {
    member: usize,
    /// The member had a majority when the connection was made.
    proved: bool,
    /// Under way on it.
    calls: BTreeSet<CallId>,
}

impl Connection {
    pub(super) fn with(member: usize) -> Self {
        Self { member, ..Self::default() }
    }
}

/// How often a keep-alive is begun in one call.
const TRIES: u32 = 4;

/// Sessions have a connection of their own, so that they never wait behind a batch of acquires.
const fn connection(request: &Request) -> usize {
    match request {
        Request::Open { .. } | Request::KeepAlive { .. } | Request::Close { .. } => 0,
        Request::Acquire { .. } | Request::Release(_) => 1,
    }
}

impl World {
    fn transmit_call(&mut self, call: Call, ask: ToMember) {
        if self.nodes[call.node].cannot_send == 0 && !self.is_lost(self.options.lost_out) {
            let after = self.delay();
            self.cluster(after, ClusterEvent::AtMember(call, ask));
        }
    }

    /// A member answers.
    pub(super) fn tell_caller(&mut self, call: Call, told: FromMember) {
        if self.nodes[call.node].hears_nothing == 0 && !self.is_lost(self.options.lost_back) {
            let after = self.delay();
            self.cluster(after, ClusterEvent::AtClient(call, told));
        }
    }

    /// The engine's request sets out.
    pub(in crate::world) fn ask_cluster(&mut self, node: usize, id: CallId, request: Request) {
        let count = self.cluster.members.len();
        let connection = &mut self.cluster.connections[node][connection(&request)];
        connection.calls.insert(id);
        let member = connection.member % count;
        let proved = connection.proved;
        let boot = self.nodes[node].boot;
        let request = Rc::new(request);
        let call = Call { node, boot, id, request, member, tries: 0, renewed: None, guarded: None };
        if proved { self.ask_member(call) } else { self.transmit_call(call, ToMember::Probe) }
    }

    /// The call was not answered in time: the next one goes to the next member.
    pub(in crate::world) fn gave_up(&mut self, node: usize, id: CallId) {
        for connection in &mut self.cluster.connections[node] {
            if connection.calls.remove(&id) {
                connection.member += 1;
                connection.proved = false;
            }
        }
    }

    fn ask_member(&mut self, call: Call) {
        let ask = match &*call.request {
            Request::KeepAlive { session, .. } => ToMember::KeepAlive(*session),
            _ => ToMember::Transaction,
        };
        self.transmit_call(call, ask);
    }

    pub(super) fn at_caller(&mut self, mut call: Call, told: FromMember) {
        let node = &self.nodes[call.node];
        if node.boot != call.boot || node.hears_nothing > 0 {
            return;
        }
        let waited_for =
            self.cluster.connections[call.node][connection(&call.request)].calls.contains(&call.id);
        if !waited_for {
            return;
        }

        match told {
            FromMember::HasMajority => {
                self.cluster.connections[call.node][connection(&call.request)].proved = true;
                self.ask_member(call);
            }
            FromMember::Renewed(answer) => {
                if self.is_overtaken(&call, answer) {
                    return self.begin_again(call);
                }
                call.renewed = Some(answer);
                call.guarded = self.renew_guard(&call, answer);
                self.transmit_call(call, ToMember::Transaction);
            }
            FromMember::Committed(seat, reply, guard) => {
                let (Some(renewed), Reply::KeepAlive(kept)) = (call.renewed, &reply) else {
                    return self.done(&call, reply);
                };
                let lives = matches!(kept, KeepAlive::Alive { .. });
                let holds = self.learn_of_guard(&call, guard);
                match (renewed.and(Some(seat), lives), reply) {
                    (Proof::Lives(_), _) if !holds => self.begin_again(call),
                    (Proof::Lives(time), Reply::KeepAlive(KeepAlive::Alive { owned, .. })) => {
                        self.answer_alive(&call, time, owned);
                    }
                    (Proof::Nothing, _) => self.begin_again(call),
                    (Proof::Lives(_) | Proof::Over, reply) => self.done(&call, reply),
                }
            }
        }
    }

    /// The guard hangs on a lease that is younger than this answer.
    fn is_overtaken(&self, call: &Call, answer: Answer) -> bool {
        let Request::KeepAlive { session, .. } = &*call.request else { return false };
        let guard = self.cluster.believed.get(session);
        guard.is_some_and(|guard| answer.by().is_some_and(|seat| guard.term > seat.term))
    }

    /// As `guard.rs` of `simba-etcd` does it: a lease of this term is renewed, an older one replaced.
    fn renew_guard(&mut self, call: &Call, answer: Answer) -> Option<Guarded> {
        let Request::KeepAlive { session, .. } = &*call.request else { return None };
        let cluster = &mut self.cluster;
        let time = cluster.leases.get(session)?;
        let before = cluster.believed.get(session)?;
        let term = answer.by()?.term;
        let ends = self.at + time;
        let lease = if before.term == term {
            before.lease
        } else {
            cluster.granted += 1;
            cluster.granted
        };
        Some(Guarded { from: before.lease, to: Guard { lease, term, ends } })
    }

    fn learn_of_guard(&mut self, call: &Call, found: Result<(), u64>) -> bool {
        if let (Request::KeepAlive { session, .. }, Some(guarded)) = (&*call.request, call.guarded) {
            let learnt = match found {
                Ok(()) => guarded.to,
                Err(lease) => Guard { lease, term: 0, ends: 0 },
            };
            self.cluster.believed.insert(*session, learnt);
        }
        found.is_ok()
    }

    fn begin_again(&mut self, mut call: Call) {
        call.tries += 1;
        call.renewed = None;
        call.guarded = None;
        if call.tries < TRIES {
            return self.ask_member(call);
        }
        self.gave_up(call.node, call.id);
        let result = Err(failure(FailureKind::Busy, Effect::Unknown));
        self.answer((call.node, call.boot, call.id), result, false);
    }

    fn answer_alive(&mut self, call: &Call, time: Duration, owned: Owned) {
        let remaining = time.min(Duration::from_nanos(self.options.lease()));
        self.done(call, Reply::KeepAlive(KeepAlive::Alive { remaining, owned }));
    }

    fn done(&mut self, call: &Call, reply: Reply) {
        self.cluster.connections[call.node][connection(&call.request)].calls.remove(&call.id);
        self.answer((call.node, call.boot, call.id), Ok(reply), false);
    }
}
