//! What people do at etcd's own prompt.

use simba_backend::{FencingToken, Forced, KeepAlive, Owned, Version};
use simba_services::Etcd;
use simba_tck::Shortcuts;

use crate::rig::{Node, PLENTY, grant, name, open, wait, won};

/// The list that a keep-alive answers to whoever knows this version; `None` if nothing has changed.
fn listed(node: &Node, known: u64) -> Option<(u64, Vec<(String, u64)>)> {
    match wait(node.store.keep_alive(node.session, Some(Version(known)), PLENTY)).unwrap() {
        KeepAlive::Alive { owned: Owned::Unchanged, .. } => None,
        KeepAlive::Alive { owned: Owned::Listed { version, leases }, .. } => {
            let leases = leases.iter().map(|grant| (grant.name.to_string(), grant.token.get()));
            Some((version.0, leases.collect()))
        }
        KeepAlive::Expired => panic!("the session lives"),
    }
}

/// Nobody gets it before its owner has heard of it; and then it is not left to the end of his session.
#[test]
fn a_manually_deleted_lease_is_free_once_its_owner_has_noticed() {
    let server = Etcd::start();
    let node = open(&server.url());
    let other = open(&server.url());
    let session = format!("{:016x}", node.session.get());

    for (round, deleted) in [vec!["h/a"], vec!["h/a", "o/SESSION/a"]].into_iter().enumerate() {
        let before = round as u64 * 3;
        let token = won(&node, "a");
        for key in deleted {
            assert_eq!(server.ctl(&["del", &format!("simba//{}", key.replace("SESSION", &session))]), "1");
        }
        assert_eq!(other.take("a", PLENTY), Ok(0), "its owner has heard nothing");

        let (version, leases) = listed(&node, before + 1).expect("the owner is told");
        let [(lease, later)] = leases.as_slice() else { panic!("{leases:?}") };
        assert_eq!((version, lease.as_str()), (before + 2, "a"));
        assert!(*later > token, "it is another term's");
        assert_eq!(listed(&node, before + 2), None);
        assert_eq!(other.take("a", PLENTY), Ok(0), "its owner has not given it back");

        node.release("a", *later, PLENTY).unwrap();
        let next = won(&other, "a");
        assert!(next > *later);
        other.release("a", next, PLENTY).unwrap();
    }
}

/// Without its counts a session begins again at version 0, and comes to the known one again.
#[test]
fn a_forced_release_is_reported_to_a_session_whose_counters_were_deleted() {
    let server = Etcd::start();
    let node = open(&server.url());
    let token = won(&node, "a");
    let counts = format!("simba//c/{:016x}/", node.session.get());
    assert_eq!(server.ctl(&["del", "--prefix", &counts]), "1");
    assert_eq!(listed(&node, 1), Some((0, vec![("a".to_owned(), token)])));
    let term = FencingToken::new(token).unwrap();
    let forced = wait(node.store.force_release(&name("a"), term, PLENTY));
    std::assert_matches!(forced, Ok(Forced::Freed { .. }));
    assert_eq!(listed(&node, 1), Some((1, Vec::new())), "the version is the known one by chance");
}

// Guarantee: Manually deleting an owner's key frees the lease only after its owner has noticed.
/// A keep-alive looks at a few of many leases, and goes on behind them. In the end it finds the one that a
/// person deleted.
#[test]
fn a_manual_change_is_found_among_many_leases() {
    let server = Etcd::start();
    let node = open(&server.url());
    let names: Vec<_> = (0..200).map(|n| name(&format!("many-{n:03}"))).collect();
    wait(node.store.try_acquire(node.session, &names, PLENTY)).unwrap();
    assert_eq!(node.owned(PLENTY).unwrap().unwrap().len(), 200);

    for (round, victim) in ["many-000", "many-123", "many-199"].iter().enumerate() {
        assert_eq!(server.ctl(&["del", &format!("simba//h/{victim}")]), "1");
        let other = open(&server.url());
        assert_eq!(other.take(victim, PLENTY), Ok(0), "its owner has not given it back");

        // Another session takes the lease unnoticed, so it has two holders until the first one's keep-alive
        // samples it.
        assert_eq!(server.ctl(&["del", &format!("simba//l/{victim}")]), "1");
        won(&other, victim);

        let known = Some(Version(200 + round as u64));
        let calls =
            (1..60).find(|_| match wait(node.store.keep_alive(node.session, known, PLENTY)).unwrap() {
                KeepAlive::Alive { owned: Owned::Unchanged, .. } => false,
                KeepAlive::Alive { owned: Owned::Listed { version, leases }, .. } => {
                    assert_eq!(version, Version(201 + round as u64));
                    assert!(
                        leases.len() == 199 - round
                            && leases.iter().all(|grant| grant.name.as_str() != *victim)
                    );
                    true
                }
                KeepAlive::Expired => panic!("the session lives"),
            });
        // All of them are looked at in 25 calls.
        assert!(calls.is_some_and(|calls| calls <= 25), "{calls:?}");
    }
}

/// What a person deleted is won again by the same session before it has missed it: the new term's token
/// counts.
#[test]
fn a_manually_deleted_lease_is_acquired_again_with_a_new_token() {
    let server = Etcd::start();
    let node = open(&server.url());
    let first = won(&node, "a");
    assert_eq!(server.ctl(&["del", "simba//h/a"]), "1");
    let second = won(&node, "a");
    assert!(second > first);
    for _ in 0..3 {
        assert_eq!(node.owned(PLENTY), Ok(Some(vec![grant("a", second)])));
    }
    node.release("a", first, PLENTY).unwrap();
    assert_eq!(node.owned(PLENTY), Ok(Some(vec![grant("a", second)])));
    node.release("a", second, PLENTY).unwrap();
    assert_eq!(node.owned(PLENTY), Ok(Some(Vec::new())));
}

/// Its owner gives a lease back that a person has deleted: nobody has to wait for the end of his session.
#[test]
fn a_manually_deleted_lease_can_be_released() {
    let server = Etcd::start();
    let node = open(&server.url());
    let token = won(&node, "a");
    assert_eq!(server.ctl(&["del", "simba//h/a"]), "1");
    let other = open(&server.url());
    assert_eq!(other.release("a", token, PLENTY).unwrap().step.map(|step| step.after), Some(Version(0)));
    assert_eq!(other.take("a", PLENTY), Ok(0), "it is the first one's");
    let released = node.release("a", token, PLENTY).unwrap();
    assert_eq!(released.step.map(|step| (step.before, step.after)), Some((Version(1), Version(2))));
    assert!(won(&other, "a") > token);
    assert_eq!(node.owned(PLENTY), Ok(Some(Vec::new())));
}
