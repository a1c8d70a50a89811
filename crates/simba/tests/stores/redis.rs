//! What only a Redis server can do to its nodes.

use crate::crowd::{Crowd, LEASE};
use crate::machine::{now, on_an_idle_machine, wait, within};
use crate::stage::{Redis, Stage};
use crate::support::{millis, secs};
use simba::{RevokeReason, Simba, Timing};
use simba_proxy::{Direction, Proxy};
use std::net::{Ipv4Addr, SocketAddr};
use std::thread;

#[test]
fn scripts_that_are_flushed_end_no_term() {
    on_an_idle_machine(|| {
        let server = Redis::start();
        let crowd = Crowd::start(&server.url())?;
        let from = now();
        for _ in 0..20 {
            assert_eq!(server.0.cli(&["script", "flush"]), "OK");
            thread::sleep(millis(100));
        }
        crowd.stays(from)
    });
}

/// Who held a lease learns of it with its next keep-alive; until then another may hold it too, and only the fence helps.
#[test]
fn a_server_that_is_emptied_ends_every_session_and_serves_new_ones() {
    on_an_idle_machine(|| {
        let server = Redis::start();
        let crowd = Crowd::start(&server.url())?;
        crowd.witness.loss();
        crowd.witness.overlap(true);
        let from = now();
        assert_eq!(server.0.cli(&["flushall"]), "OK");
        within(LEASE, "every old term has ended", || {
            crowd.nodes.iter().map(|node| node.ends(from).len()).sum::<usize>() >= 4
        })?;
        crowd.witness.overlap(false);
        let ends: Vec<_> = crowd.nodes.iter().flat_map(|node| node.ends(from)).collect();
        assert!(ends.iter().all(|end| *end == RevokeReason::SessionExpired), "{ends:?}");
        crowd.recovers()
    });
}

/// An answer takes a quarter of the lease time, and a new connection needs several of them.
#[test]
fn a_store_far_away_opens_a_session() {
    let server = Redis::start();
    let proxy = Proxy::start(SocketAddr::from((Ipv4Addr::LOCALHOST, server.0.port()))).unwrap();
    proxy.delay(Direction::ToServer, LEASE / 8);
    proxy.delay(Direction::ToClient, LEASE / 8);
    let timing = Timing::builder().lease(LEASE).build().unwrap();
    let url = format!("redis://127.0.0.1:{}?broadcast=off", proxy.addr().port());
    let simba = Simba::builder_from_url(&url).unwrap().timing(timing).build().unwrap();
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
    let simba: Simba = Simba::connect(&server.url()).await.unwrap();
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
    let other: Simba = Simba::connect(&server.url()).await.unwrap();
    for number in 0..200 {
        assert!(other.lock(&format!("order-{number}")).unwrap().try_acquire().await.unwrap().is_some());
    }
    tokio::join!(simba.close(), other.close());
}
