//! The client on a node: its connection, its beats, and what it concludes from replies.

use std::{rc::Rc, time::Duration};

use simba_backend::{Acquired, KeepAlive, Released, SessionId, renewal::Renewals};
use simba_core::{CallId, Reply, Request};

use super::{EnsembleEvent, Line, ToClient, ToServer};
use crate::world::{Event, World};

/// A session of a node.
#[derive(Debug)]
pub(super) struct Client {
    id: SessionId,
    line: Line,
    connected: bool,
    /// When something was heard of a server at last, or asked of a new one. This and the others by the node's
    /// clock.
    heard: Duration,
    /// A beat is on its way.
    beats: bool,
    /// When it is over, if it is not renewed.
    ends: Duration,
    lease: Duration,
    renewals: Renewals,
    /// What is sent when there is a connection.
    waiting: Vec<ToServer>,
}

/// The session that a request is about, and what is answered if that is over.
fn session_of(request: &Request) -> Option<(SessionId, Reply)> {
    match request {
        Request::Open { .. } => None,
        Request::KeepAlive { session, .. } => Some((*session, Reply::KeepAlive(KeepAlive::Expired))),
        Request::Acquire { session, .. } => Some((*session, Reply::Acquired(Acquired::Expired))),
        Request::Release(release) => Some((release.session(), Reply::Released(Released { step: None }))),
        Request::Close { session } => Some((*session, Reply::Closed)),
    }
}

impl World {
    fn local(&self, node: usize) -> Duration {
        Duration::from_nanos(self.clocks[node].read(self.at))
    }

    /// Plans something for when this much has passed on the node's clock.
    fn later(&mut self, node: usize, after: Duration, happening: EnsembleEvent) {
        let then = self.local(node) + after;
        if let Some(at) = self.clocks[node].when(crate::nanos(then)) {
            self.plan_at(at.max(self.at), Event::Ensemble(Box::new(happening)));
        }
    }

    fn client(&mut self, node: usize, session: SessionId) -> Option<usize> {
        let boot = self.nodes[node].boot;
        self.ensemble.clients.retain(|client| client.line.node != node || client.line.boot == boot);
        self.ensemble.clients.iter().position(|client| client.line.node == node && client.id == session)
    }

    /// A connection with any server but the last one.
    fn connect(&mut self, node: usize, last: Option<usize>, session: Option<SessionId>) -> Line {
        let count = self.ensemble.servers.len();
        let server = match last {
            Some(last) => (last + 1 + self.rng.index(count - 1)) % count,
            None => self.rng.index(count),
        };
        self.ensemble.connections += 1;
        let boot = self.nodes[node].boot;
        let number = self.ensemble.connections;
        Line { node, boot, number, server, life: 0, session }
    }

    fn transmit(&mut self, line: Line, ask: ToServer) {
        if self.nodes[line.node].cannot_send > 0 {
            self.ensemble.broken.insert(line.number);
        }
        if self.ensemble.broken.contains(&line.number) {
            return;
        }
        let again =
            if self.is_lost(self.options.lost_out) { self.rng.below(self.options.renew()) } else { 0 };
        let at = self.at + self.delay() + again;
        let at = self.ensemble.ways[line.node].0.arrival(at);
        self.plan_at(at, Event::Ensemble(Box::new(EnsembleEvent::AtServer(line, ask))));
    }

    /// A server answers its client.
    pub(super) fn tell(&mut self, line: Line, told: ToClient) {
        if self.nodes[line.node].hears_nothing > 0 {
            self.ensemble.broken.insert(line.number);
        }
        if self.ensemble.broken.contains(&line.number) {
            return;
        }
        let again =
            if self.is_lost(self.options.lost_back) { self.rng.below(self.options.renew()) } else { 0 };
        let at = self.at + self.delay() + again;
        let at = self.ensemble.ways[line.node].1.arrival(at);
        self.plan_at(at, Event::Ensemble(Box::new(EnsembleEvent::AtClient(line, told))));
    }

    /// The engine's request sets out.
    pub(in crate::world) fn ask_ensemble(&mut self, node: usize, id: CallId, request: Request) {
        let sent = self.local(node);
        let request = Rc::new(request);
        let ask = ToServer::Call { id, request: Rc::clone(&request), sent };
        let Some((session, over)) = session_of(&request) else {
            let line = self.connect(node, None, None);
            return self.transmit(line, ask);
        };

        let index = self.client(node, session);
        let Some(index) = index.filter(|&index| self.ensemble.clients[index].ends > sent) else {
            // A session that ends is closed when the servers say so.
            let closes = matches!(*request, Request::Close { .. });
            if !closes || !self.ensemble.sessions.contains_key(&session) {
                let boot = self.nodes[node].boot;
                let result = Box::new(Ok(over));
                self.plan(0, Event::Answer { node, boot, id, result, again: false });
            }
            return;
        };

        let client = &mut self.ensemble.clients[index];
        if client.connected {
            let line = client.line;
            self.transmit(line, ask);
        } else {
            client.waiting.push(ask);
        }
        if matches!(*request, Request::Close { .. }) {
            self.ensemble.clients[index].ends = Duration::ZERO;
        }
    }

