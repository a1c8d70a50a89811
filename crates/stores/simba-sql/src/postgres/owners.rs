//! Reads the owners of leases. It is a plain query, so that it also works with the functions of earlier
//! releases.

use simba_backend::Owners;
use tokio_postgres::Row;

use super::replies::column;
use crate::{
    names::StoredNames,
    server::{Parsed, ownership},
};

/// Takes the keys. A session with more time left than its lease duration is left out: the clock has stepped
/// back, and only an acquire corrects that.
pub(super) const READ: &str = "\
select l.name, l.token, replace(s.id::text, '-', ''), s.version, s.left_us from unnest($1::text[]) wanted, \
    lateral (select name, token, session from simba_lease where name = wanted offset 0) l, \
    lateral ( \
        select id, version, lease_us, expires_us - simba_now() as left_us from simba_session where id = l.session offset 0 \
    ) s \
where s.left_us between 1 and s.lease_us";

pub(super) fn parse(rows: &[Row], names: &StoredNames) -> Parsed<Owners> {
    let named = |row| {
        let name = names.name(column(row, 0)?).ok_or("a lease has an invalid name")?;
        Ok((name, ownership(column(row, 1)?, column(row, 2)?, column(row, 3)?, column(row, 4)?)?))
    };

    rows.iter().map(named).collect()
}
