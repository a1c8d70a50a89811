//! Between the nodes and the store: delay, loss, repetition, reordering, cuts, and a store that is slow or
//! fails.

use std::{rc::Rc, time::Duration};

use simba_backend::{Effect, Failure, FailureKind, Hint, KeepAlive, SessionId};
use simba_core::{CallId, Reply, Request};

use super::{Event, World};
use crate::{
    reach::Point,
    swarm::Kind,
    world::node::{Carried, Input},
};

pub(super) fn failure(kind: FailureKind, effect: Effect) -> Failure {
    Failure::new(kind, effect, String::new())
}

/// What becomes of a request at the store.
pub(super) enum Meets {
    /// It is looked at again after this long.
    Later(u64),
    /// Nothing is done.
    Fails(Failure),
    /// It is carried out; the answer may be a failure all the same.
    CarriedOut { unheard: bool },
}

impl World {
    /// One-way delay of a message; independent delays reorder.
    pub(super) fn delay(&mut self) -> u64 {
        let min = self.options.delay_min_us * 1_000;
        let max = self.options.delay_max_us * 1_000;
        if self.healed {
            return self.rng.between(min, max).min(self.options.period() / 8);
        }
        if self.rng.chance(self.options.tail) {
            return self.rng.below(2 * self.options.lease());
        }
        let slow = if self.slow_network > 0 { self.options.renew() } else { 0 };
        self.rng.between(min, max + slow)
    }

    pub(super) fn is_lost(&mut self, per_mille: u64) -> bool {
        !self.healed && self.rng.chance(per_mille)
    }

    pub(super) fn send(&mut self, node: usize, id: CallId, request: Request, call_timeout: u64) {
        let boot = self.nodes[node].boot;
        // The driver may carry a call longer than it must; the engine has stopped waiting by then.
        let carry = if self.rng.chance(500) { self.options.carry.max(10) } else { 10 };
        self.plan(call_timeout.saturating_mul(carry) / 10, Event::Limit { node, boot, id });

        match self.options.kind() {
            Kind::Alone => {}
            Kind::ZooKeeper => return self.ask_ensemble(node, id, request),
            Kind::Etcd => return self.ask_cluster(node, id, request),
        }

        let request = Rc::new(request);
        if self.options.silence_ms > 0 && matches!(*request, Request::KeepAlive { .. }) {
            let late = crate::nanos(self.nodes[node].pace.late(Duration::from_nanos(call_timeout)));
            self.plan(late, Event::Late { node, boot, id, request: Rc::clone(&request) });
        }
        if self.nodes[node].silent || self.nodes[node].cannot_send > 0 || self.is_lost(self.options.lost_out)
        {
            return;
        }
        if self.is_lost(self.options.twice) {
            let after = self.delay() + self.rng.below(self.options.renew());
            let again =
                Event::Arrive { node, boot, id, request: Rc::clone(&request), again: true, waited: false };
            self.plan(after, again);
        }

        let after = self.delay();
        self.plan(after, Event::Arrive { node, boot, id, request, again: false, waited: false });
    }

    /// All connections of a node fall silent. Two such faults are so far apart that the driver can deal with
    /// one at a time.
    pub(super) fn silence(&mut self) {
        let apart = 2 * self.options.lease() + self.rng.below(2 * self.options.silence_ms * 1_000_000);
        self.plan(apart, Event::Silence);
        // While the nodes recover from all other faults, their time is measured.
        if self.healed && self.steady_since.is_none() {
            return;
        }
        let node = self.rng.index(self.nodes.len());
        self.trace(|| format!("the connections of node {node} fall silent"));
        self.nodes[node].silent = true;
    }

    /// A renewal is late: the driver sends it again on a new connection.
    pub(super) fn late(&mut self, (node, boot, id): (usize, u32, CallId), request: Rc<Request>) {
        let state = &mut self.nodes[node];
        let Some(call) = state.calls.get_mut(&id).filter(|_| state.boot == boot) else { return };
        call.sent = None;
        if std::mem::take(&mut state.silent) {
            self.oracle.reach.hit(Point::RenewedOnNewConnection);
        }
        if self.nodes[node].cannot_send > 0 || self.is_lost(self.options.lost_out) {
            return;
        }
        let after = self.delay();
        self.plan(after, Event::Arrive { node, boot, id, request, again: false, waited: false });
    }

