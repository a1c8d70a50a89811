//! Sessions, leases and tokens, on a clock that is moved manually.

use std::{fs, sync::Barrier, thread, time::Duration};

use simba_backend::{Acquired, InspectQuery, KeepAlive, Owned};
use simba_tck::Shortcuts;

use crate::rig::{FOREVER, LEASE, Node, PLENTY, Rng, SqliteRig, holder, name, record, wait};

/// A takeover and a keep-alive meet at the very nanosecond of expiry, while the clock steps back: the session
/// is either renewed or dead, and a dead one stays dead.
fn expired_sessions_stay_expired(rounds: u32) {
    const SEED: u64 = 20_261_201;
    let rig = SqliteRig::new();
    let left = rig.store();
    let right = rig.store();
    let taker = Node::open(right, FOREVER).unwrap();
    let mut rng = Rng::new(SEED);
    let mut renewed = 0;
    let mut taken = 0;
    let enough = rounds / 10;

    for round in 0..rounds * 10 {
        // A busy machine runs one side first for long, and needs more of them.
        if round >= rounds && renewed > enough && taken > enough {
            break;
        }
        let victim = Node::open(left.clone(), LEASE).unwrap();
        let lease = format!("race-{round}");
        victim.take(&lease);

        // One nanosecond before expiry, at it, or after it.
        let edge = rig.clock.now() + u64::try_from(LEASE.as_nanos()).unwrap() - 1 + rng.below(3);
        let spins = [rng.below(2_000), rng.below(2_000), rng.below(4_000)];
        rig.clock.set(edge);

        let start = Barrier::new(3);
        let begin = |spin: u64| {
            start.wait();
            (0..spin).for_each(|_| std::hint::spin_loop());
        };
        let (kept, token) = thread::scope(|scope| {
            let kept = scope.spawn(|| {
                begin(spins[0]);
                victim.is_alive()
            });
            let token = scope.spawn(|| {
                begin(spins[1]);
                taker.take(&lease)
            });
            begin(spins[2]);
            rig.clock.set(edge - 500_000_000);
            (kept.join().unwrap(), token.join().unwrap())
        });

        let alive_after = victim.is_alive();
        let context =
            format!("seed {SEED}, round {round}: kept {kept}, token {token}, alive after {alive_after}");
        assert!(!(kept && token != 0), "renewed and taken over at once; {context}");
        assert!(!(token != 0 && alive_after), "a session whose lease was taken over lives again; {context}");
        assert!(kept || !alive_after, "a session that was answered Expired lives again; {context}");
        assert!(
            token == 0 || holder(&taker.store, &lease) == Some(taker.session),
            "the lease is not recorded; {context}"
        );

        renewed += u32::from(kept);
        taken += u32::from(token != 0);
        rig.clock.set(edge + 20_000_000_000);
        victim.close();
    }

    assert!(
        renewed > enough && taken > enough,
        "the race was one-sided: {renewed} renewed, {taken} taken over"
    );
}

#[test]
fn the_dead_stay_dead_in_every_race() {
    expired_sessions_stay_expired(100);
}

mod thorough {
    // Guarantee: An expired session never comes back: the store refuses its renewals and its acquires.
    #[test]
    fn no_session_is_revived_in_a_thousand_races() {
        super::expired_sessions_stay_expired(1_000);
    }
}

// Guarantee: Each term of a name has a higher token than the terms before it. Release, expiry and restart
// reset nothing.
/// Through release, close, expiry and reopening the token rises by one, and within a term it stays.
#[test]
fn tokens_rise_through_release_close_expiry_and_reopening() {
    let rig = SqliteRig::new();
    let a = rig.node(LEASE);
    let b = rig.node(FOREVER);
    assert!(a.take("x") == 1, "the first token is 1");
    let (version, _) = a.listed();
    assert!(a.take("x") == 1, "a repeated acquire answers the same token");
    assert!(a.listed().0 == version, "a repeated acquire changes nothing");

    a.release("x", 1);
    assert!(a.take("x") == 2, "a release keeps the token");
    a.close();
    assert!(b.take("x") == 3, "a close keeps the token");
    b.release("x", 3);

    let c = rig.node(LEASE);
    assert!(c.take("x") == 4, "it rises from session to session");
    rig.clock.advance(LEASE);
    assert!(b.take("x") == 5, "a takeover of a dead session's lease raises it");

    b.close();
    drop((a, b, c));
    assert!(rig.node(LEASE).take("x") == 6, "reopening the file keeps it");
}

/// An expired session gets nothing, and nothing is written for it.
#[test]
fn an_expired_session_gets_nothing() {
    let rig = SqliteRig::new();
    let a = rig.node(LEASE);
    a.take("x");
    rig.clock.advance(LEASE);
    assert!(
        a.acquire(&["y"]) == Ok(Acquired::Expired),
        "an acquire of an expired session is answered Expired"
    );
    assert!(record(&a.store, "y").is_none(), "and writes nothing");
    assert!(a.keep_alive(None) == Ok(KeepAlive::Expired), "its keep-alive is answered Expired");
}