    pub(super) fn at_client(&mut self, line: Line, told: ToClient) {
        let node = line.node;
        let now = self.local(line.node);
        if self.nodes[node].hears_nothing > 0 {
            self.ensemble.broken.insert(line.number);
        }
        if self.nodes[node].boot != line.boot || self.ensemble.broken.contains(&line.number) {
            return;
        }

        if let ToClient::Done { id, reply: Reply::Opened(opened), sent } = told {
            if self.nodes[node].calls.contains_key(&id) {
                self.begin_client(line, opened.session, opened.granted, sent);
            }
            return self.answer((node, line.boot, id), Ok(Reply::Opened(opened)), false);
        }

        let clients = &mut self.ensemble.clients;
        let Some(index) = clients.iter().position(|client| client.line.number == line.number) else { return };
        let client = &mut clients[index];
        client.heard = now;

        match told {
            ToClient::Pong => {}
            ToClient::Connected => {
                client.line = line;
                client.connected = true;
                client.renewals.reconnected();
                for ask in std::mem::take(&mut client.waiting) {
                    self.transmit(line, ask);
                }
            }
            ToClient::Over => {
                clients.remove(index);
            }
            ToClient::Beat { sent } => {
                client.renewals.beat(sent, now);
                client.beats = false;
                let session = client.id;
                self.next_beat(node, session);
            }
            ToClient::Done { id, reply, sent } => {
                let reply = self.understand(index, line, reply, sent);
                self.answer((node, line.boot, id), Ok(reply), false);
            }
        }
    }

    fn begin_client(&mut self, line: Line, id: SessionId, lease: Duration, sent: Duration) {
        let relay = self.ensemble.relay;
        let now = self.local(line.node);
        let renewals = Renewals::new(relay, sent, lease + relay.reserve());
        let ends = now + lease;
        let client = Client {
            id,
            line,
            connected: true,
            heard: now,
            beats: false,
            ends,
            lease,
            renewals,
            waiting: Vec::new(),
        };
        self.ensemble.clients.push(client);
        self.next_beat(line.node, id);
        self.next_look(line.node, id);
    }

    /// What the engine is told.
    fn understand(&mut self, index: usize, line: Line, reply: Reply, sent: Duration) -> Reply {
        let now = self.local(line.node);
        let client = &mut self.ensemble.clients[index];
        let Reply::KeepAlive(KeepAlive::Alive { owned, .. }) = reply else { return reply };
        if client.renewals.is_doubtful() {
            if line.session != Some(client.id) {
                self.oracle.reach.hit(crate::reach::Point::ReplacedSessionSeen);
                self.ensemble.clients.remove(index);
                return Reply::KeepAlive(KeepAlive::Expired);
            }
            client.renewals.is_own();
        }
        if client.ends > now {
            client.ends = now + client.lease;
        }
        let remaining = client.renewals.promise(sent).min(client.lease);
        Reply::KeepAlive(KeepAlive::Alive { remaining, owned })
    }
}

/// What a client does by itself.
impl World {
    fn next_beat(&mut self, node: usize, session: SessionId) {
        let boot = self.nodes[node].boot;
        if let Some(pause) = self.ensemble.relay.pause() {
            self.later(node, pause, EnsembleEvent::Beat { node, boot, session });
        }
    }

    fn next_look(&mut self, node: usize, session: SessionId) {
        let boot = self.nodes[node].boot;
        let tick = Duration::from_nanos(self.ensemble.tick);
        self.later(node, tick, EnsembleEvent::Look { node, boot, session });
    }

    pub(super) fn beat(&mut self, (node, boot): (usize, u32), session: SessionId) {
        let Some(index) = self.client(node, session).filter(|_| self.nodes[node].boot == boot) else {
            return;
        };
        let sent = self.local(node);
        let client = &mut self.ensemble.clients[index];
        if client.connected {
            client.beats = true;
            let line = client.line;
            self.transmit(line, ToServer::Beat { session, sent });
        } else {
            self.next_beat(node, session);
        }
    }

    pub(super) fn attend(&mut self, (node, boot): (usize, u32), session: SessionId) {
        let Some(index) = self.client(node, session).filter(|_| self.nodes[node].boot == boot) else {
            return;
        };

        let now = self.local(node);
        let client = &mut self.ensemble.clients[index];
        let line = client.line;
        if client.ends <= now {
            // Nobody renews it, or it was closed.
            self.ensemble.clients.remove(index);
            return self.transmit(line, ToServer::End { session });
        }

        let silent = now.saturating_sub(client.heard);
        if silent > client.lease / 3 {
            let had_beat = std::mem::take(&mut client.beats);
            client.connected = false;
            client.heard = now;
            let line = self.connect(node, Some(line.server), line.session);
            self.ensemble.clients[index].line = line;
            self.transmit(line, ToServer::Connect);
            if had_beat {
                self.next_beat(node, session);
            }
        } else if client.connected && silent > client.lease / 8 {
            self.transmit(line, ToServer::Ping);
        }

        self.next_look(node, session);
    }
}
