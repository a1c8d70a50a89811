//! Reads the owners of leases. It is a plain query, because a new procedure would need a grant that existing
//! users lack.

use simba_backend::Owners;

use super::{
    login::ResultSets,
    replies::{column, rows},
};
use crate::{
    names::StoredNames,
    server::{Parsed, ownership},
    statements::mysql::NOW,
};

/// A session with more time left than its lease duration is left out: the clock has stepped back, and only an
/// acquire corrects that.
pub(super) fn read_text(keys: &str) -> String {
    format!(
        "select l.name, l.token, lower(hex(s.id)), s.version, s.expires_us - {NOW} \
        from simba_lease l straight_join simba_session s on s.id = l.session \
        where l.name in ({keys}) and s.expires_us - {NOW} between 1 and s.lease_us"
    )
}

pub(super) fn parse(results: &ResultSets, names: &StoredNames) -> Parsed<Owners> {
    let named = |row| {
        let name = names.name(&column::<String>(row, 0)?).ok_or("a lease has an invalid name")?;
        Ok((name, ownership(column(row, 1)?, &column::<String>(row, 2)?, column(row, 3)?, column(row, 4)?)?))
    };

    rows(results, 0)?.iter().map(named).collect()
}
