//! A TCP proxy that misbehaves on demand, for tests. It stands between a client and a real server on this
//! host, and knows nothing of their protocol.
//!
//! ```
//! use simba_proxy::{Direction, Echo, Proxy};
//! use std::{io::{Read, Write}, net::TcpStream};
//!
//! let server = Echo::start()?; // a real server, in a test of a store
//! let proxy = Proxy::start(server.addr())?;
//! let mut client = TcpStream::connect(proxy.addr())?;
//! client.write_all(b"one")?;
//! client.read_exact(&mut [0; 3])?;
//! assert_eq!(proxy.counts().calls, 1);
//!
//! proxy.hold(Direction::ToServer); // from here on the server receives nothing
//! client.write_all(b"two")?;
//! assert_eq!(proxy.counts().calls, 1);
//! proxy.heal(); // now it does
//! client.read_exact(&mut [0; 3])?;
//! # Ok::<(), std::io::Error>(())
//! ```
//!
//! # Scope of the faults
//!
//! | faults | apply to |
//! |---|---|
//! | [`delay`](Proxy::delay), [`hold`](Proxy::hold), [`drop_silently`](Proxy::drop_silently) | one direction of all connections, present and later |
//! | [`freeze`](Proxy::freeze), [`reset`](Proxy::reset) | present connections |
//! | [`mute`](Proxy::mute), [`refuse`](Proxy::refuse) | later connections |
//! | [`lose_reply`](Proxy::lose_reply), [`cut_after`](Proxy::cut_after) | the next call, or the next bytes; they happen once |
//!
//! [`heal`](Proxy::heal) ends them all.
//!
//! A fault begins before its method returns. It applies to all bytes that the proxy reads later, and to those
//! that it has read and not yet passed on. Bytes that it has already written to a socket arrive.

mod arrivals;
mod connection;
mod echo;
mod faults;
mod page;

use std::{
    fmt,
    io::{Error, Result},
    net::SocketAddr,
    sync::{Arc, mpsc},
    thread::JoinHandle,
    time::Duration,
};

use tokio::sync::mpsc::UnboundedSender;

pub use echo::Echo;
pub use faults::{Counts, Direction, Reply};
pub use page::Page;

use arrivals::{Arrivals, Order};
use faults::{Flow, SharedFaults};

/// A proxy. Dropping it ends its connections, its listener and its thread.
pub struct Proxy {
    addr: SocketAddr,
    shared: Arc<SharedFaults>,
    /// Dropping it ends the thread.
    orders: Option<UnboundedSender<Order>>,
    thread: Option<JoinHandle<()>>,
}

impl Proxy {
    /// Starts a proxy before a server, on a free port of 127.0.0.1. While the server does not run, the proxy
    /// resets connections.
    ///
    /// # Errors
    /// Fails if the operating system gives no port or no thread.
    ///
    /// ```
    /// let server = simba_proxy::Echo::start()?;
    /// let proxy = simba_proxy::Proxy::start(server.addr())?;
    /// assert_ne!(proxy.addr(), server.addr());
    /// # Ok::<(), std::io::Error>(())
    /// ```
    pub fn start(upstream: SocketAddr) -> Result<Self> {
        let shared = Arc::new(SharedFaults::new());
        let (orders, received) = tokio::sync::mpsc::unbounded_channel();
        let (send, started) = mpsc::channel();
        let state = Arc::clone(&shared);
        let thread = std::thread::Builder::new()
            .name("proxy".into())
            .spawn(move || arrivals::run(upstream, &state, received, &send))?;
        let addr = started.recv().map_err(|_| Error::other("the proxy's thread ended at once"))??;
        Ok(Self { addr, shared, orders: Some(orders), thread: Some(thread) })
    }

    /// The address for clients, which stays the same.
    ///
    /// ```
    /// # let server = simba_proxy::Echo::start()?;
    /// let proxy = simba_proxy::Proxy::start(server.addr())?;
    /// assert!(proxy.addr().ip().is_loopback());
    /// # Ok::<(), std::io::Error>(())
    /// ```
    #[must_use]
    pub const fn addr(&self) -> SocketAddr {
        self.addr
    }

    /// What the proxy has passed on since its start.
    ///
    /// ```
    /// # use std::{io::{Read, Write}, net::TcpStream};
    /// # let server = simba_proxy::Echo::start()?;
    /// # let proxy = simba_proxy::Proxy::start(server.addr())?;
    /// let mut client = TcpStream::connect(proxy.addr())?;
    /// let before = proxy.counts();
    /// client.write_all(b"ping")?;
    /// client.read_exact(&mut [0; 4])?;
    /// let passed = proxy.counts().since(&before);
    /// assert_eq!((passed.calls, passed.to_server, passed.to_client), (1, 4, 4));
    /// # Ok::<(), std::io::Error>(())
    /// ```
    #[must_use]
    pub fn counts(&self) -> Counts {
        self.shared.look(|faults| faults.counts)
    }

