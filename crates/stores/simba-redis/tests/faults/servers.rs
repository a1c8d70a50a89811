//! One server: it forgets, restarts, stands still, is full, is busy.

use std::{
    collections::BTreeSet,
    fs,
    net::{Ipv4Addr, TcpStream},
    thread,
};

use simba_backend::{
    Acquired, Effect, FailureKind, FencingToken, Forced, Grant, InspectQuery, KeepAlive, LeaseName, Outcome,
    Owned, Version,
};
use simba_services::Redis;
use simba_tck::{Shortcuts, trouble};

use crate::rig::{
    LEASE, Node, PLENTY, SHORT, again, eventually, grant, name, open, owner, proxy, store, wait,
};

/// The ids of the connections, but for the prompt's own.
fn connections(server: &Redis) -> BTreeSet<String> {
    let list = server.cli(&["client", "list"]);
    let others = list.lines().filter(|line| !line.contains("cmd=client"));
    others
        .filter_map(|line| line.split_whitespace().find_map(|f| f.strip_prefix("id=")))
        .map(str::to_owned)
        .collect()
}

// Guarantee: `SCRIPT FLUSH` and a restart that keeps the data end no term. Clients follow the Sentinels to a
// new master.
#[test]
fn scripts_that_the_server_forgets_are_sent_again() {
    let server = Redis::start();
    let node = open(&server.url());
    // No call fails, not even the first one, and none is done twice: the tokens are consecutive.
    for token in 1..=5 {
        assert_eq!(server.cli(&["script", "flush"]), "OK");
        assert_eq!(node.take("a", PLENTY), Ok(token));
        assert_eq!(server.cli(&["script", "flush"]), "OK");
        assert_eq!(node.owned(PLENTY), Ok(Some(vec![grant("a", token)])));
        assert_eq!(server.cli(&["script", "flush"]), "OK");
        node.release("a", token, PLENTY).unwrap();
        assert_eq!(node.owned(PLENTY), Ok(Some(Vec::new())));
    }
    assert_eq!(server.cli(&["script", "flush"]), "OK");
    wait(node.store.close(node.session, PLENTY)).unwrap();
    assert_eq!(server.cli(&["script", "flush"]), "OK");
    let query = InspectQuery { prefix: String::new(), after: None, limit: 10 };
    assert_eq!(wait(node.store.inspect(&query, PLENTY)).unwrap().leases.len(), 1);
}

// Guarantee: A node that finds the store emptied ends its terms and starts over.
#[test]
fn a_server_that_was_emptied_ends_the_sessions_and_serves_new_ones() {
    let server = Redis::start();
    let node = open(&server.url());
    assert_eq!(node.take("a", PLENTY), Ok(1));
    assert_eq!(server.cli(&["flushall"]), "OK");
    assert_eq!(node.keep_alive(PLENTY), Ok(KeepAlive::Expired));
    assert_eq!(node.take("a", PLENTY), Ok(0), "a session that is over gets nothing");
    assert_eq!(node.release("a", 1, PLENTY).unwrap().step, None);
    let next = Node::open(node.store.clone()).unwrap();
    assert_eq!(next.take("a", PLENTY), Ok(1));
}

/// Whether a process of this host has a connection to this port that the server has closed, and has not read
/// that yet.
fn is_half_closed(port: u16) -> bool {
    const CLOSE_WAIT: &str = "08";
    let wanted = format!(":{port:04X} {CLOSE_WAIT} ");
    fs::read_to_string("/proc/net/tcp").unwrap().lines().any(|line| line.contains(&wanted))
}

/// Lets the server close its idle connections, and no later ones.
fn close_idle(server: &Redis) {
    assert_eq!(server.cli(&["config", "set", "timeout", "1"]), "OK");
    eventually("the server has closed the idle connections", || connections(server).is_empty());
    assert_eq!(server.cli(&["config", "set", "timeout", "0"]), "OK");
}

