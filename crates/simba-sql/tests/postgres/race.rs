//! A renewal that was sent in time waits for a lock that a takeover holds.
//!
//! Each round is the worst case by construction: the taker's transaction locks the session's row; the owner's keep-alive
//! is sent, and is seen to wait; the session runs out; the taker takes the lease and commits.

use std::time::Duration;

use simba_backend::KeepAlive;
use simba_sql::postgres::tokio_postgres::Client;
use simba_tck::rig::{PLENTY, name, owner, wait};
use tokio::task::JoinHandle;

use crate::{Database, connect, store};

/// So many rounds show a mistake; see the test that makes one.
const ENOUGH: u32 = 20;
const LEASE: Duration = Duration::from_millis(12);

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

fn race(url: &str, rounds: u32) -> Seen {
    let (taker, watcher) = (connect(url), connect(url));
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
            let lock = format!("begin; select from simba_session where id = '{session}' for update");
            taker.batch_execute(&lock).await.expect("a lock");

            let sent = std::sync::Arc::clone(&store);
            let renewal = tokio::spawn(async move { sent.keep_alive(session, None, PLENTY).await });
            if !is_blocked(&watcher, &renewal).await {
                taker.batch_execute("rollback").await.expect("an end");
                seen.void += 1;
                return;
            }
            tokio::time::sleep(lease).await;
            let take = format!(
                "select tokens[1], holders[1] from simba_acquire('{other}', array['{job}'], true, 1000)"
            );
            let row = taker.query_one(&take, &[]).await.expect("an answer");
            taker.batch_execute("commit").await.expect("a commit");

            assert_eq!(row.get::<_, Option<i64>>(1), Some(0), "the lease is not taken over");
            let renewed = renewal.await.expect("no panic").expect("an answer");
            seen.taken += 1;
            seen.revived += u32::from(matches!(renewed, KeepAlive::Alive { .. }));
            store.close(other, PLENTY).await.expect("an end");
        });
    }
    seen
}

/// Waits until the keep-alive waits for the lock; answers whether it does.
async fn is_blocked<T>(watcher: &Client, renewal: &JoinHandle<T>) -> bool {
    let waiting = "select count(*) from pg_stat_activity where datname = current_database() and wait_event_type = 'Lock'";
    while !renewal.is_finished() {
        let row = watcher.query_one(waiting, &[]).await.expect("an answer");
        if row.get::<_, i64>(0) > 0 {
            return true;
        }
    }
    false
}

fn nobody_is_revived(rounds: u32) {
    let seen = race(&Database::new().url(), rounds);
    eprintln!("{rounds} rounds: {seen:?}");
    assert_eq!((seen.taken, seen.revived), (rounds, 0));
}

#[test]
fn a_renewal_that_waits_for_a_takeover_revives_nothing() {
    nobody_is_revived(ENOUGH);
}

mod thorough {
    use simba_sql::postgres::schema;

    use super::*;

    #[test]
    fn f3_no_session_is_revived_in_a_thousand_races() {
        nobody_is_revived(1_000);
    }

    /// The session is judged before the lock, and the taker leaves the row as it was.
    #[test]
    fn a_judgement_before_the_lock_is_caught() {
        let bends = [
            (
                "    select * into own from simba_session where id = p_session for update;\n",
                "    perform from simba_session where id = p_session and expires_us > simba_now();
    if not found then return null; end if;
    select * into own from simba_session where id = p_session for update;
",
            ),
            ("    if own.expires_us <= simba_now() then", "    if false then"),
            (
                "        perform simba_end(ended, p_tell);\n        end loop",
                "        perform 1;\n        end loop",
            ),
            (
                "from simba_session s where s.id = l.session) is null",
                "from simba_session s where s.id = l.session and s.expires_us > instant) is null",
            ),
        ];
        let bent = bends.iter().fold(schema::sql().to_owned(), |sql, (right, wrong)| {
            assert!(sql.contains(right), "the schema has no {right:?}");
            sql.replacen(right, wrong, 1)
        });
        let seen = race(&Database::made_of(&bent).url(), ENOUGH);
        assert!(seen.revived > 0, "{seen:?}");
    }
}
