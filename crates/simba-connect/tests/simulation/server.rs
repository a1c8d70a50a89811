//! A model of a database server and of the network before it.

use std::{collections::BTreeMap, future::pending, sync::Arc, time::Duration};

use parking_lot::Mutex;
use simba_backend::{Effect, Failure, FailureKind};
use simba_connect::TCP_CONNECT;
use tokio::{
    sync::{oneshot, watch},
    time::{Instant, sleep},
};

/// As MySQL's `max_connect_errors`: a host is banned after so many abandoned logins in a row.
const BAN_AFTER: usize = 100;
const NODES_PER_HOST: usize = 24;

/// The time of the server's one processor that a login takes. A call takes a millisecond.
const LOGIN_COST: Duration = Duration::from_millis(10);
const CALL_COST: Duration = Duration::from_millis(1);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Mode {
    Well,
    /// The kernel accepts connections, and the server works through them afterwards.
    Stalled,
    /// A proxy accepts connections, and never answers them.
    Swallowing,
    /// TCP connects get no answer.
    Unreachable,
    /// Logins are refused, as by a standby or a full server. Open connections work.
    Refusing,
    /// Logins work, and calls wait for a lock.
    Locked,
    /// A login waits so long before the server sees it.
    SlowLogins(Duration),
    /// So does each call.
    Slow(Duration),
    /// One reply in so many is lost, with all later ones on its connection.
    LosingReplies(usize),
}

/// The connections of one node.
#[derive(Default)]
pub(crate) struct Footprint {
    pub(crate) open: usize,
    pub(crate) max_open: usize,
    logins: usize,
    pub(crate) max_logins: usize,
    pub(crate) opened_at: Vec<Instant>,
}

#[derive(Default)]
pub(crate) struct Ledger {
    pub(crate) nodes: BTreeMap<usize, Footprint>,
    /// The processor time that clients have asked for.
    pub(crate) load: Duration,
    pub(crate) was_full: bool,
    pub(crate) has_banned: bool,
    abandoned_by_host: BTreeMap<usize, usize>,
    calls: usize,
    /// Connections from before the last cut are half-open.
    pub(crate) cuts: usize,
}

pub(crate) struct Server {
    pub(crate) ledger: Mutex<Ledger>,
    mode: watch::Sender<Mode>,
    /// Logins queue here, and the first one shares the processor with the calls.
    acceptor: tokio::sync::Mutex<()>,
    processor: tokio::sync::Mutex<()>,
    /// Each connection has a clone, until the server notices that it has closed.
    places: Arc<()>,
    limit: usize,
}

impl Server {
    pub(crate) fn new(limit: usize) -> Arc<Self> {
        Arc::new(Self {
            ledger: Mutex::default(),
            mode: watch::Sender::new(Mode::Well),
            acceptor: tokio::sync::Mutex::default(),
            processor: tokio::sync::Mutex::default(),
            places: Arc::default(),
            limit,
        })
    }

    pub(crate) fn set(&self, mode: Mode) {
        self.mode.send_replace(mode);
    }

    pub(crate) async fn log_in(self: Arc<Self>, node: usize) -> Result<Arc<Socket>, Failure> {
        let mode = *self.mode.borrow();
        if mode == Mode::Unreachable {
            sleep(TCP_CONNECT).await;
            return Err(Failure::new(FailureKind::Unreachable, Effect::None, "timed out"));
        }

        let mut socket = Socket::accept(&self, node);
        let is_full = Arc::strong_count(&self.places) - 1 > self.limit;
        self.ledger.lock().was_full |= is_full;
        if is_full || mode == Mode::Refusing {
            return Err(Failure::new(FailureKind::Busy, Effect::None, "too many connections"));
        }
        if mode == Mode::Swallowing {
            return pending().await;
        }
        if let Mode::SlowLogins(delay) | Mode::Slow(delay) = mode {
            sleep(delay).await;
        }

        let (reply, replied) = oneshot::channel();
        tokio::spawn(self.handshake(node / NODES_PER_HOST, Arc::clone(&socket.place), reply));
        replied.await.map_err(|_| Failure::new(FailureKind::Busy, Effect::None, "the host is banned"))?;

        socket.end_login();
        Ok(Arc::new(socket))
    }

