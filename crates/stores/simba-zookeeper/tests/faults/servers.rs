//! One server that grants less, restarts, stands still, falls silent or loses its data.

use std::{
    future::poll_fn,
    sync::atomic::{AtomicU32, Ordering},
    task::Poll,
    thread,
    time::Duration,
};

use simba_backend::{
    Acquired, Effect, Failure, FailureKind, Hint, InspectQuery, KeepAlive, Level, Outcome, Owned, Version,
};
use simba_proxy::{Direction, Proxy};
use simba_services::{TICK, ZooKeeper};
use simba_tck::{Shortcuts, trouble};
use simba_zookeeper::{ZooKeeperBackend, ZooKeeperConfig};

use crate::rig::{
    LEASE, Node, PLENTY, SHORT, Shared, Watcher, again, eventually, fails, grant, name, now, open, owner,
    proxy, store, wait,
};

#[test]
fn the_nodes_are_created_when_they_are_missing_unless_it_is_forbidden() {
    let server = Shared::new();
    let url = server.url().replace('?', "/b/c?");
    let config = ZooKeeperConfig::from_url(&url).unwrap().create(false);
    let strict = ZooKeeperBackend::new(config).unwrap();
    let failure = wait(simba_backend::Backend::open(&strict, LEASE, &owner(), PLENTY)).unwrap_err();
    assert_eq!((failure.kind, failure.effect), (FailureKind::Unsuitable, Effect::None), "{failure:?}");
    assert!(failure.message.contains("/b/c are missing"), "{failure:?}");

    // Ten clients create the znodes concurrently.
    let stores: Vec<_> = (0..10).map(|_| store(&url)).collect();
    let opened = wait(async {
        let calls = stores.into_iter().map(|store| {
            tokio::spawn(
                async move { store.open(LEASE, &owner(), PLENTY).await.map(|opened| (store, opened)) },
            )
        });
        let mut opened = Vec::new();
        for call in calls.collect::<Vec<_>>() {
            opened.push(call.await.unwrap().unwrap());
        }
        opened
    });
    assert_eq!(opened.len(), 10);

    let session = wait(simba_backend::Backend::open(&strict, LEASE, &owner(), PLENTY)).unwrap();
    assert!(!session.granted.is_zero());
}

#[test]
fn the_promised_time_follows_the_timeout_that_the_servers_grant() {
    let server = ZooKeeper::start_with("maxSessionTimeout=120000");
    let store = store(&server.url());
    let opened = wait(store.open(LEASE, &owner(), PLENTY)).unwrap();
    let granted = Duration::from_millis(120_000 - 2 * TICK);
    assert_eq!((opened.granted, opened.remaining), (granted, granted));
    let KeepAlive::Alive { remaining, .. } = wait(store.keep_alive(opened.session, None, PLENTY)).unwrap()
    else {
        panic!("it lives")
    };
    assert!(remaining <= granted, "{remaining:?}");
    // Two ticks are never certain. Here they are the whole session, and nothing could be promised.
    let slow = server.url().replace(&format!("tick={TICK}"), "tick=60000");
    let failure = wait(crate::rig::store(&slow).open(LEASE, &owner(), PLENTY)).unwrap_err();
    assert_eq!((failure.kind, failure.effect), (FailureKind::Unsuitable, Effect::None), "{failure:?}");
    assert!(failure.message.contains("raise maxSessionTimeout"), "{failure:?}");
}

/// The URL says nothing of the tick. Two of them are never certain.
#[test]
fn an_unspecified_tick_is_detected() {
    let limits = |tick: u64| format!("tickTime={tick}\nmaxSessionTimeout={}", tick * 20);
    let mut server = ZooKeeper::start_with(&limits(3_000));
    let url = server.url().replace(&format!("?tick={TICK}"), "");
    let granted = || {
        let store = store(&url);
        // A server that has just started may take longer for a handshake than the client waits.
        let opened = again("a session", |_| wait(store.open(LEASE, &owner(), PLENTY)));
        wait(store.close(opened.session, PLENTY)).unwrap();
        opened.granted.as_secs()
    };
    assert_eq!(granted(), 54, "the server reports it");
    server.start_again_with(&format!("4lw.commands.whitelist=srvr\n{}", limits(3_000)));
    assert_eq!(granted(), 54, "the server's default");
    server.start_again_with(&limits(5_000));
    assert_eq!(granted(), 90, "by the shortest session");
    server.start_again_with(&limits(TICK));
    assert_eq!(granted(), 3, "by the longest session too");
}

