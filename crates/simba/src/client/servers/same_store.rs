//! Whether two URLs lead to the same leases.
//!
//! A running node must not go over to another store by itself: the others may still lead on the old one. So a
//! new URL may differ from the old one only in what no lease depends on.

use crate::client::store_url::{FREE, KINDS, canonical_url};

/// Whether two URLs that their stores accept lead to the same leases: all is equal but the login, the hosts
/// and the parameters of TLS, and they have a host in common.
pub(super) fn is_same_store(one: &str, other: &str) -> bool {
    let (one, other) = (StoreLocation::of(&canonical_url(one)), StoreLocation::of(&canonical_url(other)));
    one.leases == other.leases && one.hosts.iter().any(|host| other.hosts.contains(host))
}

struct StoreLocation {
    /// The kind of store, the path and the parameters.
    leases: Vec<String>,
    hosts: Vec<String>,
}

impl StoreLocation {
    fn of(url: &str) -> Self {
        let (scheme, rest) = url.split_once("://").unwrap_or((url, ""));
        let (place, query) = rest.split_once('?').unwrap_or((rest, ""));
        let (authority, path) = place.split_once('/').unwrap_or((place, ""));
        let (login, hosts) = authority.rsplit_once('@').unwrap_or(("", authority));
        // The schemes of buckets are different clouds.
        let kind = KINDS.iter().find(|kind| kind.schemes.contains(&scheme) && kind.feature != "bucket");
        let kind = kind.map_or(scheme, |kind| kind.feature);
        let (_, topology) = scheme.split_once('+').unwrap_or_default();
        // PostgreSQL names the database after the user if the URL does not name one.
        let user = login.split(':').next().unwrap_or_default();
        let path = if kind == "postgres" && path.is_empty() { user } else { path.trim_end_matches('/') };
        let mut leases = vec![kind.to_owned(), topology.to_owned(), path.to_owned()];
        let is_free = |parameter: &str| FREE.contains(&parameter.split('=').next().unwrap_or_default());
        leases.extend(query.split('&').filter(|one| !one.is_empty() && !is_free(one)).map(str::to_owned));
        Self { leases, hosts: hosts.split(',').map(str::to_ascii_lowercase).collect() }
    }
}

#[cfg(test)]
#[cfg(all(
    feature = "postgres",
    feature = "mysql",
    feature = "redis",
    feature = "etcd",
    feature = "zookeeper"
))]
mod tests {
    use super::*;

    #[test]
    fn only_the_login_the_hosts_and_tls_may_change() {
        for (one, other) in [
            ("postgres://app:one@db/app", "postgresql://app2:two@DB/app?sslmode=verify-full&sslrootcert=/ca"),
            ("postgres://app:one@a,b/app", "postgres://app:two@b,c/app"),
            ("redis://:a@h/1", "rediss://:b@h/1?ca=/x"),
            ("redis://:a@h/1", "valkeys://u:b@h:6379?db=1&ssl_cert_reqs=none"),
            ("mysql://app:a@h/app", "mariadb://app2:b@H:3306/app?sslMode=REQUIRED&ssl_ca=/x"),
            ("zk://u:a@one,two/x?tick=500", "zks://u:b@two/x?ca=/x&tick=500"),
            ("etcd://u:a@one/", "etcds://v:b@one"),
        ] {
            assert!(is_same_store(one, other), "{one} {other}");
        }
        for (one, other) in [
            ("postgres://app:a@db/app", "postgres://app:a@db/other"),
            ("postgres://app:a@db/app", "postgres://app:a@db2/app"),
            ("postgres://app:a@db", "postgres://app2:a@db"),
            ("postgres://app:a@db/app", "mysql://app:a@db/app"),
            ("redis://:a@h", "redis://:a@h?prefix=x"),
            ("s3://k:a@leases/x", "az://k:a@leases/x"),
            ("mysql://app:a@localhost/app?socket=/x", "mysql://app:a@localhost/app?socket=/y"),
            ("redis+sentinel://:a@h/main", "redis+cluster://:a@h/main"),
            ("zk://u:a@one?tick=500", "zk://u:a@one"),
        ] {
            assert!(!is_same_store(one, other), "{one} {other}");
        }
    }
}
