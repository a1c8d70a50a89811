//! When a session ends, the servers write the names of all its leases in one transaction. More than two
//! megabytes would stop every server.

use std::time::Duration;

use simba_backend::{
    Acquired, Effect, Failure, FailureKind, Held, InspectQuery, LeaseName, Outcome, Version,
};
use simba_services::ZooKeeper;
use simba_tck::Shortcuts;
use simba_zookeeper::{ZooKeeperBackend, ZooKeeperConfig};

use crate::rig::{Node, PLENTY, Shared, again, name, open, wait};

/// How many of the longest names fit into a session below `/simba`.
const ROOM: usize = 6_944;

/// One call acquires thousands of names, and the machine may be busy.
const LIMIT: Duration = Duration::from_secs(60);

/// The longest name with this number.
fn long(n: usize) -> LeaseName {
    name(&format!("{n:0>128}"))
}

fn take(node: &Node, numbers: std::ops::Range<usize>) -> Result<Vec<Outcome>, Failure> {
    let names: Vec<_> = numbers.map(long).collect();
    // The client gives up a connection that is silent for four seconds, and a busy server takes longer for so
    // many names.
    let acquire = |_| match wait(node.store.try_acquire(node.session, &names, LIMIT)) {
        Err(failure) if failure.kind == FailureKind::Unreachable => Err(failure),
        answer => Ok(answer),
    };
    match again("the acquire", acquire)? {
        Acquired::Judged { outcomes, .. } => Ok(outcomes),
        Acquired::Expired => panic!("the session lives"),
    }
}

fn won(outcomes: &[Outcome]) -> usize {
    outcomes.iter().filter(|outcome| matches!(outcome, Outcome::Won { .. })).count()
}

// Guarantee: A node never owns more names than the servers can delete when its session ends. It takes what
// fits.
#[test]
fn a_session_owns_no_more_leases_than_the_servers_can_expire() {
    let mut server = ZooKeeper::start();
    let node = open(&server.url());
    // A megabyte of names, a part at a time, and 200 more.
    for from in (0..6_900).step_by(1_380) {
        assert_eq!(won(&take(&node, from..from + 1_380).unwrap()), 1_380);
    }
    assert_eq!(won(&take(&node, 6_900..7_100).unwrap()), ROOM - 6_900);
    let failure = take(&node, 7_000..7_100).unwrap_err();
    assert_eq!((failure.kind, failure.effect), (FailureKind::Busy, Effect::None));
    assert!(failure.message.contains("6944 leases, and cannot acquire 100 more"), "{failure}");
    assert_eq!(node.owned(PLENTY).unwrap().unwrap().len(), ROOM);
    wait(node.store.close(node.session, PLENTY)).unwrap();
    server.kill();
    server.start_again();
    let next = open(&server.url());
    assert!(next.take(long(1).as_str(), PLENTY).unwrap() > 0);
}

/// Two nodes stand by for the same names, more than one of them has room for.
#[test]
fn a_standby_for_too_many_leases_takes_as_many_as_fit() {
    // Below a path of 250 bytes fewer names fill the room.
    const ROOM: usize = 2_577;
    const HALF: usize = 1_500;
    // Its own, because thousands of long names would slow down every other test on it.
    let server = ZooKeeper::start();
    let url = server.url().replace("/simba?", &format!("/{0}/{0}?", "p".repeat(124)));
    let node = open(&url);
    let other = open(&url);
    assert_eq!(won(&take(&node, 0..HALF).unwrap()), HALF);
    assert_eq!(won(&take(&other, HALF..2 * HALF).unwrap()), HALF);
    // What others have needs no room here.
    let refused = take(&node, HALF..2 * HALF + 1).unwrap();
    assert_eq!(won(&refused), 1, "the last one is free");
    std::assert_matches!(&refused[0], Outcome::Held(Held { holder: Some(_), .. }));
    wait(other.store.close(other.session, PLENTY)).unwrap();
    let taken = take(&node, HALF..2 * HALF).unwrap();
    assert_eq!(won(&taken), ROOM - HALF - 1);
    assert_eq!(taken[HALF - 1], Outcome::Held(Held::default()), "there was no room for it");
}

/// A server takes no request above a megabyte, and ends the connection instead.
#[test]
fn the_longest_names_fit_into_a_transaction() {
    let server = Shared::new();
    let directory = "p".repeat(124);
    let url = server.url().replace('?', &format!("/{directory}/{directory}?"));
    let space = "n".repeat(128).parse::<simba_backend::Namespace>().unwrap();
    let config = ZooKeeperConfig::from_url(&url).unwrap().namespace(space);
    let node = Node::open(std::sync::Arc::new(ZooKeeperBackend::new(config).unwrap())).unwrap();

    let names: Vec<_> = (0..1_001).map(long).collect();
    let acquired = wait(node.store.try_acquire(node.session, &names, LIMIT)).unwrap();
    let Acquired::Judged { step, outcomes } = acquired else { panic!("it lives") };
    assert_eq!((step.before, step.after), (Version(0), Version(1_001)));

    let mut grants = Vec::new();
    for (name, outcome) in names.into_iter().zip(outcomes) {
        let Outcome::Won { token } = outcome else { panic!("it was free: {outcome:?}") };
        grants.push(simba_backend::Grant { name, token });
    }
    assert_eq!(node.owned(LIMIT).unwrap().map(|owned| owned.len()), Some(1_001));

    let released = wait(node.store.free(node.session, &grants[..501], LIMIT)).unwrap();
    assert_eq!(released.step.map(|step| step.after), Some(Version(1_502)));

    // An eviction frees all remaining leases.
    let query = InspectQuery { prefix: String::new(), after: None, limit: 2_000 };
    let held =
        |leases: &[simba_backend::LeaseRecord]| leases.iter().filter(|lease| lease.held.is_some()).count();
    assert_eq!(held(&wait(node.store.inspect(&query, LIMIT)).unwrap().leases), 500);
    assert_eq!(wait(node.store.evict(node.session, LIMIT)), Ok(true));
    assert_eq!(held(&wait(node.store.inspect(&query, LIMIT)).unwrap().leases), 0);
}
