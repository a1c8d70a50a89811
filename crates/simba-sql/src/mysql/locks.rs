//! Finds who blocks a lease, a fenced row or a renewal, without the privilege to see the server's locks.
//!
//! A mark is a row of `simba_session`. Its transaction is open if a dirty read sees a row that an earlier committed read did not.

use std::time::Duration;

use simba_backend::Failure;

use super::connection::{Access, ConnectionSlot, MysqlConnector, run};
use crate::{
    blockers::{Dialect, Scope, is_among},
    statements::mysql::NOW,
};

/// The marks, which are at the end of the primary key.
const MARKS: &str = "simba_session where id >= x'ffffffff' and lease_us = 0";
/// Tells a mark from its earlier versions.
const STAMP: &str = "concat(' ', pid, ':', renewed_us, ' ')";

/// Runs `select` with dirty reads. Its table `b` has the marks of open transactions that fulfil `condition`, and for each the highest token
/// that has come to the same fence since.
fn with_open_marks(condition: &str, select: &str) -> String {
    format!(
        "set group_concat_max_len = 1 << 26;
        select coalesce(group_concat({STAMP}), '') into @simba_committed from {MARKS} and {condition};
        set transaction isolation level read uncommitted; start transaction;
        with m as (
            select pid, client, renewed_us, version as token, concat_ws('/', nullif(host, ''), node) as fence,
                max(version) over (partition by host, node order by renewed_us desc) as later
            from {MARKS}
        ), b as (
            select * from m
            where case when {condition} and (token < later or fence not like '#%') then locate({STAMP}, @simba_committed) = 0 end
        ) {select}; commit"
    )
}

/// Statements to append to a renewal. They select a row if a fence has marks of two terms, or if marks have expired a minute ago.
pub(crate) fn notable_marks() -> String {
    format!(
        "; set transaction isolation level read uncommitted; start transaction; select 1 from {MARKS} \
        group by host, node having min(version) < max(version) or min(expires_us) + 60000000 < {NOW} limit 1; commit"
    )
}

impl Dialect for MysqlConnector {
    const PRIVILEGE: &str = "the privilege CONNECTION_ADMIN (CONNECTION ADMIN on MariaDB)";

    fn delete_marks() -> Option<String> {
        Some(format!(
            "delete s from (select id from {MARKS} and expires_us < {NOW} limit 1000000 for update skip locked) m
            straight_join simba_session s force index (primary) on s.id = m.id"
        ))
    }

    async fn query(slot: &ConnectionSlot, sql: String, limit: Duration) -> Result<Vec<Vec<String>>, Failure> {
        let rows = run(slot, sql, Access::Read, limit).await?.pop().unwrap_or_default();
        let texts = |row: &mysql_async::Row| {
            (0..row.len())
                .map(|column| row.get_opt(column).and_then(Result::ok).unwrap_or_default())
                .collect()
        };
        Ok(rows.iter().map(texts).collect())
    }

    fn find(scope: &Scope) -> String {
        let select = match scope {
            Scope::Rows => "select pid, client, '', token, 'marked' from b where fence like '#%'".to_owned(),
            // Without a mark, only a lock that is skipped shows that there is a transaction.
            Scope::Leases(leases) => format!(
                "select b.pid, b.client, l.name, coalesce(b.token, l.token), if(b.pid is null, '', 'marked')
                from simba_lease l left join b on b.fence = l.name and b.token <= l.token
                where {} and case
                    when (select s.expires_us from simba_session s where s.id = l.session) > {NOW} then false
                    when b.pid is not null then true
                    when l.session is not null then (select 1 from simba_lease p where p.name = l.name for update skip locked) is null
                end",
                is_among(leases)
            ),
        };
        with_open_marks("true", &select)
    }

    fn expire(lease: &str) -> String {
        format!(
            "set @simba_owner = null, @simba_expired = null; start transaction;
            select session into @simba_owner from simba_lease where name = '{lease}';
            select id into @simba_expired from simba_session where id = @simba_owner and expires_us <= {NOW} for update skip locked;
            delete from simba_session where id = @simba_expired; commit"
        )
    }

    fn terminate(scope: &Scope, connection: u64) -> String {
        let is_over = match scope {
            Scope::Rows => "where fence like '#%'".to_owned(),
            Scope::Leases(leases) => format!(
                "join simba_lease l on b.fence = l.name and b.token <= l.token
                where {} and not exists (select 1 from simba_session s where s.id = l.session)",
                is_among(leases)
            ),
        };
        let proof = with_open_marks(
            &format!("pid = {connection}"),
            &format!("select count(*) into @simba_proofs from b {is_over}"),
        );
        // A proxy would take the number in a plain `kill` for one of its own connections.
        format!(
            "{proof}; set @simba_kill = if(@simba_proofs > 0, 'kill {connection}', 'do 0');
            prepare simba_kill from @simba_kill; execute simba_kill; deallocate prepare simba_kill;
            select 'terminated' from dual where @simba_proofs > 0"
        )
    }

    fn remedy(connection: Option<u64>) -> String {
        let unknown = "`kill ID`, where ID is its trx_mysql_thread_id in information_schema.innodb_trx";
        connection.map_or_else(|| unknown.to_owned(), |id| format!("`kill {id}`"))
    }
}

/// Selects how a renewal waits, and the busiest other connections that the user may see. Only a plugin or the performance schema would
/// know which of them holds a table lock. A statement that waits for a row stays in one of two states that it otherwise leaves at once.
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

/// Says what kind of lock a renewal waits for, and who may hold it.
pub(crate) async fn holders(slot: &ConnectionSlot, limit: Duration) -> Option<String> {
    let results = run(slot, HOLDERS.to_owned(), Access::Server, limit).await.ok()?;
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
    let others = others.map_or_else(String::new, |others| {
        format!("; this user sees {others}, which may include Simba's own")
    });
    Some(format!(
        "{}: the renewal waits for {lock}; {remedy}; the server does not report who holds the lock, so look for it as an administrator, \
         with `show processlist`{others}",
        slot.connector().config.shown()
    ))
}
