//! The kinds of store with their URL schemes, and the canonical form of a URL.

use super::usual_url::usual_url;

/// A kind of store.
pub(super) struct StoreKind {
    /// What its URLs begin with.
    pub(super) schemes: &'static [&'static str],
    pub(super) feature: &'static str,
    /// Whether this build has it.
    pub(super) present: bool,
    pub(super) example: &'static str,
}

pub(super) const KINDS: [StoreKind; 9] = [
    StoreKind {
        schemes: &["sqlite"],
        feature: "sqlite",
        present: cfg!(feature = "sqlite"),
        example: "sqlite:/var/lib/app/simba.db",
    },
    StoreKind {
        schemes: &["postgres", "postgresql"],
        feature: "postgres",
        present: cfg!(feature = "postgres"),
        example: "postgres://app@db.example/app",
    },
    StoreKind {
        schemes: &["mysql", "mariadb", "mysql2"],
        feature: "mysql",
        present: cfg!(feature = "mysql"),
        example: "mysql://app@db.example/app",
    },
    StoreKind {
        schemes: &[
            "redis",
            "rediss",
            "redis+sentinel",
            "rediss+sentinel",
            "redis+cluster",
            "rediss+cluster",
            "redis+unix",
            "valkey",
            "valkeys",
            "valkey+sentinel",
            "valkeys+sentinel",
            "valkey+cluster",
            "valkeys+cluster",
            "valkey+unix",
            "unix",
            // Those of clients in Java. The message says what to write.
            "redis-sentinel",
            "rediss-sentinel",
            "redis-socket",
        ],
        feature: "redis",
        present: cfg!(feature = "redis"),
        example: "redis://cache.example",
    },
    StoreKind {
        schemes: &["etcd", "etcds"],
        feature: "etcd",
        present: cfg!(feature = "etcd"),
        example: "etcd://one.example,two.example,three.example",
    },
    StoreKind {
        schemes: &["zk", "zks", "zookeeper"],
        feature: "zookeeper",
        present: cfg!(feature = "zookeeper"),
        example: "zk://zk1.example,zk2.example,zk3.example",
    },
    StoreKind {
        schemes: &["k8s", "kubernetes"],
        feature: "kubernetes",
        present: cfg!(feature = "kubernetes"),
        example: "k8s:NAMESPACE",
    },
    StoreKind {
        schemes: &["s3", "gs", "az"],
        feature: "bucket",
        present: cfg!(feature = "bucket"),
        example: "s3://BUCKET/PREFIX",
    },
    StoreKind {
        schemes: &["memory"],
        feature: "memory",
        present: cfg!(feature = "memory"),
        example: "memory:",
    },
];

/// Returns the canonical URL of a store, without credentials and TLS parameters.
///
/// Different clients of a server spell its URL differently. The result is the same for all spellings, except for the order of hosts. It is
/// the URL itself if this kind of store has only one spelling, or if the URL is invalid.
///
/// ```
/// # #[cfg(feature = "redis")]
/// assert_eq!(simba::plain_url("valkeys://app:secret@cache:6379?db=2"), "redis://cache/2");
/// ```
#[must_use]
pub fn plain_url(url: &str) -> String {
    #[cfg(feature = "mysql")]
    if let Ok(config) = simba_sql::mysql::MysqlConfig::from_url(url) {
        return config.plain_url();
    }
    #[cfg(feature = "redis")]
    if let Ok(config) = simba_redis::RedisConfig::from_url(url) {
        return config.plain_url();
    }
    usual_url(url).unwrap_or_else(|_| simba_backend::trim_url(url).to_owned())
}