// Guarantee: A server that closes idle connections disturbs no call.
/// It closes them after a second, as a proxy before it may do too.
#[test]
fn a_server_that_closes_quiet_connections_disturbs_no_call() {
    let server = Redis::start();
    let node = open(&server.url());
    let closed = || {
        close_idle(&server);
        eventually("the client has read that", || !is_half_closed(server.port()));
    };
    for token in 1..=2 {
        assert_eq!(node.take("a", PLENTY), Ok(token));
        closed();
        assert_eq!(node.take("b", PLENTY), Ok(token), "no call is repeated here");
        closed();
        node.keep_alive(PLENTY).unwrap();
        node.release("a", token, PLENTY).unwrap();
        node.release("b", token, PLENTY).unwrap();
    }
}

// Guarantee: A server that has no connection free, or is still starting, is waited for.
/// It has no connection free, whatever the login, and serves again when others leave.
#[test]
fn a_server_without_a_free_connection_is_busy() {
    let server = Redis::start();
    assert_eq!(server.cli(&["config", "set", "maxclients", "8", "requirepass", "x"]), "OK");
    let at = (Ipv4Addr::LOCALHOST, server.port());
    let full: Vec<TcpStream> = (0..12).map(|_| TcpStream::connect(at).unwrap()).collect();
    for login in ["", ":x@"] {
        let url = format!("redis://{login}127.0.0.1:{}/1", server.port());
        for _ in 0..5 {
            let failure = wait(store(&url).open(LEASE, &owner(), PLENTY)).unwrap_err();
            std::assert_matches!(
                failure.kind,
                FailureKind::Busy | FailureKind::Unreachable,
                "{url}: this can pass: {failure:?}"
            );
        }
    }
    drop(full);
    let url = format!("redis://:x@127.0.0.1:{}", server.port());
    again("a session", |_| Node::open(store(&url)));
}

#[test]
fn connections_that_the_server_cuts_are_replaced() {
    let server = Redis::start();
    let node = open(&server.url());
    assert_eq!(node.take("a", PLENTY), Ok(1));
    for _ in 0..5 {
        server.cli(&["client", "kill", "type", "normal", "skipme", "yes"]).parse::<u32>().unwrap();
        // The first call may have been on its way; the second one finds a new connection.
        let failed = [node.owned(PLENTY), node.owned(PLENTY)].into_iter().filter(Result::is_err).count();
        assert!(failed <= 1, "{failed} keep-alives in a row failed");
        let failed = [node.take("a", PLENTY), node.take("a", PLENTY)];
        assert_eq!(failed[1], Ok(1), "the same term: {failed:?}");
        assert_eq!(node.owned(PLENTY), Ok(Some(vec![grant("a", 1)])));
    }
}

#[test]
fn an_idle_connection_that_the_server_closed_is_replaced() {
    let server = Redis::start();
    let node = open(&server.url());
    assert_eq!(node.take("a", PLENTY), Ok(1));
    close_idle(&server);
    let tries = [node.owned(PLENTY), node.owned(PLENTY)];
    assert_eq!(tries[1], Ok(Some(vec![grant("a", 1)])), "{tries:?}");
    // A release and a close are sent again: a client that ends in order does not repeat them itself.
    let cut = || assert_ne!(server.cli(&["client", "kill", "type", "normal"]), "0");
    cut();
    node.release("a", 1, PLENTY).unwrap();
    cut();
    wait(node.store.close(node.session, PLENTY)).unwrap();
    assert_eq!(open(&server.url()).take("a", PLENTY), Ok(2));
}

#[test]
fn a_restart_that_keeps_everything_ends_no_term() {
    let mut server = Redis::start_durable();
    trouble::a_restart_ends_no_term(&open(&server.url()), &mut server, Redis::kill, Redis::start_again);
}

#[test]
fn a_restart_that_keeps_nothing_ends_the_session() {
    let mut server = Redis::start();
    let node = open(&server.url());
    assert_eq!(node.take("a", PLENTY), Ok(1));
    server.kill();
    server.start_again();
    assert_eq!(again("a keep-alive", |limit| node.owned(limit)), None);
    let next = Node::open(node.store.clone()).unwrap();
    assert_eq!(again("an acquire", |limit| next.take("a", limit)), 1);
}