#[test]
fn a_server_that_was_emptied_ends_the_sessions_and_serves_new_ones() {
    let mut server = ZooKeeper::start();
    let store = store(&server.url());
    let expiring_owner = |seconds| {
        let session = wait(store.open(Duration::from_secs(seconds), &owner(), PLENTY)).ok()?.session;
        let node = Node { store: store.clone(), session };
        matches!(node.take("a", PLENTY), Ok(1..)).then_some(node)
    };
    let node =
        [3, 6, 12, 24].into_iter().find_map(expiring_owner).expect("a session that lasts until its acquire");
    server.start_empty();
    // It refuses whoever has seen more than it knows, and so the session is over by its own time.
    eventually("the session is over", || node.keep_alive(SHORT) == Ok(KeepAlive::Expired));
    assert_eq!(node.take("a", PLENTY), Ok(0), "a session that is over gets nothing");
    assert_eq!(node.release("a", 1, PLENTY).unwrap().step, None);
    let next = Node::open(node.store.clone()).unwrap();
    assert!(next.take("a", PLENTY).unwrap() > 0);
}

/// A frozen process answers nothing, and its kernel takes every connection and every byte: the hardest kind
/// of silence.
#[test]
fn no_call_to_a_frozen_server_outlives_its_limit() {
    let server = ZooKeeper::start();
    let node = open(&server.url());
    let token = node.take("a", PLENTY).unwrap();
    let other = Node::open(node.store.clone()).unwrap();
    let others = other.take("o", PLENTY).unwrap();
    let query = InspectQuery { prefix: String::new(), after: None, limit: 10 };
    assert_eq!(wait(node.store.inspect(&query, PLENTY)).unwrap().leases.len(), 2);

    server.process().freeze();
    let stranger = store(&server.url());
    let one = simba_backend::FencingToken::new(token).unwrap();
    for failure in [
        fails(SHORT, |limit| node.keep_alive(limit)),
        fails(SHORT, |limit| node.take("b", limit)),
        fails(SHORT, |limit| other.release("o", others, limit)),
        fails(SHORT, |limit| wait(node.store.inspect(&query, limit))),
        fails(SHORT, |limit| wait(node.store.last_claim(&name("a"), limit))),
        fails(SHORT, |limit| wait(node.store.force_release(&name("a"), one, limit))),
        fails(SHORT, |limit| wait(stranger.open(LEASE, &owner(), limit))),
        fails(SHORT, |limit| wait(other.store.close(other.session, limit))),
    ] {
        std::assert_matches!(failure.kind, FailureKind::TimedOut | FailureKind::Unreachable, "{failure:?}");
    }

    server.process().thaw();
    // A forced release looks first, and so nothing of it was sent.
    let owned = again("a keep-alive", |limit| node.owned(limit)).expect("nobody ended the session");
    assert!(owned.contains(&grant("a", token)), "{owned:?}");
    assert!(again("an acquire", |limit| node.take("b", limit)) > 0);

    // The close that timed out takes effect once the server processes it.
    let last = again("an acquire", |limit| match node.take("o", limit) {
        Ok(0) => Err(Failure::new(FailureKind::Busy, Effect::None, "it is held still")),
        other => other,
    });
    assert!(last > others);
}

