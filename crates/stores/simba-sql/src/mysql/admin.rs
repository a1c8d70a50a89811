//! Administration: the text of an inspection, and the replies of an inspection and of a forced release.

use mysql_async::Row;
use simba_backend::{FencingToken, Forced, HeldRecord, InspectQuery, Inspection, LeaseRecord};

use super::{
    connection::literal,
    login::ResultSets,
    replies::{column, only, owner_of, rows},
};
use crate::{
    names::StoredNames,
    server::{Parsed, micros, token},
};

pub(crate) fn forced(results: &ResultSets) -> Parsed<Forced> {
    let row = only(results)?;
    let Some(current) = column::<Option<i64>>(row, 0)? else { return Ok(Forced::Free) };
    let token = token(current)?;
    Ok(if column(row, 1)? { Forced::Freed { token } } else { Forced::Other { token } })
}

/// MySQL joins the sessions by a hash otherwise. That mixes up the order of the names, so it would read and
/// sort all of them for each page. `MariaDB` does not know the switch.
const IN_ORDER: &str = "set optimizer_switch = \
    if(@@optimizer_switch like '%block_nested_loop=%', 'block_nested_loop=off', @@optimizer_switch)";

/// Raises a token that is below `above` to `next`, and selects the current one. The owner's version rises in
/// the same step.
pub(crate) fn raise_text(key: &str, above: FencingToken, next: FencingToken) -> String {
    format!(
        "insert ignore into simba_lease (name, token, acquired_us) values ('{key}', {next}, 0);
        update simba_lease l left join simba_session s on s.id = l.session
        set l.token = {next}, s.version = s.version + 1 where l.name = '{key}' and l.token < {above};
        select token from simba_lease where name = '{key}'"
    )
}

/// Selects a page of leases. `simba_inspect` knows neither the first name with a prefix nor the last one, so
/// it would read all others. It begins behind a name, and ends after a number of rows, which are counted
/// first by the primary key.
pub(crate) fn inspect_text(query: &InspectQuery, names: &StoredNames) -> String {
    let space = names.prefix();
    let wanted = format!("{space}{}", query.prefix);
    let after = query.after.as_ref().map_or_default(|name| names.key(name)).max(before(&wanted));
    let [after, end] = [after, names.end(query)].map(|text| key(&text));
    let behind = space.len() + 1;
    let limit = u64::from(query.limit.max(1)) + 1;
    format!(
        "{IN_ORDER}; set @simba_rows = (select count(*) from (select 1 from simba_lease l \
            where l.name > {after} and l.name < {end} and locate('/', l.name, {behind}) = 0 order by l.name limit {limit}) page); \
        call simba_inspect('{space}', {}, {after}, @simba_rows)",
        literal(&wanted)
    )
}

/// A text behind all names that sort before this one, and before all that begin with it.
fn before(text: &str) -> String {
    let mut text = text.to_owned();
    let last = text.pop().and_then(|last| char::from_u32(u32::from(last).saturating_sub(1)));
    last.map_or_default(|last| format!("{text}{last}\u{7f}"))
}

/// A text in the form of the column, so that the server finds it by the primary key.
fn key(text: &str) -> String {
    format!("convert({} using ascii) collate ascii_bin", literal(text))
}

pub(crate) fn inspection(
    results: &ResultSets,
    query: &InspectQuery,
    names: &StoredNames,
) -> Parsed<Inspection> {
    let list = rows(results, 0)?;
    let wanted = usize::try_from(query.limit.max(1)).unwrap_or(usize::MAX);
    let mut leases = Vec::new();
    for row in list.iter().take(wanted) {
        let Some(name) = names.name(&column::<String>(row, 0)?) else { continue };
        leases.push(LeaseRecord { name, token: token(column(row, 1)?)?, held: held(row)? });
    }
    Ok(Inspection { leases, more: list.len() > wanted })
}

fn held(row: &Row) -> Parsed<Option<HeldRecord>> {
    let Some(id) = column::<Option<String>>(row, 2)? else { return Ok(None) };
    Ok(Some(HeldRecord {
        session: id.parse().map_err(|_| format!("{id:?} is not a session id"))?,
        owner: owner_of(row, 6)?,
        held_for: micros(column(row, 3)?),
        renewed_ago: micros(column(row, 4)?),
        remaining: micros(column(row, 5)?),
    }))
}
