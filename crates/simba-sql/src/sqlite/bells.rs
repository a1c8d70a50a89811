//! Calls one waiting session without waking the others.
//!
//! A session that waits has a bell: an abstract Unix socket with the session's id in its name. The kernel removes it with its process.
//! Whoever calls the session sends the call there. That fails if the session is in another network namespace, or if its program has no
//! bells. Then the call stays in `simba_freed`, which every watch reads.
//!
//! A call goes out before its transaction commits, so no crash loses it. The called session waits for the write lock, and so sees the commit.
//! If the transaction fails, the session tries once in vain.

use std::{
    collections::{HashMap, hash_map::Entry},
    io,
    net::Shutdown,
    os::{
        linux::net::SocketAddrExt,
        unix::net::{SocketAddr, UnixDatagram},
    },
    sync::{Arc, Mutex, MutexGuard, PoisonError, Weak},
    thread,
};

use simba_backend::{HintSink, SessionId, Turn};
use simba_store::read_turn;

use crate::names::StoredNames;

/// More bytes than a session's id, a namespace and a name have together.
const LONGEST_CALL: usize = 512;

fn address(session: &str) -> io::Result<SocketAddr> {
    SocketAddr::from_abstract_name(format!("simba-turn-{session}"))
}

/// Sends a row of `simba_freed` to the session that it calls. Returns `false` if it is no call, or has not arrived.
pub(crate) fn ring(row: &str) -> bool {
    let send = |session: &str| -> io::Result<usize> {
        let socket: UnixDatagram = UnixDatagram::unbound()?;
        // A paused process reads nothing, and the caller has the write lock.
        socket.set_nonblocking(true)?;
        socket.send_to_addr(row.as_bytes(), &address(session)?)
    };
    row.split_once(' ').is_some_and(|(session, _)| send(session).is_ok())
}

/// The bells of a backend's sessions. They exist only while a watch listens.
pub(crate) struct Bells {
    names: StoredNames,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    /// Several clients may share a backend.
    sinks: Vec<Arc<HintSink>>,
    bells: HashMap<SessionId, Bell>,
}

/// Ends its thread when it is dropped.
struct Bell(Arc<UnixDatagram>);

impl Drop for Bell {
    fn drop(&mut self) {
        drop(self.0.shutdown(Shutdown::Read));
    }
}

/// A sink gets the calls while this lives.
pub(crate) struct Listening<'a> {
    bells: &'a Bells,
    sink: Arc<HintSink>,
}

impl Drop for Listening<'_> {
    fn drop(&mut self) {
        let mut state: MutexGuard<'_, State> = self.bells.state();
        state.sinks.retain(|sink| !Arc::ptr_eq(sink, &self.sink));
        if state.sinks.is_empty() {
            state.bells.clear();
        }
    }
}

impl Bells {
    pub(crate) fn new(names: StoredNames) -> Arc<Self> {
        Arc::new(Self { names, state: Mutex::default() })
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn listen(&self, sink: HintSink) -> Listening<'_> {
        let sink: Arc<HintSink> = Arc::new(sink);
        self.state().sinks.push(Arc::clone(&sink));
        Listening { bells: self, sink }
    }

    /// Gives a waiting session a bell if possible.
    pub(crate) fn install(self: &Arc<Self>, session: SessionId) {
        let mut state: MutexGuard<'_, State> = self.state();
        if !state.sinks.is_empty()
            && let Entry::Vacant(entry) = state.bells.entry(session)
            && let Ok(bell) = self.bind(session)
        {
            entry.insert(bell);
        }
    }

    /// The session is over.
    pub(crate) fn remove(&self, session: SessionId) {
        self.state().bells.remove(&session);
    }

    fn bind(self: &Arc<Self>, session: SessionId) -> io::Result<Bell> {
        let socket: Arc<UnixDatagram> = Arc::new(UnixDatagram::bind_addr(&address(&session.to_string())?)?);
        let (bell, bells) = (Bell(socket), Arc::downgrade(self));
        let socket: Weak<UnixDatagram> = Arc::downgrade(&bell.0);
        thread::Builder::new()
            .name("simba-sqlite-bell".to_owned())
            .spawn(move || receive(&socket, &bells))?;
        Ok(bell)
    }

    fn pass_on(&self, call: &[u8]) {
        let turn: Option<Turn> = read_turn(&String::from_utf8_lossy(call), |key| self.names.name(key));
        let Some(turn) = turn else { return };
        let sinks: Vec<Arc<HintSink>> = self.state().sinks.clone();
        sinks.iter().for_each(|sink| sink.call(turn.clone()));
    }
}

/// Passes calls on until the bell is dropped.
fn receive(socket: &Weak<UnixDatagram>, bells: &Weak<Bells>) {
    let mut call: [u8; LONGEST_CALL] = [0; LONGEST_CALL];
    while let Some(socket) = socket.upgrade() {
        match (socket.recv(&mut call), bells.upgrade()) {
            (Ok(length), Some(bells)) => bells.pass_on(&call[..length]),
            (Err(error), _) if error.kind() == io::ErrorKind::Interrupted => {}
            // Callers then use the table.
            (Err(_), _) | (_, None) => return drop(Bell(socket)),
        }
    }
}
