//! Lets the calls of schedules wait for a lock in the client, and not at the server.
//!
//! A backup or a forgotten transaction may lock the ledger or the records for hours. A call that waits at the
//! server occupies the node's connection. A claim also holds the row of its session, which every acquire and
//! renewal needs, so another connection would not help. So these calls fail at a lock, and are repeated.
//!
//! # Limits
//! MySQL waits at least a second for a locked table, and for the place of a new row.

use std::time::Duration;

use simba_backend::Failure;

use super::{
    access::Access,
    connection::{ConnectionPool, LockWait, repeat},
    login::ResultSets,
};

/// Runs statements, and repeats them within `limit` while they find a lock.
pub(super) async fn run(
    pool: &ConnectionPool,
    text: &str,
    access: Access,
    limit: Duration,
) -> Result<ResultSets, Failure> {
    repeat(pool, &pool.cancelling(), text, access, LockWait::Shortest, limit).await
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