    /// Passes all later bytes on with this delay, in their order. Zero ends it.
    ///
    /// ```
    /// # use std::{io::{Read, Write}, net::TcpStream, time::Duration};
    /// use simba_proxy::Direction;
    /// # let server = simba_proxy::Echo::start()?;
    /// # let proxy = simba_proxy::Proxy::start(server.addr())?;
    /// # let mut client = TcpStream::connect(proxy.addr())?;
    /// proxy.delay(Direction::ToServer, Duration::from_millis(100));
    /// proxy.delay(Direction::ToClient, Duration::from_millis(50));
    /// client.write_all(b"ping")?;
    /// client.set_read_timeout(Some(Duration::from_millis(120)))?;
    /// assert!(client.read_exact(&mut [0; 4]).is_err(), "150 ms there and back");
    /// # Ok::<(), std::io::Error>(())
    /// ```
    pub fn delay(&self, direction: Direction, by: Duration) {
        self.shared.change(|faults| faults.way(direction).delay = by);
    }

    /// Holds all bytes in this direction until [`pass`](Self::pass). The connections stay.
    ///
    /// ```
    /// # use std::{io::{Read, Write}, net::TcpStream};
    /// use simba_proxy::Direction;
    /// # let server = simba_proxy::Echo::start()?;
    /// # let proxy = simba_proxy::Proxy::start(server.addr())?;
    /// # let mut client = TcpStream::connect(proxy.addr())?;
    /// proxy.hold(Direction::ToServer);
    /// client.write_all(b"ping")?;
    /// assert_eq!(proxy.counts().to_server, 0);
    /// proxy.pass(Direction::ToServer);
    /// client.read_exact(&mut [0; 4])?;
    /// # Ok::<(), std::io::Error>(())
    /// ```
    pub fn hold(&self, direction: Direction) {
        self.shared.change(|faults| faults.way(direction).flow = Flow::Hold);
    }

    /// Begins to [`hold`](Self::hold) the bytes to the server when a client sends `text` in one piece. That
    /// piece is held too.
    pub fn hold_from(&self, text: &str) {
        self.shared.change(|faults| faults.hold_from = Some(text.to_owned()));
    }

    /// Whether it holds the bytes in this direction.
    #[must_use]
    pub fn is_holding(&self, direction: Direction) -> bool {
        self.shared.look(|faults| faults.way(direction).flow == Flow::Hold)
    }

    /// Drops all bytes in this direction, and the ends of connections too, as a firewall does.
    ///
    /// ```
    /// # use std::{io::{Read, Write}, net::TcpStream, time::Duration};
    /// use simba_proxy::Direction;
    /// # let server = simba_proxy::Echo::start()?;
    /// # let proxy = simba_proxy::Proxy::start(server.addr())?;
    /// # let mut client = TcpStream::connect(proxy.addr())?;
    /// proxy.drop_silently(Direction::ToClient);
    /// client.write_all(b"ping")?;
    /// client.set_read_timeout(Some(Duration::from_millis(100)))?;
    /// assert!(client.read(&mut [0; 4]).is_err());
    /// assert_eq!(proxy.counts().to_server, 4);
    /// # Ok::<(), std::io::Error>(())
    /// ```
    pub fn drop_silently(&self, direction: Direction) {
        self.shared.change(|faults| faults.way(direction).flow = Flow::Drop);
    }

    /// Ends [`hold`](Self::hold) and [`drop_silently`](Self::drop_silently), and passes held bytes on.
    ///
    /// ```
    /// # let server = simba_proxy::Echo::start()?;
    /// # let proxy = simba_proxy::Proxy::start(server.addr())?;
    /// # use simba_proxy::Direction;
    /// proxy.hold(Direction::ToClient);
    /// proxy.pass(Direction::ToClient);
    /// # Ok::<(), std::io::Error>(())
    /// ```
    pub fn pass(&self, direction: Direction) {
        self.shared.change(|faults| faults.way(direction).flow = Flow::Pass);
    }

