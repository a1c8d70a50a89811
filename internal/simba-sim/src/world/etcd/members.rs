//! The members: who leads, who believes to lead, and whose account of leases counts.

use std::{collections::BTreeMap, time::Duration};

use simba_backend::{
    Acquired, KeepAlive, Outcome, Released, SessionId,
    renewal::{Answer, Seat},
};
use simba_core::{Reply, Request};

use super::{Call, ClusterEvent, FromMember, ToMember};
use crate::{reach::Point, world::World};

/// How often a leader looks for leases that have run out.
pub(super) const REVOKES: u64 = 500_000_000;
const SECOND: u64 = 1_000_000_000;
/// A lease that runs out by nobody's clock but the leader's.
const FOR_EVER: Duration = Duration::from_secs(1 << 30);

/// One member.
#[derive(Debug)]
pub(super) struct Member {
    /// Nothing that needs the others gets done here.
    cut: bool,
    term: u64,
    /// Whom it takes for the leader.
    follows: Option<usize>,
    /// The account of a member that leads, or believes so.
    account: BTreeMap<SessionId, Lease>,
}

/// A lease in a leader's account.
#[derive(Clone, Copy, Debug)]
struct Lease {
    time: u64,
    ends: u64,
}

/// The lease on which the guard of a session hangs.
#[derive(Clone, Copy, Debug)]
pub(super) struct Guard {
    /// Its number.
    pub(super) lease: u64,
    /// A term that had begun before it was granted.
    pub(super) term: u64,
    pub(super) ends: u64,
}

/// What the transaction of a renewal does with a guard: it hangs on this lease, or is taken from one to
/// another.
#[derive(Clone, Copy, Debug)]
pub(super) struct Guarded {
    pub(super) from: u64,
    pub(super) to: Guard,
}

impl Lease {
    const fn renewed(at: u64, time: u64) -> Self {
        Self { time, ends: at + time }
    }
}

impl Member {
    pub(super) const fn of(term: u64, leader: usize) -> Self {
        Self { cut: false, term, follows: Some(leader), account: BTreeMap::new() }
    }
}

impl World {
    /// Whether a transaction that reaches this member is done.
    fn has_majority(&self, member: usize) -> bool {
        let cluster = &self.cluster;
        let asked = &cluster.members[member];
        let leader = &cluster.members[cluster.leader];
        !asked.cut && !leader.cut && asked.follows == Some(cluster.leader) && leader.follows == asked.follows
    }

    pub(super) fn at_member(&mut self, call: Call, ask: ToMember) {
        let seat =
            Seat { cluster: 1, member: call.member as u64, term: self.cluster.members[call.member].term };
        let told = match ask {
            ToMember::KeepAlive(session) => match self.renew(call.member, session) {
                Some(seconds) => FromMember::Renewed(Answer::new(seconds, Some(seat))),
                None => return,
            },
            ToMember::Probe | ToMember::Transaction if !self.has_majority(call.member) => return,
            ToMember::Probe => FromMember::HasMajority,
            ToMember::Transaction => {
                let reply = self.transact(&call);
                FromMember::Committed(seat, reply, self.guard(&call))
            }
        };
        self.tell_caller(call, told);
    }

    /// A keep-alive, by whoever this member takes for the leader: the seconds that it gives the lease, none
    /// if it does not know it. `None` if nobody answers.
    fn renew(&mut self, member: usize, session: SessionId) -> Option<i64> {
        let cluster = &mut self.cluster;
        let leader = cluster.members[member].follows?;
        let reached = leader == member || !(cluster.members[member].cut || cluster.members[leader].cut);
        if !reached || cluster.members[leader].follows != Some(leader) {
            return None;
        }
        let Some(lease) = cluster.members[leader].account.get_mut(&session) else { return Some(0) };
        if lease.ends <= self.at {
            // It waits until the lease is revoked, which a leader without a majority never sees.
            return None;
        }
        let time = lease.time;
        *lease = Lease::renewed(self.at, time);
        if leader != cluster.leader && !cluster.leases.contains_key(&session) {
            self.oracle.reach.hit(Point::OldLeaderRenewsTheDead);
        }
        i64::try_from(time / SECOND).ok()
    }