/// A frozen process answers nothing, and its kernel takes every connection and every byte: the hardest kind
/// of silence.
#[test]
fn no_call_to_a_frozen_server_outlives_its_limit_and_the_connections_are_replaced() {
    let server = Redis::start();
    let node = open(&server.url());
    let mut old = BTreeSet::new();
    let freeze = || {
        old = connections(&server);
        server.process().freeze();
    };
    let thaw = || server.process().thaw();
    trouble::a_frozen_server_outlives_no_limit(&node, &*store(&server.url()), freeze, thaw);
    assert!(!old.is_empty());
    eventually("the old connections are gone", || connections(&server).is_disjoint(&old));
}

/// The client's network has forgotten its connections, and tells nobody.
#[test]
fn connections_that_fell_silent_cost_no_renewal() {
    let server = Redis::start();
    let (proxy, url) = proxy(&server);
    trouble::a_silence_costs_no_renewal(&open(&url), || proxy.freeze());
}

/// Who waits hears of a release again after whatever cut the watch, and is told that it missed news.
#[test]
fn the_watch_comes_back_after_a_cut_a_silence_and_a_restart() {
    let mut server = Redis::start();
    let (proxy, url) = proxy(&server);
    let troubles: [trouble::Trouble<'_, Redis>; 3] = [
        ("a cut", &|server| {
            server.cli(&["client", "kill", "type", "pubsub"]).parse::<u32>().unwrap();
        }),
        ("a silence", &|_| proxy.freeze()),
        ("a restart", &restart),
    ];
    trouble::the_watch_comes_back(store(&url), &mut server, |server| open(&server.url()), &troubles);
}

fn restart(server: &mut Redis) {
    server.kill();
    server.start_again();
}

#[test]
fn a_full_server_is_busy_until_it_has_room() {
    let server = Redis::start();
    let node = open(&server.url());
    assert_eq!(node.take("a", PLENTY), Ok(1));
    assert_eq!(server.cli(&["config", "set", "maxmemory", "1"]), "OK");
    let failure = node.take("b", PLENTY).unwrap_err();
    assert_eq!((failure.kind, failure.effect), (FailureKind::Busy, Effect::None), "{failure:?}");
    assert_eq!(server.cli(&["config", "set", "maxmemory", "0"]), "OK");
    assert_eq!(node.take("b", PLENTY), Ok(1));
    assert_eq!(node.owned(PLENTY).unwrap().map(|leases| leases.len()), Some(2));
}

/// A person in an incident gets what was asked for, or nothing: a lease that was freed without a raised token
/// would hand out the same token a second time.
#[test]
fn a_full_server_frees_no_lease_by_force_without_raising_its_token() {
    let server = Redis::start();
    let node = open(&server.url());
    assert_eq!(node.take("a", PLENTY), Ok(1));
    let one = FencingToken::new(1).unwrap();
    assert_eq!(server.cli(&["config", "set", "maxmemory", "1"]), "OK");
    let answer = wait(node.store.force_release(&name("a"), one, PLENTY));
    assert_eq!(
        answer.map_err(|failure| (failure.kind, failure.effect)),
        Err((FailureKind::Busy, Effect::None))
    );
    assert_eq!(server.cli(&["config", "set", "maxmemory", "0"]), "OK");
    assert_eq!(node.take("a", PLENTY), Ok(1), "it is held as before");
    let two = FencingToken::new(2).unwrap();
    assert_eq!(wait(node.store.force_release(&name("a"), one, PLENTY)), Ok(Forced::Freed { token: two }));
    assert_eq!(node.take("a", PLENTY), Ok(3));
}

