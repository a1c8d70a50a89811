//! The terms, ticks and partitions of `simba::testing`, which users pass to their functions in unit tests.

use crate::support::*;
use simba::clock::{BootClock, Clock};
use simba::{RevokeReason, testing};
use std::sync::mpsc;
use std::thread;
use std::time::{Duration, UNIX_EPOCH};

#[tokio::test]
async fn a_test_term_behaves_like_a_real_one() {
    let older = testing::term();
    let term = testing::term();
    assert!(term.is_valid() && term.token() > older.token());
    assert_eq!((term.name().as_str(), term.end_reason()), ("test", None));

    let done = term.spawn(async { 7 }).unwrap();
    assert_eq!(soon("done", done).await.unwrap(), Some(7));
    let endless = term.spawn(std::future::pending::<()>()).unwrap();
    let revoked = tokio::spawn({
        let term = term.clone();
        async move { term.revoked().await }
    });

    testing::lose(&term);
    assert!(!term.is_valid() && term.remaining().is_zero() && older.is_valid());
    assert_eq!(soon("dropped", endless).await.unwrap(), None);
    assert_eq!(soon("revoked", revoked).await.unwrap(), RevokeReason::DeadlinePassed);
    testing::lose(&term);
}

// Guarantee: Blocking work that sleeps on its term wakes up when the term ends, also after a pause.
#[test]
fn a_thread_that_sleeps_on_a_term_wakes_up_at_its_end() {
    let term = testing::term();
    let before = BootClock.now();
    term.sleep_blocking(millis(5)).unwrap();
    assert!(BootClock.now().saturating_since(before) >= millis(5));

    let (sender, results) = mpsc::channel();
    let sleeper = term.clone();
    thread::spawn(move || sender.send(sleeper.sleep_blocking(secs(3_600))));
    thread::sleep(millis(5));
    testing::lose(&term);
    let error = results.recv_timeout(LONG).unwrap().unwrap_err();
    assert_eq!(error.reason, Some(RevokeReason::DeadlinePassed));
    assert_eq!(term.sleep_blocking(Duration::ZERO), Err(error));
}

#[tokio::test(start_paused = true)]
async fn a_test_term_sleeps_with_and_without_a_runtime() {
    let term = testing::term();
    let begun = tokio::time::Instant::now();
    tokio::time::timeout(HOUR, term.sleep(secs(60))).await.unwrap().unwrap();
    assert_eq!(begun.elapsed(), secs(60));

    let (sender, results) = mpsc::channel();
    let sleeper = term.clone();
    thread::spawn(move || {
        for time in [millis(5), HOUR] {
            sender.send(simba::blocking::wait(sleeper.sleep(time)).unwrap().is_ok()).unwrap();
        }
    });
    assert_eq!(results.recv_timeout(LONG), Ok(true));
    testing::lose(&term);
    assert_eq!(results.recv_timeout(LONG), Ok(false));
}

#[test]
fn ticks_and_partitions_are_as_asked_for() {
    let planned = UNIX_EPOCH + secs(1_764_547_200);
    let tick = testing::tick_at(planned);
    assert_eq!((tick.planned(), tick.missed(), tick.is_manual()), (planned, 0, false));
    assert!(testing::tick().planned() > planned && tick.term().is_valid());

    let partition = testing::partition(3, 4);
    assert_eq!((partition.index(), partition.of()), (3, 4));
}

#[tokio::test(start_paused = true)]
#[should_panic(expected = "use a `Cluster`")]
async fn the_test_helpers_cannot_revoke_a_real_term() {
    let simba = Lab::new().node("a");
    let election = simba.election("job").unwrap().start().unwrap();
    testing::lose(&led(&election).await);
}