    /// Holds all bytes of the current connections, in both directions, so that they are half open. New
    /// connections work.
    ///
    /// ```
    /// # use std::{io::{Read, Write}, net::TcpStream, time::Duration};
    /// # let server = simba_proxy::Echo::start()?;
    /// # let proxy = simba_proxy::Proxy::start(server.addr())?;
    /// let mut old = TcpStream::connect(proxy.addr())?;
    /// # old.write_all(b"ping")?;
    /// # old.read_exact(&mut [0; 4])?;
    /// proxy.freeze();
    /// old.write_all(b"ping")?;
    /// old.set_read_timeout(Some(Duration::from_millis(100)))?;
    /// assert!(old.read(&mut [0; 4]).is_err());
    /// let mut new = TcpStream::connect(proxy.addr())?;
    /// new.write_all(b"ping")?;
    /// new.read_exact(&mut [0; 4])?;
    /// # Ok::<(), std::io::Error>(())
    /// ```
    pub fn freeze(&self) {
        self.shared.change(|faults| faults.frozen_below = faults.next_connection);
    }

    /// Ends [`freeze`](Self::freeze). The frozen connections go on where they stopped.
    ///
    /// ```
    /// # use std::{io::{Read, Write}, net::TcpStream};
    /// # let server = simba_proxy::Echo::start()?;
    /// # let proxy = simba_proxy::Proxy::start(server.addr())?;
    /// # let mut client = TcpStream::connect(proxy.addr())?;
    /// # client.write_all(b"ping")?;
    /// # client.read_exact(&mut [0; 4])?;
    /// proxy.freeze();
    /// client.write_all(b"ping")?;
    /// proxy.thaw();
    /// client.read_exact(&mut [0; 4])?;
    /// # Ok::<(), std::io::Error>(())
    /// ```
    pub fn thaw(&self) {
        self.shared.change(|faults| faults.frozen_below = 0);
    }

    /// Resets the current connections at both ends. New connections work.
    ///
    /// ```
    /// # use std::{io::{Read, Write}, net::TcpStream};
    /// # let server = simba_proxy::Echo::start()?;
    /// # let proxy = simba_proxy::Proxy::start(server.addr())?;
    /// # let mut client = TcpStream::connect(proxy.addr())?;
    /// # client.write_all(b"ping")?;
    /// # client.read_exact(&mut [0; 4])?;
    /// proxy.reset();
    /// let error = client.read(&mut [0; 4]).unwrap_err();
    /// assert_eq!(error.kind(), std::io::ErrorKind::ConnectionReset);
    /// # Ok::<(), std::io::Error>(())
    /// ```
    pub fn reset(&self) {
        self.shared.change(|faults| faults.reset_below = faults.next_connection);
    }

    /// Accepts new connections and never passes anything on, even after this fault has ended. Present
    /// connections work.
    ///
    /// ```
    /// # use std::{io::{Read, Write}, net::TcpStream, time::Duration};
    /// # let server = simba_proxy::Echo::start()?;
    /// # let proxy = simba_proxy::Proxy::start(server.addr())?;
    /// proxy.mute();
    /// let mut client = TcpStream::connect(proxy.addr())?;
    /// client.write_all(b"ping")?;
    /// client.set_read_timeout(Some(Duration::from_millis(100)))?;
    /// assert!(client.read(&mut [0; 4]).is_err());
    /// # Ok::<(), std::io::Error>(())
    /// ```
    pub fn mute(&self) {
        self.order(Arrivals::Mute);
    }

    /// Refuses new connections, as a host without the server does. Present connections work.
    ///
    /// ```
    /// # let server = simba_proxy::Echo::start()?;
    /// # let proxy = simba_proxy::Proxy::start(server.addr())?;
    /// proxy.refuse();
    /// let error = std::net::TcpStream::connect(proxy.addr()).unwrap_err();
    /// assert_eq!(error.kind(), std::io::ErrorKind::ConnectionRefused);
    /// # Ok::<(), std::io::Error>(())
    /// ```
    pub fn refuse(&self) {
        self.order(Arrivals::Refuse);
    }

    /// Connects new connections to the server again: ends [`mute`](Self::mute) and [`refuse`](Self::refuse).
    ///
    /// ```
    /// # let server = simba_proxy::Echo::start()?;
    /// # let proxy = simba_proxy::Proxy::start(server.addr())?;
    /// proxy.refuse();
    /// proxy.welcome();
    /// std::net::TcpStream::connect(proxy.addr())?;
    /// # Ok::<(), std::io::Error>(())
    /// ```
    pub fn welcome(&self) {
        self.order(Arrivals::Welcome);
    }

    /// Loses the reply to the next call on any connection. A reply is all that the server sends between the
    /// client's next bytes and the ones after that. The server has carried out the call.
    ///
    /// ```
    /// # use std::{io::{Read, Write}, net::TcpStream};
    /// use simba_proxy::Reply;
    /// # let server = simba_proxy::Echo::start()?;
    /// # let proxy = simba_proxy::Proxy::start(server.addr())?;
    /// # let mut client = TcpStream::connect(proxy.addr())?;
    /// proxy.lose_reply(Reply::Hold);
    /// client.write_all(b"ping")?;
    /// # while proxy.counts().calls == 0 { std::thread::yield_now() }
    /// assert_eq!((proxy.counts().calls, proxy.counts().to_client), (1, 0));
    /// proxy.release_replies();
    /// client.read_exact(&mut [0; 4])?;
    /// # Ok::<(), std::io::Error>(())
    /// ```
    pub fn lose_reply(&self, how: Reply) {
        self.shared.change(|faults| faults.next_reply = Some(how));
    }

