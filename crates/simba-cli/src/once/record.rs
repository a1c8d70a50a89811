//! The key of `--once`, and its record in the store.

use std::{fmt, str::FromStr};

use jiff::Timestamp;
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};
use simba::{LeaseName, NameError, backend::RecordKind};

pub(super) const KIND: RecordKind = RecordKind::new("once");

/// What shells, Kubernetes, systemd and templates leave behind when they do not expand a variable.
const UNEXPANDED: [char; 6] = ['$', '(', ')', '{', '}', '%'];

/// How many characters of the key its record quotes.
const QUOTED: usize = 512;

/// The name of a release. A key that stays the same by mistake would skip every later release.
#[derive(Clone, Debug)]
pub(crate) struct OnceKey(String);

impl FromStr for OnceKey {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        if text.is_empty() {
            return Err("the key is empty; check that its environment variable is set".to_owned());
        }
        if let Some(found) = text.chars().find(|found| UNEXPANDED.contains(found)) {
            return Err(format!(
                "the key contains {found:?}, like a variable that was not expanded; pass the release's name, such as v1.2.3"
            ));
        }
        if text.contains(char::is_whitespace) {
            return Err("the key contains whitespace; pass the release's name, such as v1.2.3".to_owned());
        }
        Ok(Self(text.to_owned()))
    }
}

impl OnceKey {
    /// Neither part contains a space, so different pairs hash different texts.
    pub(super) fn record_name(&self, lease: &LeaseName) -> Result<LeaseName, NameError> {
        let digest = Sha256::digest(format!("{lease} {}", self.0));
        let digits: Vec<String> = digest.iter().map(|byte| format!("{byte:02x}")).collect();
        LeaseName::new(&digits.concat())
    }

    /// A key can be longer than a record.
    pub(super) fn abridged(&self) -> String {
        self.0.chars().take(QUOTED).collect()
    }
}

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