    fn transact(&mut self, call: &Call) -> Reply {
        self.cluster.revision += 1;
        self.store.number_from(self.cluster.revision);
        let connection = (call.node, call.boot, call.id);
        if let Some(reply) = self.answer_of_the_ended(&call.request) {
            return reply;
        }

        let Request::Open { lease } = &*call.request else {
            let mut reply = self.carry_out_at_store(connection, &call.request, false, false);
            if let Request::Close { session } = &*call.request {
                self.cluster.leases.remove(session);
            }
            self.tell_of_holders(&call.request, &mut reply);
            return reply;
        };

        let mut reply = self.carry_out_at_store(connection, &Request::Open { lease: FOR_EVER }, false, false);
        if let Reply::Opened(opened) = &mut reply {
            // Whole seconds, rounded down.
            let time = Duration::from_secs(lease.as_secs().max(1));
            opened.granted = time.min(*lease);
            opened.remaining = time.min(*lease);
            let leader = self.cluster.leader;
            let time = crate::nanos(time);

            self.cluster.leases.insert(opened.session, time);
            self.cluster.granted += 1;
            let guard = Guard { lease: self.cluster.granted, term: self.cluster.term, ends: self.at + time };
            self.cluster.guards.insert(opened.session, guard);
            self.cluster.believed.insert(opened.session, guard);
            self.cluster.members[leader].account.insert(opened.session, Lease::renewed(self.at, time));
        }
        reply
    }

    /// The part of a renewal's transaction that is about the guard.
    fn guard(&mut self, call: &Call) -> Result<(), u64> {
        let Request::KeepAlive { session, .. } = &*call.request else { return Ok(()) };
        let Some(guarded) = call.guarded else { return Ok(()) };
        let Some(guard) = self.cluster.guards.get_mut(session) else { return Ok(()) };
        if guard.lease != guarded.from {
            return Err(guard.lease);
        }
        // Its lease is renewed by a keep-alive of its own, and a transaction that comes late takes nothing of
        // that back.
        let ends = guard.ends;
        *guard = guarded.to;
        if guard.lease == guarded.from {
            guard.ends = guard.ends.max(ends);
        }
        Ok(())
    }

    /// What a session is answered that was ended before its time.
    fn answer_of_the_ended(&self, request: &Request) -> Option<Reply> {
        let (session, reply) = match request {
            Request::Open { .. } => return None,
            Request::KeepAlive { session, .. } => (*session, Reply::KeepAlive(KeepAlive::Expired)),
            Request::Acquire { session, .. } => (*session, Reply::Acquired(Acquired::Expired)),
            Request::Release(release) => (release.session(), Reply::Released(Released { step: None })),
            Request::Close { session } => (*session, Reply::Closed),
        };
        self.cluster.ended.contains(&session).then_some(reply)
    }

    /// A replaced leader resumes, and its successor applies its revocations.
    fn revoke_by_old_account(&mut self, member: usize) {
        let at = self.at;
        let old = &self.cluster.members[member];
        let term = old.term;
        let over: Vec<_> =
            old.account.iter().filter(|(_, lease)| lease.ends <= at).map(|(id, _)| *id).collect();

        for session in over {
            let leader = self.cluster.leader;
            self.cluster.members[leader].account.remove(&session);
            if self.cluster.leases.remove(&session).is_none() {
                continue;
            }

            self.trace(|| format!("member {member} wakes and revokes session {session}"));
            // The old leader cannot revoke a guard that was granted after it was replaced.
            let guard =
                self.cluster.guards.get(&session).filter(|guard| guard.term > term && guard.ends > at);
            if let Some(guard) = guard {
                let left = guard.ends - at;
                self.cluster.ended.insert(session);
                self.oracle.reach.hit(Point::OldLeaderEndsTheLiving);
                self.cluster(left, ClusterEvent::Unguarded(session));
            } else {
                self.ran_out(session);
            }
        }
    }

    fn tell_of_holders(&self, request: &Request, reply: &mut Reply) {
        let Request::Acquire { names, .. } = request else { return };
        let Reply::Acquired(Acquired::Judged { outcomes, .. }) = reply else { return };
        let account = &self.cluster.members[self.cluster.leader].account;
        for (name, outcome) in names.iter().zip(outcomes) {
            let Outcome::Held(held) = outcome else { continue };
            let owner = self.names.iter().position(|n| n == name).and_then(|n| self.store.model.owner(n));
            let lease = owner.and_then(|owner| account.get(&owner));
            // Whole seconds, rounded up.
            let left = |lease: &Lease| lease.ends.saturating_sub(self.at).div_ceil(SECOND);
            held.remaining = lease.map(left).map(Duration::from_secs);
        }
    }

