//! The statements of schedules: which scheduled time was claimed last, and by which term.

use rusqlite::{Connection, OptionalExtension, Transaction, params};
use simba_backend::{Claim, Claimed, Claims, Grant, LeaseName, PlannedInstant, Repeat, SessionId};

use super::statements::{Applied, Sql, Statements, bad_column, read_token};

impl Statements {
    pub(crate) fn claim(
        &self,
        tx: &Transaction<'_>,
        id: SessionId,
        grant: &Grant,
        planned: PlannedInstant,
        repeat: Repeat,
    ) -> Sql<Applied<Claimed>> {
        let now = self.clock.now();
        let key = self.names.key(&grant.name);
        let token = grant.token.as_i64();

        if self.live(tx, id, now)?.is_none() {
            // That check deletes an expired session, which frees its leases.
            return Ok(Applied { value: Claimed::NotOwner, freed: true });
        }

        let owned = tx
            .prepare_cached("select 1 from simba_lease where name = ?1 and session = ?2 and token = ?3")?
            .exists(params![key, id.to_string(), token])?;
        if !owned {
            return Ok(Applied { value: Claimed::NotOwner, freed: false });
        }

        if let Some(last) = self.last_claim(tx, &grant.name)?
            && !last.gives_way(planned, grant.token, repeat)
        {
            return Ok(Applied { value: Claimed::Refused(last), freed: false });
        }

        tx.prepare_cached(
            "insert or replace into simba_fire (name, planned_ms, token, finished) values (?1, ?2, ?3, 0)",
        )?
        .execute(params![key, planned.as_i64(), token])?;
        Ok(Applied { value: Claimed::Granted, freed: false })
    }

    pub(crate) fn finish(
        &self,
        tx: &Transaction<'_>,
        grant: &Grant,
        planned: PlannedInstant,
    ) -> Sql<Applied<bool>> {
        let found = tx
            .prepare_cached(
                "update simba_fire set finished = 1 where name = ?1 and planned_ms = ?2 and token = ?3",
            )?
            .execute(params![self.names.key(&grant.name), planned.as_i64(), grant.token.as_i64()])?;
        Ok(Applied { value: found > 0, freed: false })
    }

    pub(crate) fn claims_of(&self, conn: &Connection, names: &[LeaseName]) -> Sql<Claims> {
        let mut claims = Claims::new();
        for name in names {
            claims.extend(self.last_claim(conn, name)?.map(|claim| (name.clone(), claim)));
        }
        Ok(claims)
    }

    pub(crate) fn last_claim(&self, conn: &Connection, name: &LeaseName) -> Sql<Option<Claim>> {
        conn.prepare_cached("select planned_ms, token, finished from simba_fire where name = ?1")?
            .query_row([self.names.key(name)], |row| {
                Ok(Claim {
                    planned: PlannedInstant::from_i64(row.get(0)?).ok_or_else(|| bad_column("planned_ms"))?,
                    token: read_token(row.get(1)?)?,
                    finished: row.get(2)?,
                })
            })
            .optional()
    }
}
