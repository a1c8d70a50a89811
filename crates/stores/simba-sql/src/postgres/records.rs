//! The statements of records (C19), and their replies.

use simba_backend::{Claimed, Record, RecordPage, RecordVersion};
use tokio_postgres::Row;

use super::replies::{self, column};
use crate::{names::StoredNames, server::Parsed};

/// Parameters: the kind, the first possible key, the end, the length of the namespace's prefix, and how many
/// rows. [`INSPECT`](super::admin::INSPECT) explains the `case` and the limit.
pub(crate) const READ: &str = "\
select name, version, content from simba_record \
where kind = $1 and name >= $2::text collate \"C\" and name < $3::text collate \"C\" \
    and case when strpos(substr(name, $4::int + 1), '/') = 0 then true end \
order by name limit (select $5)";

/// Parameters: the kind and the keys. With `= any`, a server without statistics reads all records of the
/// kind.
pub(crate) const READ_NAMED: &str = "\
select r.* from unnest($2::text[]) wanted, \
lateral (select name, version, content from simba_record where kind = $1 and name = wanted offset 0) r";

/// Parameters: the kind, the key, the version to replace, the longest wait for a lock, and the content.
/// Returns a row if it has written.
pub(crate) const WRITE: &str = "\
insert into simba_record (kind, name, version, content) select $1, $2, $3 + 1, $5 where simba_lock_record($1, $2, $3, $4) \
on conflict (kind, name) do update set version = excluded.version, content = excluded.content returning version";

/// Parameters: those of `simba_claim`, the kind and the version. The `case` keeps the claim from running
/// unless the version matches. Returns the columns of `simba_claim`, whether that has returned a row, and
/// whether the version matches.
pub(crate) const CLAIM_UNLESS: &str = "\
with guard as materialized (select simba_lock_record($8, $2, $9, $7) as matches), \
claim as materialized ( \
    select case when matches then (select array[planned_ms, token, finished::int] from simba_claim($1::text::uuid, $2, $3, $4, $5, $6, $7)) end \
    as reply, matches from guard \
) \
select reply[1], reply[2], reply[3] = 1, reply is not null, matches from claim";

pub(crate) fn page(rows: &[Row], names: &StoredNames) -> Parsed<RecordPage> {
    let record = |row: &Row| {
        let key: &str = column(row, 0)?;
        let content: &[u8] = column(row, 2)?;
        let version = RecordVersion(column::<i64>(row, 1)?.cast_unsigned());
        let name = names.name(key).ok_or_else(|| format!("the record {key:?} has an invalid name"))?;
        Ok(Record::from_packed(name, version, &String::from_utf8_lossy(content)))
    };
    rows.iter().map(record).collect()
}

pub(crate) fn claimed(rows: &[Row]) -> Parsed<Option<Claimed>> {
    let row = rows.first().ok_or("a claim has no reply")?;
    let is_owner: bool = column(row, 3)?;
    column::<bool>(row, 4)?.then(|| replies::claimed(if is_owner { rows } else { &[] })).transpose()
}
