//! A renewal that was sent in time waits for a lock that a takeover holds.
//!
//! Each round is the worst case by construction: the taker's transaction locks the session's row; the owner's
//! keep-alive is sent, and is seen to wait; the taker moves its expiry to the present, takes the lease and
//! commits.

use simba_backend::KeepAlive;
use simba_tck::rig::{Node, PLENTY, wait};

use crate::{Database, connect, store};

/// Returns in how many rounds the keep-alive was answered as if the session lived.
fn race(url: &str, rounds: u32) -> usize {
    let taker = connect(url);
    let watcher = connect(url);
    let store = store(url);
    let other = Node::open(store.clone()).expect("a session").session;

    let is_revived = |round: &u32| {
        let owner = Node::open(store.clone()).expect("a session");
        let job = format!("job-{round}");
        assert_eq!(owner.take(&job, PLENTY), Ok(1));
        let session = owner.session;

        wait(async {
            let lock = format!("begin; select from simba_session where id = '{session}' for update");
            taker.batch_execute(&lock).await.expect("a lock");
            let renewal = tokio::spawn(async move { owner.store.keep_alive(session, None, PLENTY).await });
            let waiting = "select from pg_stat_activity where datname = current_database() and wait_event_type = 'Lock'";
            while watcher.query(waiting, &[]).await.expect("an answer").is_empty() {
                assert!(!renewal.is_finished(), "the keep-alive does not wait for the lock");
            }

            let expire = format!("update simba_session set expires_us = simba_now() where id = '{session}'");
            taker.batch_execute(&expire).await.expect("an expiry");
            let take =
                format!("select holders[1] from simba_acquire('{other}', array['{job}'], true, 20000)");
            let row = taker.query_one(&take, &[]).await.expect("an answer");
            taker.batch_execute("commit").await.expect("a commit");
            assert_eq!(row.get::<_, Option<i64>>(0), Some(0), "the lease is not taken over");
            renewal.await.expect("no panic").expect("an answer") != KeepAlive::Expired
        })
    };

    (0..rounds).filter(is_revived).count()
}

#[test]
fn a_renewal_that_waits_for_a_takeover_revives_nothing() {
    assert_eq!(race(&Database::new().url(), 3), 0);
}

mod thorough {
    use simba_sql::postgres::schema;

    use super::*;

    #[test]
    fn no_session_is_revived_in_a_thousand_races() {
        assert_eq!(race(&Database::new().url(), 1_000), 0);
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
        assert_eq!(race(&Database::made_of(&bent).url(), 1), 1);
    }
}
