//! The statements of records (C19), and their replies.

use simba_backend::{LeaseName, Record, RecordPage, RecordQuery, RecordVersion, RecordWrite};

use super::{
    connection::literal,
    login::ResultSets,
    replies::{column, only, rows},
};
use crate::{names::StoredNames, server::Parsed};

/// `None` if no name has the query's prefix. The others need no escape.
pub(crate) fn read_text(
    RecordQuery { kind, names: wanted, .. }: &RecordQuery,
    names: &StoredNames,
) -> Option<String> {
    if !matches!(&*wanted.prefix, "" | "." | "..") {
        LeaseName::new(&wanted.prefix).ok()?;
    }
    let first = names.first_after(wanted);
    let end = names.end(wanted);
    let behind = names.prefix().len() + 1;

    // The range includes `end`, whose last character another collation may ignore.
    Some(format!(
        "select name, version, content from simba_record \
         where kind = '{kind}' and name >= '{first}' and name <= '{end}' and locate('/', name, {behind}) = 0 order by name limit {}",
        wanted.limit.max(1)
    ))
}

pub(crate) fn write_text(write: &RecordWrite, names: &StoredNames) -> String {
    let kind = write.kind;
    let key = names.key(&write.name);
    let version = write.replaces.0;
    let content = literal(&write.packed());
    format!("call simba_if_record('{kind}', '{key}', {version}, {content}, null, null, null, null)")
}

/// Whether the record had the version that the call named.
pub(crate) fn had_version(results: &ResultSets) -> Parsed<bool> {
    Ok(column::<i64>(only(results)?, 0)? != 3)
}

pub(crate) fn page(results: &ResultSets, names: &StoredNames) -> Parsed<RecordPage> {
    let record = |row| {
        let key: String = column(row, 0)?;
        let content: Vec<u8> = column(row, 2)?;
        let version = RecordVersion(column(row, 1)?);
        let name = names.name(&key).ok_or_else(|| format!("the record {key:?} has an invalid name"))?;
        Ok(Record::from_packed(name, version, &String::from_utf8_lossy(&content)))
    };
    rows(results, 0)?.iter().map(record).collect()
}
