//! What people delete at the servers' own prompt, and what they free while a call is under way.

use std::time::Duration;

use simba_backend::{Acquired, FencingToken, Forced, Grant, KeepAlive, LeaseName, Outcome, Owned, Version};
use simba_proxy::Direction;
use simba_tck::Shortcuts;

use crate::rig::{PLENTY, Shared, again, grant, name, open, operator, store, wait};

fn delete(server: &Shared, node: &str) {
    wait(operator(server).delete(&format!("{}/{node}", server.base), None)).unwrap();
}

/// A keep-alive looks at a few of many leases. In the end it finds the one that was taken past the contract.
#[test]
fn a_manual_change_is_found_among_many_leases() {
    let server = Shared::new();
    let node = open(&server.url());
    let names: Vec<_> = (0..400).map(|n| name(&format!("many-{n}"))).collect();
    wait(node.store.try_acquire(node.session, &names, PLENTY)).unwrap();
    assert_eq!(node.owned(PLENTY).unwrap().unwrap().len(), 400);
    delete(&server, "held/many-123");
    let known = Some(Version(400));
    let calls = (1..).find(|_| match wait(node.store.keep_alive(node.session, known, PLENTY)).unwrap() {
        KeepAlive::Alive { owned: Owned::Unchanged, .. } => false,
        KeepAlive::Alive { owned: Owned::Listed { version, leases }, .. } => {
            assert_eq!((version, leases.len()), (Version(401), 399));
            true
        }
        KeepAlive::Expired => panic!("the session lives"),
    });
    // By turns all of them, eight at a time.
    assert!(calls.unwrap() <= 51, "{calls:?}");
}

/// The keep-alive that notices the deletion needs a second request to raise the version.
#[test]
fn a_deleted_lease_is_reported_although_the_keep_alive_that_noticed_it_failed() {
    let server = Shared::new();
    let (proxy, url) = server.proxy();
    let node = open(&url);
    node.take("a", PLENTY).unwrap();

    let keep_alive = |limit| wait(node.store.keep_alive(node.session, Some(Version(1)), limit));
    let request = (0..3).map(|_| {
        let before = proxy.counts();
        keep_alive(PLENTY).unwrap();
        proxy.counts().since(&before).to_server
    });
    // The smallest of three has no ping in it.
    let request = request.min().unwrap();

    delete(&server, "held/a");
    proxy.cut_after(Direction::ToServer, request + 20);
    // It fails, or goes on over a new connection.
    drop(keep_alive(PLENTY));
    proxy.heal();

    let kept = again("a keep-alive", keep_alive);
    let KeepAlive::Alive { owned: Owned::Listed { leases, .. }, .. } = kept else { panic!("{kept:?}") };
    assert_eq!(leases, []);
}

// Guarantee: An owner notices the deletion of a node of its lease.
/// The nodes of leases are never deleted, so somebody may tidy them up.
#[test]
fn a_lease_whose_znode_was_deleted_stays_held_and_can_be_released() {
    let server = Shared::new();
    let node = open(&server.url());
    let token = node.take("a", PLENTY).unwrap();
    delete(&server, "lease/a");
    let other = open(&server.url());
    assert_eq!(other.take("a", PLENTY), Ok(0));
    let kept = wait(node.store.keep_alive(node.session, Some(Version(1)), PLENTY)).unwrap();
    let KeepAlive::Alive { owned: Owned::Listed { leases, .. }, .. } = kept else { panic!("{kept:?}") };
    assert_eq!(leases, [grant("a", token)]);
    assert_eq!(node.take("a", PLENTY), Ok(token));
    node.release("a", token, PLENTY).unwrap();
    assert!(other.take("a", PLENTY).unwrap() > token);
}

