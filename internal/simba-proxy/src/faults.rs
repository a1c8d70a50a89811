//! The current faults of a proxy, and what it has passed on.

use std::{
    sync::{Mutex, PoisonError},
    time::Duration,
};

use tokio::sync::watch;

/// The direction of bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Direction {
    /// From the client to the server.
    ToServer,
    /// From the server to the client.
    ToClient,
}

/// How to lose a reply.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reply {
    /// Drops it. The connection stays, and the reply to the client's next bytes passes.
    Drop,
    /// Holds it, and all that follows on its connection, until
    /// [`release_replies`](crate::Proxy::release_replies).
    Hold,
    /// Resets the connection instead.
    Reset,
}

/// What a proxy has passed on.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Counts {
    /// Connections that it accepted.
    pub connections: u64,
    /// How often the server sent something after the client had, whether or not that reached the client.
    pub calls: u64,
    /// Bytes to the server.
    pub to_server: u64,
    /// Bytes to the client.
    pub to_client: u64,
    /// Reads whose bytes it delayed.
    pub delayed: u64,
    /// Reads whose bytes it dropped because of [`drop_silently`](crate::Proxy::drop_silently).
    pub dropped: u64,
    /// Connections that it closed because of [`reset`](crate::Proxy::reset).
    pub reset: u64,
}

impl Counts {
    /// What has passed since an earlier reading.
    ///
    /// ```
    /// # use simba_proxy::Counts;
    /// let earlier = Counts { calls: 2, ..Counts::default() };
    /// assert_eq!(Counts { calls: 5, ..Counts::default() }.since(&earlier).calls, 3);
    /// ```
    #[must_use]
    pub const fn since(&self, earlier: &Self) -> Self {
        Self {
            connections: self.connections - earlier.connections,
            calls: self.calls - earlier.calls,
            to_server: self.to_server - earlier.to_server,
            to_client: self.to_client - earlier.to_client,
            delayed: self.delayed - earlier.delayed,
            dropped: self.dropped - earlier.dropped,
            reset: self.reset - earlier.reset,
        }
    }
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Flow {
    #[default]
    Pass,
    Hold,
    Drop,
}

/// The faults in one direction of all connections.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct DirectionFaults {
    pub(crate) flow: Flow,
    pub(crate) delay: Duration,
    /// After so many more bytes a connection ends.
    pub(crate) cut: Option<u64>,
}

#[derive(Debug, Default)]
pub(crate) struct Faults {
    /// Where new connections lead instead of the server.
    pub(crate) diverted: Option<std::net::SocketAddr>,
    to_server: DirectionFaults,
    to_client: DirectionFaults,
    /// Connections are numbered in their order, so that one number tells which existed when a fault began.
    pub(crate) next_connection: u64,
    pub(crate) frozen_below: u64,
    pub(crate) reset_below: u64,
    pub(crate) next_reply: Option<Reply>,
    /// The client's bytes are held from the piece on that contains this text.
    pub(crate) hold_from: Option<String>,
    /// How often held replies were released.
    pub(crate) released: u64,
    pub(crate) counts: Counts,
}

impl Faults {
    pub(crate) const fn way(&mut self, direction: Direction) -> &mut DirectionFaults {
        match direction {
            Direction::ToServer => &mut self.to_server,
            Direction::ToClient => &mut self.to_client,
        }
    }

    pub(crate) const fn count(&mut self, direction: Direction) -> &mut u64 {
        match direction {
            Direction::ToServer => &mut self.counts.to_server,
            Direction::ToClient => &mut self.counts.to_client,
        }
    }

    /// Begins the hold that waits for these bytes of a client.
    pub(crate) fn hold_if_awaited(&mut self, bytes: &[u8]) {
        if self.hold_from.take_if(|text| String::from_utf8_lossy(bytes).contains(text.as_str())).is_some() {
            self.to_server.flow = Flow::Hold;
        }
    }

    pub(crate) fn heal(&mut self) {
        self.to_server = DirectionFaults::default();
        self.to_client = DirectionFaults::default();
        self.frozen_below = 0;
        self.next_reply = None;
        self.hold_from = None;
        self.diverted = None;
        self.released += 1;
    }
}

/// The faults, and a signal when they change.
#[derive(Debug)]
pub(crate) struct SharedFaults {
    faults: Mutex<Faults>,
    changes: watch::Sender<()>,
}

impl SharedFaults {
    pub(crate) fn new() -> Self {
        Self { faults: Mutex::default(), changes: watch::Sender::new(()) }
    }

    /// Reads the faults, or changes what no task waits for.
    pub(crate) fn look<T>(&self, look: impl FnOnce(&mut Faults) -> T) -> T {
        look(&mut self.faults.lock().unwrap_or_else(PoisonError::into_inner))
    }

    pub(crate) fn change(&self, change: impl FnOnce(&mut Faults)) {
        self.look(change);
        self.changes.send_replace(());
    }

    /// Waits until `look` returns something. A change between a look and the wait counts too.
    pub(crate) async fn until<T>(&self, mut look: impl FnMut(&mut Faults) -> Option<T>) -> T {
        let mut changes = self.changes.subscribe();
        loop {
            if let Some(found) = self.look(&mut look) {
                return found;
            }
            if changes.changed().await.is_err() {
                // The proxy has gone, and this task ends with it.
                std::future::pending::<()>().await;
            }
        }
    }
}
