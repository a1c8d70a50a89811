//! Finds who blocks a lease, a fenced row or a renewal.
//!
//! `check_lease` writes a *mark*: a row of `simba_session`. It proves that a transaction is open, even to a
//! user who may not see the server's locks. Fenced rows have no marks, which would double the application's
//! writes. Their blockers are only reported.

use std::time::Duration;

use simba_backend::{Failure, Finding, Level};
use simba_connect::Deadline;

use super::{
    access::Access,
    connection::{ConnectionPool, MysqlConnector, run},
    login::ResultSets,
};
use crate::{
    blockers::{BlockedWrites, Dialect, LEASE_IS_LOCKED, Scope},
    statements::mysql::NOW,
};

/// The marks, which are at the end of the primary key.
const MARKS: &str = "simba_session where id >= x'ffffffff' and lease_us = 0";
/// The next statement also sees what open transactions have written.
const DIRTY: &str = "set transaction isolation level read uncommitted; start transaction";
/// Whether another transaction has locked the mark `m`.
const MARK_IS_LOCKED: &str =
    "(select 1 from simba_session p where p.id = m.id for update skip locked) is null";
/// The lease of a mark.
const LEASE: &str = "concat_ws('/', nullif(host, ''), node)";
/// Whether the connection `w` has waited for the row of a fenced table for a second.
const WAITS: &str = r"w.db = database() and w.time >= 1 and w.info like 'select cast(%information\_schema.columns%for update'";

/// The marks that their connections have not used for five seconds.
fn unused_marks() -> String {
    format!("{MARKS} and renewed_us < {NOW} - 5000000")
}

/// Statements to append to the renewal of an owner. They ask whether there are unused marks, and whether any
/// connection waits for a row.
pub(crate) fn signs() -> String {
    format!("; select 1 from {} limit 1; show status like 'Innodb_row_lock_current_waits'", unused_marks())
}

/// Removes the results of [`signs`]. In the background, it deletes unused marks and reports blocked writes.
pub(crate) fn follow_signs(
    pool: &ConnectionPool,
    log: BlockedWrites,
    results: &mut ResultSets,
    limit: Duration,
) {
    let waits = results.pop().and_then(|rows| rows.first()?.get_opt::<String, _>(1)?.ok());
    let has_marks = results.pop().is_some_and(|rows| !rows.is_empty());

    let pool = pool.clone();
    let deadline = Deadline::after(limit);
    tokio::spawn(async move {
        let mut found = None;
        if waits.is_some_and(|count| count != "0") {
            found = MysqlConnector::report_rows(&pool, deadline).await.unwrap_or_default().pop();
        }
        log.found(found.map(|found| {
            format!("{}: {}; {}", pool.connector().config.display_name(), found.text, found.advice)
        }));

        if has_marks {
            let delete = format!(
                "delete s from (select id from {} limit 20000 for update skip locked) m
                straight_join simba_session s force index (primary) on s.id = m.id",
                unused_marks()
            );
            // The next renewal finds what remains.
            drop(MysqlConnector::query(&pool, delete, deadline.left()).await);
        }
    });
}

impl Dialect for MysqlConnector {
    const PRIVILEGE: &str = "the privilege CONNECTION_ADMIN (CONNECTION ADMIN on MariaDB)";

    fn terminates(&self) -> bool {
        self.config.terminate
    }

    async fn query(pool: &ConnectionPool, sql: String, limit: Duration) -> Result<Vec<Vec<String>>, Failure> {
        let rows = run(pool, sql, Access::Read, limit).await?.pop().unwrap_or_default();
        let texts = |row: &mysql_async::Row| {
            (0..row.len())
                .map(|column| row.get_opt(column).and_then(Result::ok).unwrap_or_default())
                .collect()
        };
        Ok(rows.iter().map(texts).collect())
    }

