//! The record of a key in the store.

use std::fmt;

use jiff::Timestamp;
use serde::{Deserialize, Serialize};
use simba::backend::RecordKind;

pub(super) const KIND: RecordKind = RecordKind::new("once");

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum State {
    Started,
    /// Final.
    Done,
}

/// The text of a record.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Entry {
    pub(super) state: State,
    pub(super) node: String,
    /// Unix time, by that node's clock.
    pub(super) at_ms: i64,
    /// This and the key are for people, who cannot read them from the record's name.
    pub(super) lease: String,
    pub(super) key: String,
}

/// The record of a key that is done. It displays as the message of a skip.
pub(crate) struct Done(pub(super) Entry);

impl fmt::Display for Done {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Entry { node, at_ms, lease, key, .. } = &self.0;
        let at = Timestamp::from_second(at_ms / 1_000).unwrap_or(Timestamp::UNIX_EPOCH);
        write!(f, "{lease:?} is already done for {key:?}: it succeeded on {} at {at}", node.escape_debug())
    }
}
