//! `simba doctor`: what the other users of a database can do to Simba's tables.

use simba_backend::{Finding, Level};
use simba_connect::Deadline;

use super::{
    connection::{ConnectionPool, PostgresConnector},
    privileges::PUBLIC_ROLES,
    schema::NAMED_STORES,
};
use crate::blockers::Dialect;

/// Selects who keeps vacuum from removing row versions, and for how many transactions. A lock takes three
/// transactions, and locks slow down measurably after about two thousand. Only some roles see when another
/// one's transaction began.
///
/// Each new snapshot is as old as the oldest open write, so that write comes first.
const OLD_SNAPSHOT: &str = "\
select holder, age::text from (
    select format('connection %s (%s)', pid, concat_ws(', ', usename, nullif(application_name, ''))) as holder,
        greatest(age(backend_xmin), age(backend_xid)) as age, xact_start as since, age(backend_xid) as own_age
    from pg_stat_activity
    where coalesce(datname = current_database(), true) and pid not in (select pid from pg_stat_progress_vacuum)
    union all select format('the replication slot %s', slot_name), age(xmin), null, null from pg_replication_slots
    union all select format('the prepared transaction %s', gid), age(transaction), prepared, age(transaction) from pg_prepared_xacts
    where database = current_database()
) holders where age > 5000 or age is not null and since < now() - interval '1 minute'
order by holders.age desc, own_age desc nulls last, since nulls first limit 1";

/// Selects the roles that anybody can take, and what they can change. All functions but two run with the
/// privileges of their caller. Those two check them, but bypass row security.
fn exposed() -> String {
    format!("\
with place as (select relnamespace as id from pg_class where oid = 'simba_lease'::regclass), roles as (
    select oid as id, rolname as name from pg_roles where rolname in ({PUBLIC_ROLES})
    union all select 0, 'public'
)
select string_agg(distinct roles.name::text, ', '), string_agg(distinct object::text, ', ') from place, roles, lateral (
    select relname as object from pg_class where relnamespace = place.id and case relkind
        when 'r' then has_table_privilege(roles.name, oid, case when relrowsecurity then 'truncate' else 'insert, update, delete, truncate' end)
        when 'S' then has_sequence_privilege(roles.name, oid, 'update') end
    union all select proname from pg_proc where pronamespace = place.id and roles.id <> 0
        and (pg_has_role(roles.id, proowner, 'usage') or prosecdef and roles.id in (select grantee from aclexplode(proacl)))
) objects where starts_with(object, 'simba_') and has_schema_privilege(roles.name, place.id, 'usage') having count(*) > 0")
}

pub(crate) async fn examine(pool: &ConnectionPool, deadline: Deadline) -> Vec<Finding> {
    let snapshot = ask(pool, OLD_SNAPSHOT, deadline, |holder, age| {
        let text = format!(
            "{holder} has a snapshot that is {age} transactions old and holds back vacuum, so each lock gets slower and the tables grow"
        );
        Finding::new(
            Level::Warn,
            text,
            "let it finish or end it; run long dumps and reports on a standby without hot_standby_feedback",
        )
    });
    let exposed = exposed();
    let exposed = ask(pool, &exposed, deadline, |roles, objects| {
        let text =
            format!("anybody who has the role {roles} can change leases and tokens, through {objects}");
        let advice = format!(
            "revoke all on these from {roles}, or move Simba to a schema of its own (schema=simba in the URL)"
        );
        Finding::new(Level::Warn, text, advice)
    });

    snapshot.await.into_iter().chain(exposed.await).collect()
}

/// Finds a store in a named schema beside one in the default schema. One of them is probably a mistake,
/// unlike several named ones.
pub(crate) async fn second_store(pool: &ConnectionPool, deadline: Deadline) -> Option<Finding> {
    let sql = format!(
        "with stores as (
            select c.oid, nspname::text as name, nspname <> 'public' and n.oid in ({NAMED_STORES}) as is_named
            from pg_class c join pg_namespace n on n.oid = relnamespace where relname = 'simba_lease' and relkind = 'r'
        )
        select own.name, string_agg(other.name, ', ' order by other.name)
        from stores own join stores other on own.is_named <> other.is_named
        where own.oid = 'simba_lease'::regclass group by 1"
    );

    let judge = |own: &str, others: &str| {
        let text = format!(
            "this URL uses the store in the schema {own}, but the schema {others} has a second store; nodes with and without \
             the parameter `schema` do not exclude each other, so a lease can have two owners"
        );
        let advice = "unless they are separate applications, give all nodes the same `schema`, and drop the unused store";
        Finding::new(Level::Warn, text, advice)
    };
    ask(pool, &sql, deadline, judge).await
}

/// Judges the two columns of a statement's row, if it has one.
async fn ask(
    pool: &ConnectionPool,
    sql: &str,
    deadline: Deadline,
    judge: fn(&str, &str) -> Finding,
) -> Option<Finding> {
    match PostgresConnector::query(pool, sql.to_owned(), deadline.left()).await {
        Ok(rows) => rows.first().and_then(|row| Some(judge(row.first()?, row.get(1)?))),
        Err(failure) => Some(Finding::new(
            Level::Note,
            format!("cannot check snapshots, roles or schemas: {failure}"),
            "",
        )),
    }
}
