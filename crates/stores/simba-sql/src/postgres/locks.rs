//! Finds in `pg_locks` who blocks a lease, a fenced row or a renewal.
//!
//! # Pgpool-II
//! Pgpool-II can take a terminated server process for a shutdown of the primary, and then starts a failover.
//! It makes an exception if it has seen the termination: `pg_terminate_backend` must have a constant
//! argument, in the first statement of a simple query. Since 4.3.19, 4.4.16, 4.5.11, 4.6.6 and 4.7.1, it must
//! also come before any other volatile function, because Pgpool-II stops searching at the first one. That
//! protects nothing if the node bypasses the Pgpool-II of the blocker, and the server cannot tell which
//! connections come from one. Such sites need `terminate=off`.

use std::time::Duration;

use simba_backend::{Failure, Finding};
use simba_connect::Deadline;
use tokio_postgres::SimpleQueryRow;

use super::connection::{ConnectionPool, PostgresConnector, call, call_server};
use crate::{
    blockers::{BlockedWrites, Dialect, Scope, describe, unblock},
    statements::postgres::{LEASE_MARK, MARK_HELD, MARK_PAIR},
};

/// Whether a transaction that may have a mark waits for a lock. Renewals ask this, so it avoids the view,
/// which some servers hide.
macro_rules! a_mark_waits {
    () => {
        "exists (select from pg_lock_status() group by pid having bool_or(not granted) and bool_or(locktype = 'advisory'))"
    };
}
pub(crate) use a_mark_waits;

/// The user and the address of the connection `b.pid`.
const CLIENT: &str = "coalesce((select concat_ws(', ', a.usename, nullif(a.application_name, ''), host(a.client_addr)) \
                      from pg_stat_activity a where a.pid = b.pid), '')";

/// `pg_locks` covers the whole server. A mark in another database does not count, so its transaction is only
/// reported: the nodes of that database decide about terminations there.
const OWN_DATABASE: &str = "(select oid from pg_database where datname = current_database())";

