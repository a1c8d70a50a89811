//! The servers: who leads, what they tell each other, and what is lost when one loses its connections.

use std::collections::BTreeSet;

use simba_backend::{Outcome, SessionId};
use simba_core::{Reply, Request};

use super::{Down, EnsembleEvent, Line, ToClient, ToServer, Tracked, Up, Way};
use crate::{reach::Point, world::World};

/// A lease that runs out by nobody's clock but the leader's.
const FOR_EVER: std::time::Duration = std::time::Duration::from_secs(1 << 30);

/// One server, as a follower.
#[derive(Debug, Default)]
pub(super) struct Server {
    /// From the other servers, not from its clients.
    cut: bool,
    /// It takes no clients.
    down: bool,
    /// Counts its connections with a leader. Those of its clients end with them.
    life: u32,
    epoch: u64,
    /// The sessions that it has heard of since the leader asked.
    heard: BTreeSet<SessionId>,
    /// What waits until the connection with the leader goes on.
    held: Vec<EnsembleEvent>,
    /// To the leader, and back.
    ways: (Way, Way),
}

impl Server {
    pub(super) fn new(epoch: u64) -> Self {
        Self { epoch, ..Self::default() }
    }

    /// It follows a leader, or leads: nothing is left of what it had heard before.
    fn join(&mut self, epoch: u64) {
        let life = self.life + 1;
        *self = Self { cut: self.cut, life, ..Self::new(epoch) };
    }
}

/// Messages.
impl World {
    /// How long a message takes from server to server.
    fn hop(&mut self) -> u64 {
        let tick = self.ensemble.tick;
        let max = if !self.healed && self.rng.chance(5) { 2 * tick } else { tick / 10 };
        self.rng.below(max)
    }

    fn up(&mut self, server: usize, up: Up) {
        let life = self.ensemble.servers[server].life;
        let message = EnsembleEvent::AtLeader { server, life, up };
        if server == self.ensemble.leader {
            return self.in_ensemble(message);
        }
        let at = self.at + self.hop();
        let at = self.ensemble.servers[server].ways.0.arrival(at);
        self.ensemble(at - self.at, message);
    }

    fn down(&mut self, server: usize, down: Down) {
        let life = self.ensemble.servers[server].life;
        let message = EnsembleEvent::AtFollower { server, life, down };
        if server == self.ensemble.leader {
            return self.in_ensemble(message);
        }
        let at = self.at + self.hop();
        let at = self.ensemble.servers[server].ways.1.arrival(at);
        self.ensemble(at - self.at, message);
    }

    /// Whether server and leader hear each other; the leader itself, whether it has a majority.
    fn is_with_leader(&self, server: usize) -> bool {
        let ensemble = &self.ensemble;
        !ensemble.servers[server].cut && !ensemble.servers[ensemble.leader].cut
    }

    pub(super) fn at_server(&mut self, mut line: Line, ask: ToServer) {
        let server = &mut self.ensemble.servers[line.server];
        let begins = matches!(ask, ToServer::Connect) || line.session.is_none();
        if begins {
            line.life = server.life;
        }
        if server.down || server.life != line.life {
            return;
        }
        if let Some(session) = line.session.filter(|_| !begins) {
            if line.server == self.ensemble.leader {
                self.ensemble.renew(self.at, session);
            } else {
                server.heard.insert(session);
            }
            let over = !self.ensemble.sessions.contains_key(&session);
            if over && self.ensemble.servers[line.server].cut && matches!(ask, ToServer::Ping) {
                self.oracle.reach.hit(Point::CutOffFollowerAnswersTheDead);
            }
        }
        match ask {
            ToServer::Ping => self.tell(line, ToClient::Pong),
            ToServer::Connect | ToServer::Beat { .. } | ToServer::Call { .. } | ToServer::End { .. } => {
                self.up(line.server, Up::ToServer(line, ask));
            }
        }
    }

    pub(super) fn at_leader(&mut self, server: usize, life: u32, up: Up) {
        if self.ensemble.servers[server].life != life {
            return;
        }
        if !self.is_with_leader(server) {
            return self.ensemble.servers[server].held.push(EnsembleEvent::AtLeader { server, life, up });
        }
        match up {
            Up::Heard(sessions) => {
                for session in sessions {
                    self.ensemble.renew(self.at, session);
                }
            }
            Up::ToServer(line, ask) => {
                self.expire();
                let (line, told) = self.commit(line, ask);
                self.down(server, Down::ToClient(line, told));
            }
        }
    }