    /// The leader revokes what has run out by its account.
    pub(super) fn revoke(&mut self) {
        self.cluster(REVOKES, ClusterEvent::Revokes);
        let leader = &self.cluster.members[self.cluster.leader];
        if leader.cut || leader.follows != Some(self.cluster.leader) {
            return;
        }
        let at = self.at;
        let over: Vec<_> =
            leader.account.iter().filter(|(_, lease)| lease.ends <= at).map(|(id, _)| *id).collect();
        for session in over {
            let leader = self.cluster.leader;
            self.cluster.members[leader].account.remove(&session);
            if self.cluster.leases.remove(&session).is_some() {
                self.trace(|| format!("the leader revokes session {session}"));
                self.ran_out(session);
            }
        }
    }
}

/// Members that are cut off, and who leads then.
impl World {
    pub(super) fn next_member_outage(&mut self) {
        if self.cluster.outages > 0 {
            let after = self.rng.below(2 * self.cluster.outages);
            self.cluster(after.max(1), ClusterEvent::Outage);
        }
    }

    pub(super) fn member_outage(&mut self) {
        if self.healed {
            return;
        }
        self.next_member_outage();

        let leader = self.cluster.leader;
        let term = self.cluster.term;
        let election = self.cluster.election;
        let whole = |member: &Member| !member.cut && member.follows == Some(leader);
        if !self.cluster.members.iter().all(whole) {
            return;
        }

        // The leader more often than others: it is the one that matters.
        let any = self.rng.index(self.cluster.members.len());
        let member = if self.rng.chance(500) { leader } else { any };
        let long = self.rng.below(3 * self.options.lease());
        let frozen = self.rng.chance(500);
        self.trace(|| {
            let what = if frozen { "stands still" } else { "is cut off" };
            format!("member {member} {what} for {long} ns; member {leader} leads in term {term}")
        });

        self.cluster.members[member].cut = true;
        self.cluster(long, ClusterEvent::Healed(member));
        if member == leader {
            let after = self.rng.between(election, 2 * election);
            self.cluster(after, ClusterEvent::Elects { term });
            if !frozen {
                // It counts who answers it, and notices later than the others at times.
                let after = self.rng.between(election, 2 * election);
                self.cluster(after, ClusterEvent::StepsDown { member, term });
            }
        }
    }

    pub(super) fn steps_down(&mut self, member: usize, term: u64) {
        let member = &mut self.cluster.members[member];
        if member.cut && member.term == term {
            member.follows = None;
        }
    }

    pub(super) fn elects_member(&mut self, term: u64) {
        let cluster = &mut self.cluster;
        let old = &cluster.members[cluster.leader];
        if cluster.term != term || !(old.cut || old.follows.is_none()) {
            return;
        }
        let able: Vec<_> =
            (0..cluster.members.len()).filter(|&member| !cluster.members[member].cut).collect();
        let leader = self.rng.pick(&able);
        cluster.leader = leader;
        cluster.term = term + 1;
        for member in able {
            cluster.members[member] = Member::of(term + 1, leader);
        }
        // Nobody has told it when each lease was renewed last.
        let at = self.at;
        let account = cluster.leases.iter().map(|(id, time)| (*id, Lease::renewed(at, *time)));
        cluster.members[leader].account = account.collect();
        self.trace(|| format!("member {leader} leads in term {}", term + 1));
    }

    pub(super) fn member_healed(&mut self, member: usize) {
        if self.cluster.leader != member && self.cluster.members[member].follows == Some(member) {
            self.revoke_by_old_account(member);
        }
        let leader = self.cluster.leader;
        let term = self.cluster.term;
        let healed = &mut self.cluster.members[member];
        healed.cut = false;
        if healed.term != term {
            *healed = Member::of(term, leader);
        }
    }

    /// The first act is over: the members hear each other, and one of them leads.
    pub(in crate::world) fn heal_members(&mut self) {
        for member in 0..self.cluster.members.len() {
            self.member_healed(member);
        }
        if !self.cluster.members.is_empty() {
            self.elects_member(self.cluster.term);
        }
    }
}
