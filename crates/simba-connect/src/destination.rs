//! Where a store's URL leads.
//!
//! Comparing URLs as text needs a list of the parameters that matter, and such a list falls behind. So each
//! store derives a [`Destination`] from its parsed configuration, with a pattern that names every field. A
//! new field does not compile until that function says whether it selects other leases.

use std::{collections::BTreeSet, fmt::Display, fs};

/// The leases to which a URL leads.
///
/// It involves no request. So two names of one server, or a server and its pooler, count as different stores.
#[derive(Clone, Debug)]
#[non_exhaustive]
#[must_use]
pub struct Destination {
    servers: BTreeSet<String>,
    /// The kind of store, and all that selects the leases on its servers.
    scope: Vec<String>,
    /// The same place with the values that the URL leaves to a file or to the environment.
    resolved: Option<Box<Self>>,
}

impl Destination {
    /// A store of this kind. Each server is `HOST:PORT`, the absolute path of a file, or any other name.
    pub fn new(kind: &str, servers: impl IntoIterator<Item: Display>) -> Self {
        Self {
            servers: servers.into_iter().map(|server| normalize(server.to_string())).collect(),
            scope: vec![kind.to_owned()],
            resolved: None,
        }
    }

    /// Adds a value that selects leases, such as a database. Processes of different versions compare these,
    /// so their order and form must stay.
    pub fn within(mut self, part: Option<impl Display>) -> Self {
        self.scope.push(part.map_or_default(|part| part.to_string()));
        self
    }

    /// Adds the place to which the URL leads in this process, if that depends on more than the URL, as on a
    /// kubeconfig. Two destinations that both have one are compared only by that.
    pub fn resolved(mut self, place: Option<Self>) -> Self {
        self.resolved = place.map(Box::new);
        self
    }

    /// Whether both lead to the same leases. One common server is enough, because a URL need not list all.
    #[must_use]
    pub fn is_same_store(&self, other: &Self) -> bool {
        // A process that cannot read its kubeconfig, for example, has only the URL.
        let (one, other) = self.resolved.as_deref().zip(other.resolved.as_deref()).unwrap_or((self, other));
        one.scope == other.scope && !one.servers.is_disjoint(&other.servers)
    }

    /// The names of its servers. Empty unless DNS must resolve all of them.
    #[doc(hidden)]
    #[must_use]
    pub fn host_names(&self) -> Vec<String> {
        // These have a file, a namespace or a bucket in place of a server.
        if ["sqlite", "kubernetes", "s3", "gs", "az"].contains(&self.scope[0].as_str()) {
            return Vec::new();
        }

        let name = |server: &String| {
            let (host, _port) = server.rsplit_once(':')?;
            (!host.starts_with(['/', '['])).then(|| host.to_owned())
        };
        self.servers.iter().map(name).collect::<Option<_>>().unwrap_or_default()
    }

    /// Like [`keys`](Self::keys), for the [resolved](Self::resolved) place. Empty if there is none.
    pub fn resolved_keys(&self) -> impl Iterator<Item = String> {
        self.resolved.iter().flat_map(|place| place.keys())
    }

    /// Texts for a comparison in another process. Two destinations share one if they are the same store. If
    /// both have [`resolved_keys`](Self::resolved_keys), compare those instead.
    pub fn keys(&self) -> impl Iterator<Item = String> {
        self.servers.iter().map(|server| format!("{server}\0{}", self.scope.join("\0")))
    }
}

fn normalize(server: String) -> String {
    // A file can have several paths, as below /var/run and /run.
    if server.starts_with('/') {
        return fs::canonicalize(&server).map_or(server, |path| path.display().to_string());
    }

    let server = server.to_ascii_lowercase();
    match server.rsplit_once(':') {
        Some(("localhost" | "[::1]", port)) => format!("127.0.0.1:{port}"),
        _ => server,
    }
}
