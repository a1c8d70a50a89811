//! Three servers: each restarts in turn, the leader dies, or the majority is lost.

use std::{
    sync::{LazyLock, Mutex, PoisonError},
    time::Duration,
};

use simba_backend::{Effect, Failure, FailureKind, KeepAlive, Level};
use simba_services::{Ensemble, ZooKeeper};
use simba_tck::trouble;

use crate::rig::{
    Node, PLENTY, SHORT, STABLE, Shared, again, eventually, fails, grant, now, open, owner, proxy, store,
    wait,
};

/// Runs a test on the ensemble that these tests share, one after the other.
fn in_turn(path: &str, test: impl FnOnce(&mut Ensemble, &str)) {
    static ENSEMBLE: LazyLock<Mutex<Ensemble>> =
        LazyLock::new(|| Mutex::new(Ensemble::start_with(|_, _, peer| peer, STABLE)));
    let mut all = ENSEMBLE.lock().unwrap_or_else(PoisonError::into_inner);
    // The last test may have left servers paused or killed.
    for number in 0..3 {
        all.servers()[number].process().thaw();
        if !all.servers()[number].process().is_running() {
            all.launch(number);
        }
    }
    eventually("all servers serve", || all.servers().iter().all(|server| server.mode().is_some()));
    let url = all.url().replace("/simba?", &format!("/{path}?"));
    test(&mut all, &url);
}

// Guarantee: A rolling restart, a killed leader or a lost majority loses no lease.
/// A session lives on with any server that its client finds, and tokens rise over every leader.
#[test]
fn thorough_a_rolling_restart_ends_no_term() {
    in_turn("rolling", |all, url| {
        let node = open(url);
        let mut token = node.take("a", PLENTY).unwrap();

        for number in 0..3 {
            all.servers()[number].kill();
            assert_eq!(
                again("a keep-alive", |limit| node.owned(limit)),
                Some(vec![grant("a", token)]),
                "{number}"
            );
            again("a release", |limit| node.release("a", token, limit));
            let next = again("an acquire", |limit| node.take("a", limit));
            assert!(next > token, "{next} is not above {token}");
            token = next;
            all.servers_mut()[number].start_again();
            eventually("there is a leader", || all.leader().is_some());
        }

        let other = open(url);
        assert_eq!(other.take("a", PLENTY), Ok(0));
    });
}

#[test]
fn thorough_a_leader_that_is_killed_is_replaced_and_nothing_is_lost() {
    in_turn("killed", |all, url| {
        let node = open(url);
        let token = node.take("a", PLENTY).unwrap();
        let leader = all.leader().expect("a leader");
        all.servers()[leader].kill();
        eventually("another one leads", || all.leader().is_some_and(|other| other != leader));
        assert_eq!(again("a keep-alive", |limit| node.owned(limit)), Some(vec![grant("a", token)]));
        again("a release", |limit| node.release("a", token, limit));
        let next = again("an acquire", |limit| node.take("a", limit));
        // The numbers of a new leader begin above all those of the last one.
        assert!(next >> 32 > token >> 32, "{next} is not of a later leader than {token}");
    });
}

