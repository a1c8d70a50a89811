//! A renewal that was sent in time waits for a lock that a takeover holds.
//!
//! Each round is the worst case by construction: the taker's transaction locks the session's row; the owner's keep-alive
//! is sent, and waits; the session runs out; the taker takes the lease and commits. The taker is a person's
//! transaction here, since a procedure cannot be stopped in its middle; it does what the procedures do.

use std::time::Duration;

use simba_backend::KeepAlive;
use simba_services::Brand;
use simba_sql::mysql::{mysql_async::prelude::Queryable, schema};
use simba_tck::rig::{PLENTY, name, owner, wait};

use crate::{Database, connect, store};

/// So many rounds show a mistake; see the test that makes one.
const ENOUGH: u32 = 50;
const LEASE: Duration = Duration::from_millis(15);

/// What the rounds have shown.
#[derive(Debug, Default)]
struct Seen {
    /// Rounds that were begun too late, on a machine that is busy, and prove nothing.
    void: u32,
    /// Rounds in which the lease went to the taker after the keep-alive had been sent in time.
    taken: u32,
    /// And the keep-alive was answered as if the session lived.
    revived: u32,
}

/// `end` is what the taker does with the row of a session that it found over.
fn race(url: &str, rounds: u32, end: &str) -> Seen {
    let mut taker = connect(url);
    let store = store(url);
    let mut seen = Seen::default();
    for round in 0.. {
        if seen.taken == rounds {
            break;
        }
        assert!(seen.void < rounds * 5, "this machine is too busy for the race: {seen:?}");
        // A busy machine needs a longer lease to send the keep-alive in time.
        let lease: Duration = LEASE * (1 + seen.void / (1 + seen.taken));
        let job = format!("job-{round}");
        wait(async {
            let other = store.open(PLENTY, &owner(), PLENTY).await.expect("a session").session;
            let session = store.open(lease, &owner(), PLENTY).await.expect("a session").session;
            if store.acquire(session, &[name(&job)], PLENTY).await.is_err() {
                seen.void += 1;
                return;
            }
            let lock =
                format!("start transaction; select 1 from simba_session where id = x'{session}' for update");
            taker.query_drop(lock).await.expect("a lock");

            let sent = std::sync::Arc::clone(&store);
            let renewal = tokio::spawn(async move { sent.keep_alive(session, None, PLENTY).await });
            // It was sent, and is not answered while the row is locked, until the session has run out.
            tokio::time::sleep(lease).await;
            if renewal.is_finished() {
                taker.query_drop("rollback").await.expect("an end");
                seen.void += 1;
                return;
            }
            let take = format!(
                "update simba_lease set token = token + 1, session = x'{other}' where name = '{job}'; \
                 {}; commit",
                end.replace("SESSION", &session.to_string())
            );
            taker.query_drop(take).await.expect("a takeover");

            let renewed = renewal.await.expect("no panic").expect("an answer");
            seen.taken += 1;
            seen.revived += u32::from(matches!(renewed, KeepAlive::Alive { .. }));
            store.close(other, PLENTY).await.expect("an end");
        });
    }
    seen
}

fn database<B: Brand>(sql: &str) -> Database<B> {
    let database = Database::new();
    assert_eq!(database.sql(sql), "");
    database
}

/// Two things keep a session dead, and each alone is enough: the taker deletes its row, and the clock is read after the lock.
fn nobody_is_revived<B: Brand>(rounds: u32) {
    let database = database::<B>(schema::sql());
    for end in ["delete from simba_session where id = x'SESSION'", "do 1"] {
        let seen = race(&database.url(), rounds, end);
        eprintln!("{rounds} rounds, and the taker ends by {end:?}: {seen:?}");
        assert_eq!((seen.taken, seen.revived), (rounds, 0));
    }
}

pub(crate) fn a_renewal_that_waits_for_a_takeover_revives_nothing<B: Brand>() {
    nobody_is_revived::<B>(ENOUGH);
}

pub(crate) fn f4_no_session_is_revived_in_a_thousand_races<B: Brand>() {
    nobody_is_revived::<B>(1_000);
}

/// And the taker leaves the row as it was.
pub(crate) fn a_clock_that_was_read_before_the_lock_is_caught<B: Brand>() {
    let right = "    if p_expires_us <= cast(unix_timestamp(sysdate(6)) * 1000000 as signed) then";
    let wrong = "    if p_expires_us <= v_begun then";
    let begin = "    set p_version = null, p_lease_us = null, p_expires_us = null;\n";
    let early = "    set v_begun = cast(unix_timestamp(sysdate(6)) * 1000000 as signed);\n";
    let declared = "    declare continue handler for not found begin end;\n    set p_version";
    let sql = schema::sql();
    assert!([right, begin, declared].iter().all(|text| sql.contains(text)));
    let bent = sql.replacen(right, wrong, 1).replacen(begin, &format!("{begin}{early}"), 1).replacen(
        declared,
        &format!("    declare v_begun bigint;\n{declared}"),
        1,
    );
    // On a busy machine most renewals begin too late to show it.
    let database = database::<B>(&bent);
    assert!((0..10).any(|_| race(&database.url(), ENOUGH, "do 1").revived > 0));
}
