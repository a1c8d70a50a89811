//! Reads claims in the request of an acquire.
//!
//! The server runs the statements of one request in order, and the procedure commits before it returns. So
//! the read begins after the grants. If an acquire has several requests, only the read of the last one
//! counts.

use std::{collections::HashMap, time::Duration};

use mysql_async::Row;
use parking_lot::Mutex;
use simba_backend::{Claim, Effect, Failure, LeaseName};
use simba_connect::Deadline;

use super::{
    access::Access,
    connection::{Attempt, ConnectionPool, LockWait, attempt, repeat},
    login::ResultSets,
    replies,
};
use crate::names::StoredNames;

/// MariaDB runs the first comment, and does not wait for a locked table. MySQL takes the hint, and waits a
/// second.
const READ: &str = "/*M! set statement lock_wait_timeout = 0 for */ \
    select /*+ SET_VAR(lock_wait_timeout = 1) */ planned_ms, token, finished, name from simba_fire";

pub(super) struct ReadBehind<'a> {
    stored: &'a StoredNames,
    wanted: &'a [LeaseName],
    /// `None` unless the read has succeeded.
    rows: Mutex<Option<Vec<Row>>>,
}

impl<'a> ReadBehind<'a> {
    pub(super) fn new(stored: &'a StoredNames, wanted: &'a [LeaseName]) -> Self {
        Self { stored, wanted, rows: Mutex::default() }
    }

    /// Runs an acquire with the read behind it, and returns the results of the acquire.
    pub(super) async fn after(
        &self,
        pool: &ConnectionPool,
        acquire: &str,
        wait: LockWait<'_>,
        limit: Duration,
    ) -> Result<ResultSets, Failure> {
        let killer = &pool.cancelling();
        let alone = |limit| repeat(pool, killer, acquire, Access::Write, wait, limit);
        if self.wanted.is_empty() {
            return alone(limit).await;
        }

        let deadline = Deadline::after(limit);
        let keys: Vec<String> = self.wanted.iter().map(|name| self.stored.key(name)).collect();
        let text = format!("{acquire}; {READ} where name in ('{}')", keys.join("','"));
        *self.rows.lock() = None;

        let failure = match attempt(pool, killer, text, Access::Write, wait, limit).await {
            Ok(Attempt::Done(mut results)) => {
                *self.rows.lock() = results.pop();
                return Ok(results);
            }
            Ok(Attempt::Blocked(failure)) | Err(failure) => failure,
        };

        // Perhaps only the read has failed. Then a second acquire returns the same grants.
        let has_time = deadline.left() > limit / 2;
        let result = if has_time { alone(deadline.left()).await } else { Err(failure) };
        result.map_err(|failure| Failure { effect: Effect::Unknown, ..failure })
    }

    /// Each wanted name with its claim. Returns `None` if the read has failed.
    pub(super) fn into_claims(self) -> Option<Vec<(LeaseName, Option<Claim>)>> {
        let parse = |row: &Row| {
            let key: String = replies::column(row, 3).ok()?;
            Some((self.stored.name(&key)?, replies::claim(row, 0).ok()?))
        };
        let found: HashMap<_, _> = self.rows.into_inner()?.iter().map(parse).collect::<Option<_>>()?;
        Some(self.wanted.iter().map(|name| (name.clone(), found.get(name).copied())).collect())
    }
}
