//! Wake-up sockets: they notify one waiting session without waking the others.
//!
//! A waiting session binds an abstract Unix socket with the session's id in its name. The kernel removes the
//! socket when the process exits. Sending to it fails if the session is in another network namespace, or if
//! its program binds no such socket. The notification then stays in `simba_freed`, which every watch reads.
//! macOS has no such sockets, so there it always does.
//!
//! A notification is sent before its transaction commits, so no crash loses it. The notified session waits
//! for the write lock, and so sees the commit. If the transaction fails, the session makes one needless
//! attempt.

use std::{
    collections::{HashMap, hash_map::Entry},
    io,
    net::Shutdown,
    os::unix::net::{SocketAddr, UnixDatagram},
    sync::{Arc, Weak},
    thread,
};

use parking_lot::{Mutex, MutexGuard};
use simba_backend::{HintSink, SessionId, Turn};
use simba_connect::read_turn;

use super::platform::abstract_address;
use crate::names::StoredNames;

/// More bytes than a session's id, a namespace and a name have together.
const MAX_NOTIFICATION: usize = 512;

fn address(session: &str) -> io::Result<SocketAddr> {
    abstract_address(&format!("simba-turn-{session}"))
}

/// Sends a row of `simba_freed` to the session that it names. Returns `false` if it is no notification, or
/// was not delivered.
pub(crate) fn send(row: &str) -> bool {
    let send_to = |session: &str| -> io::Result<usize> {
        let socket: UnixDatagram = UnixDatagram::unbound()?;
        // A paused process reads nothing, and the sender holds the write lock.
        socket.set_nonblocking(true)?;
        socket.send_to_addr(row.as_bytes(), &address(session)?)
    };
    row.split_once(' ').is_some_and(|(session, _)| send_to(session).is_ok())
}

/// Whether a session has a wake-up socket. That of a killed process is gone. On a system without such sockets
/// every session counts as reachable, so a killed waiter delays its queue as a paused one does.
pub(crate) fn is_reachable(session: &str) -> bool {
    let connected = address(session).and_then(|address| UnixDatagram::unbound()?.connect_addr(&address));
    connected.err().is_none_or(|error| error.kind() == io::ErrorKind::Unsupported)
}

/// The wake-up sockets of a backend's sessions. They exist only while a watch listens.
pub(crate) struct WakeupSockets {
    names: StoredNames,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    /// Several clients may share a backend.
    sinks: Vec<Arc<HintSink>>,
    wakeups: HashMap<SessionId, WakeupSocket>,
}

/// Stops its thread when it is dropped.
struct WakeupSocket(Arc<UnixDatagram>);

impl Drop for WakeupSocket {
    fn drop(&mut self) {
        drop(self.0.shutdown(Shutdown::Read));
    }
}

/// A sink receives notifications while this lives.
pub(crate) struct Listening<'a> {
    wakeups: &'a WakeupSockets,
    sink: Arc<HintSink>,
}

impl Drop for Listening<'_> {
    fn drop(&mut self) {
        let mut state: MutexGuard<'_, State> = self.wakeups.state();
        state.sinks.retain(|sink| !Arc::ptr_eq(sink, &self.sink));
        if state.sinks.is_empty() {
            state.wakeups.clear();
        }
    }
}

impl WakeupSockets {
    pub(crate) fn new(names: StoredNames) -> Arc<Self> {
        Arc::new(Self { names, state: Mutex::default() })
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock()
    }

    pub(crate) fn listen(&self, sink: HintSink) -> Listening<'_> {
        let sink: Arc<HintSink> = Arc::new(sink);
        self.state().sinks.push(Arc::clone(&sink));
        Listening { wakeups: self, sink }
    }

    /// Binds a socket for a waiting session if possible.
    pub(crate) fn install(self: &Arc<Self>, session: SessionId) {
        let mut state: MutexGuard<'_, State> = self.state();
        if !state.sinks.is_empty()
            && let Entry::Vacant(entry) = state.wakeups.entry(session)
            && let Ok(wakeup) = self.bind(session)
        {
            entry.insert(wakeup);
        }
    }

    /// The session is over.
    pub(crate) fn remove(&self, session: SessionId) {
        self.state().wakeups.remove(&session);
    }

    fn bind(self: &Arc<Self>, session: SessionId) -> io::Result<WakeupSocket> {
        let socket: Arc<UnixDatagram> = Arc::new(UnixDatagram::bind_addr(&address(&session.to_string())?)?);
        let wakeup = WakeupSocket(socket);
        let wakeups = Arc::downgrade(self);
        let socket: Weak<UnixDatagram> = Arc::downgrade(&wakeup.0);
        thread::Builder::new()
            .name("simba-sqlite-bell".to_owned())
            .spawn(move || receive(&socket, &wakeups))?;
        Ok(wakeup)
    }

    fn pass_on(&self, notification: &[u8]) {
        let turn: Option<Turn> =
            read_turn(&String::from_utf8_lossy(notification), |key| self.names.name(key));
        let Some(turn) = turn else { return };
        let sinks: Vec<Arc<HintSink>> = self.state().sinks.clone();
        sinks.iter().for_each(|sink| sink.call(turn.clone()));
    }
}

/// Forwards notifications until the socket is dropped.
fn receive(socket: &Weak<UnixDatagram>, wakeups: &Weak<WakeupSockets>) {
    let mut notification: [u8; MAX_NOTIFICATION] = [0; MAX_NOTIFICATION];
    while let Some(socket) = socket.upgrade() {
        match (socket.recv(&mut notification), wakeups.upgrade()) {
            (Ok(length), Some(wakeups)) => wakeups.pass_on(&notification[..length]),
            (Err(error), _) if error.kind() == io::ErrorKind::Interrupted => {}
            // Senders then use the table.
            (Err(_), _) | (_, None) => return drop(WakeupSocket(socket)),
        }
    }
}