    /// The server works for a login whether or not its client still waits.
    async fn handshake(self: Arc<Self>, host: usize, place: Place, reply: oneshot::Sender<()>) {
        self.ledger.lock().load += LOGIN_COST;
        let _acceptor = self.acceptor.lock().await;
        Arc::clone(&self).work(LOGIN_COST, place).await;

        let ledger = &mut *self.ledger.lock();
        let abandoned = ledger.abandoned_by_host.entry(host).or_default();
        if *abandoned < BAN_AFTER {
            *abandoned = reply.send(()).map_or(*abandoned + 1, |()| 0);
        }
        ledger.has_banned |= *abandoned >= BAN_AFTER;
    }

    async fn work(self: Arc<Self>, cost: Duration, _place: Place) {
        let _processor = self.processor.lock().await;
        self.outlast(Mode::Stalled).await;
        sleep(cost).await;
    }

    /// An outage lasts until the server has done the work that was queued during it.
    pub(crate) async fn catch_up(&self) {
        drop(self.acceptor.lock().await);
    }

    async fn outlast(&self, fault: Mode) {
        self.mode.subscribe().wait_for(|mode| *mode != fault).await.map(drop).unwrap();
    }
}

/// One of the server's places, shared by a socket and its unfinished work.
type Place = Arc<[Arc<()>; 1]>;

/// An established TCP connection. It runs one call at a time.
pub(crate) struct Socket {
    server: Arc<Server>,
    node: usize,
    cuts: usize,
    is_logging_in: bool,
    has_lost_a_reply: tokio::sync::Mutex<bool>,
    place: Place,
}

impl Socket {
    fn accept(server: &Arc<Server>, node: usize) -> Self {
        let mut ledger = server.ledger.lock();
        let footprint = ledger.nodes.entry(node).or_default();
        footprint.open += 1;
        footprint.max_open = footprint.max_open.max(footprint.open);
        footprint.logins += 1;
        footprint.max_logins = footprint.max_logins.max(footprint.logins);
        footprint.opened_at.push(Instant::now());

        Self {
            server: Arc::clone(server),
            node,
            cuts: ledger.cuts,
            is_logging_in: true,
            has_lost_a_reply: tokio::sync::Mutex::default(),
            place: Arc::new([Arc::clone(&server.places)]),
        }
    }

    fn end_login(&mut self) {
        self.server.ledger.lock().nodes.entry(self.node).or_default().logins -=
            usize::from(self.is_logging_in);
        self.is_logging_in = false;
    }

    pub(crate) async fn call(&self, needs_tables: bool) {
        let server = &self.server;
        let mut has_lost_a_reply = self.has_lost_a_reply.lock().await;
        if *has_lost_a_reply || self.cuts != server.ledger.lock().cuts {
            return pending().await;
        }

        let mode = *server.mode.borrow();
        if let Mode::Slow(delay) = mode {
            sleep(delay).await;
        }

        server.ledger.lock().load += CALL_COST;
        tokio::spawn(Arc::clone(server).work(CALL_COST, Arc::clone(&self.place))).await.unwrap();
        if needs_tables {
            server.outlast(Mode::Locked).await;
        }

        server.ledger.lock().calls += 1;
        let calls = server.ledger.lock().calls;
        *has_lost_a_reply =
            matches!(*server.mode.borrow(), Mode::LosingReplies(one_in) if calls.is_multiple_of(one_in));
        if *has_lost_a_reply {
            pending().await
        }
    }
}

impl Drop for Socket {
    fn drop(&mut self) {
        self.end_login();
        self.server.ledger.lock().nodes.entry(self.node).or_default().open -= 1;
    }
}