/// A call for many leases takes several transactions, and a person frees `z` between them. The call must not
/// count that as its own change.
#[test]
fn a_forced_release_between_two_transactions_of_a_call_is_reported() {
    let server = Shared::new();
    let (proxy, url) = server.proxy();
    let node = open(&url);
    let first = FencingToken::new(node.take("z", PLENTY).unwrap()).unwrap();
    let more: Vec<_> = (0..401).map(|n| name(&format!("more-{n:03}"))).collect();
    let person = store(&server.url());
    let client = operator(&server);
    wait(person.last_claim(&name("z"), PLENTY)).expect("a connection");
    let is_held =
        async |name| client.check_stat(&format!("{}/held/{name}", server.base)).await.unwrap().is_some();

    proxy.hold(Direction::ToServer);
    proxy.hold(Direction::ToClient);
    let force = async {
        // One round trip at a time.
        while !is_held(&more[0]).await {
            for direction in [Direction::ToServer, Direction::ToClient] {
                proxy.pass(direction);
                tokio::time::sleep(Duration::from_millis(10)).await;
                proxy.hold(direction);
            }
        }
        let forced = person.force_release(&name("z"), first, PLENTY).await.unwrap();
        std::assert_matches!(forced, Forced::Freed { .. });
        assert!(!is_held(&more[400]).await, "the last transaction is still to come");
        proxy.pass(Direction::ToServer);
        proxy.pass(Direction::ToClient);
    };

    let acquired = wait(async { tokio::join!(node.store.try_acquire(node.session, &more, PLENTY), force).0 });
    let Acquired::Judged { step, outcomes } = acquired.unwrap() else { panic!("the session lives") };
    assert!(outcomes.iter().all(|outcome| matches!(outcome, Outcome::Won { .. })));

    let kept = wait(node.store.keep_alive(node.session, Some(step.after), PLENTY)).unwrap();
    let KeepAlive::Alive { owned, .. } = kept else { panic!("the session lives") };
    assert_eq!((step.before, step.after), (Version(1), Version(402)), "its own changes");
    let Owned::Listed { version, leases } = owned else { panic!("something has changed") };
    assert_eq!((version, leases.len()), (Version(403), 401));
    assert!(leases.iter().all(|grant| grant.name != name("z")));
}

/// An eviction may end in its middle: what is held by nobody's session is free for whoever wants it.
#[test]
fn a_lease_whose_session_has_no_node_is_taken_over() {
    let server = Shared::new();
    let (proxy, url) = server.proxy();
    let node = open(&url);
    let token = node.take("a", PLENTY).unwrap();

    // The owner would notice the deletion at its next beat, and close its session, which frees the lease.
    proxy.hold(Direction::ToServer);
    let id = format!("{:016x}", node.session.get());
    let paths = ["set", "beat", "session"].map(|directory| format!("{}/{directory}/{id}", server.base));
    let client = operator(&server);
    wait(async {
        let mut multi = client.new_multi_writer();
        for path in &paths {
            multi.add_delete(path, None).unwrap();
        }
        multi.commit().await.unwrap();
        let held = client.check_stat(&format!("{}/held/a", server.base)).await.unwrap();
        held.expect("its node is still there");
    });

    let other = open(&server.url());
    let next = other.take("a", PLENTY).unwrap();
    assert!(next > token, "{next} is not above {token}");

    proxy.pass(Direction::ToServer);
    assert_eq!(node.keep_alive(PLENTY), Ok(KeepAlive::Expired));
    assert_eq!(node.release("a", token, PLENTY).unwrap().step, None);
    assert_eq!(other.owned(PLENTY), Ok(Some(vec![grant("a", next)])));

    // Its own end frees nothing of the next owner's.
    wait(node.store.close(node.session, PLENTY)).unwrap();
    assert_eq!(other.owned(PLENTY), Ok(Some(vec![grant("a", next)])));
}

/// The release expects one change from an acquire of its own session. That one fails, and an operator makes
/// one instead.
#[test]
fn the_release_of_a_key_does_not_take_a_forced_release_for_its_sessions_own_change() {
    let server = Shared::new();
    let (proxy, url) = server.proxy();
    let node = open(&url);
    let other = open(&server.url());
    let key = [LeaseName::stored("~user=1").unwrap()];
    let busy = [name("busy")];
    other.take("busy", PLENTY).unwrap();

    let won = |acquired| match acquired {
        Ok(Acquired::Judged { outcomes, .. }) if let [Outcome::Won { token }] = outcomes[..] => {
            [Grant { name: key[0].clone(), token }]
        }
        refused => panic!("{refused:?}"),
    };
    let first = won(wait(node.store.try_acquire(node.session, &key, PLENTY)));

    proxy.hold(Direction::ToClient);
    let takeover = async {
        // The reads of the release reach the server meanwhile.
        tokio::time::sleep(Duration::from_millis(100)).await;
        other.store.force_release(&key[0], first[0].token, PLENTY).await.unwrap();
        let second = won(other.store.try_acquire(other.session, &key, PLENTY).await);
        proxy.pass(Direction::ToClient);
        second
    };

    let release = node.store.free(node.session, &first, PLENTY);
    let acquire = node.store.try_acquire(node.session, &busy, PLENTY);
    let (_, _, [second]) = wait(async { tokio::join!(biased; release, acquire, takeover) });
    assert!(other.owned(PLENTY).unwrap().unwrap().contains(&second));
}
