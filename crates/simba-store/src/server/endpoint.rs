//! Where a server listens.

use std::{fmt, path::PathBuf};

use super::store_url::Address;

/// A port of a host, or a socket file of this host.
///
/// ```
/// use simba_store::{Address, Endpoint};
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
