//! The statements of administration: inspect, force release, evict.

use std::{sync::Arc, time::Duration};

use rusqlite::{Connection, OptionalExtension, Row, Transaction, params};
use simba_backend::{
    FencingToken, Forced, HeldRecord, InspectQuery, Inspection, LeaseName, LeaseRecord, SessionId,
};

use super::{
    key_rows::delete_key,
    statements::{Applied, Sql, Statements, bad_column, between, from_sql, read_owner, read_token},
};

impl Statements {
    pub(crate) fn inspect(&self, conn: &Connection, query: &InspectQuery) -> Sql<Inspection> {
        let now = self.clock.now();
        let first = self.names.first_after(query);
        let end = self.names.end(query);
        let limit = i64::from(query.limit.max(1));

        let mut statement = conn.prepare_cached(
            "select l.name, l.token, l.acquired_ns, s.id, s.clock, s.expires_ns, s.renewed_ns, s.lease_ns, \
             s.node, s.pid, s.client, s.host from simba_lease l left join simba_session s on s.id = l.session \
             where l.name >= ?1 and l.name < ?2 and (?4 or instr(l.name, '/') = 0) \
             order by l.name limit ?3",
        )?;
        let namespaced = self.names.0.is_some();
        let mut rows = statement.query(params![first, end, limit + 1, namespaced])?;

        let mut leases = Vec::new();
        let mut count = 0;
        while let Some(row) = rows.next()? {
            count += 1;
            if count > limit {
                break;
            }
            if let Some(name) = self.names.name(&row.get::<_, String>(0)?) {
                leases.push(LeaseRecord {
                    name,
                    token: read_token(row.get(1)?)?,
                    held: self.held(row, now)?,
                });
            }
        }

        Ok(Inspection { leases, more: count > limit })
    }

    fn held(&self, row: &Row<'_>, now: u64) -> Sql<Option<HeldRecord>> {
        let Some(session) = row.get::<_, Option<String>>(3)? else { return Ok(None) };
        let clock: String = row.get(4)?;
        let expires: i64 = row.get(5)?;
        if !self.is_live(&clock, expires, now) {
            return Ok(None);
        }
        let lease = Duration::from_nanos(from_sql(row.get(7)?));
        Ok(Some(HeldRecord {
            session: session.parse().map_err(|_| bad_column("session"))?,
            owner: Arc::new(read_owner(row, 8)?),
            held_for: between(from_sql(row.get(2)?), now),
            renewed_ago: between(from_sql(row.get(6)?), now),
            remaining: between(now, from_sql(expires)).min(lease),
        }))
    }

    /// Frees the term with this token, whoever owns it.
    pub(crate) fn force_release(
        &self,
        tx: &Transaction<'_>,
        name: &LeaseName,
        token: FencingToken,
    ) -> Sql<Applied<Forced>> {
        let key = self.names.key(name);
        let found = tx
            .prepare_cached(
                "select l.token, s.clock, s.expires_ns from simba_lease l join simba_session s on s.id = l.session \
                 where l.name = ?1",
            )?
            .query_row([&key], |row| Ok((row.get(0)?, row.get::<_, String>(1)?, row.get(2)?)))
            .optional()?;

        // An expired session holds nothing, although the lease's row still names it.
        let now = self.clock.now();
        let Some((current, ..)) = found.filter(|(_, clock, expires)| self.is_live(clock, *expires, now))
        else {
            return Ok(Applied { value: Forced::Free, freed: false });
        };

        let current = read_token(current)?;
        if current != token {
            return Ok(Applied { value: Forced::Other { token: current }, freed: false });
        }

        // The last token cannot rise. The lease is freed all the same, and nobody can acquire it again.
        let raised = token.next().unwrap_or(token);
        if name.is_keyed() {
            delete_key(tx, &key)?;
        }
        tx.prepare_cached("update simba_lease set session = null, token = ?2 where name = ?1")?
            .execute(params![key, raised.as_i64()])?;
        self.prune_freed(tx)?;

        Ok(Applied { value: Forced::Freed { token: raised }, freed: true })
    }

    /// Raises a token that is below `above` to `next`, and returns the current one. The triggers tell the
    /// owner.
    pub(crate) fn raise_token(
        &self,
        tx: &Transaction<'_>,
        name: &LeaseName,
        above: FencingToken,
        next: FencingToken,
    ) -> Sql<Applied<FencingToken>> {
        let key = self.names.key(name);
        let raised = tx
            .prepare_cached("update simba_lease set token = ?2 where name = ?1 and token < ?3")?
            .execute(params![key, next.as_i64(), above.as_i64()])?;

        let current = match raised {
            0 => tx
                .prepare_cached("select token from simba_lease where name = ?1")?
                .query_row([&key], |row| row.get(0))
                .optional()?,
            _ => Some(next.as_i64()),
        };

        let token = match current {
            Some(current) => read_token(current)?,
            None => {
                tx.prepare_cached("insert into simba_lease (name, token, acquired_ns) values (?1, ?2, 0)")?
                    .execute(params![key, next.as_i64()])?;
                next
            }
        };
        Ok(Applied { value: token, freed: false })
    }

    /// Ends another client's session, and returns whether it was alive.
    pub(crate) fn evict(&self, tx: &Transaction<'_>, id: SessionId) -> Sql<Applied<bool>> {
        let alive = self.live(tx, id, self.clock.now())?.is_some();
        let freed = self.end_session(tx, &id.to_string())?;
        Ok(Applied { value: alive, freed: freed || !alive })
    }
}
