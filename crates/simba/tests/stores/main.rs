//! The client on real stores: the same cases on each, and what becomes of its promises while the store is
//! killed, frozen, cut off or emptied.
//!
//! A store joins with a type in `fixture.rs` and a line below. `cargo xtask test STORE` has one plain server
//! of each store, and the faults that the client bears alike everywhere on Redis alone. All else stands in
//! the module `thorough`.
//!
//! The path of a test names each server that it needs, and the runner selects it by that.

#[expect(dead_code, reason = "each test program uses its part")]
#[path = "../support/mod.rs"]
mod support;

#[cfg(target_os = "linux")]
mod backoff;
mod connections;
mod contenders;
mod cost;
mod faults;
mod fixture;
#[cfg(target_os = "linux")]
mod footprint;
mod group;
mod heal;
mod hung;
mod keyed;
mod kubernetes;
mod load;
mod login;
mod lost;
mod machine;
mod mariadb;
mod observed;
mod outage;
mod prompt;
mod redis;
mod release;
mod repair;
mod round_trips;
mod schedule;
mod standbys;
mod suite;
mod witness;

// These do not depend on the store, or repeat what its conformance suite checks, so one store is enough.
suite::on!(
    on_sqlite,
    Sqlite,
    work_runs_on_one_node_at_a_time,
    lead_gives_its_value_and_the_lease_back,
    a_listener_gets_paired_callbacks,
    many_names_are_taken_and_given_back_in_few_calls,
    names_are_told_apart_byte_by_byte,
    namespaces_are_apart,
    a_close_frees_everything_at_once,
    a_forced_release_ends_the_term_of_its_owner,
    an_evicted_node_comes_back_with_a_new_session
);
suite::on!(on_redis, Redis);
suite::on!(on_etcd, Etcd);
suite::on!(on_postgres, Postgres);
suite::on!(on_mariadb, MariaDb);
suite::on!(on_zookeeper, ZooKeeper);
suite::on!(on_kubernetes, Kubernetes);
mod on_minio {
    use crate::fixture::{Minio, Shared};

    // Candidates poll a bucket once a second, so the other cases are slow.
    static PLACE: Shared<Minio> = std::sync::Mutex::new(std::sync::Weak::new());
    crate::suite::cases! { Minio =>
        a_close_frees_everything_at_once
        a_crash_frees_everything_after_the_lease
        a_job_fails_is_paused_through_a_restart_and_succeeds
    }
}

faults::on!(redis_in_trouble, Redis, own, alike, connections_that_the_server_cuts);
faults::on!(postgres_in_trouble, Postgres, own);
faults::on!(mariadb_in_trouble, MariaDb, own);
faults::on!(etcd_in_trouble, Etcd, own);
faults::on!(zookeeper_in_trouble, ZooKeeper, own);

mod emptied {
    use crate::heal;

    #[test]
    fn sqlite() {
        heal::the_resource_accepts_the_next_owner(heal::empty_a_file);
    }
    heal::on!(redis, Redis);
    heal::on!(postgres, Postgres);
    heal::on!(mariadb, MariaDb);
    heal::on!(etcd, Etcd);
    heal::on!(zookeeper, ZooKeeper);
}

mod thorough {
    use crate::{faults, suite};

    mod etcd;
    mod invariants;
    mod mysql;
    mod postgres;
    mod redis;
    mod topologies;
    mod zookeeper;

    suite::on!(on_redis_with_tls, RedisWithTls);
    suite::on!(on_redis_with_sentinels, Sentinels);
    suite::on!(on_redis_cluster, Cluster);
    suite::on!(on_an_etcd_cluster, EtcdCluster);
    suite::on!(on_postgres_behind_pgbouncer, Pooled);
    suite::on!(on_mysql, MySql);
    suite::on!(on_a_zookeeper_ensemble, Ensemble);
    suite::on!(on_minio, Minio);
    suite::on!(on_azurite, Azurite);

    faults::on!(postgres_in_trouble, Postgres, alike, connections_that_the_server_cuts);
    faults::on!(mariadb_in_trouble, MariaDb, alike, connections_that_the_server_cuts);
    // What a server's own start and end decide; the rest is as on MariaDB.
    faults::on!(on_mysql_in_trouble, MySql, own, connections_that_the_server_cuts);
    faults::on!(etcd_in_trouble, Etcd, alike);
    faults::on!(zookeeper_in_trouble, ZooKeeper, alike);
    // Each case starts an API server. The simulation of `simba-observed` loses single replies.
    faults::on!(
        kubernetes_in_trouble,
        OwnKubernetes,
        frozen,
        half_open_connections,
        connections_that_are_reset,
        replies_that_are_dropped,
        a_way_that_takes_long
    );
    // The cases of a lost reply need an acquire of one request. The simulation of `simba-observed` loses each
    // of its replies.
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
