//! A node that stands by for many leases stops trying them, and still notices each release.

use crate::contenders::leads;
use crate::fixture::StoreUnderTest;
use crate::machine::{brisk, dormant, until, wait};
use crate::support::{LONG, led};
use simba::{Election, Event, Inspector, Simba, StoreOptions};

const JOBS: usize = 20;

/// A standby that still tried would do so at least twice during this many renewals.
const QUIET_RENEWALS: usize = 3;

fn contend(simba: &Simba) -> Vec<Election> {
    (0..JOBS).map(|n| simba.election(&format!("job-{n}")).unwrap().start().unwrap()).collect()
}

fn wait_for_quiet(standby: &Simba) {
    let mut events = standby.events();
    let mut renewals = 0;
    wait(async {
        while renewals < QUIET_RENEWALS {
            match events.next().await.unwrap() {
                Event::Renewed { .. } => renewals += 1,
                Event::Refused { .. } | Event::AttemptFailed { .. } => renewals = 0,
                _ => {}
            }
        }
    });
}

/// Each wait has a minute, so the full attempt after three cannot explain a handover.
fn hands_over_on(url: &str, namespace: &str) {
    let options = StoreOptions::default().namespace(namespace.parse().unwrap());
    let store = || simba::connecting::open_store(url, &options).unwrap();

    // It never notices the forced release.
    let leader = Simba::builder_on(store()).timing(dormant()).build().unwrap();
    let leading = contend(&leader);
    until("all are led", || leading.iter().all(leads));
    let standby = Simba::builder_on(store()).timing(brisk()).build().unwrap();
    let waiting = contend(&standby);

    wait_for_quiet(&standby);
    wait(leading[7].stop());
    until("the handover after a stop", || leads(&waiting[7]));

    wait_for_quiet(&standby);
    let token = wait(led(&leading[8])).token();
    wait(Inspector::new(store()).limit(LONG).force_release("job-8", token)).unwrap();
    until("the handover after a forced release", || leads(&waiting[8]));
    wait(leading[8].stop());

    wait_for_quiet(&standby);
    assert_eq!(waiting.iter().filter(|election| leads(election)).count(), 2);
    wait(leader.close());
    until("the handover after a close", || waiting.iter().all(leads));
    wait(standby.close());
}

fn hands_over<S: StoreUnderTest>() {
    let server = S::start();
    let url = server.url().replace("?broadcast=off", "");
    let separator = if url.contains('?') { '&' } else { '?' };

    std::thread::scope(|scope| {
        scope.spawn(|| hands_over_on(&format!("{url}{separator}broadcast=off"), "polled"));
        hands_over_on(&url, "notified");
    });
}

#[test]
fn quiet_standbys_take_over_on_redis() {
    hands_over::<crate::fixture::Redis>();
}

#[test]
fn quiet_standbys_take_over_on_etcd() {
    hands_over::<crate::fixture::Etcd>();
}

#[test]
fn quiet_standbys_take_over_on_postgres() {
    hands_over::<crate::fixture::Postgres>();
}

#[test]
fn quiet_standbys_take_over_on_postgres_behind_pgbouncer() {
    hands_over::<crate::fixture::Pooled>();
}

#[test]
fn quiet_standbys_take_over_on_mariadb() {
    hands_over::<crate::fixture::MariaDb>();
}