    pub(super) fn arrive(
        &mut self,
        (node, boot, id): (usize, u32, CallId),
        request: Rc<Request>,
        again: bool,
        waited: bool,
    ) {
        let unheard = match self.meets(waited) {
            Meets::Later(after) => {
                return self.plan(after, Event::Arrive { node, boot, id, request, again, waited: true });
            }
            Meets::Fails(failure) => return self.send_back((node, boot, id), Err(failure), again),
            Meets::CarriedOut { unheard } => unheard,
        };
        let reply = self.carry_out_at_store((node, boot, id), &request, again, waited);
        let result = if unheard { Err(failure(FailureKind::Busy, Effect::Unknown)) } else { Ok(reply) };
        self.send_back((node, boot, id), result, again);
    }

    /// How the store takes a request that has reached it. `waited`: it was put off once already.
    pub(super) fn meets(&mut self, waited: bool) -> Meets {
        let mood = &self.store.mood;
        if mood.hangs_until > self.at {
            return Meets::Later(mood.hangs_until - self.at + self.rng.below(20_000_000));
        }

        let refuses = mood.refuses;
        let cleanly = mood.fails_cleanly;
        let unknown = mood.fails_unknown;
        let slow = mood.slow;
        if refuses > 0 {
            return Meets::Fails(failure(FailureKind::Unreachable, Effect::None));
        }
        if cleanly > 0 && self.rng.chance(500) {
            return Meets::Fails(failure(FailureKind::Busy, Effect::None));
        }

        let unheard = unknown > 0 && self.rng.chance(500);
        if unheard && self.rng.chance(500) {
            return Meets::Fails(failure(FailureKind::Busy, Effect::Unknown));
        }
        if slow > 0 && !waited {
            return Meets::Later(self.rng.below(self.options.renew() * 2));
        }
        Meets::CarriedOut { unheard }
    }

    pub(super) fn carry_out_at_store(
        &mut self,
        (node, boot, id): (usize, u32, CallId),
        request: &Request,
        again: bool,
        waited: bool,
    ) -> Reply {
        self.points_before(request, waited);
        let (exact, now) = self.store.now(self.at);
        let kept: Vec<_> = self.names.iter().map(|name| self.store.store.kept_for(now, name)).collect();
        let reply = self.store.carry_out(self.at, request);
        self.trace(|| {
            format!("store: n{node} {id:?}{} {request:?} -> {reply:?}", if again { " again" } else { "" })
        });

        if let Reply::Opened(opened) = &reply {
            self.owners.insert(opened.session, node);
        }
        let mut granted = Vec::new();
        let judged = self.store.model.judge(exact, now, request, &reply, &self.store.store, &mut granted);
        if self.oracle.is_full() {
            self.oracle.judge(judged);
        }
        if granted.iter().any(|grant| kept[grant.name] == Some(grant.session)) {
            self.oracle.reach.hit(Point::TookItsTurn);
        }

        self.oracle.granted(self.at, &self.clocks, &granted);
        if again {
            self.oracle.reach.hit(Point::CarriedOutTwice);
        }
        if self.nodes[node].boot == boot
            && let Some(call) = self.nodes[node].calls.get_mut(&id)
        {
            call.committed = true;
        }
        self.broadcast();
        reply
    }

    /// Servers that judge sessions by their own clocks end one that has run out: its promises must have run
    /// out before.
    pub(super) fn ran_out(&mut self, session: SessionId) {
        for name in 0..self.names.len() {
            if self.store.model.owner(name) != Some(session) {
                continue;
            }
            if self.oracle.exclusive.is_led(self.at, &self.clocks, name) {
                let text = format!("session {session} has run out, and {:?} is led by it", self.names[name]);
                self.oracle.judge(Err(("C1", text)));
            } else {
                self.oracle.reach.hit(Point::PromiseRanOutFirst);
            }
        }
        self.end_session(session, "expired");
    }

