//! Identifies a store that has no keys. Version 0.1.10 compares a hash of this text, so it must not change.

/// Returns the location of a store: the kind, the servers, and the database, path or socket on them, but no
/// user or password.
///
/// It omits some parameters that select a store, such as PostgreSQL's `schema`. To compare stores, use
/// [`destination`](crate::destination).
#[must_use]
pub fn location(url: &str) -> String {
    let url = crate::store::canonical_url(url);
    #[cfg(feature = "sqlite")]
    if let Ok(config) = simba_sql::sqlite::SqliteConfig::from_url(&url) {
        let path = std::fs::canonicalize(config.path()).or_else(|_| std::path::absolute(config.path()));
        return path.map_or_else(|_| url.clone(), |path| format!("sqlite:{}", path.display()));
    }
    let (scheme, rest) = url.split_once(':').unwrap_or(("", &url));
    let (kind, port) = match scheme.split('+').next().unwrap_or_default() {
        "postgres" | "postgresql" => ("postgres", ":5432"),
        "mysql" | "mariadb" => ("mysql", ":3306"),
        "redis" | "rediss" => ("redis", ":6379"),
        "etcd" | "etcds" => ("etcd", ":2379"),
        "zk" | "zookeeper" => ("zk", ":2181"),
        "zks" => ("zk", ":2281"),
        "kubernetes" => ("k8s", ""),
        other => (other, ""),
    };
    let (rest, parameters) = rest.split_once('?').unwrap_or((rest, ""));
    // Other parameters change how a client uses the store.
    let is_location = |part: &&str| {
        ["socket=", "db=", "prefix=", "context=", "endpoint="].iter().any(|name| part.starts_with(name))
    };
    let special: String = parameters.split('&').filter(is_location).map(|part| format!("?{part}")).collect();
    let rest = rest.strip_prefix("//").unwrap_or(rest);
    let rest = rest.rsplit_once('@').map_or(rest, |(_, behind)| behind);
    let (servers, named) = rest.split_once('/').unwrap_or((rest, ""));
    let mut servers: Vec<String> = servers.split(',').map(str::to_ascii_lowercase).collect();
    for server in &mut servers {
        if let Some(host) = server.strip_suffix(port) {
            *server = host.to_owned();
        }
        let port = server.strip_prefix("localhost").or_else(|| server.strip_prefix("[::1]"));
        if let Some(port) = port.filter(|port| port.is_empty() || port.starts_with(':')) {
            *server = format!("127.0.0.1{port}");
        }
    }
    servers.sort_unstable();
    let named = match (kind, named.trim_end_matches('/')) {
        // What these use if none is named.
        ("redis", "0") | ("zk" | "s3" | "gs" | "az", "simba") => "",
        (_, named) => named,
    };
    format!("{kind}:{}/{named}{special}", servers.join(","))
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
    fn a_store_is_the_same_however_its_url_is_written() {
        for (one, other) in [
            ("postgres://app:a@db/app?broadcast=off", "postgresql://ops@DB:5432/app"),
            ("redis://:s@h", "rediss://h:6379/0"),
            ("redis://localhost:7000", "redis://127.0.0.1:7000/"),
            ("etcd://localhost", "etcd://127.0.0.1:2379"),
            ("etcd://[::1]", "etcd://127.0.0.1:2379"),
            ("redis+sentinel://b,a:26379/main", "redis+sentinel://:s@a,b/main/0"),
            ("valkeys://app@h:6379?db=2", "redis://h/2"),
            ("unix:///nowhere/r.sock?db=0", "redis+unix://:s@/nowhere/r.sock"),
            ("mariadb://a@h/app?sslMode=REQUIRED", "mysql://b:s@H:3306/app"),
            ("mysql://a@localhost/app?unix_socket=/nowhere/s", "mysql://b@/app?socket=/nowhere/s"),
            ("etcd://a,b,c/space", "etcds://c,b:2379,a/space?versions=any"),
            ("zk://a/x", "zookeeper://a:2181/x"),
            ("zk://a", "zk://a:2181/simba/"),
            ("s3://key:secret@b", "s3://b/simba/?region=x"),
            ("zks://a", "zks://a:2281"),
            ("http://b:2379,http://a:2379", "etcd://a,b"),
            ("a:2181/x", "zk://a/x"),
            ("sqlite:/nowhere/x.db", "sqlite:///nowhere/x.db"),
        ] {
            assert_eq!(location(one), location(other));
        }
        for (one, other) in [
            ("postgres://db/app", "postgres://db/other"),
            ("postgres://db/app", "mysql://db/app"),
            ("redis://h:6380", "redis://h"),
            ("redis://h/1", "redis://h"),
            ("redis://h?prefix=x", "redis://h"),
            ("mysql://a@localhost/app?socket=/x", "mysql://a@localhost/app?socket=/y"),
            ("sqlite:/nowhere/x.db", "sqlite:/nowhere/y.db"),
        ] {
            assert_ne!(location(one), location(other));
        }
    }
}
