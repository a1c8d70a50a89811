//! The client on real stores: the same cases on each, and what becomes of its promises while the store is killed,
//! frozen, cut off or emptied.
//!
//! A store joins with a stage in `stage.rs` and a line below. The quick run has one plain server of each store, and the faults that
//! the client bears alike everywhere on Redis alone. All else stands in the module `thorough`.
//!
//! The path of a test names each server that it needs, so that the runner can skip it if that server is not installed.

#[expect(dead_code, reason = "each test program uses its part")]
#[path = "../support/mod.rs"]
mod support;

#[cfg(any(
    feature = "redis",
    feature = "etcd",
    feature = "postgres",
    feature = "mysql",
    feature = "zookeeper"
))]
mod connections;
mod contenders;
#[cfg(any(feature = "redis", feature = "etcd", feature = "postgres", feature = "mysql"))]
mod cost;
#[cfg(any(
    feature = "redis",
    feature = "etcd",
    feature = "postgres",
    feature = "mysql",
    feature = "zookeeper"
))]
mod faults;
mod group;
mod heal;
#[cfg(any(feature = "postgres", feature = "mysql"))]
mod hung;
mod keyed;
#[cfg(feature = "kubernetes")]
mod kubernetes;
#[cfg(all(feature = "redis", feature = "postgres"))]
mod load;
#[cfg(any(
    feature = "redis",
    feature = "etcd",
    feature = "postgres",
    feature = "mysql",
    feature = "zookeeper"
))]
mod login;
#[cfg(any(
    feature = "redis",
    feature = "etcd",
    feature = "postgres",
    feature = "mysql",
    feature = "zookeeper"
))]
mod lost;
mod machine;
#[cfg(feature = "mysql")]
mod mariadb;
mod observed;
mod prompt;
#[cfg(feature = "redis")]
mod redis;
mod schedule;
mod stage;
mod suite;
mod witness;

#[cfg(feature = "sqlite")]
suite::on!(on_sqlite, Sqlite);
#[cfg(feature = "redis")]
suite::on!(on_redis, Redis);
#[cfg(feature = "etcd")]
suite::on!(on_etcd, Etcd);
#[cfg(feature = "postgres")]
suite::on!(on_postgres, Postgres);
#[cfg(feature = "mysql")]
suite::on!(on_mariadb, MariaDb);
#[cfg(feature = "zookeeper")]
suite::on!(on_zookeeper, ZooKeeper);
#[cfg(feature = "kubernetes")]
suite::on!(on_kubernetes, Kubernetes);
#[cfg(feature = "bucket")]
mod on_minio {
    use crate::stage::{Minio, Shared};

    // Candidates poll a bucket once a second, so the other cases are slow.
    static PLACE: Shared<Minio> = std::sync::Mutex::new(std::sync::Weak::new());
    crate::suite::cases! { Minio =>
        a_close_frees_everything_at_once
        a_crash_frees_everything_after_the_lease
        a_job_fails_is_paused_through_a_restart_and_succeeds
    }
}

#[cfg(feature = "redis")]
faults::on!(redis_in_trouble, Redis, own, alike, connections_that_the_server_cuts);
#[cfg(feature = "postgres")]
faults::on!(postgres_in_trouble, Postgres, own);
#[cfg(feature = "mysql")]
faults::on!(mariadb_in_trouble, MariaDb, own);
#[cfg(feature = "etcd")]
faults::on!(etcd_in_trouble, Etcd, own);
#[cfg(feature = "zookeeper")]
faults::on!(zookeeper_in_trouble, ZooKeeper, own);

mod emptied {
    use crate::heal;

    #[cfg(feature = "sqlite")]
    #[test]
    fn sqlite() {
        heal::the_resource_accepts_the_next_owner(heal::empty_a_file);
    }
    #[cfg(feature = "redis")]
    heal::on!(redis, Redis);
    #[cfg(feature = "postgres")]
    heal::on!(postgres, Postgres);
    #[cfg(feature = "mysql")]
    heal::on!(mariadb, MariaDb);
    #[cfg(feature = "etcd")]
    heal::on!(etcd, Etcd);
    #[cfg(feature = "zookeeper")]
    heal::on!(zookeeper, ZooKeeper);
}

mod thorough {
    use crate::{faults, suite};

    #[cfg(feature = "etcd")]
    mod etcd;
    #[cfg(feature = "mysql")]
    mod mysql;
    #[cfg(feature = "postgres")]
    mod postgres;
    #[cfg(feature = "redis")]
    mod redis;
    #[cfg(feature = "zookeeper")]
    mod zookeeper;

    #[cfg(feature = "redis")]
    suite::on!(on_redis_with_tls, RedisWithTls);
    #[cfg(feature = "redis")]
    suite::on!(on_redis_with_sentinels, Sentinels);
    #[cfg(feature = "redis")]
    suite::on!(on_redis_cluster, Cluster);
    #[cfg(feature = "etcd")]
    suite::on!(on_an_etcd_cluster, EtcdCluster);
    #[cfg(feature = "postgres")]
    suite::on!(on_postgres_behind_pgbouncer, Pooled);
    #[cfg(feature = "mysql")]
    suite::on!(on_mysql, MySql);
    #[cfg(feature = "zookeeper")]
    suite::on!(on_a_zookeeper_ensemble, Ensemble);
    #[cfg(feature = "bucket")]
    suite::on!(on_minio, Minio);
    #[cfg(feature = "bucket")]
    suite::on!(on_azurite, Azurite);

    #[cfg(feature = "postgres")]
    faults::on!(postgres_in_trouble, Postgres, alike, connections_that_the_server_cuts);
    #[cfg(feature = "mysql")]
    faults::on!(mariadb_in_trouble, MariaDb, alike, connections_that_the_server_cuts);
    // What a server's own start and end decide; the rest is as on MariaDB.
    #[cfg(feature = "mysql")]
    faults::on!(on_mysql_in_trouble, MySql, own, connections_that_the_server_cuts);
    #[cfg(feature = "etcd")]
    faults::on!(etcd_in_trouble, Etcd, alike);
    #[cfg(feature = "zookeeper")]
    faults::on!(zookeeper_in_trouble, ZooKeeper, alike);
    // Each case starts an API server. The simulation of `simba-observed` loses single replies.
    #[cfg(feature = "kubernetes")]
    faults::on!(
        kubernetes_in_trouble,
        OwnKubernetes,
        frozen,
        half_open_connections,
        connections_that_are_reset,
        replies_that_are_dropped,
        a_way_that_takes_long
    );
    // The cases of a lost reply need an acquire of one request. The simulation of `simba-observed` loses each of its replies.
    #[cfg(all(feature = "bucket", feature = "redis"))]
    faults::on!(
        minio_in_trouble,
        Minio,
        killed_and_started_again_with_its_data,
        killed_and_started_again_without_its_data,
        frozen,
        half_open_connections,
        connections_that_are_never_answered,
        connections_that_are_refused,
        replies_that_are_dropped,
        calls_that_are_dropped,
        calls_that_are_held,
        connections_that_are_reset,
        a_way_that_takes_long
    );
}
