//! Locks, limits and calls that nobody waits for any more.

use std::{fmt::Debug, pin::pin, time::Duration};

use simba_backend::{Acquired, Backend, Effect, Failure, FailureKind, KeepAlive, LeaseName, Owned};
use simba_tck::Shortcuts;

use crate::rig::{FOREVER, PLENTY, SqliteRig, name, now, record, wait};

const SHORT: Duration = Duration::from_millis(500);

/// The failure of a call that has reached the database. Under load its limit may pass before that.
fn failure_of<T: Debug>(call: impl Fn() -> Result<T, Failure>) -> Failure {
    let mut failures = (0..20).map(|_| call().unwrap_err());
    failures.find(|failure| failure.kind != FailureKind::TimedOut).expect("a call that starts in time")
}

#[test]
fn a_locked_database_answers_within_the_limit_and_recovers() {
    let rig = SqliteRig::new();
    let a = rig.node(FOREVER);
    a.take("x");

    for lock in ["begin immediate", "begin exclusive"] {
        let other = rig.prompt();
        other.execute_batch(lock).unwrap();
        let start = now();
        let failure = failure_of(|| wait(a.store.keep_alive(a.session, None, SHORT)));
        let took = start.elapsed();
        assert_eq!((failure.kind, failure.effect), (FailureKind::Busy, Effect::None), "{failure}");
        assert!(failure.message.contains("locked by another process"), "{failure}");
        assert!(took >= SHORT, "{lock}: answered after {took:?}");

        let failure = failure_of(|| wait(a.store.try_acquire(a.session, &[name("y")], SHORT)));
        assert_eq!((failure.kind, failure.effect), (FailureKind::Busy, Effect::None), "{failure}");
        assert!(record(&a.store, "x").is_some(), "people can look while others write");
        other.execute_batch("commit").unwrap();
        assert!(a.is_alive());
    }

    assert!(record(&a.store, "y").is_none());
    assert_eq!(a.take("y"), 1);
}

#[test]
fn a_keep_alive_does_not_queue_behind_an_acquire() {
    let rig = SqliteRig::new();
    let a = rig.node(FOREVER);
    a.take("w");
    let other = rig.prompt();
    other.execute_batch("begin immediate").unwrap();
    wait(async {
        let names = [name("x")];
        let mut acquire = pin!(a.store.try_acquire(a.session, &names, PLENTY));
        assert!(tokio::time::timeout(Duration::from_millis(1), &mut acquire).await.is_err());
        // It meets the same lock. Behind the acquire it would fail only after that has failed too.
        a.store.keep_alive(a.session, None, SHORT).await.unwrap_err();
        other.execute_batch("rollback").unwrap();
        std::assert_matches!(acquire.await, Ok(Acquired::Judged { .. }));
    });
}

/// An acquire whose caller gave up leaves no record, and the next call finds a clean connection.
#[test]
fn a_call_that_is_dropped_before_its_turn_is_not_executed() {
    let rig = SqliteRig::new();
    let a = rig.node(FOREVER);
    let other = rig.prompt();
    other.execute_batch("begin immediate").unwrap();
    wait(async {
        let moment = Duration::from_millis(1);
        let first = [name("first")];
        let second = [name("second")];
        let mut first = pin!(a.store.try_acquire(a.session, &first, PLENTY));
        assert!(tokio::time::timeout(moment, &mut first).await.is_err());
        let second = a.store.try_acquire(a.session, &second, PLENTY);
        assert!(tokio::time::timeout(moment, second).await.is_err(), "dropped in the queue behind the first");
        other.execute_batch("rollback").unwrap();
        first.await.unwrap();
    });
    assert_eq!(a.take("third"), 1);
    assert_eq!(record(&a.store, "first").map(|r| r.token.get()), Some(1));
    assert!(record(&a.store, "second").is_none());
}