#[test]
fn a_server_without_the_replicas_that_it_needs_is_busy() {
    let server = Redis::start();
    let node = open(&server.url());
    assert_eq!(server.cli(&["config", "set", "min-replicas-to-write", "1"]), "OK");
    let failure = node.take("a", PLENTY).unwrap_err();
    assert_eq!((failure.kind, failure.effect), (FailureKind::Busy, Effect::None), "{failure:?}");
    assert_eq!(server.cli(&["config", "set", "min-replicas-to-write", "0"]), "OK");
    assert_eq!(node.take("a", PLENTY), Ok(1));
}

#[test]
fn somebody_elses_endless_script_makes_the_server_busy() {
    let server = Redis::start_with(&["--save", "", "--busy-reply-threshold", "50"]);
    let node = open(&server.url());
    assert_eq!(node.take("a", PLENTY), Ok(1));
    thread::scope(|scope| {
        // It ends with an error, as it is killed.
        scope.spawn(|| server.cli(&["eval", "while true do end", "0"]));
        eventually("the script runs", || match node.keep_alive(SHORT) {
            Ok(_) => false,
            Err(failure) => {
                std::assert_matches!(failure.kind, FailureKind::Busy | FailureKind::TimedOut, "{failure:?}");
                failure.kind == FailureKind::Busy && failure.effect == Effect::None
            }
        });
        assert_eq!(server.cli(&["script", "kill"]), "OK");
    });
    assert_eq!(again("a keep-alive", |limit| node.owned(limit)), Some(vec![grant("a", 1)]));
}

#[test]
fn keys_of_others_are_left_as_they_are() {
    let server = Redis::start();
    let before = [("a", "plain"), ("lease:a", "x"), ("simbaa", "y")];
    for (key, value) in before {
        assert_eq!(server.cli(&["set", key, value]), "OK");
    }
    let node = open(&server.url());
    assert_eq!(node.take("a", PLENTY), Ok(1));
    node.release("a", 1, PLENTY).unwrap();
    wait(node.store.close(node.session, PLENTY)).unwrap();
    for (key, value) in before {
        assert_eq!(server.cli(&["get", key]), value);
    }
}

/// However many leases an owner has, its next keep-alive tells of the one that was taken past the contract.
#[test]
fn a_manual_change_is_found_at_once_among_many_leases() {
    let server = Redis::start();
    let node = open(&server.url());
    let names: Vec<_> = (0..2_000).map(|n| name(&format!("many-{n}"))).collect();
    wait(node.store.try_acquire(node.session, &names, PLENTY)).unwrap();
    let known = Some(Version(2_000));
    let unchanged = KeepAlive::Alive { remaining: LEASE, owned: Owned::Unchanged };
    assert_eq!(wait(node.store.keep_alive(node.session, known, PLENTY)), Ok(unchanged));
    assert_eq!(server.cli(&["hdel", &format!("simba:s:{}", node.session), "=many-1234 1"]), "1");
    match wait(node.store.keep_alive(node.session, known, PLENTY)).unwrap() {
        KeepAlive::Alive { owned: Owned::Listed { version, leases }, .. } => {
            assert_eq!((version, leases.len()), (Version(2_001), 1_999));
        }
        other => panic!("{other:?}"),
    }
    assert_eq!(open(&server.url()).take("many-1234", PLENTY), Ok(2), "it is free, and its token was kept");
}

