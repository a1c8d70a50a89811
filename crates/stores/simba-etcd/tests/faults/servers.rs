//! One member: it restarts, stands still, is full, is cut off.

use std::time::Duration;

use simba_backend::{Effect, FailureKind, FencingToken, Forced, Hint, InspectQuery, KeepAlive, Level};
use simba_services::{Etcd, wait_until};
use simba_tck::{Shortcuts, trouble};

use crate::rig::{
    LEASE, PLENTY, Watcher, again, grant, name, now, open, owner, proxy, store, wait, with_expiring_owner,
    won,
};

#[test]
fn a_restart_ends_no_term() {
    let mut server = Etcd::start();
    trouble::a_restart_ends_no_term(&open(&server.url()), &mut server, Etcd::kill, Etcd::start_again);
}

/// Whoever ends in order after a quiet time ends at once: nobody would repeat these calls for him.
#[test]
fn connections_that_were_cut_meanwhile_are_replaced() {
    let server = Etcd::start();
    let (proxy, url) = proxy(&server);
    let node = open(&url);
    let token = won(&node, "a");
    proxy.reset();
    node.release("a", token, PLENTY).expect("the first release");
    proxy.reset();
    wait(node.store.close(node.session, PLENTY)).expect("the first close");
    assert!(won(&open(&url), "a") > token);
}

/// A frozen process answers nothing, and its kernel takes every connection and every byte: the hardest kind
/// of silence.
#[test]
fn no_call_to_a_frozen_member_outlives_its_limit_and_the_connections_are_replaced() {
    let server = Etcd::start();
    let freeze = || server.process().freeze();
    let thaw = || server.process().thaw();
    let node = open(&server.url());
    let stranger = store(&server.url());
    trouble::a_frozen_server_outlives_no_limit(&node, &*stranger, freeze, thaw);
}

/// The client's network has forgotten its connections, and tells nobody.
#[test]
fn connections_that_fell_silent_cost_no_renewal() {
    let server = Etcd::start();
    let (proxy, url) = proxy(&server);
    trouble::a_silence_costs_no_renewal(&open(&url), || proxy.freeze());
}