/// The client's network has forgotten its connections, and tells nobody.
#[test]
fn connections_that_fell_silent_are_replaced() {
    let server = Shared::new();
    let (proxy, url) = server.proxy();
    let node = open(&url);
    let token = node.take("a", PLENTY).unwrap();
    for _ in 0..2 {
        proxy.freeze();
        let failure = fails(SHORT, |limit| node.keep_alive(limit));
        std::assert_matches!(failure.kind, FailureKind::TimedOut | FailureKind::Unreachable, "{failure:?}");
        assert_eq!(again("a keep-alive", |limit| node.owned(limit)), Some(vec![grant("a", token)]));
        assert_eq!(again("an acquire", |limit| node.take("a", limit)), token, "the same term");
    }
}

/// Who waits hears of a release again after whatever cut the watch, and is told that it missed news.
#[test]
fn the_watch_comes_back_after_a_cut_a_silence_and_a_restart() {
    let mut server = ZooKeeper::start();
    let (proxy, url) = proxy(server.addr());
    let troubles: [trouble::Trouble<'_, ZooKeeper>; 3] =
        [("a cut", &|_| proxy.reset()), ("a silence", &|_| proxy.freeze()), ("a restart", &restart)];
    trouble::the_watch_comes_back(store(&url), &mut server, |server| open(&server.url()), &troubles);
}

fn restart(server: &mut ZooKeeper) {
    server.kill();
    server.start_again();
}

/// However much is owned, a keep-alive is as large, and one transaction.
#[test]
fn a_keep_alive_costs_the_same_for_a_thousand_leases() {
    let server = Shared::new();
    // No beats and pings beside it.
    let (proxy, url) = server.proxy();
    let url = url.replace(&format!("tick={TICK}"), "tick=60000");

    let cost = |leases: usize| {
        let node = open(&url);
        let names: Vec<_> = (0..leases).map(|n| name(&format!("cost-{leases}-{n:04}"))).collect();
        wait(node.store.try_acquire(node.session, &names, PLENTY)).unwrap();
        let known = Some(Version(leases as u64));
        let min = (0..20).map(|_| {
            let before = proxy.counts();
            let kept = wait(node.store.keep_alive(node.session, known, PLENTY)).unwrap();
            std::assert_matches!(kept, KeepAlive::Alive { owned: Owned::Unchanged, .. });
            let cost = proxy.counts().since(&before);
            (cost.calls, cost.to_server + cost.to_client)
        });
        min.min().unwrap()
    };

    let few = cost(8);
    let many = cost(1_000);
    assert_eq!((few.0, many.0), (1, 1));
    // The names differ by three digits, twice for each lease that is looked at.
    assert!(many.1 <= few.1 + 8 * 2 * 3, "{few:?} {many:?}");
}

// Guarantee: `simba doctor` finds a `tickTime` above the URL's, and a server that belongs to no ensemble.
#[test]
fn the_doctor_finds_a_tick_that_the_url_does_not_state() {
    let server = Shared::new();
    let examine = |url: &str| wait(store(url).examine(PLENTY));
    let right = examine(&server.url());
    assert!(right.findings.iter().all(|finding| finding.level < Level::Warn), "{right:?}");
    assert!(right.findings.iter().any(|finding| finding.text.contains("tickTime is 200ms, as the URL says")));
    // By default a server allows only srvr.
    let closed = ZooKeeper::start_with("4lw.commands.whitelist=srvr");
    let untold = examine(&closed.url());
    assert!(
        untold.findings.iter().any(|finding| finding.text.contains("do not report their tickTime")),
        "{untold:?}"
    );
    closed.kill();
    assert_eq!(examine(&closed.url()).worst(), Level::Fail);
}

/// Whoever is evicted learns it by the next call, and its session ends on the servers too.
#[test]
fn an_evicted_session_ends_on_the_servers() {
    let server = Shared::new();
    let node = open(&server.url());
    assert_eq!(wait(store(&server.url()).evict(node.session, PLENTY)), Ok(true));
    assert_eq!(node.keep_alive(PLENTY), Ok(KeepAlive::Expired));
    let id = format!("0x{:x}", node.session.get());
    eventually("the servers know it no more", || !server.ask("dump").unwrap_or_default().contains(&id));
}

/// A program without a runtime of its own makes one for each question.
#[test]
fn people_may_ask_from_one_runtime_after_another() {
    let server = Shared::new();
    assert!(open(&server.url()).take("a", PLENTY).unwrap() > 0);
    let person = store(&server.url());
    let query = InspectQuery { prefix: String::new(), after: None, limit: 10 };
    for _ in 0..4 {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
        // The connection has gone with the runtime before.
        let asked = runtime.block_on(person.inspect(&query, PLENTY)).unwrap();
        assert_eq!(asked.leases.len(), 1);
    }
}

/// What is between the keep-alives is done by the leader, though it changes nothing: on that the promise
/// rests.
#[test]
fn a_beat_is_a_transaction() {
    let server = ZooKeeper::start();
    let node = open(&server.url());
    let last = || {
        let text = server.ask("srvr").unwrap();
        let zxid = text.lines().find_map(|line| line.strip_prefix("Zxid: 0x")).unwrap();
        u64::from_str_radix(zxid, 16).unwrap()
    };
    let begun = now();
    let before = last();
    eventually("five beats", || last() >= before + 5);
    assert!(begun.elapsed() >= Duration::from_millis(3 * TICK), "there is one beat a tick at most");
    assert_eq!(node.owned(PLENTY), Ok(Some(Vec::new())));
}

// Guarantee: ZooKeeper: a candidate that is notified of a free lease takes it in one transaction.
/// A look and a transaction, or a transaction alone. And news that are old by then do no harm.
#[test]
fn a_notified_waiter_acquires_without_a_read() {
    let server = Shared::new();
    let (proxy, url) = server.proxy();
    // No beats beside it.
    let far = store(&url.replace(&format!("tick={TICK}"), "tick=60000"));
    let waiter = Node::open(far.clone()).unwrap();
    let holder = open(&server.url());
    // By another connection than the one that is counted.
    let watcher = Watcher::start(far);
    watcher.waits_for(&Hint::Missed, "at first");

    let mut last = 0;
    // A ping may come between.
    let mut told = u64::MAX;
    let mut looked = u64::MAX;
    for round in 0..10 {
        let token = holder.take("a", PLENTY).unwrap();
        assert!(token > last);
        assert_eq!(waiter.take("a", PLENTY), Ok(0));
        watcher.forget();
        holder.release("a", token, PLENTY).unwrap();
        watcher.waits_for(&Hint::Freed(name("a")), "after a release");

        if round % 2 == 0 {
            let before = proxy.counts();
            last = waiter.take("a", PLENTY).unwrap();
            told = told.min(proxy.counts().since(&before).calls);
            assert!(last > token, "{last} after {token}");
            assert!(waiter.owned(PLENTY).unwrap().unwrap().contains(&grant("a", last)));
            waiter.release("a", last, PLENTY).unwrap();
            let before = proxy.counts();
            assert!(waiter.take(&format!("new-{round}"), PLENTY).unwrap() > 0);
            looked = looked.min(proxy.counts().since(&before).calls);
        } else {
            // The third one is faster.
            let third = open(&server.url());
            last = third.take("a", PLENTY).unwrap();
            assert_eq!(waiter.take("a", PLENTY), Ok(0), "round {round}");
            third.release("a", last, PLENTY).unwrap();
        }
    }

    assert!(told == 1 && looked > 1, "{told} calls by the news, {looked} with a look");
}

// Guarantee: ZooKeeper: a refusal never reports less time than the owner has left.
/// Its owner was renewed after whoever is refused had last heard what time it is on the servers.
#[test]
fn the_reported_remaining_time_is_never_too_short() {
    let server = Shared::new();
    let holder = open(&server.url());
    let waiter = open(&server.url());
    assert!(holder.take("a", PLENTY).unwrap() > 0);
    let heard = now();
    let mut renewed = heard;
    eventually("two seconds have passed", || {
        renewed = now();
        assert!(holder.owned(PLENTY).unwrap().is_some());
        heard.elapsed() > Duration::from_secs(2)
    });
    let acquired = wait(waiter.store.try_acquire(waiter.session, &[name("a")], PLENTY)).unwrap();
    let min = LEASE.saturating_sub(renewed.elapsed());
    let Acquired::Judged { outcomes, .. } = acquired else { panic!("the session lives") };
    let [Outcome::Held(held)] = outcomes.as_slice() else { panic!("it is held: {outcomes:?}") };
    assert!(held.remaining >= Some(min), "{held:?}, and at least {min:?} are left");
}

/// Makes a call while the proxy passes one direction at a time, and counts the rounds in which the client
/// gets a reply.
fn round_trips(proxy: &Proxy, call: &(dyn Fn() + Sync)) -> usize {
    proxy.hold(Direction::ToServer);
    proxy.hold(Direction::ToClient);
    let mut trips = 0;
    thread::scope(|scope| {
        let call = scope.spawn(call);
        while !call.is_finished() {
            let before = proxy.counts().to_client;
            for direction in [Direction::ToServer, Direction::ToClient] {
                proxy.pass(direction);
                thread::sleep(Duration::from_millis(50));
                proxy.hold(direction);
            }
            trips += usize::from(proxy.counts().to_client > before);
        }
    });
    proxy.heal();
    trips
}

/// On a long way each round trip counts: a call has the renew period, and no more.
#[test]
fn a_call_to_a_distant_server_costs_few_round_trips() {
    let server = Shared::new();
    let (proxy, url) = server.proxy();
    // No beats beside the calls.
    let url = url.replace(&format!("tick={TICK}"), "tick=60000");
    let node = open(&url);
    let holder = open(&server.url());
    assert!(holder.take("held", PLENTY).unwrap() > 0);
    let own = node.take("own", PLENTY).unwrap();
    assert_eq!(node.take("held", PLENTY), Ok(0));

    // A ping, or a reply that the server sends late, adds to a count. Nothing lowers one.
    let costs = |trips: usize, what: &str, call: &(dyn Fn() + Sync)| {
        let min = (0..30).map(|_| round_trips(&proxy, call)).find(|counted| *counted <= trips);
        assert_eq!(min, Some(trips), "{what}");
    };

    let version = Version(1);
    let unchanged = || wait(node.store.keep_alive(node.session, Some(version), PLENTY)).unwrap();
    std::assert_matches!(unchanged(), KeepAlive::Alive { owned: Owned::Unchanged, .. });
    costs(1, "a keep-alive", &|| drop(unchanged()));
    costs(1, "a list", &|| drop(node.owned(PLENTY).unwrap()));
    costs(1, "a refusal by the same owner", &|| assert_eq!(node.take("held", PLENTY), Ok(0)));
    costs(1, "its own lease", &|| assert_eq!(node.take("own", PLENTY), Ok(own)));

    let free = AtomicU32::new(0);
    let take = || {
        assert!(node.take(&format!("free-{}", free.fetch_add(1, Ordering::Relaxed)), PLENTY).unwrap() > 0);
    };
    // After the refusal above, the first one reads before it writes.
    take();
    costs(1, "a new name", &take);

    let again = || {
        let token = node.take("again", PLENTY).unwrap();
        node.release("again", token, PLENTY).unwrap();
    };
    again();
    costs(2, "a lease that it had before, and its release", &again);

    // A keep-alive does not wait for an acquire that has begun and is not polled.
    wait(async {
        let names = [name("beside")];
        let mut acquire = node.store.try_acquire(node.session, &names, PLENTY * 2);
        proxy.hold(Direction::ToClient);
        assert!(poll_fn(|context| Poll::Ready(acquire.as_mut().poll(context).is_pending())).await);
        proxy.pass(Direction::ToClient);
        node.store.keep_alive(node.session, None, PLENTY).await.unwrap();
        acquire.await.unwrap();
    });
}
