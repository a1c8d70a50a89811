//! The leases of etcd over which the names of a session are spread.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use simba_backend::{Acquired, FencingToken, KeepAlive, LeaseName, Outcome};
use simba_proxy::{Direction, Proxy};
use simba_services::{Etcd, wait_until};
use simba_tck::Shortcuts;

use crate::{
    privileges::{guarded, url_of},
    rig::{LEASE, Node, PLENTY, name, open, owner, proxy, store, wait},
};

fn names() -> Vec<LeaseName> {
    (0..300).map(|n| name(&format!("job-{n}"))).collect()
}

/// A server with a user whose privileges it checks, and a session of that user with many names.
fn owner_of_many(lease: Duration) -> (Etcd, Node) {
    let server = Etcd::start();
    guarded(&server);
    let store = store(&url_of(&server, "simba:hunter2"));
    let session = wait(store.open(lease, &owner(), PLENTY)).unwrap().session;
    let node = Node { store, session };
    assert_eq!(won(&node, &names()), 300);
    (server, node)
}

fn won(node: &Node, names: &[LeaseName]) -> usize {
    let Acquired::Judged { outcomes, .. } =
        wait(node.store.try_acquire(node.session, names, PLENTY)).unwrap()
    else {
        panic!("the session lives")
    };
    outcomes.iter().filter(|outcome| matches!(outcome, Outcome::Won { .. })).count()
}

fn root(server: &Etcd, command: &[&str]) -> String {
    server.ctl(&[&["--user", "root:rootpass"], command].concat())
}

/// The leases of etcd to which keys with this prefix are attached, each with their number.
fn leases(server: &Etcd, prefix: &str) -> BTreeMap<String, usize> {
    let keys = root(server, &["get", "--prefix", prefix, "-w", "json"]);
    let mut found = BTreeMap::new();
    for rest in keys.split("\"lease\":").skip(1) {
        let id = rest.split(|c: char| !c.is_ascii_digit()).next().expect("a number");
        *found.entry(format!("{:x}", id.parse::<u64>().expect("a number"))).or_default() += 1;
    }
    found
}

/// At each write etcd checks the privileges for all keys of the same lease. So none may have many.
#[test]
fn no_lease_carries_many_names_of_a_user_whose_privileges_are_checked() {
    let (server, node) = owner_of_many(LEASE);
    let before = leases(&server, "simba//");
    assert!(before.values().all(|keys| *keys <= 2 * 64 + 80), "{before:?}");
    assert_eq!(won(&node, &names()), 300, "a retry finds its own");
    assert_eq!(leases(&server, "simba//").len(), before.len());
    assert_eq!(won(&open(&url_of(&server, "root:rootpass")), &names()), 0);
    wait(node.store.close(node.session, PLENTY)).unwrap();
    assert_eq!(won(&open(&url_of(&server, "root:rootpass")), &names()), 300, "all are free at once");
}

/// Root needs no carriers itself.
#[test]
fn an_eviction_by_any_user_frees_the_names_on_carriers() {
    for user in ["simba:hunter2", "root:rootpass"] {
        let (server, node) = owner_of_many(LEASE);
        let operator = open(&url_of(&server, user));
        assert_eq!(wait(operator.store.evict(node.session, PLENTY)), Ok(true));
        assert_eq!(won(&operator, &names()), 300, "{user}");
    }
}

/// Also by a process that did not acquire the names, or has lost its memory.
#[test]
fn a_renewal_renews_all_leases_of_a_session() {
    let (server, first) = owner_of_many(LEASE);
    let node = Node { store: store(&url_of(&server, "simba:hunter2")), session: first.session };
    let remaining = |id: &str| -> u64 {
        let shown = root(&server, &["lease", "timetolive", id]);
        let left = shown.split("remaining(").nth(1).and_then(|rest| rest.split('s').next());
        left.expect("the remaining time").parse().expect("seconds")
    };

    let mut before = leases(&server, "simba//").into_keys().map(|id| (id, 0)).collect::<BTreeMap<_, _>>();
    for (id, left) in &mut before {
        wait_until("time has passed", || {
            *left = remaining(id);
            *left < LEASE.as_secs() - 3
        });
    }

    // Only a renewal raises the remaining time.
    wait_until("all are renewed", || {
        let kept = node.keep_alive(PLENTY).unwrap();
        std::assert_matches!(kept, KeepAlive::Alive { .. });
        before.retain(|id, left| remaining(id) <= *left);
        before.is_empty()
    });
}

type Tokens = BTreeSet<(LeaseName, FencingToken)>;

fn tokens(node: &Node) -> Tokens {
    let owned = node.owned(PLENTY).unwrap().expect("it lives");
    owned.into_iter().map(|grant| (grant.name, grant.token)).collect()
}

/// An owner behind a proxy. One of its carriers was revoked, as a deposed etcd leader may do.
struct Loss {
    server: Etcd,
    proxy: Proxy,
    node: Node,
    before: Tokens,
    /// How many names the carrier had.
    names: usize,
}

impl Loss {
    fn new() -> Self {
        let (server, first) = owner_of_many(LEASE);
        let (proxy, url) = proxy(&server);
        let node = Node { store: store(&url.replace("://", "://simba:hunter2@")), session: first.session };
        let before = tokens(&node);
        let carrier = leases(&server, "simba//h/job-0").into_keys().next().expect("a carrier");
        let names = leases(&server, "simba//")[&carrier] / 2;
        root(&server, &["lease", "revoke", &carrier]);
        Self { server, proxy, node, before, names }
    }

    /// The session still owns every name, those of the carrier in later terms.
    fn assert_restored(&self) {
        self.proxy.heal();
        // A hedged keep-alive may list the names just before the first one has restored the last of them.
        tokens(&self.node);
        let now = tokens(&self.node);
        assert_eq!((now.len(), now.difference(&self.before).count()), (300, self.names));
    }
}

#[test]
fn an_owner_hears_of_names_whose_carrier_has_ended_and_nobody_else_gets_them() {
    let loss = Loss::new();
    assert_eq!(won(&open(&url_of(&loss.server, "root:rootpass")), &names()), 0);
    loss.assert_restored();
}

/// Restoring the names of a carrier takes 16 round trips. A hedged keep-alive that finishes first cancels the
/// rest.
#[test]
fn a_hedged_keep_alive_restores_the_names_of_an_ended_carrier_too() {
    let loss = Loss::new();
    loss.proxy.delay(Direction::ToClient, Duration::from_millis(100));
    tokens(&loss.node);
    loss.assert_restored();
}

#[test]
fn a_cancelled_keep_alive_leaves_the_names_of_an_ended_carrier_to_the_next_one() {
    const ROUND_TRIP: Duration = Duration::from_millis(40);
    let loss = Loss::new();
    loss.proxy.delay(Direction::ToClient, ROUND_TRIP);
    // Each attempt has time for one more round trip, so some are cancelled between the listing and the last
    // write.
    let succeeded = (1..200).find(|trips| loss.node.keep_alive(ROUND_TRIP * *trips).is_ok());
    assert!(succeeded.is_some_and(|attempt| attempt > 1), "{succeeded:?}");
    loss.assert_restored();
}