    pub(super) fn at_follower(&mut self, server: usize, life: u32, down: Down) {
        if self.ensemble.servers[server].life != life {
            return;
        }
        if !self.is_with_leader(server) {
            return self.ensemble.servers[server].held.push(EnsembleEvent::AtFollower { server, life, down });
        }
        match down {
            Down::Question => {
                let heard = std::mem::take(&mut self.ensemble.servers[server].heard);
                if !heard.is_empty() {
                    self.up(server, Up::Heard(heard));
                }
            }
            Down::ToClient(line, told) => self.tell(line, told),
        }
    }
}

/// What the leader does.
impl World {
    pub(super) fn half_tick(&mut self) {
        self.ensemble(self.ensemble.tick / 2, EnsembleEvent::HalfTick);
        if !self.ensemble.servers[self.ensemble.leader].cut {
            self.expire();
        }
        for server in 0..self.ensemble.servers.len() {
            let follows = self.ensemble.servers[server].epoch == self.ensemble.epoch;
            if server != self.ensemble.leader && follows {
                self.down(server, Down::Question);
            }
        }
    }

    /// The leader ends the sessions of which it has not heard for too long.
    fn expire(&mut self) {
        let at = self.at;
        let over: Vec<_> =
            self.ensemble.sessions.iter().filter(|(_, s)| s.expires <= at).map(|(id, _)| *id).collect();
        for session in over {
            self.trace(|| format!("the leader ends session {session}"));
            self.ran_out(session);
            self.ensemble.sessions.remove(&session);
        }
    }

    /// Does what a client wants, as a transaction.
    fn commit(&mut self, mut line: Line, ask: ToServer) -> (Line, ToClient) {
        self.ensemble.zxid += 1;
        self.store.number_from(self.ensemble.zxid);

        let lives = |session: &SessionId| self.ensemble.sessions.contains_key(session);
        let told = match ask {
            ToServer::Ping => ToClient::Pong,
            ToServer::Connect => match line.session.filter(lives) {
                Some(_) if !self.healed && self.rng.chance(self.ensemble.replaces) => {
                    let other = SessionId::new(u128::from(self.rng.next()));
                    self.trace(|| format!("n{} gets another session: {other}", line.node));
                    let timeout = self.ensemble.patience;
                    let expires = self.ensemble.expiry(self.at, timeout);
                    self.ensemble.sessions.insert(other, Tracked { timeout, expires });
                    line.session = Some(other);
                    ToClient::Connected
                }
                Some(session) => {
                    self.ensemble.renew(self.at, session);
                    ToClient::Connected
                }
                None => ToClient::Over,
            },
            ToServer::Beat { session, .. } if !lives(&session) => ToClient::Over,
            ToServer::Beat { sent, .. } => ToClient::Beat { sent },
            ToServer::End { session } => {
                self.ensemble.sessions.remove(&session);
                self.end_session(session, "closed");
                ToClient::Over
            }
            ToServer::Call { id, request, sent } => {
                let mut reply = match &*request {
                    Request::Open { .. } => {
                        let open = Request::Open { lease: FOR_EVER };
                        self.carry_out_at_store((line.node, line.boot, id), &open, false, false)
                    }
                    request => self.carry_out_at_store((line.node, line.boot, id), request, false, false),
                };
                self.note(&mut line, &request, &mut reply);
                ToClient::Done { id, reply, sent }
            }
        };

        (line, told)
    }

    /// Updates the leader's table of sessions, and fills in their times in the reply.
    fn note(&mut self, line: &mut Line, request: &Request, reply: &mut Reply) {
        match (request, reply) {
            (Request::Open { lease }, Reply::Opened(opened)) => {
                let timeout = *lease + self.ensemble.relay.reserve();
                let timeout_ns = crate::nanos(timeout);
                let expires = self.ensemble.expiry(self.at, timeout_ns);
                self.ensemble.sessions.insert(opened.session, Tracked { timeout: timeout_ns, expires });
                line.session = Some(opened.session);
                opened.granted = *lease;
                opened.remaining = *lease;
            }
            (Request::Close { session }, _) => {
                self.ensemble.sessions.remove(session);
            }
            (
                Request::Acquire { names, .. },
                Reply::Acquired(simba_backend::Acquired::Judged { outcomes, .. }),
            ) => {
                for (name, outcome) in names.iter().zip(outcomes) {
                    let Outcome::Held(held) = outcome else { continue };
                    let owner =
                        self.names.iter().position(|n| n == name).and_then(|n| self.store.model.owner(n));
                    let known = owner.and_then(|owner| self.ensemble.sessions.get(&owner));
                    held.remaining = known
                        .map(|known| std::time::Duration::from_nanos(known.expires.saturating_sub(self.at)));
                }
            }
            _ => {}
        }
    }
}

