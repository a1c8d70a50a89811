//! Queues, in which those who wait find out by themselves that it is their turn.

use simba_backend::Hint;
use simba_services::Etcd;
use simba_tck::{Shortcuts, trouble};

use crate::rig::{PLENTY, Watcher, name, open, proxy, wait, won};

#[test]
fn a_waiter_that_missed_a_release_is_notified_later() {
    let server = Etcd::start();
    let (proxy, url) = proxy(&server);
    let cut = || {
        proxy.refuse();
        proxy.reset();
    };
    let heal = || proxy.welcome();
    trouble::a_release_during_a_cut_is_heard_of_later(&open(&server.url()), &open(&url), cut, heal);
}

#[test]
fn who_waits_in_a_queue_hears_of_no_other_release() {
    let server = Etcd::start();
    let owner = open(&server.url());
    let waiter = open(&server.url());
    trouble::who_waits_in_a_queue_hears_of_no_other_release(&owner, &waiter);
}

/// For each place the watch has watches of its own on etcd, so their number has a limit.
#[test]
fn a_waiter_for_very_many_leases_is_notified_of_each_release() {
    let server = Etcd::start();
    let owner = open(&server.url());
    let waiter = open(&server.url());
    let places = || server.ctl(&["get", "--prefix", "simba//q/", "--keys-only"]).split_whitespace().count();
    trouble::who_waits_for_very_many_leases_hears_of_each(&owner, &waiter, || assert_eq!(places(), 64));
    assert_eq!(places(), 0, "whoever gets a lease gives up the place");
}

/// Each number is a silent waiter, and says how many leading digits its session shares with the live one
/// behind them.
#[test]
fn a_waiter_is_notified_at_the_front_of_the_queue_and_not_at_the_front_of_its_samples() {
    let server = Etcd::start();
    let owner = open(&server.url());

    for (lease, queue) in [("a", [2, 0, 0, 0]), ("b", [1, 0, 0, 0]), ("c", [2, 2, 1, 0]), ("d", [0, 0, 1, 2])]
    {
        let waiter = open(&server.url());
        let token = won(&owner, lease);
        let own = format!("{:016x}", waiter.session.get());
        let prefix = format!("simba//q/{lease}/");
        for (n, shared) in queue.into_iter().enumerate() {
            let other = u8::from(own[shared..].starts_with('0'));
            let digits = format!("{}{other}", &own[..shared]);
            assert_eq!(server.ctl(&["put", &format!("{prefix}{digits:0<15}{n}"), "x"]).trim(), "OK");
        }

        wait(waiter.store.acquire_or_queue(waiter.session, &[name(lease)], &[], PLENTY)).unwrap();
        let places = || server.ctl(&["get", "--prefix", &prefix, "--keys-only"]).split_whitespace().count();
        assert_eq!(places(), 5);

        owner.release(lease, token, PLENTY).unwrap();
        let watcher = Watcher::start(waiter.store.clone());
        watcher.waits_for(&Hint::Freed(name(lease)), "when the silent ones were passed");
        assert!(places() <= 2, "{queue:?}: only the first two are notified");
    }
}
