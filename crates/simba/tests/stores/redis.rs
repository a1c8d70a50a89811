//! What only a Redis server can do to its nodes.

use crate::contenders::Contenders;
use crate::fixture::{Redis, StoreUnderTest};
use crate::machine::{brisk, expiring, steady, wait};
use crate::support::secs;
use simba::{RevokeReason, Simba};
use simba_proxy::{Direction, Proxy};
use std::net::{Ipv4Addr, SocketAddr};

#[test]
fn scripts_that_are_flushed_end_no_term() {
    let server = Redis::start();
    let contenders = Contenders::start(&server.url(), brisk());
    for _ in 0..3 {
        assert_eq!(server.0.cli(&["script", "flush"]), "OK");
        contenders.renews(1);
    }
    contenders.stays();
}

/// Who held a lease learns of it with its next keep-alive; the others wait for that.
#[test]
fn a_server_that_is_emptied_ends_every_session_and_serves_new_ones() {
    // The nodes wait for one lease duration.
    let timing = simba::Timing::builder().lease(secs(10)).renew(brisk().renew()).build().unwrap();
    let server = Redis::start();
    let contenders = Contenders::start(&server.url(), timing);
    contenders.witness.loss();
    assert_eq!(server.0.cli(&["flushall"]), "OK");
    contenders.all_revoked(RevokeReason::SessionExpired);
    contenders.recovers();
}

/// The owner renews so rarely that it does not notice.
#[test]
fn a_flushed_redis_gives_a_running_node_no_lock_that_is_held() {
    let server = Redis::start();
    let timing = simba::Timing::builder().lease(secs(3_600)).renew(secs(1_200)).build().unwrap();
    let start = || Simba::builder_from_url(&server.url()).unwrap().timing(timing).build().unwrap();
    let owner = start();
    let other = start();
    wait(other.ready(secs(50))).unwrap();
    let _held = wait(async { owner.lock("account").unwrap().acquire().await }).unwrap();

    assert_eq!(server.0.cli(&["flushdb"]), "OK");
    let refused = wait(async { other.lock("account").unwrap().try_acquire().await }).unwrap_err();
    assert!(refused.to_string().contains("emptied or replaced"), "{refused}");
}

#[test]
fn a_redis_that_has_just_started_is_not_ready_and_no_lock_is_busy() {
    let server = Redis::start();
    let timing = simba::Timing::builder().lease(secs(3_600)).build().unwrap();
    let simba = Simba::builder_from_url(&server.0.default_url()).unwrap().timing(timing).build().unwrap();
    wait(simba.connected(secs(50))).unwrap();

    let lock = simba.lock("account").unwrap();
    let errors = wait(async {
        [
            simba.ready(secs(1)).await.unwrap_err().to_string(),
            lock.try_acquire().await.unwrap_err().to_string(),
            lock.acquire().wait(secs(3)).await.unwrap_err().to_string(),
        ]
    });
    assert!(errors.iter().all(|error| error.contains("restart_wait=off")), "{errors:#?}");
}

/// An answer takes a quarter of the lease time, and a new connection needs several of them.
#[test]
fn a_store_far_away_opens_a_session() {
    let server = Redis::start();
    let proxy = Proxy::start(SocketAddr::from((Ipv4Addr::LOCALHOST, server.0.port()))).unwrap();
    proxy.delay(Direction::ToServer, expiring().lease() / 8);
    proxy.delay(Direction::ToClient, expiring().lease() / 8);
    let url = format!("redis://127.0.0.1:{}?broadcast=off&restart_wait=off", proxy.addr().port());
    let simba = Simba::builder_from_url(&url).unwrap().timing(expiring()).build().unwrap();
    wait(simba.ready(secs(50))).unwrap();
    proxy.heal();
    wait(simba.close());
}

/// The driver needs timers and sockets, and its connection must outlive the call that opened it.
#[test]
fn an_inspector_works_on_a_plain_thread() {
    let server = Redis::start();
    let inspector = simba::Inspector::from_url(&server.url()).unwrap();
    for _ in 0..3 {
        assert_eq!(simba::blocking::wait(inspector.who("job")), Ok(Ok(None)));
    }
}

/// Batches overlap on two connections, so the server may run them in another order.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn many_short_locks_get_rising_tokens_and_end_free() {
    let server: Redis = Redis::start();
    let connect = || Simba::builder_from_url(&server.url()).unwrap().timing(steady()).build().unwrap();
    let simba: Simba = connect();

    let mut tasks: tokio::task::JoinSet<()> = tokio::task::JoinSet::new();
    for number in 0..200 {
        let lock: simba::Lock = simba.lock(&format!("order-{number}")).unwrap();
        tasks.spawn(async move {
            let mut last: u64 = 0;
            for _ in 0..20 {
                let token: u64 = lock.with(secs(60), |term| async move { term.token().get() }).await.unwrap();
                assert!(token > last, "{token} after {last}");
                last = token;
            }
        });
    }
    tasks.join_all().await;

    let other: Simba = connect();
    other.ready(secs(60)).await.unwrap();
    for number in 0..200 {
        assert!(other.lock(&format!("order-{number}")).unwrap().try_acquire().await.unwrap().is_some());
    }
    tokio::join!(simba.close(), other.close());
}

// Guarantee: On Redis, an owner renews when its connection breaks, and by default at least every 5 s.
#[test]
fn an_owner_that_renews_rarely_learns_of_a_restart() {
    let mut server = simba_services::Redis::start();
    let timing = simba::Timing::builder().lease(secs(7_200));
    let start = |timing| Simba::builder_from_url(&server.url()).unwrap().timing(timing).build().unwrap();
    assert_eq!(start(timing.build().unwrap()).timing().renew(), secs(5));

    let owner = start(timing.renew(secs(2_400)).build().unwrap());
    assert_eq!(owner.timing().renew(), secs(2_400));
    let held = wait(async { owner.lock("deploy").unwrap().acquire().await }).unwrap();

    server.kill();
    crate::machine::until("the renewal has failed", || {
        owner.status() == simba::observing::SessionStatus::Suspended
    });
    server.start_again();
    crate::machine::until("the term is revoked", || !held.is_valid());
}