/// Servers that are cut off, and their end.
impl World {
    pub(super) fn next_outage(&mut self) {
        if self.ensemble.outages > 0 {
            let after = self.rng.below(2 * self.ensemble.outages);
            self.ensemble(after.max(1), EnsembleEvent::Outage);
        }
    }

    pub(super) fn outage(&mut self) {
        if self.healed {
            return;
        }
        self.next_outage();

        let ensemble = &self.ensemble;
        if ensemble.servers.iter().any(|server| server.cut || server.down) {
            return;
        }

        let leader = ensemble.leader;
        let epoch = ensemble.epoch;
        let patience = ensemble.patience;
        let tick = ensemble.tick;
        let server = self.rng.index(ensemble.servers.len());
        let long = self.rng.between(tick, 3 * patience);
        let dies = self.rng.chance(200);
        self.trace(|| {
            let what = if dies { "dies" } else { "is cut off" };
            format!("server {server} {what} for {long} ns; server {leader} leads")
        });

        self.ensemble.servers[server].cut = true;
        self.ensemble(long, EnsembleEvent::Healed(server));
        let life = self.ensemble.servers[server].life;
        self.ensemble(if dies { 0 } else { patience }, EnsembleEvent::GivesUp { server, life });
        if server == leader {
            let after = self.rng.between(tick, patience);
            self.ensemble(after, EnsembleEvent::Elects { epoch });
        }
    }

    pub(super) fn gives_up(&mut self, server: usize, life: u32) {
        let cut_off = &mut self.ensemble.servers[server];
        if cut_off.cut && cut_off.life == life {
            cut_off.join(0);
            cut_off.down = true;
        }
    }

    pub(super) fn elects(&mut self, epoch: u64) {
        let old = &self.ensemble.servers[self.ensemble.leader];
        if self.ensemble.epoch != epoch || !(old.cut || old.down) {
            return;
        }

        let able: Vec<_> =
            (0..self.ensemble.servers.len()).filter(|&server| !self.ensemble.servers[server].cut).collect();
        let leader = self.rng.pick(&able);
        let ensemble = &mut self.ensemble;
        ensemble.leader = leader;
        ensemble.epoch += 1;
        ensemble.zxid = ensemble.epoch << 32;
        for server in able {
            ensemble.servers[server].join(ensemble.epoch);
        }

        // The new leader does not know when each session was last renewed.
        let ids: Vec<_> = ensemble.sessions.keys().copied().collect();
        for id in ids {
            let timeout = ensemble.sessions[&id].timeout;
            let expires = ensemble.expiry(self.at, timeout);
            ensemble.sessions.insert(id, Tracked { timeout, expires });
        }
        self.trace(|| format!("server {leader} leads"));
    }

    pub(super) fn server_healed(&mut self, server: usize) {
        let ensemble = &mut self.ensemble;
        if !std::mem::take(&mut ensemble.servers[server].cut) {
            return;
        }
        let leads = server == ensemble.leader;
        let epoch = ensemble.epoch;
        let healed = &mut ensemble.servers[server];
        if healed.epoch != epoch {
            // A leader that was down takes part in the choice of the next one.
            if !leads {
                healed.join(epoch);
            }
            return;
        }
        for other in 0..ensemble.servers.len() {
            if leads || other == server {
                for message in std::mem::take(&mut self.ensemble.servers[other].held) {
                    self.ensemble(0, message);
                }
            }
        }
    }

    /// The first act is over: the servers hear each other, and one of them leads.
    pub(in crate::world) fn heal_servers(&mut self) {
        for server in 0..self.ensemble.servers.len() {
            self.server_healed(server);
        }
        if !self.ensemble.servers.is_empty() {
            self.elects(self.ensemble.epoch);
        }
    }
}
