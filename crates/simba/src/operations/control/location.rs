//! Which store a process uses, as other processes of the host can recognise it.

use std::sync::OnceLock;

use serde::{Deserialize, Serialize};
use simba_backend::Namespace;
use simba_connect::Destination;
use simba_core::group::key_hash;

use super::legacy_location::location;
use crate::store::destination;

/// The URL and the namespace of a store.
#[derive(Clone)]
pub(crate) struct Location {
    url: String,
    namespace: Option<Namespace>,
    /// The first keys that could be resolved. A client stays on its cluster after
    /// `kubectl config use-context`.
    resolved_keys: OnceLock<Vec<String>>,
}

impl Location {
    pub(crate) fn new(url: &str, namespace: Option<&Namespace>) -> Self {
        Self { url: url.to_owned(), namespace: namespace.cloned(), resolved_keys: OnceLock::new() }
    }

    /// Computed again each time: a link in the path of a file may lead elsewhere by now.
    pub(super) fn hashes(&self) -> StoreHashes {
        let hash = |text: String| format!("{:016x}", key_hash(text.as_bytes()));
        let namespace = self.namespace.as_ref().map_or_else(String::new, ToString::to_string);
        let destination = destination(&self.url, self.namespace.as_ref());

        let resolved: Vec<String> =
            destination.iter().flat_map(Destination::resolved_keys).map(hash).collect();
        if !resolved.is_empty() {
            self.resolved_keys.get_or_init(|| resolved);
        }

        StoreHashes {
            legacy: hash(format!("{}\n{namespace}", location(&self.url))),
            keys: destination.iter().flat_map(|found| found.keys()).map(hash).collect(),
            resolved_keys: self.resolved_keys.get().cloned().unwrap_or_default(),
        }
    }

    /// Reads the kubeconfig or the profile now, when the client does, and not at the first request.
    pub(super) fn resolve(&self) {
        drop(self.hashes());
    }
}

/// A store, as a request or a reply names it. The default stands for a client without a URL.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct StoreHashes {
    /// Compared if either side has no keys. Version 0.1.10 reads this field.
    #[serde(rename = "store")]
    legacy: String,
    #[serde(rename = "store_keys", default, skip_serializing_if = "Vec::is_empty")]
    keys: Vec<String>,
    #[serde(rename = "resolved_store_keys", default, skip_serializing_if = "Vec::is_empty")]
    resolved_keys: Vec<String>,
}

impl StoreHashes {
    /// Compares the most exact hashes that both have.
    pub(super) fn is_same_store(&self, other: &Self) -> bool {
        for (own, others) in [(&self.resolved_keys, &other.resolved_keys), (&self.keys, &other.keys)] {
            if !own.is_empty() && !others.is_empty() {
                return own.iter().any(|key| others.contains(key));
            }
        }
        self.legacy == other.legacy
    }
}