/// Selects the blockers. A session counts as alive under the condition `is_alive`.
fn blockers(scope: &Scope, is_alive: &str) -> String {
    let locks = "locks as materialized (select *, classid::bigint as high, objid::bigint as low from pg_locks where granted and pid > 0)";
    if matches!(scope, Scope::Rows) {
        // A write that has a mark but not the row is waiting for that row, perhaps behind others.
        return format!(
            "with recursive {locks}, shared as materialized (select * from locks where locktype = 'advisory' and mode = 'ShareLock'),
            marks as materialized (
                select a.pid, a.virtualtransaction as mark, a.database, a.high as fence,
                    min(b.low << 32 | a.low) as lowest, max(b.low << 32 | a.low) as highest, bool_or(h.pid is not null) as has_row
                from shared a join shared b on (b.pid, b.objsubid, b.high) = (a.pid, 2, a.high # {MARK_PAIR})
                left join shared h on (h.pid, h.objsubid, h.high) = (a.pid, 2, a.high # {MARK_HELD})
                where a.objsubid = 1 group by 1, 2, 3, 4
            ), waits (database, fence, token, pid) as (
                select database, fence, lowest, unnest(pg_blocking_pids(pid)) from marks where not has_row
                union select database, fence, token, unnest(pg_blocking_pids(pid)) from waits
            )
            select distinct pid, '' as lease, highest as token, case when database = {OWN_DATABASE} then mark else '' end as mark
            from marks join waits using (database, fence, pid)
            where has_row and highest < waits.token"
        );
    }

    // The `xmax` of a row is the transaction that has locked it, or a multixact of several. Simba's own calls
    // lock a session first. A released lease that is locked without a mark just counts as held.
    format!(
        "with {locks}, free as materialized (
            select l.name, l.token, case when l.session is not null then l.xmax end as locker, {LEASE_MARK} as mark
            from simba_lease l
            where l.xmax <> '0' and {}
        ), lockers as (
            select name, token, locker from free
            union all select name, token, (pg_get_multixact_members(locker)).xid from free
            where mxid_age(locker) between 1 and (select mxid_age(relminmxid) from pg_class where oid = 'simba_lease'::regclass)
        )
        select pid, name as lease, token, max(mark) as mark from (
            select pid, name, token, virtualtransaction as mark from free join locks on free.mark = (high << 32 | low)
            where locktype = 'advisory' and objsubid = 1 and database = {OWN_DATABASE}
            union all select pid, name, token, '' from lockers join locks on transactionid = locker
            where pid in (select pid from locks where relation = 'simba_lease'::regclass)
                and pid not in (select pid from locks where relation = 'simba_session'::regclass and mode = 'RowShareLock')
        ) found group by 1, 2, 3",
        scope.is_over(is_alive)
    )
}

fn texts(row: &SimpleQueryRow) -> Vec<String> {
    (0..row.len()).map(|column| row.get(column).unwrap_or_default().to_owned()).collect()
}

impl Dialect for PostgresConnector {
    const PRIVILEGE: &str = "the role pg_signal_backend";

    fn terminates(&self) -> bool {
        self.config().terminate
    }

    async fn query(pool: &ConnectionPool, sql: String, limit: Duration) -> Result<Vec<Vec<String>>, Failure> {
        call(pool, false, limit, |client| async move {
            let rows = client.query_simple(&sql).await?;
            Ok(rows.iter().map(texts).collect())
        })
        .await
    }

    async fn track_keyed_tokens(pool: &ConnectionPool, deadline: Deadline) -> Option<Finding> {
        super::sequence::track(pool, deadline).await
    }

    fn find(scope: &Scope) -> String {
        let blockers = blockers(scope, "s.expires_us > simba_now()");
        format!("select pid::text, {CLIENT}, lease, token::text, mark from ({blockers}) b")
    }

    fn expire(lease: &str) -> String {
        format!(
            "delete from simba_session where id = (select id from simba_session \
             where id = (select session from simba_lease where name = '{lease}') and expires_us <= simba_now() for update skip locked) \
             returning id::text"
        )
    }

    /// The function is volatile, so the server calls it only for a row that has passed the `limit`. It is
    /// the first function of the statement, for Pgpool-II.
    fn terminate(scope: &Scope, connection: u64, mark: &str) -> String {
        let blockers = blockers(scope, "true");
        format!(
            "select 'terminated' from (select pg_terminate_backend({connection}) as done \
             from (select pid from ({blockers}) b where pid = {connection} and mark = '{mark}' limit 1) b) b where done"
        )
    }

    async fn report_rows(pool: &ConnectionPool, deadline: Deadline) -> Result<Vec<Finding>, Failure> {
        describe(pool, &Scope::Rows, deadline).await
    }

    fn remedy(connection: Option<u64>) -> String {
        format!("`select pg_terminate_backend({})`", connection.unwrap_or_default())
    }
}

/// Unblocks fenced rows, after a renewal has found a sign of a waiting write.
pub(crate) async fn unblock_rows(pool: ConnectionPool, log: BlockedWrites, limit: Duration) {
    log.found(unblock(&pool, &Scope::Rows, limit).await.err().map(|blocked| blocked.message));
}

/// Says who holds the locks for which calls on the sessions wait. A renewal that verifies its leases reads
/// `simba_lease` too. A wait for a row names no table, and is one for a session.
pub(crate) async fn holders(pool: &ConnectionPool, limit: Duration) -> Option<String> {
    let sql = format!(
        "select string_agg(format('connection %s (%s)', pid, {CLIENT}), ', '), exists (
            select from pg_locks where not granted and to_regclass('simba_lease') in (
                relation, (select indrelid from pg_index where indexrelid = relation)
            )
        ) and not exists (
            select from pg_locks where not granted and relation = to_regclass('simba_session')
        ) from (
            select distinct unnest(pg_blocking_pids(pid)) as pid from pg_locks where relation = to_regclass('simba_session')
            except select pid from pg_stat_activity where starts_with(query, '/* simba ')
        ) b"
    );
    let rows =
        call_server(&pool.diagnosing(), limit, |client| async move { client.query_typed(&sql, &[]).await })
            .await;
    let row = rows.ok()?.into_iter().next()?;
    let holders: String = row.try_get(0).ok()?;
    let table = if row.try_get(1).ok()? { "simba_lease" } else { "simba_session" };

    Some(format!(
        "{}: the renewal waits for a lock on {table}, held by {holders}; finish that transaction or terminate it with \
         pg_terminate_backend, and keep Simba's tables out of LOCK TABLE, VACUUM FULL, REINDEX without CONCURRENTLY, and migrations",
        pool.connector().config().display_name()
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Older versions of Pgpool-II, such as Debian's, find the call anywhere in the statement.
    #[test]
    fn a_termination_has_a_constant_argument_and_precedes_every_other_function() {
        for scope in [Scope::Rows, Scope::Leases(vec!["job".to_owned()])] {
            let sql = PostgresConnector::terminate(&scope, 4711, "3/17");

            assert!(
                sql.starts_with("select 'terminated' from (select pg_terminate_backend(4711) as "),
                "{sql}"
            );
            assert_eq!(sql.matches("pg_terminate_backend").count(), 1, "{sql}");
        }
    }
}
