//! Sessions that end too early, and what their owners were promised.

use simba_backend::{Effect, Failure, FailureKind, Forced, HeldRecord, InspectQuery, KeepAlive};
use simba_proxy::Direction;
use simba_services::{Etcd, wait_until};
use simba_tck::Shortcuts;

use crate::{
    clusters::{leader, stable},
    rig::{
        LEASE, Node, PLENTY, again, grant, name, now, open, owner, proxy, store, wait, with_expiring_owner,
        won,
    },
    servers::{fill, make_room},
};

/// Asks for the lease until it is free; the token.
pub(crate) fn takes_over(node: &Node) -> u64 {
    again("a takeover", |limit| match node.take("a", limit)? {
        0 => Err(Failure::new(FailureKind::Busy, Effect::None, "somebody may believe that he has it")),
        token => Ok(token),
    })
}

// Guarantee: A session that etcd revokes too early still keeps its leases from others until its last promise
// has run out.
/// The test revokes a session that was just renewed, as a leader does that was replaced in its sleep.
#[test]
fn a_revoked_session_keeps_its_leases_for_the_promised_time() {
    let server = Etcd::start();
    let url = server.url();
    // The store that renews did not open the session, and does not know how old its lease is.
    let (node, token, sent, remaining) = with_expiring_owner(&url, "a", 3, |node, token, _| {
        let sent = now();
        let KeepAlive::Alive { remaining, .. } = node.keep_alive(PLENTY).unwrap() else { return None };
        server.try_ctl(&["lease", "revoke", &format!("{:x}", node.session.get())]).ok()?;
        Some((node, token, sent, remaining))
    });
    assert!(takes_over(&open(&url)) > token);
    let after = sent.elapsed();
    assert!(after >= remaining, "{after:?} after a promise of {remaining:?}");
    assert_eq!(node.keep_alive(PLENTY), Ok(KeepAlive::Expired));
}

/// A leader that was replaced in its sleep knows every lease from before. So the guard of a session moves to
/// a new one, once.
#[test]
fn a_new_leader_moves_the_guard_of_a_session() {
    let cluster = stable();
    let node = open(&cluster.url());
    won(&node, "a");
    let old = leader(&cluster);
    let next = &cluster.members()[(old + 1) % 3];
    let old = &cluster.members()[old];
    let guard_after_a_renewal = || {
        again("a keep-alive", |limit| node.keep_alive(limit));
        let shown = next.ctl(&["get", "--prefix", "simba//g/", "-w", "json"]);
        let value = shown.split("\"lease\":").nth(1).expect("a guard");
        value.split(|c: char| !c.is_ascii_digit()).next().unwrap().parse::<u128>().unwrap()
    };
    assert_eq!(guard_after_a_renewal(), node.session.get());

    let status = next.ctl(&["endpoint", "status"]);
    old.try_ctl(&["move-leader", status.split(", ").nth(1).expect("its id")]).unwrap();
    let moved = guard_after_a_renewal();
    assert_ne!(moved, node.session.get());
    for _ in 0..3 {
        assert_eq!(guard_after_a_renewal(), moved);
    }
}

/// A session that renewed in the current term of Raft, and was ended too early after that.
fn ended_early() -> (Etcd, Node, u64) {
    let mut server = Etcd::start();
    let node = open(&server.url());
    let token = won(&node, "a");
    server.kill();
    server.start_again();
    again("a keep-alive", |limit| node.keep_alive(limit));
    server.try_ctl(&["lease", "revoke", &format!("{:x}", node.session.get())]).unwrap();
    (server, node, token)
}

// Guarantee: `simba status` shows the lease of a session that etcd revoked too early as held, and
// `simba force-release` or `simba evict` frees it.
/// Its node may work on, for an hour here: whoever asks who has the name must hear of it. A group that gets
/// another number of partitions goes by that.
#[test]
fn a_name_whose_session_was_ended_early_is_shown_as_held() {
    let (server, node, token) = ended_early();
    let other = open(&server.url());
    let query = InspectQuery { prefix: String::new(), after: None, limit: 10 };
    let shown = wait(other.store.inspect(&query, PLENTY)).unwrap().leases;
    let [lease] = shown.as_slice() else { panic!("{shown:?}") };
    let Some(HeldRecord { session, owner: told, remaining, .. }) = &lease.held else { panic!("it is held") };
    assert_eq!((lease.token.get(), *session), (token, node.session));
    assert_eq!((&**told, *remaining > LEASE / 2), (&owner(), true), "{remaining:?}");
}

/// A person may free the name all the same, and so does its owner who has ended his work.
#[test]
fn a_name_whose_session_was_ended_early_can_be_freed() {
    let (server, _, token) = ended_early();
    let other = open(&server.url());
    let lease = name("a");
    let one = grant("a", token).token;
    let wrong = wait(other.store.force_release(&lease, one.next().unwrap(), PLENTY));
    assert_eq!(wrong, Ok(Forced::Other { token: one }));
    let forced = wait(other.store.force_release(&lease, one, PLENTY));
    assert_eq!(forced, Ok(Forced::Freed { token: one.next().unwrap() }));
    assert_eq!(wait(other.store.force_release(&lease, one, PLENTY)), Ok(Forced::Free));
    assert!(won(&other, "a") > token + 1);

    let (server, node, _) = ended_early();
    let other = open(&server.url());
    assert_eq!(wait(other.store.evict(node.session, PLENTY)), Ok(true));
    assert_eq!(wait(other.store.evict(node.session, PLENTY)), Ok(false));
    won(&other, "a");

    let (server, node, _) = ended_early();
    wait(node.store.close(node.session, PLENTY)).unwrap();
    won(&open(&server.url()), "a");
}

/// The first call of an eviction deletes the guard, and the second one ends the session. A renewal in between
/// puts the guard back.
#[test]
fn a_renewal_within_an_eviction_keeps_no_name() {
    let server = Etcd::start();
    let node = open(&server.url());
    won(&node, "a");
    let (proxy, url) = proxy(&server);
    let far = store(&url);
    let query = InspectQuery { prefix: String::new(), after: None, limit: 10 };
    wait(far.inspect(&query, PLENTY)).expect("a connection");
    let is_guarded = || server.ctl(&["get", "--prefix", "--keys-only", "simba/"]).contains("/g/");
    assert!(is_guarded());
    proxy.hold(Direction::ToClient);
    std::thread::scope(|scope| {
        let evicted = scope.spawn(|| wait(far.evict(node.session, PLENTY)));
        wait_until("its guard is gone", || !is_guarded());
        node.keep_alive(PLENTY).unwrap();
        proxy.pass(Direction::ToClient);
        assert_eq!(evicted.join().unwrap(), Ok(true));
    });
    won(&open(&server.url()), "a");
}

// Guarantee: A full database promises no session that it cannot protect.
/// A full database grants no lease, and so no new guard, while some versions let names be acquired there.
/// After a change of the leader nothing is promised until there is room.
#[test]
fn a_full_database_promises_nothing_that_it_cannot_guard() {
    let mut server = Etcd::start_with(&["--quota-backend-bytes", "1048576"]);
    let node = open(&server.url());
    won(&node, "a");
    fill(&server);
    node.keep_alive(PLENTY).expect("the guard stands");
    server.kill();
    server.start_again();
    for _ in 0..3 {
        let failure = node.keep_alive(PLENTY).expect_err("no room for a guard");
        assert_eq!(failure.kind, FailureKind::Busy, "{failure:?}");
    }
    make_room(&server);
    again("a keep-alive", |limit| node.keep_alive(limit));
}
