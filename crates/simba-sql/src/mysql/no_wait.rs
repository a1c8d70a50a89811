//! Lets the calls of schedules wait for a lock in the client, and not at the server.
//!
//! A backup or a forgotten transaction may lock the ledger or the records for hours. A call that waits at the
//! server occupies the node's connection. A claim also holds the row of its session, which every acquire and
//! renewal needs, so another connection would not help. So these calls fail at a lock, and are repeated here.
//! So is an acquire that the [throttle](super::throttle) has rejected.
//!
//! # Limits
//! MySQL waits at least a second for a locked table, and for the place of a new row.

use std::time::Duration;

use simba_backend::Failure;
use simba_store::Deadline;

use super::{
    connection::{Access, Attempt, ConnectionPool, LockWait, attempt},
    login::ResultSets,
};

/// The first pause. Another call of Simba usually holds a lock for less than this.
const FIRST_PAUSE: Duration = Duration::from_millis(10);

/// The longest pause between quick attempts, and so the delay of a run after the lock is gone.
const MAX_PAUSE: Duration = Duration::from_millis(500);

/// Runs statements, and repeats them within `limit` while they find a lock.
pub(super) async fn run(
    pool: &ConnectionPool,
    text: &str,
    access: Access,
    limit: Duration,
) -> Result<ResultSets, Failure> {
    repeat(pool, text, access, LockWait::Shortest, limit).await
}

/// As [`run`], for statements that wait at the server as `lock_wait` says.
pub(super) async fn repeat(
    pool: &ConnectionPool,
    text: &str,
    access: Access,
    lock_wait: LockWait<'_>,
    limit: Duration,
) -> Result<ResultSets, Failure> {
    let deadline = Deadline::after(limit);
    let killer = pool.cancelling();
    let mut backoff = FIRST_PAUSE;

    loop {
        let left = deadline.left();
        let failure = match attempt(pool, &killer, text.to_owned(), access, lock_wait, left).await? {
            Attempt::Done(results) => return Ok(results),
            Attempt::Blocked(failure) => failure,
        };

        // Most of the connection's time remains for other calls.
        let took = left.saturating_sub(deadline.left());
        let pause = backoff.max(took * 3);

        // An attempt that runs out of time would close the connection.
        if deadline.left() < pause + took + limit / 4 {
            return Err(failure);
        }

        tokio::time::sleep(pause).await;
        backoff = MAX_PAUSE.min(backoff * 2);
    }
}

/// A statement that fails at once if a schedule's row in the ledger is locked, also on MySQL.
pub(super) fn probe_ledger(key: &str) -> String {
    probe(&format!("simba_fire where name = '{key}'"))
}

/// The same for a record.
pub(super) fn probe_record(kind: &str, key: &str) -> String {
    probe(&format!("simba_record where kind = '{kind}' and name = '{key}'"))
}

/// It returns no result set, and a proxy does not take it for a read that a replica could serve.
fn probe(rows: &str) -> String {
    format!("set @simba_probe = (select count(*) from {rows} for update nowait)")
}