// Guarantee: A release frees only the term whose token it names, however late it arrives.
/// A release frees only what its session owns with that very token.
#[test]
fn a_release_changes_nothing_unless_session_and_token_match() {
    let rig = SqliteRig::new();
    let a = rig.node(LEASE);
    let b = rig.node(FOREVER);
    a.take("x");
    a.release("x", 1);
    a.take("x");
    a.release("x", 1);
    assert!(
        holder(&a.store, "x") == Some(a.session),
        "a late release of an earlier term ended the later one"
    );
    b.release("x", 2);
    assert!(holder(&a.store, "x") == Some(a.session), "another session released the lease");
    rig.clock.advance(LEASE);
    assert!(b.take("x") == 3, "the lease of the dead session is free");
    assert!(a.release("x", 3).step.is_none(), "the releasing session is over");
    assert!(holder(&b.store, "x") == Some(b.session), "a dead session released its successor's lease");
}

/// Names are compared byte for byte.
#[test]
fn names_are_compared_byte_for_byte() {
    let long = "n".repeat(128);
    for (mine, theirs) in [
        ("report", "Report"),
        ("a", "a.b"),
        ("a", "a:token"),
        ("x", "x-1"),
        (&*long, &long[..127]),
        ("1", "01"),
        ("1", "1.0"),
    ] {
        let rig = SqliteRig::new();
        let a = rig.node(FOREVER);
        let b = rig.node(FOREVER);
        assert!(a.take(mine) == 1, "{mine:?} is taken");
        assert!(b.take(theirs) == 1, "{theirs:?} is another lease than {mine:?}");
        assert!(holder(&a.store, mine) == Some(a.session), "{mine:?} stays with its owner");
    }
}

/// Whatever is changed at the database's own prompt, the owner's next keep-alive lists its leases again.
#[test]
fn a_manual_change_is_seen_by_the_owner() {
    for (sql, left) in [
        ("update simba_lease set session = null where name = 'x'", vec![]),
        ("update simba_lease set session = :other where name = 'x'", vec![]),
        ("update simba_lease set token = 7 where name = 'x'", vec![("x", 7)]),
        ("update simba_lease set name = 'z' where name = 'x'", vec![("z", 1)]),
        ("delete from simba_lease where name = 'x'", vec![]),
        ("insert into simba_lease values ('y', 5, :mine, 0)", vec![("x", 1), ("y", 5)]),
        ("insert or replace into simba_lease values ('x', 8, null, 0)", vec![]),
        ("insert or replace into simba_lease values ('x', 8, :other, 0)", vec![]),
    ] {
        let rig = SqliteRig::new();
        let a = rig.node(FOREVER);
        let b = rig.node(FOREVER);
        a.take("x");
        let (version, _) = a.listed();

        let sql =
            sql.replace(":other", &format!("'{}'", b.session)).replace(":mine", &format!("'{}'", a.session));
        rig.prompt().execute_batch(&sql).unwrap();

        let answer = a.keep_alive(Some(version)).unwrap();
        let KeepAlive::Alive { owned: Owned::Listed { leases, .. }, .. } = answer else {
            panic!("{sql}: the owner was answered {answer:?}");
        };
        let mut found: Vec<(&str, u64)> = leases.iter().map(|g| (g.name.as_str(), g.token.get())).collect();
        found.sort_unstable();
        assert!(found == left, "{sql}: {found:?}");
    }
}

#[test]
fn the_version_counts_each_lease_once() {
    let rig = SqliteRig::new();
    let a = rig.node(FOREVER);
    let version = || a.listed().0.0;
    assert_eq!(version(), 0);
    a.acquire(&["a", "b", "c"]).unwrap();
    assert_eq!(version(), 3);
    a.acquire(&["a", "d"]).unwrap();
    assert_eq!(version(), 4);
    a.release("a", 1);
    a.release("a", 1);
    assert_eq!(version(), 5);
    let known = a.listed().0;
    let answer = a.keep_alive(Some(known)).unwrap();
    assert_eq!(answer, KeepAlive::Alive { remaining: FOREVER, owned: Owned::Unchanged });
}

// Guarantee: A reboot of the host expires every session.
#[test]
fn sessions_of_an_earlier_boot_are_over() {
    let rig = SqliteRig::new();
    let before = rig.node(FOREVER);
    before.take("x");
    // The machine was booted again: the clock begins again, far below the old session's expiry.
    let later = crate::rig::TestClock::new();
    later.set(5_000_000_000);
    let config = rig.config().clock(later.store_clock("boot-2"));
    let after = Node::open(simba_sql::sqlite::SqliteBackend::new(config).unwrap(), LEASE).unwrap();
    assert_eq!(after.take("x"), 2);
    assert!(!before.is_alive());
}

