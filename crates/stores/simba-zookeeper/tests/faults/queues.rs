//! Queues, in which those who wait find out by themselves that it is their turn.

use simba_backend::{Acquired, LeaseName, Outcome};
use simba_proxy::Direction;
use simba_tck::{Shortcuts, trouble};

use crate::rig::{Node, PLENTY, SHORT, Shared, eventually, name, open, operator, wait};

#[test]
fn a_waiter_for_very_many_leases_is_notified_of_each_release() {
    let server = Shared::new();
    let owner = open(&server.url());
    let waiter = open(&server.url());
    trouble::who_waits_for_very_many_leases_hears_of_each(&owner, &waiter, || {});
}

/// Nobody watches the queue, so the second waiter does not learn that it has become the first.
#[test]
fn a_waiter_that_passes_the_first_removes_nobody_behind_itself() {
    let server = Shared::new();
    let operator = operator(&server);

    for (lease, first_leaves) in [("first-is-silent", false), ("first-is-gone", true)] {
        let [owner, first, second, third] = [(); 4].map(|()| open(&server.url()));
        let names = [name(lease)];
        let wins = |node: &Node| {
            let answer = wait(node.store.acquire_or_queue(node.session, &names, &[], PLENTY)).unwrap();
            matches!(answer, Acquired::Judged { outcomes, .. } if matches!(outcomes[0], Outcome::Won { .. }))
        };
        let queue = || wait(operator.list_children(&format!("{}/lease/{lease}", server.base))).unwrap();

        let token = owner.take(lease, PLENTY).unwrap();
        assert!(!wins(&first) && !wins(&second));
        let ahead = queue();
        assert!(!wins(&third));
        let mut behind = queue();
        behind.retain(|place| !ahead.contains(place));
        assert_eq!((ahead.len(), behind.len()), (2, 1));

        owner.release(lease, token, PLENTY).unwrap();
        if first_leaves {
            wait(first.store.leave_queues(first.session, &names, PLENTY)).unwrap();
        }
        eventually("the second waiter has the lease", || wins(&second));

        assert_eq!(queue(), behind, "{lease}");
    }
}

/// No reply arrives, so an acquire that read first would never write.
#[test]
fn a_new_name_and_a_key_are_taken_in_one_round_trip() {
    let server = Shared::new();
    let (proxy, url) = server.proxy();
    let operator = operator(&server);
    for (text, directory) in [("new", "held"), ("~account=ada", "held-keyed")] {
        let node = open(&url);
        let acquire = |text: &str, limit| {
            wait(node.store.try_acquire(node.session, &[LeaseName::stored(text).unwrap()], limit))
        };
        // The first key of a family reads its record.
        acquire(&format!("~account={directory}"), PLENTY).unwrap();
        proxy.hold(Direction::ToClient);
        acquire(text, SHORT).unwrap_err();
        let held = format!("{}/{directory}/{text}", server.base);
        eventually("the server has granted it", || wait(operator.check_stat(&held)).unwrap().is_some());
        proxy.pass(Direction::ToClient);
    }
}