// Guarantee: An owner whose record the server lost learns it at its next renewal.
/// The records are lost by an eviction of all of them, or by a manual deletion of one.
#[test]
fn owners_of_terms_that_the_server_has_lost_learn_of_it_at_the_next_renewal() {
    let server = Redis::start();
    let a = open(&server.url());
    let b = Node::open(a.store.clone()).unwrap();
    for name in ["x", "y", "z"] {
        assert_eq!(a.take(name, PLENTY), Ok(1));
    }

    let learns = |node: &Node, known: u64, owns: &[&str]| {
        let reply = wait(node.store.keep_alive(node.session, Some(Version(known)), PLENTY)).unwrap();
        let mut owns: Vec<_> = owns.iter().map(|name| grant(name, 1)).collect();
        match reply {
            KeepAlive::Alive { owned: Owned::Listed { mut leases, .. }, .. } => {
                leases.sort_by(|a, b| a.name.cmp(&b.name));
                owns.sort_by(|a, b| a.name.cmp(&b.name));
                assert_eq!(leases, owns);
            }
            other => panic!("it owns {owns:?}, and is told {other:?}"),
        }
    };

    // One is deleted, and somebody else gets the lease.
    assert_eq!(server.cli(&["hdel", "simba:terms", "x"]), "1");
    assert_eq!(b.take("x", PLENTY), Ok(1));
    learns(&a, 3, &["y", "z"]);
    learns(&b, 1, &["x"]);
    // Each is told once; then nothing has changed.
    let unchanged = wait(a.store.keep_alive(a.session, Some(Version(4)), PLENTY)).unwrap();
    std::assert_matches!(unchanged, KeepAlive::Alive { owned: Owned::Unchanged, .. });

    // All of them are gone, twice, and somebody else is the first to come.
    assert_eq!(server.cli(&["del", "simba:terms"]), "1");
    assert_eq!(b.take("y", PLENTY), Ok(1));
    learns(&a, 4, &[]);
    assert_eq!(a.take("new", PLENTY), Ok(1));
    assert_eq!(server.cli(&["del", "simba:terms"]), "1");
    assert_eq!(b.take("new", PLENTY), Ok(1));
    learns(&a, 7, &[]);
    learns(&b, 3, &["new"]);
}

#[test]
fn lost_records_hide_no_lease_behind_them() {
    let server = Redis::start();
    let node = open(&server.url());
    let names: Vec<_> = (0..10).map(|n| name(&format!("of-ten-{n}"))).collect();
    wait(node.store.try_acquire(node.session, &names, PLENTY)).unwrap();
    for lost in [0, 1, 2, 3, 5, 9] {
        assert_eq!(server.cli(&["hdel", "simba:terms", &format!("of-ten-{lost}")]), "1");
    }

    let mut pages = Vec::new();
    let mut after = None;
    loop {
        let query = InspectQuery { prefix: "of-".into(), after, limit: 2 };
        let page = wait(node.store.inspect(&query, PLENTY)).unwrap();
        pages.push(page.leases.len());
        after = page.leases.last().map(|lease| lease.name.clone());
        if !page.more {
            break;
        }
    }

    assert_eq!(pages, [2, 2], "the records of six out of ten are lost");
}

/// How many commands the scripts of `calls` ran on the server.
fn commands(server: &Redis, calls: impl FnOnce()) -> u64 {
    assert_eq!(server.cli(&["config", "resetstat"]), "OK");
    calls();
    let stats = server.cli(&["info", "commandstats"]);
    let stats = stats.lines().filter_map(|line| line.strip_prefix("cmdstat_")?.split_once(":calls="));
    // After a pause a call begins with a ping.
    let inner = stats.filter(|(name, _)| !name.starts_with("config") && !["evalsha", "ping"].contains(name));
    inner.map(|(_, rest)| rest.split(',').next().unwrap().parse::<u64>().unwrap()).sum()
}

/// What a call costs the server is mostly the commands in its script, and those can be counted.
#[test]
fn a_renewal_runs_as_many_commands_for_a_thousand_leases_as_for_one() {
    let server = Redis::start();
    for leases in [1, 1_000] {
        let node = open(&server.url());
        let names: Vec<_> = (0..leases).map(|n| name(&format!("of-{leases}-{n}"))).collect();
        wait(node.store.try_acquire(node.session, &names, PLENTY)).unwrap();

        let renew = || {
            let reply = wait(node.store.keep_alive(node.session, Some(Version(leases)), PLENTY));
            assert_eq!(reply, Ok(KeepAlive::Alive { remaining: LEASE, owned: Owned::Unchanged }));
        };
        // A renewal whose reply is late is sent twice.
        let cost = (0..20).map(|_| commands(&server, renew)).find(|cost| *cost <= 7);
        assert_eq!(cost, Some(7), "{leases} leases");

        let mut token = node.take("a", PLENTY).unwrap();
        node.release("a", token, PLENTY).unwrap();
        assert_eq!(commands(&server, || token = node.take("a", PLENTY).unwrap()), 8, "an acquire");
        let release = || assert!(node.release("a", token, PLENTY).unwrap().step.is_some());
        assert_eq!(commands(&server, release), 6, "a release");
        wait(node.store.close(node.session, PLENTY)).unwrap();
    }
}