/// The server of a session stands still, while its kernel still accepts connections. The next keep-alive that
/// succeeds promises something.
#[test]
fn thorough_a_paused_server_costs_its_clients_no_term() {
    const LASTS: Duration = Duration::from_secs(12);
    const RENEWED: Duration = Duration::from_secs(4);

    in_turn("paused", |all, _| {
        let proxies: Vec<_> = all.servers().iter().map(|server| proxy(server.addr()).0).collect();
        let hosts: Vec<_> = proxies.iter().map(|proxy| proxy.addr().to_string()).collect();
        // Many beats while the silent server is waited for.
        let store = store(&format!("zk://{}/paused?tick=50", hosts.join(",")));

        let leader = all.leader().expect("a leader");
        let (node, with) = loop {
            let session = wait(store.open(LASTS, &owner(), PLENTY)).unwrap().session;
            let id = format!("sid=0x{:x}", session.get());
            let is_with = |server: &ZooKeeper| server.ask("cons").is_some_and(|all| all.contains(&id));
            match all.servers().iter().position(is_with) {
                Some(with) if with != leader => break (Node { store: store.clone(), session }, with),
                _ => wait(store.close(session, PLENTY)).unwrap(),
            }
        };

        let token = node.take("a", PLENTY).unwrap();
        let begun = now();
        eventually("its beginning proves nothing any more", || {
            assert!(node.owned(PLENTY).unwrap().is_some());
            begun.elapsed() > LASTS
        });

        all.servers()[with].process().freeze();
        let mut kept = None;
        eventually("another server answers", || {
            kept = node.keep_alive(RENEWED).ok();
            kept.is_some()
        });
        let Some(KeepAlive::Alive { remaining, .. }) = kept else { panic!("nobody ended the session") };

        // The silent one is not waited for again.
        let passes_it_over = |_| {
            let before = proxies[with].counts();
            assert_eq!(node.owned(PLENTY), Ok(Some(vec![grant("a", token)])));
            proxies[with].counts().since(&before).connections == 0
        };
        assert!((0..3).any(passes_it_over));
        assert!(!remaining.is_zero(), "nothing is promised, and so every term ends");
    });
}

#[test]
fn thorough_without_a_majority_nothing_is_granted_and_with_it_everything_goes_on() {
    in_turn("majority", |all, url| {
        let node = open(url);
        let token = node.take("a", PLENTY).unwrap();

        for number in [0, 1] {
            all.servers()[number].kill();
        }
        // The one that is left may answer until it has noticed.
        eventually("the last one has noticed", || all.servers()[2].mode().is_none());
        for _ in 0..3 {
            let failure = fails(SHORT, |limit| node.keep_alive(limit));
            std::assert_matches!(
                failure.kind,
                FailureKind::Unreachable | FailureKind::TimedOut,
                "{failure:?}"
            );
            let failure = fails(SHORT, |limit| node.take("b", limit));
            std::assert_matches!(
                failure.kind,
                FailureKind::Unreachable | FailureKind::TimedOut,
                "{failure:?}"
            );
        }

        for number in [0, 1] {
            all.launch(number);
        }
        eventually("there is a leader", || all.leader().is_some());
        let owned = again("a keep-alive", |limit| match node.keep_alive(limit)? {
            KeepAlive::Alive { owned, .. } => Ok(owned),
            KeepAlive::Expired => {
                Err(Failure::new(FailureKind::Unsuitable, Effect::None, "nobody ended the session"))
            }
        });
        let simba_backend::Owned::Listed { leases, .. } = owned else { panic!("a list was asked for") };
        assert!(leases.contains(&grant("a", token)), "{leases:?}");
    });
}

/// A server was started without the lines that name the others. So it grants leases that they have granted.
#[test]
fn the_doctor_finds_a_server_that_belongs_to_no_ensemble() {
    let alone = Shared::new();
    let examine = |url: &str| wait(store(url).examine(PLENTY));
    in_turn("doctor", |_, url| {
        let right = examine(url);
        assert!(right.findings.iter().all(|finding| finding.level < Level::Warn), "{right:?}");
        let at = alone.addr().to_string();
        let wrong = examine(&url.replace("/doctor?", &format!(",{at}/doctor?")));
        let found = wrong.findings.iter().find(|finding| finding.level == Level::Fail);
        assert!(
            found.is_some_and(|finding| finding.text.contains(&at) && !finding.advice.is_empty()),
            "{wrong:?}"
        );
    });
}

/// The client library chooses the server at random.
#[test]
fn two_servers_without_an_ensemble_are_two_stores() {
    let one = Shared::new();
    let other = ZooKeeper::start();
    let [at, other] = [one.addr(), other.addr()].map(|addr| addr.to_string());
    let url = one.url().replace(&at, &format!("{at},{other}"));
    trouble::separate_servers_in_one_url_are_found([store(&url), store(&url)], [&at, &other]);
}
