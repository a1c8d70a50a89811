//! Which store a process uses, as other processes of the host can recognise it.

use std::sync::OnceLock;

use serde::{Deserialize, Serialize};
use simba_backend::Namespace;
use simba_connect::Destination;
use simba_core::group::key_hash;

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
        let namespace = self.namespace.as_ref().map_or_default(ToString::to_string);
        let destination = destination(&self.url, self.namespace.as_ref());

        let resolved: Vec<String> =
            destination.iter().flat_map(Destination::resolved_keys).map(hash).collect();
        if !resolved.is_empty() {
            self.resolved_keys.get_or_init(|| resolved);
        }

        StoreHashes {
            url: hash(format!("{}\n{namespace}", place(&self.url))),
            keys: destination.iter().flat_map(|found| found.keys()).map(hash).collect(),
            resolved_keys: self.resolved_keys.get().cloned().unwrap_or_default(),
        }
    }

    /// Reads the kubeconfig or the profile now, when the client does, and not at the first request.
    pub(super) fn resolve(&self) {
        drop(self.hashes());
    }
}

/// The URL without its login, and without the parameters that usually select no other leases. Processes of
/// different versions compare this text.
fn place(url: &str) -> String {
    const SELECTORS: [&str; 5] = ["socket=", "db=", "prefix=", "context=", "endpoint="];

    let (scheme, rest) = simba_backend::trim_url(url).split_once(':').unwrap_or_default();
    let kind = scheme.split('+').next().unwrap_or_default();
    let (rest, query) = rest.split_once('?').unwrap_or((rest, ""));
    let rest = rest.rsplit_once('@').map_or(rest.trim_prefix("//"), |(_, behind)| behind);
    let (servers, path) = rest.split_once('/').unwrap_or((rest, ""));

    let mut servers: Vec<String> = servers.split(',').map(normalize_server).collect();
    servers.sort_unstable();
    let selectors = query.split('&').filter(|part| SELECTORS.iter().any(|name| part.starts_with(name)));
    let selectors: String = selectors.flat_map(|part| ["?", part]).collect();
    format!("{kind}:{}/{}{selectors}", servers.join(","), path.trim_end_matches('/'))
}

fn normalize_server(server: &str) -> String {
    let server = server.to_ascii_lowercase();
    match server.strip_prefix("localhost").or_else(|| server.strip_prefix("[::1]")) {
        Some(port) if port.is_empty() || port.starts_with(':') => format!("127.0.0.1{port}"),
        _ => server,
    }
}

/// A store, as a request or a reply names it. The default stands for a client without a URL.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct StoreHashes {
    /// Compared if either side has no keys, as on the store of another crate.
    #[serde(rename = "store")]
    url: String,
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
        self.url == other.url
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_stores_of_another_crate_are_told_apart_by_their_urls() {
        let hashes = |url: &str| Location::new(url, None).hashes();
        let url = "acme+tls://app:secret@Two,localhost:7/leases/?prefix=x&timeout=5";
        // What 0.2.0 hashes.
        assert_eq!(place(url), "acme:127.0.0.1:7,two/leases?prefix=x");

        assert!(hashes(url).is_same_store(&hashes("acme://127.0.0.1:7,two/leases?prefix=x")));
        for other in ["acme://localhost:7,two/leases", "acme://localhost:7,two/other?prefix=x"] {
            assert!(!hashes(url).is_same_store(&hashes(other)), "{other}");
        }
    }
}