// Guarantee: A watch for releases that was disconnected reconnects and reports that it missed some.
/// Who waits hears of a release again after whatever cut the watch, and is told that it missed news.
#[test]
fn the_watch_comes_back_after_a_cut_a_silence_and_a_restart() {
    let mut server = Etcd::start();
    let (proxy, url) = proxy(&server);
    let troubles: [trouble::Trouble<'_, Etcd>; 3] =
        [("a cut", &|_| proxy.reset()), ("a silence", &|_| proxy.freeze()), ("a restart", &restart)];
    trouble::the_watch_comes_back(store(&url), &mut server, |server| open(&server.url()), &troubles);
}

fn restart(server: &mut Etcd) {
    server.kill();
    server.start_again();
}

/// Throws away all revisions but the current one.
fn compact(server: &Etcd) {
    let status = server.ctl(&["endpoint", "status", "-w", "json"]);
    let at = status.split("\"revision\":").nth(1).and_then(|rest| rest.split([',', '}']).next()).unwrap();
    server.try_ctl(&["compact", at]).unwrap();
}

/// Writes until the database has no room.
pub(crate) fn fill(server: &Etcd) {
    let filler = "x".repeat(100_000);
    for n in 0..100 {
        if server.try_ctl(&["put", &format!("filler-{n}"), &filler]).is_err() {
            break;
        }
    }
    wait_until("the alarm", || server.ctl(&["alarm", "list"]).contains("NOSPACE"));
}

/// What `simba doctor` advises then.
pub(crate) fn make_room(server: &Etcd) {
    assert!(server.ctl(&["del", "--prefix", "filler-"]).parse::<u32>().unwrap() > 0);
    compact(server);
    server.try_ctl(&["defrag"]).unwrap();
    server.try_ctl(&["alarm", "disarm"]).unwrap();
}

#[test]
fn a_full_member_is_busy_keeps_sessions_and_says_so() {
    let server = Etcd::start_with(&["--quota-backend-bytes", "1048576"]);
    let node = open(&server.url());
    let token = won(&node, "a");

    fill(&server);
    let failure = wait(node.store.open(LEASE, &owner(), PLENTY)).unwrap_err();
    assert_eq!((failure.kind, failure.effect), (FailureKind::Busy, Effect::None), "{failure:?}");
    // Some versions do not count what is written by a transaction inside another one, and so take acquires.
    if let Err(failure) = node.take("b", PLENTY) {
        assert_eq!((failure.kind, failure.effect), (FailureKind::Busy, Effect::None), "{failure:?}");
    } else {
        let token = node.take("b", PLENTY).unwrap();
        node.release("b", token, PLENTY).unwrap();
    }
    assert_eq!(node.owned(PLENTY), Ok(Some(vec![grant("a", token)])), "nothing is written by a keep-alive");

    let found = wait(node.store.examine(PLENTY));
    assert!(
        found.findings.iter().any(|f| f.level == Level::Fail && f.advice.contains("alarm disarm")),
        "{found:?}"
    );

    make_room(&server);
    again("a session", |limit| wait(node.store.open(LEASE, &owner(), limit)));
    again("an acquire", |limit| node.take("b", limit));
}

#[test]
fn a_full_member_refuses_a_forced_release_and_names_the_eviction_that_works() {
    let server = Etcd::start_with(&["--quota-backend-bytes", "1048576"]);
    let node = open(&server.url());
    let token = FencingToken::new(won(&node, "a")).unwrap();
    fill(&server);
    let operator = store(&server.url());
    let failure = wait(operator.force_release(&name("a"), token, PLENTY)).unwrap_err();
    assert!(failure.message.contains("`simba evict`"), "{failure}");
    assert_eq!(wait(operator.evict(node.session, PLENTY)), Ok(true));
    assert_eq!(server.ctl(&["get", "simba//h/a"]), "");
}

// Guarantee: A compaction, a full database and foreign keys harm no session.
/// Revisions are thrown away under the watch, the known revision of the set and the claims: none of them is
/// needed.
#[test]
fn a_compaction_harms_nothing() {
    let server = Etcd::start();
    let node = open(&server.url());
    let watcher = Watcher::start(store(&server.url()));
    watcher.waits_for(&Hint::Missed, "at first");
    let mut last = 0;
    for _ in 0..5 {
        let token = won(&node, "a");
        assert!(token > last);
        last = token;
        compact(&server);
        assert_eq!(node.owned(PLENTY), Ok(Some(vec![grant("a", token)])));
        watcher.forget();
        node.release("a", token, PLENTY).unwrap();
        watcher.waits_for(&Hint::Freed(name("a")), "after a compaction");
    }
}

#[test]
fn keys_and_leases_of_others_are_left_as_they_are() {
    let server = Etcd::start();
    let before = [("a", "plain"), ("simba", "x"), ("simba/l/a", "y"), ("simba/staging/l/a", "z")];
    for (key, value) in before {
        assert_eq!(server.ctl(&["put", key, value]), "OK");
    }
    let granted = server.ctl(&["lease", "grant", "3600"]);
    let lease = granted.split_whitespace().nth(1).unwrap();

    let node = open(&server.url());
    let token = won(&node, "a");
    node.release("a", token, PLENTY).unwrap();
    // Another program's etcd lease is not a session, and is not evicted.
    let foreign = simba_backend::SessionId::new(u128::from_str_radix(lease, 16).unwrap());
    assert_eq!(wait(node.store.evict(foreign, PLENTY)), Ok(false));
    wait(node.store.close(node.session, PLENTY)).unwrap();

    for (key, value) in before {
        assert_eq!(server.ctl(&["get", key, "--print-value-only"]), value);
    }
    assert!(server.ctl(&["lease", "timetolive", lease]).contains("remaining"), "it is there still");
    let query = InspectQuery { prefix: String::new(), after: None, limit: 10 };
    assert_eq!(wait(node.store.inspect(&query, PLENTY)).unwrap().leases.len(), 1);
}

/// A session that nobody renews leaves only the records with the tokens.
#[test]
fn the_records_of_a_crashed_node_are_deleted() {
    let server = Etcd::start();
    let keys = || server.ctl(&["get", "--prefix", "simba/", "--keys-only"]);
    let lasting = open(&server.url());
    won(&lasting, "a");
    assert_eq!(keys().split_whitespace().count(), 6, "{}", keys());
    wait(lasting.store.close(lasting.session, PLENTY)).unwrap();

    let (node, token) = with_expiring_owner(&server.url(), "a", 1, |node, token, _| Some((node, token)));
    wait_until("only the record is left", || keys().split_whitespace().eq(["simba//l/a"]));
    assert_eq!(node.keep_alive(PLENTY), Ok(KeepAlive::Expired));
    let gone = FencingToken::new(token).unwrap();
    assert_eq!(wait(node.store.force_release(&name("a"), gone, PLENTY)), Ok(Forced::Free));
}

// Guarantee: Lease durations are whole seconds, rounded down, and reported as granted.
/// What is asked of etcd in whole seconds is never promised for longer than was asked.
#[test]
fn lease_times_are_rounded_down_and_reported_as_granted() {
    let server = Etcd::start();
    let store = store(&server.url());
    for (asked, granted) in [(400, 400), (1_000, 1_000), (2_900, 2_000), (10_000, 10_000)] {
        let [asked, granted] = [asked, granted].map(Duration::from_millis);
        wait_until("a keep-alive before the session expires", || {
            let sent = now();
            let kept = wait(store.open(asked, &owner(), PLENTY)).and_then(|opened| {
                assert_eq!((opened.granted, opened.remaining), (granted, granted), "{asked:?}");
                wait(store.keep_alive(opened.session, None, PLENTY))
            });
            let Ok(KeepAlive::Alive { remaining, .. }) = kept else {
                assert!(sent.elapsed() >= granted, "{asked:?}: {kept:?}");
                return false;
            };
            assert_eq!(remaining, granted);
            true
        });
    }
}

/// A cluster keeps every revision until it is compacted: nodes that do nothing but live must not fill it.
#[test]
fn a_keep_alive_makes_no_revision() {
    let server = Etcd::start();
    let node = open(&server.url());
    won(&node, "a");
    let revision = || {
        let status = server.ctl(&["endpoint", "status", "-w", "json"]);
        status.split("\"revision\":").nth(1).and_then(|rest| rest.split([',', '}']).next()).map(str::to_owned)
    };
    let before = revision();
    for _ in 0..20 {
        node.keep_alive(PLENTY).unwrap();
    }
    assert!(before.is_some());
    assert_eq!(revision(), before);
}
