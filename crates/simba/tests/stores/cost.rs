//! What a keep-alive costs on the wire: the same for one lease and for hundreds.

use crate::machine::within;
use crate::stage::Server;
use crate::support::{millis, secs};
use simba::{Election, Event, Simba, Timing};
use simba_proxy::{Counts, Proxy};
use simba_services::on_an_idle_machine;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

/// How many periods are counted.
const PERIODS: u64 = 4;
/// Many leases: a keep-alive that named each of them would be much longer.
const MANY: usize = 300;
/// So many are acquired together. On a busy machine a call for all of them takes longer than its limit.
const AT_ONCE: usize = 30;

/// What `PERIODS` keep-alives of a node cost that holds so many leases.
fn cost<S: Server>(server: &S, leases: usize) -> Result<Counts, String> {
    let proxy = Proxy::start(SocketAddr::from((Ipv4Addr::LOCALHOST, server.port()))).unwrap();
    // The connection that listens asks for a sign of life now and then, and would be counted.
    let url = format!("{}{}", server.url_at(proxy.addr().port()), S::SILENT);
    let renewed = Arc::new(AtomicU64::new(0));
    let count = Arc::clone(&renewed);
    let simba = Simba::builder_from_url(&url)
        .unwrap()
        .timing(Timing::builder().lease(secs(3)).renew(millis(600)).build().unwrap())
        .on_event(move |event| {
            if matches!(event, Event::Renewed { .. }) {
                count.fetch_add(1, Ordering::SeqCst);
            }
        })
        .build()
        .unwrap();
    let name = |n| format!("cost-{leases:04}-{n:04}");
    let mut elections: Vec<Election> = Vec::new();
    for n in 0..leases {
        elections.push(simba.election(&name(n)).unwrap().start().unwrap());
        if elections.len().is_multiple_of(AT_ONCE) || elections.len() == leases {
            within(secs(20), "all are led", || elections.iter().all(crate::crowd::leads))?;
        }
    }
    let until = |wanted: u64| {
        within(secs(20), "a keep-alive", || renewed.load(Ordering::SeqCst) >= wanted)?;
        Ok::<_, String>(proxy.counts())
    };
    // The first ones after a change may carry what has changed.
    until(renewed.load(Ordering::SeqCst) + 2)?;
    let mut disturbed: Vec<Counts> = Vec::new();
    while disturbed.len() < 4 {
        let first: u64 = renewed.load(Ordering::SeqCst) + 1;
        let before: Counts = until(first)?;
        let counts: Counts = until(first + PERIODS)?.since(&before);
        // A renewal that takes half a period is sent again on a new connection.
        if counts.connections == 0 && (PERIODS * S::CALLS.0..=PERIODS * S::CALLS.1).contains(&counts.calls) {
            let closed = simba.close();
            return within(secs(20), "closed", || closed.is_complete()).map(|()| counts);
        }
        disturbed.push(counts);
    }
    Err(format!("{leases} leases: not as many calls a period as there should be: {disturbed:?}"))
}

fn is_flat<S: Server>() {
    on_an_idle_machine(millis(20), || {
        let server = S::start();
        // Beside each other: each node has a proxy of its own.
        let (one, many) = std::thread::scope(|scope| {
            let one = scope.spawn(|| cost(&server, S::FEW));
            let many = cost(&server, MANY);
            (one.join().unwrap(), many)
        });
        let (one, many) = (one?, many?);
        // Decimal numbers differ by a digit or two.
        let flat = |one: u64, many: u64| one.abs_diff(many) <= one / 20 + PERIODS * S::PING_BYTES;
        assert!(flat(one.to_server, many.to_server), "{one:?} {many:?}");
        assert!(flat(one.to_client, many.to_client), "{one:?} {many:?}");
        Ok(())
    });
}

#[cfg(feature = "redis")]
#[test]
fn a_keep_alive_on_redis_costs_the_same_for_hundreds_of_leases() {
    is_flat::<crate::stage::Redis>();
}

#[cfg(feature = "etcd")]
#[test]
fn a_keep_alive_on_etcd_costs_the_same_for_hundreds_of_leases() {
    is_flat::<crate::stage::Etcd>();
}

#[cfg(feature = "postgres")]
#[test]
fn a_keep_alive_on_postgres_costs_the_same_for_hundreds_of_leases() {
    is_flat::<crate::stage::Postgres>();
}

#[cfg(feature = "mysql")]
#[test]
fn a_keep_alive_on_mariadb_costs_the_same_for_hundreds_of_leases() {
    is_flat::<crate::stage::MariaDb>();
}