#[test]
fn two_thousand_dropped_calls_leave_the_connection_clean() {
    let rig = SqliteRig::new();
    let x = rig.node(FOREVER);
    let y = rig.node(FOREVER);
    let mut rng = crate::rig::Rng::new(14);

    wait(async {
        for round in 0..2_000 {
            let names = [name("x"), LeaseName::new(&format!("n{}", round % 50)).unwrap()];
            let call = x.store.try_acquire(x.session, &names, PLENTY);
            let dropped = tokio::time::timeout(Duration::from_micros(rng.below(400)), call).await;
            drop(dropped);
        }
    });

    // Whatever won after its caller was gone belongs to a living session, and a release frees it.
    let (_, leases) = x.listed();
    for grant in leases {
        x.release(grant.name.as_str(), grant.token.get());
    }
    assert!(y.take("x") >= 1);
    let open: u32 = rig
        .prompt()
        .query_row("select count(*) from simba_lease where session is not null", [], |r| r.get(0))
        .unwrap();
    assert_eq!(open, 1, "y's lease alone is held");
}

/// A batch that does not finish in time is broken off and leaves nothing behind.
#[test]
fn a_batch_beyond_its_limit_is_broken_off_whole() {
    let rig = SqliteRig::new();
    let a = rig.node(FOREVER);
    a.take("x");
    let names: Vec<LeaseName> =
        (0..200_000).map(|i| LeaseName::new(&format!("batch.{i}")).unwrap()).collect();

    let failure = wait(a.store.try_acquire(a.session, &names, Duration::from_millis(30))).unwrap_err();
    assert_eq!((failure.kind, failure.effect), (FailureKind::TimedOut, Effect::None), "{failure}");

    assert_eq!(a.listed().1.len(), 1);
    assert_eq!(a.take("batch.0"), 1);
}

#[test]
fn a_limit_of_nothing_does_nothing() {
    let rig = SqliteRig::new();
    let a = rig.node(FOREVER);
    let failure = wait(a.store.try_acquire(a.session, &[name("x")], Duration::ZERO)).unwrap_err();
    assert_eq!((failure.kind, failure.effect), (FailureKind::TimedOut, Effect::None), "{failure}");
    assert!(record(&a.store, "x").is_none());
}

/// A person's report that reads for minutes keeps nobody from leading.
#[test]
fn a_long_reader_holds_nobody_up() {
    let rig = SqliteRig::new();
    let a = rig.node(FOREVER);
    let b = rig.node(FOREVER);
    a.take("x");

    let reader = rig.prompt();
    reader.execute_batch("begin").unwrap();
    let count =
        || -> u32 { reader.query_row("select max(token) from simba_lease", [], |row| row.get(0)).unwrap() };
    assert_eq!(count(), 1);

    let mut token = 1;
    for _ in 0..200 {
        a.release("x", token);
        let next = b.take("x");
        b.release("x", next);
        token = a.take("x");
        assert_eq!(token, next + 1);
        assert!(a.is_alive() && b.is_alive());
    }
    assert_eq!(count(), 1, "the reader sees its own moment all along");
}

/// A keep-alive reads and writes no lease: it succeeds while their table is gone.
fn costs_as_much_as_one(leases: u32) {
    let rig = SqliteRig::new();
    let a = rig.node(FOREVER);
    let names: Vec<LeaseName> = (0..leases).map(|i| name(&format!("flat.{i}"))).collect();
    wait(a.store.try_acquire(a.session, &names, PLENTY * 10)).unwrap();
    let (version, listed) = a.listed();
    assert_eq!(listed.len(), names.len());
    rig.prompt().execute_batch("drop table simba_lease").unwrap();
    assert_eq!(
        a.keep_alive(Some(version)),
        Ok(KeepAlive::Alive { remaining: FOREVER, owned: Owned::Unchanged })
    );
    a.keep_alive(None).expect_err("a list needs the table");
}

#[test]
fn a_keep_alive_costs_the_same_with_ten_thousand_leases() {
    costs_as_much_as_one(10_000);
}

mod thorough {
    #[test]
    fn a_keep_alive_costs_the_same_with_a_hundred_thousand_leases() {
        super::costs_as_much_as_one(100_000);
    }
}