/// Containers whose boot ids are not the kernel's share the file with each other and with the host; and after
/// a reboot that no id proves, a session has its lease from then on, and no more.
#[test]
fn containers_with_boot_ids_of_their_own_share_a_file() {
    for (mine, theirs) in [
        ("boot-1", "mounted:b"),
        ("mounted:a", "boot-1"),
        ("mounted:a", "mounted:b"),
        ("mounted:a", "mounted:a"),
    ] {
        let rig = SqliteRig::new();
        let node = |domain, lease| {
            let config = rig.config().clock(rig.clock.store_clock(domain));
            Node::open(simba_sql::sqlite::SqliteBackend::new(config).unwrap(), lease).unwrap()
        };

        let a = node(mine, LEASE);
        let b = node(theirs, LEASE);
        assert!(a.take("x") == 1 && b.take("x") == 0, "{mine} and {theirs}: two owners");
        assert!(a.is_alive() && b.is_alive(), "{mine} and {theirs}: one has ended the other");
        assert!(holder(&b.store, "x") == Some(a.session), "{theirs} does not see the owner from {mine}");

        rig.clock.set(5_000_000_000);
        let after = node(theirs, FOREVER);
        assert!(after.take("y") == 1, "a new name is free");
        rig.clock.advance(LEASE);
        assert!(after.take("x") == 2, "{mine} and {theirs}: an earlier boot keeps its lease beyond its time");
    }
}

#[test]
fn expired_sessions_do_not_pile_up() {
    let rig = SqliteRig::new();
    let store = rig.store();
    for _ in 0..100 {
        Node::open(store.clone(), LEASE).unwrap();
    }
    let count = || -> u32 {
        rig.prompt().query_row("select count(*) from simba_session", [], |row| row.get(0)).unwrap()
    };
    assert_eq!(count(), 100);
    rig.clock.advance(LEASE);
    let survivor = Node::open(store, FOREVER).unwrap();
    assert!((2..=90).contains(&count()), "one call clears away some, and not all: {}", count());
    for _ in 0..10 {
        assert!(survivor.is_alive());
    }
    assert_eq!(count(), 1);
}

// Guarantee: Leases of two namespaces never collide.
#[test]
fn namespaces_are_isolated() {
    let rig = SqliteRig::new();
    let nodes: Vec<Node> = [None, Some("prod"), Some("prod2"), Some("a:b"), Some("a")]
        .into_iter()
        .map(|space| {
            let config = rig.config();
            let config = match space {
                Some(space) => config.namespace(space.parse().unwrap()),
                None => config,
            };
            Node::open(simba_sql::sqlite::SqliteBackend::new(config).unwrap(), FOREVER).unwrap()
        })
        .collect();
    for lease in ["c", "b:c", "prod", "2"] {
        for node in &nodes {
            assert_eq!(node.take(lease), 1, "{lease}");
        }
    }
    for node in &nodes {
        assert_eq!(node.listed().1.len(), 4);
        assert_eq!(holder(&node.store, "c"), Some(node.session));
    }
}

/// The clock steps back: what was renewed lives on, and nobody is told a longer time than the lease.
#[test]
fn a_clock_that_steps_back_prolongs_nothing_beyond_the_lease() {
    let rig = SqliteRig::new();
    let a = rig.node(LEASE);
    let b = rig.node(FOREVER);
    a.take("x");
    rig.clock.set(rig.clock.now() - 100_000_000_000);
    let Acquired::Judged { outcomes, .. } = b.acquire(&["x"]).unwrap() else { panic!("b lives") };
    let simba_backend::Outcome::Held(held) = &outcomes[0] else { panic!("a holds it") };
    assert!(held.remaining.is_some_and(|left| left <= LEASE && left > Duration::ZERO), "{held:?}");
    let KeepAlive::Alive { remaining, .. } = a.keep_alive(None).unwrap() else { panic!("a lives") };
    assert_eq!(remaining, LEASE);
}

/// `simba status` reads page after page. The rows in the middle are destroyed here, so a call that reads them
/// fails.
#[test]
fn a_page_of_leases_does_not_read_the_others() {
    let rig = SqliteRig::new();
    rig.node(FOREVER).close();
    let fill = "with recursive n(i) as (select 0 union all select i + 1 from n where i < 9999) \
                insert into simba_lease select printf('n-%04d', i), 1, null, 1 from n";
    rig.prompt().execute_batch(fill).unwrap();
    rig.settle();
    let mut file = fs::read(rig.path()).unwrap();
    for block in file.chunks_mut(4_096) {
        let is_leaf = matches!(block[0], 0x0a | 0x0d);
        if is_leaf && block.windows(3).any(|bytes| bytes == b"n-5") {
            block.fill(0);
        }
    }
    fs::write(rig.path(), file).unwrap();

    let page = |after: &str| {
        let query = InspectQuery { prefix: "n-".into(), after: Some(name(after)), limit: 10 };
        wait(rig.store().inspect(&query, PLENTY))
    };
    page("n-5500").expect_err("these rows are destroyed");
    for after in ["n-0000", "n-9980"] {
        let found = page(after).unwrap().leases;
        assert!(found.len() == 10 && found.iter().all(|lease| lease.name > name(after)), "{found:?}");
    }
}
