//! The kinds of store, with their URL schemes.

/// A kind of store.
pub(super) struct StoreKind {
    /// The schemes of its URLs.
    pub(super) schemes: &'static [&'static str],
    pub(super) feature: &'static str,
    /// Whether this build has it.
    pub(super) is_enabled: bool,
    /// One URL, or several with spaces between them.
    pub(super) example: &'static str,
}

pub(super) const KINDS: [StoreKind; 9] = [
    StoreKind {
        schemes: &["sqlite"],
        feature: "sqlite",
        is_enabled: cfg!(feature = "sqlite"),
        example: "sqlite:/var/lib/app/simba.db",
    },
    StoreKind {
        schemes: &["postgres", "postgresql"],
        feature: "postgres",
        is_enabled: cfg!(feature = "postgres"),
        example: "postgres://app@db.example/app",
    },
    StoreKind {
        schemes: &["mysql", "mariadb", "mysql2"],
        feature: "mysql",
        is_enabled: cfg!(feature = "mysql"),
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
            // The schemes of Java clients. The error message names the right one.
            "redis-sentinel",
            "rediss-sentinel",
            "redis-socket",
        ],
        feature: "redis",
        is_enabled: cfg!(feature = "redis"),
        example: "redis://leases.example",
    },
    StoreKind {
        schemes: &["etcd", "etcds"],
        feature: "etcd",
        is_enabled: cfg!(feature = "etcd"),
        example: "etcd://one.example,two.example,three.example",
    },
    StoreKind {
        schemes: &["zk", "zks", "zookeeper"],
        feature: "zookeeper",
        is_enabled: cfg!(feature = "zookeeper"),
        example: "zk://zk1.example,zk2.example,zk3.example",
    },
    StoreKind {
        schemes: &["k8s", "kubernetes"],
        feature: "kubernetes",
        is_enabled: cfg!(feature = "kubernetes"),
        example: "k8s:NAMESPACE",
    },
    StoreKind {
        schemes: &["s3", "gs", "az"],
        feature: "bucket",
        is_enabled: cfg!(feature = "bucket"),
        example: "s3://BUCKET/PREFIX gs://BUCKET/PREFIX az://CONTAINER/PREFIX",
    },
    StoreKind {
        schemes: &["memory"],
        feature: "memory",
        is_enabled: cfg!(feature = "memory"),
        example: "memory:",
    },
];
