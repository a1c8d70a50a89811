//! Sessions and their owners.

use crate::{FencingToken, LeaseName, NodeLabel};
use alloc::string::String;
use core::{fmt, str::FromStr};

/// The id of a session. No other session ever gets it, and a session that has ended never returns.
///
/// It is a random number of 128 bits on SQL, Redis and memory, and the server's own number on `ZooKeeper` and
/// etcd.
///
/// ```
/// use simba_backend::SessionId;
///
/// let id = SessionId::new(0x5f0c);
/// assert_eq!(id.to_string(), "00000000000000000000000000005f0c");
/// assert_eq!(id.to_string().parse(), Ok(id));
/// ```
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct SessionId(u128);

impl SessionId {
    /// Creates an id from its number.
    #[must_use]
    pub const fn new(value: u128) -> Self {
        Self(value)
    }

    /// The id as a number.
    #[must_use]
    pub const fn get(self) -> u128 {
        self.0
    }
}

impl fmt::Display for SessionId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:032x}", self.0)
    }
}

impl fmt::Debug for SessionId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

/// A string that is not a valid session id.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SessionIdError;

impl fmt::Display for SessionIdError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "a session id is 32 lowercase hexadecimal digits")
    }
}

impl core::error::Error for SessionIdError {}

impl FromStr for SessionId {
    type Err = SessionIdError;

    fn from_str(text: &str) -> Result<Self, SessionIdError> {
        let plain = text.len() == 32 && text.bytes().all(|b| matches!(b, b'0'..=b'9' | b'a'..=b'f'));
        if !plain {
            return Err(SessionIdError);
        }
        u128::from_str_radix(text, 16).map(Self).map_err(|_| SessionIdError)
    }
}

/// The process that opened a session. The store keeps it for operators; safety does not depend on it.
///
/// ```
/// use simba_backend::{NodeLabel, Owner};
///
/// let (node, host) = (NodeLabel::sanitized("web-2"), NodeLabel::sanitized("rack7"));
/// let owner = Owner { node, host, pid: 4711, version: "0.1.0".into() };
/// assert_eq!(owner.to_string(), "web-2 (pid 4711 on rack7)");
/// ```
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Owner {
    /// The node's label, by default the name of the host.
    pub node: NodeLabel,
    /// The name of its host.
    pub host: NodeLabel,
    /// The process id.
    pub pid: u32,
    /// The version of Simba in that process.
    pub version: String,
}

impl Owner {
    /// The end of the [`version`](Self::version) of a process that
    /// [releases silently](crate::Profile::releases_silently). Every store returns the version to a refused
    /// candidate, so this needs no other change of a stored format.
    pub const SILENT: &str = ".silent";

    /// Whether a waiter must poll to notice a release by this owner.
    #[must_use]
    pub fn releases_silently(&self) -> bool {
        self.version.ends_with(Self::SILENT)
    }
}

impl fmt::Display for Owner {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} (pid {}", self.node, self.pid)?;
        if self.host != self.node {
            write!(f, " on {}", self.host)?;
        }
        f.write_str(")")
    }
}

/// A lease that a session owns, as the store records it.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Grant {
    /// The lease.
    pub name: LeaseName,
    /// The token of the term.
    pub token: FencingToken,
}
