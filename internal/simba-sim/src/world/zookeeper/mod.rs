//! `ZooKeeper`, as nodes see it: several servers, one of which leads.
//!
//! A client talks to one server. The server passes writes on to the leader, which executes them if it has a
//! majority. The server itself replies to pings. Only the leader ends sessions, in steps of a tick. It asks
//! the followers each half tick which sessions they have heard. A follower without a leader serves its
//! clients for some more ticks. A new leader gives each session its whole timeout again.
//!
//! The reference store holds what the servers have agreed on. Its sessions never expire by themselves here.
//! `simba_backend::renewal`, the code that ships, turns replies into promises.
//!
//! The model is simpler than the real one. The leader executes a write at the instant at which it arrives. A
//! reply names the session of its connection; the real client must ask for that. At most one server is cut
//! off at a time.
//!
//! Tokens are the numbers of transactions. A client that returns may get another session.

use std::{
    collections::{BTreeMap, BTreeSet},
    rc::Rc,
    time::Duration,
};

use simba_backend::{SessionId, renewal::Relay};
use simba_core::{CallId, Reply, Request};

use super::{Event, World};
use crate::swarm::Options;

mod client;
mod servers;

use client::Client;
use servers::Server;

/// The way of messages that cannot overtake each other.
#[derive(Clone, Copy, Debug, Default)]
struct Way(u64);

impl Way {
    /// When a message arrives that would by itself at `at`.
    fn arrival(&mut self, at: u64) -> u64 {
        self.0 = self.0.max(at);
        self.0
    }
}

/// A client's connection with a server.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Line {
    node: usize,
    boot: u32,
    number: u64,
    server: usize,
    /// Of the server, when the connection was made.
    life: u32,
    /// The session that the servers renew by what comes over it.
    session: Option<SessionId>,
}

/// What a client says.
#[derive(Clone, Debug)]
pub(crate) enum ToServer {
    /// To go on with its session over a new connection.
    Connect,
    Ping,
    /// A write that only asks whether the session is there.
    Beat {
        session: SessionId,
        sent: Duration,
    },
    Call {
        id: CallId,
        request: Rc<Request>,
        sent: Duration,
    },
    /// The client has ended the session.
    End {
        session: SessionId,
    },
}

/// What a client is told.
#[derive(Clone, Debug)]
pub(crate) enum ToClient {
    Connected,
    Pong,
    Beat {
        sent: Duration,
    },
    Done {
        id: CallId,
        reply: Reply,
        sent: Duration,
    },
    /// The session is over.
    Over,
}

/// From a follower to the leader.
#[derive(Clone, Debug)]
pub(crate) enum Up {
    /// The sessions that it has heard of since the last question.
    Heard(BTreeSet<SessionId>),
    ToServer(Line, ToServer),
}

/// From the leader to a follower.
#[derive(Clone, Debug)]
pub(crate) enum Down {
    /// Of whom has it heard?
    Question,
    ToClient(Line, ToClient),
}

/// Something that happens on the way or at its ends.
#[derive(Clone, Debug)]
pub(crate) enum EnsembleEvent {
    /// The leader ends sessions, and asks.
    HalfTick,
    AtServer(Line, ToServer),
    AtLeader {
        server: usize,
        life: u32,
        up: Up,
    },
    AtFollower {
        server: usize,
        life: u32,
        down: Down,
    },
    AtClient(Line, ToClient),
    /// It is time for a client's next beat.
    Beat {
        node: usize,
        boot: u32,
        session: SessionId,
    },
    /// A client looks after its connection.
    Look {
        node: usize,
        boot: u32,
        session: SessionId,
    },
    /// A server is cut off from the others.
    Outage,
    Healed(usize),
    /// A server that is cut off ends the connections of its clients.
    GivesUp {
        server: usize,
        life: u32,
    },
    Elects {
        epoch: u64,
    },
}