    fn find(scope: &Scope) -> String {
        // A released lease that is locked without a mark just counts as held. A `case` keeps the server from
        // locking other rows.
        format!(
            "{DIRTY}; select m.pid, m.client, l.name, l.token, concat(hex(m.id), m.renewed_us) from (
                select l.name, l.token, l.session from simba_lease l
                where {is_over} and case when {is_over} and (l.session is not null or l.name in (select {LEASE} from {MARKS}))
                    then {LEASE_IS_LOCKED} end
                limit 1000
            ) l left join simba_session m on m.id >= x'ffffffff' and m.lease_us = 0
                and case when {LEASE} = l.name and m.version <= l.token then {MARK_IS_LOCKED} end
            where m.id is not null or l.session is not null; commit",
            is_over = scope.is_over(&format!("s.expires_us > {NOW}"))
        )
    }

    fn expire(lease: &str) -> String {
        format!(
            "set @simba_owner = null, @simba_expired = null; start transaction;
            select session into @simba_owner from simba_lease where name = '{lease}';
            select id into @simba_expired from simba_session where id = @simba_owner and expires_us <= {NOW} for update skip locked;
            delete from simba_session where id = @simba_expired; commit"
        )
    }

    /// Kills the connection only if the transaction that `find` saw is still open: its version of the mark is
    /// uncommitted, and a dirty read still finds it afterwards.
    fn terminate(scope: &Scope, connection: u64, mark: &str) -> String {
        let (id, instant) = mark.split_at_checked(32).unwrap_or_default();
        let is_mark = format!("m.id = x'{id}' and m.renewed_us = {instant}");
        let is_over = scope.is_over("true");
        // A proxy would take the number in a plain `kill` for one of its own connections.
        format!(
            "select count(*) into @simba_committed from simba_session m where {is_mark};
            {DIRTY}; select count(*) into @simba_proofs from simba_session m join simba_lease l on l.name = {LEASE}
            where {is_mark} and m.version <= l.token and {is_over} and @simba_committed = 0 and {MARK_IS_LOCKED}; commit;
            set @simba_kill = if(@simba_proofs > 0, 'kill {connection}', 'do 0');
            prepare simba_kill from @simba_kill; execute simba_kill; deallocate prepare simba_kill;
            select 'terminated' from dual where @simba_proofs > 0"
        )
    }

    async fn report_rows(pool: &ConnectionPool, deadline: Deadline) -> Result<Vec<Finding>, Failure> {
        const WHO: &str = "b.id, concat('connection ', b.id, ' (', b.user, ', ', b.host, ')')";

        let suspects = format!(
            "select {WHO} from (select max(w.time) as time from information_schema.processlist w where {WAITS}) w
            left join information_schema.processlist b on b.db = database() and b.command = 'Sleep' and b.time >= w.time
            where w.time is not null order by b.time limit 5"
        );
        let suspects = Self::query(pool, suspects, deadline.left()).await?;
        if suspects.is_empty() {
            return Ok(Vec::new());
        }

        // Only MariaDB reads the first comment, and only MySQL the second.
        let holders = format!(
            "select distinct {WHO} from information_schema.innodb_trx r join information_schema.innodb_trx h
            /*M! join information_schema.innodb_lock_waits x on (x.requesting_trx_id, x.blocking_trx_id) = (r.trx_id, h.trx_id) */
            /*!80000 join performance_schema.data_lock_waits x
                on (x.requesting_engine_transaction_id, x.blocking_engine_transaction_id) = (r.trx_id, h.trx_id) */
            join information_schema.processlist w on w.id = r.trx_mysql_thread_id
            join information_schema.processlist b on b.id = h.trx_mysql_thread_id
            where {WAITS} and h.trx_state <> 'LOCK WAIT' limit 5"
        );
        let holders = Self::query(pool, holders, deadline.left()).await.unwrap_or_default();
        Ok(vec![blocked_write(&holders, &suspects)])
    }

    fn remedy(connection: Option<u64>) -> String {
        let unknown = "`kill ID`, where ID is its trx_mysql_thread_id in information_schema.innodb_trx";
        connection.map_or_else(|| unknown.to_owned(), |id| format!("`kill {id}`"))
    }
}

/// The rows have the ID and the description of a connection. `holders` is empty if the user may not see the
/// server's locks.
fn blocked_write(holders: &[Vec<String>], suspects: &[Vec<String>]) -> Finding {
    let list = |rows: &[Vec<String>]| {
        rows.iter().filter_map(|row| row.last().cloned()).collect::<Vec<_>>().join(" or ")
    };
    let (who, hint) = match (list(holders), list(suspects)) {
        (holders, _) if !holders.is_empty() => (format!(" on {holders}"), ""),
        (_, suspects) => (
            if suspects.is_empty() { suspects } else { format!(", probably on {suspects},") },
            "; to be sure which it is, run `simba doctor` with the privilege PROCESS, and on MySQL with access to performance_schema",
        ),
    };
    let id = if let [row] = holders { row.first().map_or("ID", String::as_str) } else { "ID" };
    let advice = format!(
        "if its owner is paused, terminate it with `kill {id}`; Simba does not do so automatically on this server{hint}"
    );
    Finding::new(Level::Warn, format!("an open transaction{who} blocks a fenced write"), advice)
}

/// Selects how a renewal waits, and the busiest other connections that the user may see. Only a plugin or the
/// performance schema would know which of them holds a table lock. A statement that waits for a row stays in
/// one of two states that it otherwise leaves at once.
const HOLDERS: &str = "\
select max(state like 'Waiting for %lock'), (
    select group_concat(connection separator ', ') from (
        select concat('connection ', id, ' (', user, ', ', host, if(command = 'Sleep', ', idle)', ')')) as connection
        from information_schema.processlist
        where db = database() and coalesce(info, '') not like '%simba\\_%' order by command = 'Sleep', time desc limit 3
    ) others
) from information_schema.processlist
where db = database() and id <> connection_id() and (state like 'Waiting for %lock' and info like '%simba\\_%' or state in ('Statistics', 'Updating')
    and info like '%from simba\\_session where id = %for update')
having count(*) > 0";

/// Says what kind of lock a renewal waits for, and who may hold it. The renewal occupies the node's
/// connection, so another one asks.
pub(crate) async fn holders(pool: &ConnectionPool, limit: Duration) -> Option<String> {
    let results = run(&pool.diagnosing(), HOLDERS.to_owned(), Access::Server, limit).await.ok()?;
    let (is_table, others): (bool, Option<String>) =
        mysql_async::from_row_opt(results.into_iter().flatten().next()?).ok()?;

    let (lock, remedy) = if is_table {
        (
            "a table lock, such as mysqldump, LOCK TABLES and ALTER TABLE take",
            "dump with --single-transaction, which locks nothing",
        )
    } else {
        ("the row of its session, which another transaction has locked", "finish that transaction")
    };
    let others =
        others.map_or_default(|others| format!("; this user sees {others}, which may include Simba's own"));

    Some(format!(
        "{}: the renewal waits for {lock}; {remedy}; the server does not report who holds the lock, so look for it as an administrator, \
         with `show processlist`{others}",
        pool.connector().config.display_name()
    ))
}