/// A batch of short locks costs as many commands as one of them.
#[test]
fn a_batch_runs_as_many_commands_as_one_lease() {
    let server = Redis::start();
    let node = open(&server.url());
    let names: Vec<_> = (0..500).map(|n| name(&format!("short-{n}"))).collect();

    let acquire = || match wait(node.store.try_acquire(node.session, &names, PLENTY)) {
        Ok(Acquired::Judged { outcomes, .. }) => outcomes,
        other => panic!("{other:?}"),
    };
    let release = |outcomes: &[Outcome]| {
        let grant = |(name, outcome): (&LeaseName, &Outcome)| match outcome {
            Outcome::Won { token } => Grant { name: name.clone(), token: *token },
            Outcome::Held(held) => panic!("{held:?}"),
        };
        let grants: Vec<_> = names.iter().zip(outcomes).map(grant).collect();
        assert!(wait(node.store.free(node.session, &grants, PLENTY)).unwrap().step.is_some());
    };

    release(&acquire());
    let mut won = Vec::new();
    assert_eq!(commands(&server, || won = acquire().to_vec()), 7, "an acquire");
    assert_eq!(commands(&server, || release(&won)), 6, "a release");
}

#[test]
fn later_sessions_delete_the_records_of_a_crashed_node() {
    let server = Redis::start();
    let living = open(&server.url());
    let open_briefly = || wait(living.store.open(SHORT, &owner(), PLENTY)).unwrap().session;
    let exists = |session| server.cli(&["exists", &format!("simba:s:{session}")]) == "1";

    let crashed = open_briefly();
    eventually("its session is deleted", || {
        wait(living.store.close(open_briefly(), PLENTY)).unwrap();
        !exists(crashed)
    });

    assert!(exists(living.session));
    assert!(!server.cli(&["zrange", "simba:sessions", "0", "-1"]).contains(&crashed.to_string()));
}

fn tokens_above_lua_numbers(parameters: &str) {
    let server = Redis::start();
    let node = open(&format!("{}{parameters}", server.url()));

    for start in
        [(1_u64 << 53) - 2, (1 << 53) - 1, 1 << 53, (1 << 53) + 1, (1 << 62) + 1, i64::MAX.unsigned_abs() - 4]
    {
        let term = format!("{} {start}", node.session);
        server.cli(&["hset", "simba:terms", "a", &term]).parse::<u32>().unwrap();
        for token in start + 1..=start + 3 {
            assert_eq!([node.take("a", PLENTY), node.take("a", PLENTY)], [Ok(token), Ok(token)]);
            node.release("a", token + 1, PLENTY).unwrap();
            node.release("a", token - 1, PLENTY).unwrap();
            assert_eq!(
                node.owned(PLENTY),
                Ok(Some(vec![grant("a", token)])),
                "a neighbour's release frees nothing"
            );
            node.release("a", token, PLENTY).unwrap();
            assert_eq!(node.owned(PLENTY), Ok(Some(Vec::new())));
        }
    }

    // The very last one is given; then the lease stays free for ever, and nothing wraps round.
    assert_eq!(node.take("a", PLENTY), Ok(i64::MAX.unsigned_abs()));
    node.release("a", i64::MAX.unsigned_abs(), PLENTY).unwrap();
    assert_eq!(node.take("a", PLENTY), Ok(0));
}

#[test]
fn tokens_above_the_exact_numbers_of_lua_are_exact() {
    tokens_above_lua_numbers("");
    // The clock is below such a token, and so counts on from it.
    tokens_above_lua_numbers("&tokens=clock");
}