impl EnsembleEvent {
    /// The node at which it happens, if it is one.
    pub(super) const fn node(&self) -> Option<usize> {
        match self {
            Self::AtClient(Line { node, .. }, _) | Self::Beat { node, .. } | Self::Look { node, .. } => {
                Some(*node)
            }
            Self::HalfTick
            | Self::AtServer(..)
            | Self::AtLeader { .. }
            | Self::AtFollower { .. }
            | Self::Outage
            | Self::Healed(_)
            | Self::GivesUp { .. }
            | Self::Elects { .. } => None,
        }
    }
}

/// What the leader knows of a session.
#[derive(Clone, Copy, Debug)]
struct Tracked {
    timeout: u64,
    expires: u64,
}

/// The servers, and the clients on the nodes.
#[derive(Debug)]
pub(crate) struct Ensemble {
    relay: Relay,
    tick: u64,
    /// So long a server serves its clients without the others.
    patience: u64,
    outages: u64,
    /// Clients of a thousand that get another session when they come back.
    replaces: u64,
    servers: Vec<Server>,
    leader: usize,
    epoch: u64,
    /// The number of the last transaction.
    zxid: u64,
    sessions: BTreeMap<SessionId, Tracked>,
    clients: Vec<Client>,
    connections: u64,
    /// Connections on which something was lost: nothing more comes through.
    broken: BTreeSet<u64>,
    /// By node: to the servers, and back.
    ways: Vec<(Way, Way)>,
}

impl Ensemble {
    pub(super) fn new(options: &Options, nodes: usize) -> Self {
        let tick = options.tick_ms.max(2) * 1_000_000;
        let servers = usize::try_from(options.servers).unwrap_or(0);
        Self {
            relay: Relay::new(Duration::from_millis(options.tick_ms)),
            tick,
            patience: tick * options.patience,
            outages: options.outage_ms * 1_000_000,
            replaces: options.replaces,
            servers: (0..servers).map(|_| Server::new(1)).collect(),
            leader: 0,
            epoch: 1,
            zxid: 1 << 32,
            sessions: BTreeMap::new(),
            clients: Vec::new(),
            connections: 0,
            broken: BTreeSet::new(),
            ways: vec![<(Way, Way)>::default(); nodes],
        }
    }

    /// The end of a session that is renewed now: the end of a tick.
    const fn expiry(&self, at: u64, timeout: u64) -> u64 {
        ((at + timeout) / self.tick + 1) * self.tick
    }

    /// The leader itself hears of a session. One that has run out stays over.
    fn renew(&mut self, at: u64, session: SessionId) {
        let Some(&Tracked { timeout, expires }) = self.sessions.get(&session) else { return };
        if expires > at {
            let expires = self.expiry(at, timeout);
            self.sessions.insert(session, Tracked { timeout, expires });
        }
    }
}

impl World {
    fn ensemble(&mut self, after: u64, happening: EnsembleEvent) {
        self.plan(after, Event::Ensemble(Box::new(happening)));
    }

    pub(super) fn begin_ensemble(&mut self) {
        self.ensemble(self.ensemble.tick / 2, EnsembleEvent::HalfTick);
        self.next_outage();
    }

    pub(super) fn in_ensemble(&mut self, happening: EnsembleEvent) {
        match happening {
            EnsembleEvent::HalfTick => self.half_tick(),
            EnsembleEvent::AtServer(line, ask) => self.at_server(line, ask),
            EnsembleEvent::AtLeader { server, life, up } => self.at_leader(server, life, up),
            EnsembleEvent::AtFollower { server, life, down } => self.at_follower(server, life, down),
            EnsembleEvent::AtClient(line, told) => self.at_client(line, told),
            EnsembleEvent::Beat { node, boot, session } => self.beat((node, boot), session),
            EnsembleEvent::Look { node, boot, session } => self.attend((node, boot), session),
            EnsembleEvent::Outage => self.outage(),
            EnsembleEvent::Healed(server) => self.server_healed(server),
            EnsembleEvent::GivesUp { server, life } => self.gives_up(server, life),
            EnsembleEvent::Elects { epoch } => self.elects(epoch),
        }
    }
}
