//! Queues, in which those who wait find out by themselves that it is their turn.

use simba_backend::LeaseName;
use simba_proxy::Direction;
use simba_tck::trouble;

use crate::rig::{PLENTY, SHORT, Shared, eventually, open, operator, wait};

#[test]
fn a_waiter_for_very_many_leases_is_notified_of_each_release() {
    let server = Shared::new();
    let owner = open(&server.url());
    let waiter = open(&server.url());
    trouble::who_waits_for_very_many_leases_hears_of_each(&owner, &waiter, || {});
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
            wait(node.store.acquire(node.session, &[LeaseName::stored(text).unwrap()], limit))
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
