//! Administration: the statement of an inspection, and the replies of an inspection and of a forced release.

use simba_backend::{ConnectionUse, Forced, HeldRecord, InspectQuery, Inspection, LeaseRecord, SessionId};
use tokio_postgres::Row;

use super::replies::column;
use crate::{
    names::StoredNames,
    server::{Parsed, micros, owner, token},
};

pub(crate) fn forced(rows: &[Row]) -> Parsed<Forced> {
    let Some(row) = rows.first() else { return Ok(Forced::Free) };
    let token = token(column(row, 0)?)?;
    Ok(if column(row, 1)? { Forced::Freed { token } } else { Forced::Other { token } })
}

/// Raises the token of a lease. Parameters: the lease, the new token, the least token that may stay, and the
/// longest wait for a lock. A trigger of the tables notifies the owner, as if an operator had changed the
/// row. It does without `simba_begin`, which needs the schema in the search path.
pub(crate) const RAISE: &str = "\
with begun as materialized (
    select case when current_setting('synchronous_commit') = 'off' then simba_adjust($4) else set_config('lock_timeout', $4::text, true) end
), raised as (
    insert into simba_lease as l (name, token, changed_us) select $1, $2, simba_now() from begun
    on conflict (name) do update set token = $2 where l.token < $3
    returning token
), reply as (
    select token from raised
    union all select token from simba_lease where name = $1 and not exists (select from raised)
)";

/// Selects how full the server, the role or the database is, and how many wait before a session. One without
/// a place would come last. Parameters: the session, and the lease.
pub(crate) const CONNECTION_USE: &str = "\
select greatest( \
    100 * count(*) / (current_setting('max_connections')::int - current_setting('superuser_reserved_connections')::int), \
    100 * count(*) filter (where usename = session_user) \
        / (select rolconnlimit from pg_roles where rolname = session_user and rolconnlimit > 0), \
    100 * count(*) filter (where datname = current_database()) \
        / (select datconnlimit from pg_database where datname = current_database() and datconnlimit > 0) \
), ( \
    select count(*) from simba_queue where name = $2 \
        and place_us < all(select place_us from simba_queue where name = $2 and session = $1::text::uuid) \
) from pg_stat_activity where datid is not null";

pub(crate) fn connection_use(rows: &[Row], joins_queues: bool) -> Parsed<ConnectionUse> {
    let row = rows.first().ok_or("no row")?;
    let number = |index| column(row, index).map(i64::unsigned_abs);
    Ok(ConnectionUse::new(number(0)?, joins_queues.then_some(number(1)?)))
}

/// Selects a page of leases. Parameters: the length of the namespace's prefix, the first possible key, the
/// end, and how many rows.
///
/// A server that expects few matches reads and sorts all of them for each page. So a `case` hides the test of
/// the namespace from its estimate. A subquery hides the limit, which makes it choose the plan that returns
/// the first rows soonest.
pub(crate) const INSPECT: &str = "\
select l.name, l.token, s.id::text, n.instant - l.changed_us, n.instant - s.renewed_us, \
    least(s.expires_us - n.instant, s.lease_us), s.node, s.host, s.pid, s.client \
from (select simba_now() as instant) n cross join simba_lease l \
left join simba_session s on s.id = l.session and s.expires_us > n.instant \
where l.name >= $2::text collate \"C\" and l.name < $3::text collate \"C\" \
    and case when strpos(substr(l.name, $1::int + 1), '/') = 0 then true end \
order by l.name limit (select $4)";

pub(crate) fn inspection(rows: &[Row], query: &InspectQuery, names: &StoredNames) -> Parsed<Inspection> {
    let wanted = usize::try_from(query.limit.max(1)).unwrap_or(usize::MAX);
    let mut leases = Vec::new();
    for row in rows.iter().take(wanted) {
        let Some(name) = names.name(column(row, 0)?) else { continue };
        leases.push(LeaseRecord { name, token: token(column(row, 1)?)?, held: held(row)? });
    }
    Ok(Inspection { leases, more: rows.len() > wanted })
}

fn held(row: &Row) -> Parsed<Option<HeldRecord>> {
    let Some(id) = column::<Option<&str>>(row, 2)? else { return Ok(None) };
    let node: &str = column(row, 6)?;
    Ok(Some(HeldRecord {
        session: session(id)?,
        owner: owner(node, column(row, 7)?, column(row, 8)?, column(row, 9)?),
        held_for: micros(column(row, 3)?),
        renewed_ago: micros(column(row, 4)?),
        remaining: micros(column(row, 5)?),
    }))
}

/// The server writes an id with dashes.
fn session(text: &str) -> Parsed<SessionId> {
    text.replace('-', "").parse().map_err(|_| format!("{text:?} is not a session id"))
}
