//! Where a server listens.

use std::{fmt, io, path::PathBuf, time::Duration};

use futures_util::future::select_ok;
use tokio::{
    net::{TcpStream, lookup_host},
    time::timeout,
};

use super::store_url::Address;

/// The limit that a login must put on its TCP connect. An unanswered connect costs the server nothing, and
/// Linux repeats it after 1 s and 3 s, but then ever more rarely.
pub const TCP_CONNECT: Duration = Duration::from_secs(4);

/// A port of a host, or a socket file of this host.
///
/// ```
/// use simba_connect::{Address, Endpoint};
///
/// let port = Endpoint::Tcp(Address { host: "::1".into(), port: 6379 });
/// assert_eq!(port.to_string(), "[::1]:6379");
/// assert_eq!(Endpoint::Socket("/run/redis.sock".into()).to_string(), "/run/redis.sock");
/// ```
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Endpoint {
    /// A host and its port.
    Tcp(Address),
    /// The path of a socket.
    Socket(PathBuf),
}

impl fmt::Display for Endpoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Tcp(address) => address.fmt(f),
            Self::Socket(path) => path.display().fmt(f),
        }
    }
}

impl Address {
    /// Connects to all addresses of the host at once, because some may be silent, and keeps the first
    /// connection.
    ///
    /// # Errors
    /// The host has no address, or none accepts within [`TCP_CONNECT`].
    pub async fn connect(&self) -> io::Result<TcpStream> {
        let found = lookup_host((self.host.as_str(), self.port)).await?;
        let attempts: Vec<_> = found.map(|address| Box::pin(TcpStream::connect(address))).collect();
        if attempts.is_empty() {
            return Err(io::ErrorKind::AddrNotAvailable.into());
        }

        let unanswered = |_| io::Error::new(io::ErrorKind::HostUnreachable, "connection timed out");
        let (stream, _) = timeout(TCP_CONNECT, select_ok(attempts)).await.map_err(unanswered)??;
        stream.set_nodelay(true).map(|()| stream)
    }
}
