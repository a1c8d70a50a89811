//! Whether a running node may continue with a reloaded URL.
//!
//! A running node must not go over to another store by itself: the others may still lead on the old one. So a
//! new URL may differ from the old one only in what no lease depends on.

use simba_connect::Destination;

use crate::store::{
    destination,
    url::{FREE, canonical_url},
};

/// Whether two URLs lead to the same store, and their parameters differ only in the login and in TLS.
pub(super) fn is_interchangeable(one: &str, other: &str) -> bool {
    let at = |url| destination(url, None).unwrap_or_else(|| of_registered_store(url));

    at(one).is_same_store(&at(other)) && fixed_parameters(one) == fixed_parameters(other)
}

/// The parameters on which open sessions may depend. That includes each unknown one.
fn fixed_parameters(url: &str) -> Vec<String> {
    let url = canonical_url(url);
    let (_, query) = url.split_once('?').unwrap_or_default();

    let is_free = |parameter: &str| FREE.contains(&parameter.split('=').next().unwrap_or_default());
    query.split('&').filter(|one| !one.is_empty() && !is_free(one)).map(str::to_owned).collect()
}

/// The store of another crate is known only by the usual form of a URL.
fn of_registered_store(url: &str) -> Destination {
    let (scheme, rest) = url.split_once("://").unwrap_or((url, ""));
    let (place, _) = rest.split_once('?').unwrap_or((rest, ""));
    let (authority, path) = place.split_once('/').unwrap_or((place, ""));
    let (_, hosts) = authority.rsplit_once('@').unwrap_or(("", authority));

    Destination::new(scheme, hosts.split(',')).within(Some(path.trim_end_matches('/')))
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
            ("etcds://one", "etcds://one?legacy_certificates=off"),
        ] {
            assert!(is_interchangeable(one, other), "{one} {other}");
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
            assert!(!is_interchangeable(one, other), "{one} {other}");
        }
    }
}
