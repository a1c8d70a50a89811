//! The statements of records (C19).

use rusqlite::{Connection, OptionalExtension, Transaction, params};
use simba_backend::{
    ClaimRequest, Claimed, LeaseName, Record, RecordKind, RecordPage, RecordQuery, RecordVersion,
    RecordWrite, SessionId,
};

use super::statements::{Applied, Sql, Statements, bad_column};

impl Statements {
    pub(crate) fn read_records(&self, conn: &Connection, query: &RecordQuery) -> Sql<RecordPage> {
        let names = &self.names;
        let wanted = &query.names;
        // A name with a slash after the prefix is in another namespace.
        let sql = "select name, version, content from simba_record \
                   where kind = ?1 and name >= ?2 and name < ?3 and instr(substr(name, ?4 + 1), '/') = 0 order by name limit ?5";
        let space = i64::try_from(names.prefix().len()).unwrap_or(i64::MAX);
        let params = params![
            query.kind.as_str(),
            names.first_after(wanted),
            names.end(wanted),
            space,
            wanted.limit.max(1)
        ];

        let record = |row: &rusqlite::Row<'_>| {
            let name = names.name(&row.get::<_, String>(0)?).ok_or_else(|| bad_column("name"))?;
            let version = RecordVersion(row.get::<_, i64>(1)?.cast_unsigned());
            let content = row.get_ref(2)?.as_bytes().unwrap_or_default();
            Ok(Record::from_packed(name, version, &String::from_utf8_lossy(content)))
        };
        conn.prepare_cached(sql)?.query_map(params, record)?.collect()
    }

    pub(crate) fn records_of(
        &self,
        conn: &Connection,
        kind: RecordKind,
        names: &[LeaseName],
    ) -> Sql<RecordPage> {
        let mut records = RecordPage::new();
        for name in names {
            let page = self.read_records(conn, &RecordQuery::one(kind, name))?;
            records.extend(page.into_iter().filter(|record| record.name == *name));
        }
        Ok(records)
    }

    fn record_version(&self, conn: &Connection, kind: RecordKind, name: &LeaseName) -> Sql<RecordVersion> {
        let mut select =
            conn.prepare_cached("select version from simba_record where kind = ?1 and name = ?2")?;
        let version: Option<i64> =
            select.query_row(params![kind.as_str(), self.names.key(name)], |row| row.get(0)).optional()?;
        Ok(RecordVersion(version.unwrap_or(0).cast_unsigned()))
    }

    pub(crate) fn write_record(
        &self,
        tx: &Transaction<'_>,
        write: &RecordWrite,
    ) -> Sql<Applied<Option<RecordVersion>>> {
        if self.record_version(tx, write.kind, &write.name)? != write.replaces {
            return Ok(Applied { value: None, freed: false });
        }

        let version = write.replaces.0 + 1;
        tx.prepare_cached(
            "insert or replace into simba_record (kind, name, version, content) values (?1, ?2, ?3, ?4)",
        )?
        .execute(params![
            write.kind.as_str(),
            self.names.key(&write.name),
            version.cast_signed(),
            write.packed()
        ])?;
        Ok(Applied { value: Some(RecordVersion(version)), freed: false })
    }

    pub(crate) fn claim_unless_paused(
        &self,
        tx: &Transaction<'_>,
        id: SessionId,
        claim: &ClaimRequest,
    ) -> Sql<Applied<Option<Claimed>>> {
        if let Some(known) = claim.pause
            && self.record_version(tx, RecordKind::PAUSE, &claim.grant.name)? != known
        {
            return Ok(Applied { value: None, freed: false });
        }
        let Applied { value, freed } = self.claim(tx, id, &claim.grant, claim.planned, claim.repeat)?;
        Ok(Applied { value: Some(value), freed })
    }
}
