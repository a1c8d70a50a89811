//! Which store a process uses, as other processes of the host can recognise it.

use serde::{Deserialize, Serialize};
use simba_backend::Namespace;
use simba_core::group::key_hash;

use super::legacy_location::location;
use crate::client::destination;

/// The URL and the namespace of a store.
#[derive(Clone)]
pub(crate) struct Location {
    url: String,
    namespace: Option<Namespace>,
}

impl Location {
    pub(crate) fn new(url: &str, namespace: Option<&Namespace>) -> Self {
        Self { url: url.to_owned(), namespace: namespace.cloned() }
    }

    /// Computed again each time: a link in the path of a file may lead elsewhere by now.
    pub(super) fn hashes(&self) -> StoreHashes {
        let hash = |text: String| format!("{:016x}", key_hash(text.as_bytes()));
        let namespace = self.namespace.as_ref().map_or_else(String::new, ToString::to_string);
        let destination = destination(&self.url, self.namespace.as_ref());

        StoreHashes {
            legacy: hash(format!("{}\n{namespace}", location(&self.url))),
            keys: destination.iter().flat_map(|found| found.keys()).map(hash).collect(),
        }
    }
}

/// A store, as a request or a reply names it. The default stands for a client without a URL.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct StoreHashes {
    /// The only one that processes up to 0.1.3 send and read.
    #[serde(rename = "store")]
    legacy: String,
    #[serde(rename = "store_keys", default, skip_serializing_if = "Vec::is_empty")]
    keys: Vec<String>,
}

impl StoreHashes {
    pub(super) fn is_same_store(&self, other: &Self) -> bool {
        if self.keys.is_empty() || other.keys.is_empty() {
            return self.legacy == other.legacy;
        }
        self.keys.iter().any(|key| other.keys.contains(key))
    }
}