    /// A session ends, and its leases are free.
    pub(super) fn end_session(&mut self, session: SessionId, why: &'static str) {
        self.store.store.close(session);
        self.store.model.end(session, why);
        self.broadcast();
    }

    fn points_before(&mut self, request: &Request, waited: bool) {
        match request {
            Request::Release(release) => {
                let newer = release.grants().iter().any(|grant| {
                    let name = self.names.iter().position(|n| *n == grant.name);
                    name.is_some_and(|name| self.store.model.token(name) > grant.token.get())
                });
                if newer {
                    self.oracle.reach.hit(Point::ReleaseAfterReelection);
                }
            }
            Request::KeepAlive { session, .. } if waited && self.store.model.is_over(*session) => {
                let taken = (0..self.names.len()).any(|name| self.store.model.owner(name).is_some());
                if taken {
                    self.oracle.reach.hit(Point::TakeoverWhileKeepAliveWaits);
                }
            }
            _ => {}
        }
    }

    /// Tells every node of what became free, and those who are called from a queue of their turn.
    pub(super) fn broadcast(&mut self) {
        for turn in self.store.store.take_turns() {
            let Some(&node) = self.owners.get(&turn.session) else { continue };
            if self.rng.chance(self.options.hints_lost) || self.nodes[node].hears_nothing > 0 {
                continue;
            }
            let after = self.delay();
            let boot = self.nodes[node].boot;
            self.plan(after, Event::Called { node, boot, turn });
        }
        for name in self.store.store.take_freed() {
            for node in 0..self.nodes.len() {
                if self.rng.chance(self.options.hints_lost) || self.nodes[node].hears_nothing > 0 {
                    continue;
                }
                let copies = if self.is_lost(self.options.twice) { 2 } else { 1 };
                for _ in 0..copies {
                    let after = self.delay();
                    self.plan(after, Event::Hint { node, hint: Hint::Freed(name.clone()) });
                }
            }
        }
    }

    fn send_back(
        &mut self,
        (node, boot, id): (usize, u32, CallId),
        result: Result<Reply, Failure>,
        again: bool,
    ) {
        if self.nodes[node].hears_nothing > 0 || self.is_lost(self.options.lost_back) {
            return;
        }
        let after = self.delay();
        self.plan(after, Event::Answer { node, boot, id, result: Box::new(result), again });
    }

    /// One answer for each call; what comes after it is dropped, or, if the network has doubled it, handed in
    /// as the foreign answer that it is.
    pub(super) fn answer(
        &mut self,
        (node, boot, id): (usize, u32, CallId),
        result: Result<Reply, Failure>,
        again: bool,
    ) {
        let state = &mut self.nodes[node];
        if state.boot != boot || state.engine.is_none() || state.hears_nothing > 0 || state.silent {
            return;
        }
        let call = state.calls.remove(&id);
        if let (Some(Carried { sent: Some(sent), .. }), Ok(Reply::KeepAlive(_))) = (call, &result) {
            state.pace.took(Duration::from_nanos(self.at - sent));
        }
        if call.is_some() || again {
            self.turn(node, Input::Reply(id, result));
        } else if state.reported.remove(&id) {
            let alive = matches!(result, Ok(Reply::KeepAlive(KeepAlive::Alive { .. }) | Reply::Acquired(_)));
            if alive {
                self.oracle.reach.hit(Point::AnswerAfterReport);
            }
        }
    }

    /// The driver's own limit: it reports a failure of unknown effect.
    pub(super) fn limit(&mut self, node: usize, boot: u32, id: CallId) {
        let state = &mut self.nodes[node];
        if state.boot == boot && state.calls.remove(&id).is_some() {
            self.gave_up(node, id);
            let state = &mut self.nodes[node];
            // The driver closes the connection of a call that it gives up.
            state.silent = false;
            state.reported.insert(id);
            if state.reported.len() > 256 {
                state.reported.pop_first();
            }
            self.turn(node, Input::Reply(id, Err(failure(FailureKind::TimedOut, Effect::Unknown))));
        }
    }
}
