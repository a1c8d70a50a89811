//! With the default URL, a restart, a flush or a full memory gives no second owner and no lower token.

use std::{sync::Arc, time::Duration};

use simba_backend::{DynBackend, Effect, FailureKind};
use simba_redis::{RedisBackend, RedisConfig};
use simba_services::Redis;
use simba_tck::rig::now;

use crate::rig::{LEASE, Node, PLENTY, again, grant, open, owner, store, wait};

pub(crate) const BRIEF: Duration = Duration::from_secs(2);

pub(crate) fn by_default(url: &str) -> Arc<dyn DynBackend> {
    Arc::new(RedisBackend::new(RedisConfig::from_url(url).unwrap()).unwrap())
}

/// Returns the token of a new process, which tries until it gets the lease.
pub(crate) fn next_token(url: &str) -> u64 {
    let store = by_default(url);
    let mut token = 0;
    simba_services::wait_until("a grant", || {
        let session = again("a session", |limit| wait(store.open(BRIEF, &owner(), limit))).session;
        token = Node { store: Arc::clone(&store), session }.take("a", PLENTY).unwrap_or(0);
        token > 0
    });
    token
}

fn waits_for_the_forgotten_owner(forget: impl FnOnce(&mut Redis)) {
    let mut server = Redis::start();
    let before = next_token(&server.default_url());

    let forgotten = now();
    forget(&mut server);
    let after = next_token(&server.default_url());

    assert!(forgotten.elapsed() >= BRIEF, "the former owner may still work");
    assert!(after > before, "{after} is not above {before}");
}

// Guarantee: After a restart or a flush, Redis grants nothing for one lease duration, and tokens keep rising.
#[test]
fn a_restarted_server_waits_for_the_owner_that_it_has_forgotten() {
    waits_for_the_forgotten_owner(|server| {
        server.kill();
        server.start_again();
    });
}

#[test]
fn a_flushed_server_waits_for_the_owner_that_it_has_forgotten() {
    waits_for_the_forgotten_owner(|server| assert_eq!(server.cli(&["flushdb"]), "OK"));
}

#[test]
fn the_wait_is_a_failure_that_names_its_parameter() {
    let server = Redis::start();
    let failure = Node::open(by_default(&server.default_url())).unwrap().take("a", PLENTY).unwrap_err();
    assert_eq!(failure.effect, Effect::None);
    assert!(failure.message.contains("restart_wait=off"), "{failure}");
}

// Guarantee: A full Redis evicts no session, and a server that may evict any key is refused.
#[test]
fn a_volatile_policy_evicts_no_session() {
    let server = Redis::start_with(&["--save", "", "--maxmemory-policy", "volatile-lru"]);
    let node = open(&server.url());
    assert_eq!(node.take("a", PLENTY), Ok(1));
    node.keep_alive(PLENTY).unwrap();

    assert_eq!(server.cli(&["set", "page", "1", "ex", "3600"]), "OK");
    assert_eq!(server.cli(&["config", "set", "maxmemory", "1"]), "OK");
    simba_services::wait_until("the eviction", || server.cli(&["info", "keyspace"]).contains("expires=0"));
    assert_eq!(server.cli(&["config", "set", "maxmemory", "0"]), "OK");

    assert_eq!(open(&server.url()).take("a", PLENTY), Ok(0));
    assert_eq!(node.owned(PLENTY), Ok(Some(vec![grant("a", 1)])));
}

#[test]
fn a_server_that_can_evict_any_key_is_refused() {
    let server = Redis::start_with(&["--save", "", "--maxmemory-policy", "allkeys-lru"]);
    assert_eq!(open(&server.url()).take("a", PLENTY), Ok(1), "without a limit it evicts nothing");

    assert_eq!(server.cli(&["config", "set", "maxmemory", "1gb"]), "OK");
    let refused = wait(store(&server.url()).open(LEASE, &owner(), PLENTY)).unwrap_err();
    assert_eq!(refused.kind, FailureKind::Unsuitable);
    assert!(refused.message.contains("set maxmemory-policy to noeviction"), "{refused}");
}
