//! The data of the nodes, parsed into the contract's types.

use std::time::Duration;

use simba_backend::{FencingToken, NodeLabel, Owner};
use simba_connect::Era;
use zookeeper_client::Stat;

/// The version and era of `lease/<name>`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct LeaseState {
    pub(crate) version: i32,
    /// The era of the next term.
    pub(crate) era: Era,
}

impl LeaseState {
    pub(crate) fn of(lease: &Stat) -> Self {
        Self { version: lease.version, era: read_era(lease) }
    }
}

/// How many sessions wait for a lease, from its `lease/<name>`.
pub(crate) fn waiting(lease: &Stat) -> usize {
    usize::try_from(lease.num_children).unwrap_or_default()
}

/// The data of `lease/<name>` and `held/<name>`: one byte for each era before this one. So the state of the
/// node tells the era, and nobody has to read its data.
pub(crate) fn write_era(era: Era) -> Vec<u8> {
    vec![b'+'; era.number()]
}

pub(crate) fn read_era(node: &Stat) -> Era {
    Era::new(usize::try_from(node.data_length).unwrap_or_default())
}

/// The token of the term that created `held/<name>`.
pub(crate) fn token_of_held(held: &Stat) -> Option<FencingToken> {
    read_era(held).token(held.czxid)
}

/// The last token of a name that nobody holds, from its `lease/<name>`.
pub(crate) fn token_of_lease(lease: &Stat) -> Option<FencingToken> {
    read_era(lease).token(lease.mzxid)
}

/// The data of `session/<id>`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct SessionRecord {
    pub(crate) owner: Owner,
    /// The lease duration that each keep-alive promises.
    pub(crate) granted: Duration,
    /// The time after which the servers end a silent session.
    pub(crate) timeout: Duration,
}

/// The layout that this library reads and writes.
const FORMAT: &str = "1";

impl SessionRecord {
    pub(crate) fn write(&self) -> String {
        let Owner { node, host, pid, version } = &self.owner;
        let granted = self.granted.as_micros();
        let timeout = self.timeout.as_micros();
        // The version comes last, because it may hold any text.
        format!("{FORMAT}\n{granted}\n{timeout}\n{node}\n{host}\n{pid}\n{version}")
    }

    pub(crate) fn read(data: &[u8]) -> Option<Self> {
        let text = std::str::from_utf8(data).ok()?;
        let mut parts = text.splitn(7, '\n');
        if parts.next()? != FORMAT {
            return None;
        }
        let mut next = || parts.next();
        let granted = Duration::from_micros(next()?.parse().ok()?);
        let timeout = Duration::from_micros(next()?.parse().ok()?);
        let owner = Owner {
            node: NodeLabel::sanitized(next()?),
            host: NodeLabel::sanitized(next()?),
            pid: next()?.parse().ok()?,
            version: next()?.to_owned(),
        };
        Some(Self { owner, granted, timeout })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_session_comes_back_as_it_was_written() {
        let owner = Owner {
            node: NodeLabel::sanitized("web-2"),
            host: NodeLabel::sanitized("rack7"),
            pid: 4_711,
            version: "1.2 \n\"x\"\n".into(),
        };
        let record =
            SessionRecord { owner, granted: Duration::from_millis(10), timeout: Duration::from_secs(4) };
        assert_eq!(SessionRecord::read(record.write().as_bytes()), Some(record.clone()));
        assert_eq!(SessionRecord::read(b""), None);
        assert_eq!(SessionRecord::read(b"2\n1\n1\na\nb\n1\nx"), None);
    }
}
