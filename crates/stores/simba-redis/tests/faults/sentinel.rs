//! A master that stood still, was replaced, and wakes: for some ten seconds it believes in itself, and
//! serves.

use std::thread;

use simba_backend::{Effect, FailureKind};
use simba_services::{Redis, Sentinels};

use crate::rig::{Node, PLENTY, SOON, again, eventually, open, stable_sentinels};

/// Has the Sentinels replace the first server, which stands still until `thaw` is called by `during`.
fn replace(all: &Sentinels, during: impl FnOnce(&(dyn Fn() + Sync))) {
    let [first, second] = all.servers();
    let sessions = |server: &Redis| server.cli(&["keys", "simba:s:*"]).lines().count();
    eventually("the replica knows the sessions", || sessions(first) == sessions(second));
    first.process().freeze();
    all.fail_over_after(SOON);
    eventually("the Sentinels name the other", || all.master_port() == Some(second.port()));
    all.fail_over_after(PLENTY);
    during(&|| first.process().thaw());
}

// Guarantee: Once a process has found a new master, the old one answers none of its calls.
#[test]
fn a_master_that_was_replaced_hands_out_no_lease() {
    let all = stable_sentinels();
    let [first, second] = all.servers();
    let idle = open(&all.url());
    let asking = open(&all.url());
    for (node, lease) in [(&idle, "a"), (&asking, "b")] {
        assert_eq!(node.take(lease, PLENTY), Ok(1));
    }

    let renewed = |node: &Node| again("a renewal by the new master", |limit| node.owned(limit)).is_some();
    replace(&all, |thaw| {
        thread::scope(|scope| {
            // Its question waits at the old master, and is answered when that wakes.
            let asked = scope.spawn(|| asking.take("asked-before", PLENTY));
            assert!(renewed(&idle) && renewed(&asking));
            thaw();
            let late = idle.take("asked-after", PLENTY);
            let asked = asked.join().unwrap();
            eprintln!("asked before: {asked:?}, after: {late:?}, deposed is master: {}", first.is_master());

            for (lease, won) in [("asked-before", asked), ("asked-after", late)] {
                let is_known = !second.cli(&["hget", "simba:terms", lease]).is_empty();
                assert!(won.is_err() || is_known, "{lease} is a lease of the old master");
            }
        });
    });
}

/// The old master refuses a call, since it misses its replica. The next call finds the new one.
#[test]
fn a_master_without_its_replicas_is_not_asked_again() {
    let all = stable_sentinels();
    let first = &all.servers()[0];
    let node = open(&all.url());
    assert_eq!(node.take("a", PLENTY), Ok(1));
    assert_eq!(first.cli(&["config", "set", "min-replicas-to-write", "1"]), "OK");
    replace(&all, |thaw| {
        thaw();
        eventually("the old master misses its replica", || {
            first.cli(&["info", "replication"]).contains("min_slaves_good_slaves:0")
        });
        let failure = node.take("b", PLENTY).unwrap_err();
        assert_eq!((failure.kind, failure.effect), (FailureKind::Busy, Effect::None), "{failure:?}");
        assert_eq!(node.take("b", PLENTY), Ok(1));
    });
}
