//! A renewal that was sent in time waits for a lock that a takeover holds.
//!
//! Each round is the worst case by construction: the taker's transaction locks the session's row; the owner's
//! keep-alive is sent, and is seen to wait; the taker moves its expiry to the present, takes the lease and
//! commits. The taker is a person's transaction here, since a procedure cannot be stopped in its middle; it
//! does what the procedures do.

use simba_backend::KeepAlive;
use simba_services::Brand;
use simba_sql::mysql::{mysql_async::prelude::Queryable, schema};
use simba_tck::rig::{Node, PLENTY, wait};

use crate::{Database, connect, store};

/// Returns in how many rounds the keep-alive was answered as if the session lived. `end` is what the taker
/// does with the row of a session that it found expired.
fn race(url: &str, rounds: u32, end: &str) -> usize {
    let mut taker = connect(url);
    let mut watcher = connect(url);
    let store = store(url);
    let other = Node::open(store.clone()).expect("a session").session;

    let is_revived = |_: &u32| {
        let owner = Node::open(store.clone()).expect("a session");
        let session = owner.session;
        let job = format!("job-{}", owner.session);
        assert_eq!(owner.take(&job, PLENTY), Ok(1));

        wait(async {
            let lock =
                format!("start transaction; select 1 from simba_session where id = x'{session}' for update");
            taker.query_drop(lock).await.expect("a lock");
            let ids = format!("{}, connection_id()", taker.id());
            let renewal = tokio::spawn(async move { owner.store.keep_alive(session, None, PLENTY).await });
            let waiting = format!(
                "select id from information_schema.processlist \
                 where db = database() and id not in ({ids}) and info like '%for update'"
            );
            while watcher.query::<u64, _>(&waiting).await.expect("an answer").is_empty() {
                assert!(!renewal.is_finished(), "the keep-alive does not wait for the lock");
            }
            let take = format!(
                "update simba_session set expires_us = unix_timestamp(sysdate(6)) * 1000000 where id = x'{session}'; \
                 update simba_lease set token = token + 1, session = x'{other}' where name = '{job}'; {}; commit",
                end.replace("SESSION", &session.to_string())
            );
            taker.query_drop(take).await.expect("a takeover");
            renewal.await.expect("no panic").expect("an answer") != KeepAlive::Expired
        })
    };

    (0..rounds).filter(is_revived).count()
}

fn database<B: Brand>(sql: &str) -> Database<B> {
    let database = Database::new();
    assert_eq!(database.sql(sql), "");
    database
}

/// Two things keep a session dead, and each alone is enough: the taker deletes its row, and the clock is read
/// after the lock.
fn nobody_is_revived<B: Brand>(rounds: u32) {
    let database = database::<B>(schema::sql());
    for end in ["delete from simba_session where id = x'SESSION'", "do 1"] {
        assert_eq!(race(&database.url(), rounds, end), 0, "the taker ends by {end:?}");
    }
}

pub(crate) fn a_renewal_that_waits_for_a_takeover_revives_nothing<B: Brand>() {
    nobody_is_revived::<B>(3);
}

pub(crate) fn no_session_is_revived_in_a_thousand_races<B: Brand>() {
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
    assert_eq!(race(&database::<B>(&bent).url(), 1, "do 1"), 1);
}