    /// Whether [`lose_reply`](Self::lose_reply) still waits for a call.
    ///
    /// ```
    /// # use simba_proxy::Reply;
    /// # let server = simba_proxy::Echo::start()?;
    /// # let proxy = simba_proxy::Proxy::start(server.addr())?;
    /// proxy.lose_reply(Reply::Drop);
    /// assert!(proxy.is_waiting_for_a_call());
    /// # Ok::<(), std::io::Error>(())
    /// ```
    #[must_use]
    pub fn is_waiting_for_a_call(&self) -> bool {
        self.shared.look(|faults| faults.next_reply.is_some())
    }

    /// Passes the replies on that [`Reply::Hold`] holds.
    ///
    /// ```
    /// # use simba_proxy::Reply;
    /// # let server = simba_proxy::Echo::start()?;
    /// # let proxy = simba_proxy::Proxy::start(server.addr())?;
    /// proxy.lose_reply(Reply::Hold);
    /// proxy.release_replies(); // There was none yet: the next one is still held.
    /// assert!(proxy.is_waiting_for_a_call());
    /// # Ok::<(), std::io::Error>(())
    /// ```
    pub fn release_replies(&self) {
        self.shared.change(|faults| faults.released += 1);
    }

    /// Passes so many more bytes on in this direction, over all connections. Then it ends the connection with
    /// the last of them, at both ends.
    ///
    /// ```
    /// # use std::{io::{Read, Write}, net::TcpStream};
    /// use simba_proxy::Direction;
    /// # let server = simba_proxy::Echo::start()?;
    /// # let proxy = simba_proxy::Proxy::start(server.addr())?;
    /// # let mut client = TcpStream::connect(proxy.addr())?;
    /// proxy.cut_after(Direction::ToClient, 3);
    /// client.write_all(b"answer")?;
    /// let mut heard = Vec::new();
    /// client.read_to_end(&mut heard)?;
    /// assert_eq!(heard, b"ans");
    /// # Ok::<(), std::io::Error>(())
    /// ```
    pub fn cut_after(&self, direction: Direction, bytes: u64) {
        self.shared.change(|faults| faults.way(direction).cut = Some(bytes));
    }

    /// Ends all faults, also those that wait for a call or for bytes. It does not bring back ended
    /// connections or lost bytes, and connections that were accepted while the proxy was mute stay mute.
    ///
    /// ```
    /// # use std::{io::{Read, Write}, net::TcpStream, time::Duration};
    /// use simba_proxy::{Direction, Reply};
    /// # let server = simba_proxy::Echo::start()?;
    /// # let proxy = simba_proxy::Proxy::start(server.addr())?;
    /// proxy.delay(Direction::ToServer, Duration::from_secs(60));
    /// proxy.hold(Direction::ToClient);
    /// proxy.lose_reply(Reply::Drop);
    /// proxy.cut_after(Direction::ToServer, 1);
    /// proxy.refuse();
    /// proxy.heal();
    /// let mut client = TcpStream::connect(proxy.addr())?;
    /// client.write_all(b"ping")?;
    /// client.read_exact(&mut [0; 4])?;
    /// # Ok::<(), std::io::Error>(())
    /// ```
    pub fn heal(&self) {
        self.shared.change(|faults| faults.heal());
        self.welcome();
    }

    /// Resets the connections, and leads new ones to a page instead of the server, as a reverse proxy without
    /// a backend does.
    pub fn divert(&self, page: &Page) {
        self.shared.change(|faults| faults.diverted = Some(page.addr()));
        self.reset();
    }

    /// Sends an order to the thread, and waits until it is done.
    fn order(&self, arrivals: Arrivals) {
        let (done, is_done) = mpsc::channel();
        let sent = self.orders.as_ref().is_some_and(|orders| orders.send((arrivals, done)).is_ok());
        assert!(sent && is_done.recv().is_ok(), "the proxy's thread has ended");
    }
}

impl Drop for Proxy {
    fn drop(&mut self) {
        drop(self.orders.take());
        if let Some(thread) = self.thread.take() {
            // If the thread panicked, it has printed why.
            drop(thread.join());
        }
    }
}

impl fmt::Debug for Proxy {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Proxy({}, {:?})", self.addr, self.counts())
    }
}
