//! The statements of sessions and leases: one function for each call, inside one immediate transaction.
//!
//! The transaction has the write lock from its start. Each function then reads the clock, and deletes the
//! caller's session if it has expired. Only after that does it look at leases. If a lease belongs to another
//! expired session, the same transaction deletes that session and takes the lease. The lock alone orders
//! concurrent calls.

use std::{collections::HashMap, sync::Arc, time::Duration};

use rusqlite::{OptionalExtension, Row, Transaction, params};
use simba_backend::{
    Acquired, FencingToken, Grant, Held, KeepAlive, LeaseName, NodeLabel, Outcome, Owned, Owner,
    ReleaseReport, Released, SessionId, Version, VersionStep,
};

use super::{
    clock::StoreClock,
    key_rows::{delete_keys, is_key},
};
use crate::names::StoredNames;

/// How many expired sessions one call deletes at most, so that it stays short.
const REAPED: usize = 16;
/// How many released names are listed one by one. For more, waiting processes check everything.
const LISTED: i64 = 64;
/// How many rows of `simba_freed` are kept for processes that have not read them yet.
const KEPT: i64 = 1_024;

pub(crate) type Sql<T> = rusqlite::Result<T>;

/// The statements, with what they need besides a transaction.
pub(crate) struct Statements {
    pub(crate) names: StoredNames,
    pub(crate) clock: StoreClock,
}

/// The result of a call, and whether waiting processes should check for free leases.
pub(crate) struct Applied<T> {
    pub(crate) value: T,
    pub(crate) freed: bool,
}

pub(crate) fn sql_nanos(nanos: u64) -> i64 {
    i64::try_from(nanos).unwrap_or(i64::MAX)
}

pub(crate) fn nanos(duration: Duration) -> u64 {
    u64::try_from(duration.as_nanos()).unwrap_or(u64::MAX)
}

pub(crate) fn from_sql(nanos: i64) -> u64 {
    u64::try_from(nanos).unwrap_or(0)
}

pub(crate) fn between(from: u64, to: u64) -> Duration {
    Duration::from_nanos(to.saturating_sub(from))
}

pub(crate) fn bad_column(column: &'static str) -> rusqlite::Error {
    rusqlite::Error::InvalidColumnName(column.to_owned())
}

pub(crate) fn read_token(value: i64) -> Sql<FencingToken> {
    FencingToken::from_i64(value).ok_or_else(|| bad_column("token"))
}

/// The owner in the columns node, pid, client and host, from this one on.
pub(crate) fn read_owner(row: &Row<'_>, from: usize) -> Sql<Owner> {
    let node: String = row.get(from)?;
    let host: String = row.get(from + 3)?;
    Ok(Owner {
        node: NodeLabel::sanitized(&node),
        host: NodeLabel::sanitized(&host),
        pid: row.get(from + 1)?,
        version: row.get(from + 2)?,
    })
}

/// A living session.
pub(crate) struct Session {
    lease: Duration,
    version: Version,
}

/// Sessions.
impl Statements {
    pub(crate) fn open(
        &self,
        tx: &Transaction<'_>,
        id: SessionId,
        lease: Duration,
        owner: &Owner,
    ) -> Sql<Applied<()>> {
        let now = self.clock.now();
        let mut freed = self.reap(tx, now)?;
        freed |= self.sweep_keys(tx)?;

        // After a reboot the clock starts at zero. If no boot id proves the reboot, old sessions get one
        // lease duration from now.
        tx.prepare_cached(
            "update simba_session set expires_ns = ?1 + lease_ns where expires_ns > ?1 + lease_ns",
        )?
        .execute([sql_nanos(now)])?;

        let expires = sql_nanos(now.saturating_add(nanos(lease)));
        tx.prepare_cached(
            "insert into simba_session (id, clock, expires_ns, renewed_ns, lease_ns, node, pid, client, host) \
             values (?1, ?2, ?3, ?4, ?5, ?6, ?7, ?8, ?9)",
        )?
        .execute(params![
            id.to_string(),
            self.clock.domain(),
            expires,
            sql_nanos(now),
            sql_nanos(nanos(lease)),
            owner.node.as_str(),
            owner.pid,
            owner.version,
            owner.host.as_str()
        ])?;
        Ok(Applied { value: (), freed })
    }

    pub(crate) fn keep_alive(
        &self,
        tx: &Transaction<'_>,
        id: SessionId,
        known: Option<Version>,
    ) -> Sql<Applied<KeepAlive>> {
        let now = self.clock.now();
        let freed = self.reap(tx, now)?;
        let Some(session) = self.live(tx, id, now)? else {
            return Ok(Applied { value: KeepAlive::Expired, freed: true });
        };

        tx.prepare_cached("update simba_session set expires_ns = ?2, renewed_ns = ?3 where id = ?1")?
            .execute(params![
                id.to_string(),
                sql_nanos(now.saturating_add(nanos(session.lease))),
                sql_nanos(now)
            ])?;

        let version = session.version;
        let owned = if known == Some(version) {
            Owned::Unchanged
        } else {
            Owned::Listed { version, leases: self.owned_by(tx, id)? }
        };
        Ok(Applied { value: KeepAlive::Alive { remaining: session.lease, owned }, freed })
    }

    fn owned_by(&self, tx: &Transaction<'_>, id: SessionId) -> Sql<Vec<Grant>> {
        let mut statement = tx.prepare_cached("select name, token from simba_lease where session = ?1")?;
        let rows =
            statement.query_map([id.to_string()], |row| Ok((row.get::<_, String>(0)?, row.get(1)?)))?;
        let mut leases = Vec::new();
        for row in rows {
            let (key, token) = row?;
            // All leases of a session are in its client's namespace, unless a person has changed the row.
            if let Some(name) = self.names.name(&key) {
                leases.push(Grant { name, token: read_token(token)? });
            }
        }
        Ok(leases)
    }

    pub(crate) fn close(&self, tx: &Transaction<'_>, id: SessionId) -> Sql<Applied<()>> {
        let freed = self.end_session(tx, &id.to_string())?;
        Ok(Applied { value: (), freed })
    }

    /// The session if it is alive. Deletes an expired one.
    pub(crate) fn live(&self, tx: &Transaction<'_>, id: SessionId, now: u64) -> Sql<Option<Session>> {
        let id = id.to_string();
        let found = tx
            .prepare_cached("select clock, expires_ns, lease_ns, version from simba_session where id = ?1")?
            .query_row([&id], |row| {
                Ok((row.get::<_, String>(0)?, row.get(1)?, row.get(2)?, row.get::<_, i64>(3)?))
            })
            .optional()?;
        let Some((clock, expires, lease, version)) = found else { return Ok(None) };
        if !self.is_live(&clock, expires, now) {
            self.end_session(tx, &id)?;
            return Ok(None);
        }
        let lease = Duration::from_nanos(from_sql(lease));
        Ok(Some(Session { lease, version: Version(from_sql(version)) }))
    }

    pub(crate) fn is_live(&self, clock: &str, expires: i64, now: u64) -> bool {
        !self.clock.is_of_a_later_boot(clock) && from_sql(expires) > now
    }

    /// Deletes a session's row, which frees all its leases although their rows still name it. Returns whether
    /// it had any.
    pub(crate) fn end_session(&self, tx: &Transaction<'_>, id: &str) -> Sql<bool> {
        let deleted = tx.prepare_cached("delete from simba_session where id = ?1")?.execute([id])?;
        if deleted == 0 {
            return Ok(false);
        }

        let keys =
            delete_keys(tx, "select name from simba_lease where session = ?1 and instr(name, '=')", [id])?;
        let owned: i64 = tx
            .prepare_cached("select count(*) from (select 1 from simba_lease where session = ?1 limit ?2)")?
            .query_row(params![id, LISTED + 1], |row| row.get(0))?;
        if owned > LISTED {
            tx.prepare_cached("insert into simba_freed (name) values ('')")?.execute([])?;
        } else if owned > 0 {
            tx.prepare_cached(
                "insert into simba_freed (name) select name from simba_lease where session = ?1",
            )?
            .execute([id])?;
        }

        self.prune_freed(tx)?;
        Ok(self.leave_all_queues(tx, id)? || owned > 0 || keys > 0)
    }

    /// Deletes some expired sessions, so that those of dead owners do not accumulate.
    fn reap(&self, tx: &Transaction<'_>, now: u64) -> Sql<bool> {
        let mut over: Vec<String> = Vec::new();
        let mut statement = tx.prepare_cached(
            "select id, clock, expires_ns from simba_session where clock <> ?1 or expires_ns <= ?2",
        )?;
        let mut rows = statement.query(params![self.clock.domain(), sql_nanos(now)])?;
        while over.len() < REAPED
            && let Some(row) = rows.next()?
        {
            if !self.is_live(&row.get::<_, String>(1)?, row.get(2)?, now) {
                over.push(row.get(0)?);
            }
        }
        drop(rows);
        let mut freed = false;
        for id in over {
            freed |= self.end_session(tx, &id)?;
        }
        Ok(freed)
    }

    pub(crate) fn prune_freed(&self, tx: &Transaction<'_>) -> Sql<()> {
        tx.prepare_cached("delete from simba_freed where seq <= (select max(seq) from simba_freed) - ?1")?
            .execute([KEPT])?;
        Ok(())
    }
}

/// A lease as an acquire finds it.
struct Lease {
    token: i64,
    session: Option<String>,
    /// The row of its session, if there is one: clock, expiry, lease duration, owner.
    holder: Option<(String, i64, i64, Owner)>,
}

fn read_lease(row: &Row<'_>) -> Sql<Lease> {
    let clock: Option<String> = row.get(2)?;
    let holder = match clock {
        Some(clock) => Some((clock, row.get(3)?, row.get(4)?, read_owner(row, 5)?)),
        None => None,
    };
    Ok(Lease { token: row.get(0)?, session: row.get(1)?, holder })
}

/// Leases.
impl Statements {
    pub(crate) fn acquire(
        &self,
        tx: &Transaction<'_>,
        id: SessionId,
        names: &[LeaseName],
    ) -> Sql<Applied<Acquired>> {
        let now = self.clock.now();
        let before = match self.live(tx, id, now)? {
            Some(session) => session.version,
            None => return Ok(Applied { value: Acquired::Expired, freed: true }),
        };

        let me = id.to_string();
        let mut holders = HashMap::new();
        let mut freed = false;
        let mut outcomes = Vec::with_capacity(names.len());
        for name in names {
            outcomes.push(self.acquire_one(tx, &me, now, &self.names.key(name), &mut holders, &mut freed)?);
        }

        let step = VersionStep { before, after: self.version(tx, &me)? };
        Ok(Applied { value: Acquired::Judged { step, outcomes }, freed })
    }

    fn acquire_one(
        &self,
        tx: &Transaction<'_>,
        me: &str,
        now: u64,
        key: &str,
        holders: &mut HashMap<String, Arc<Owner>>,
        freed: &mut bool,
    ) -> Sql<Outcome> {
        let found = tx
            .prepare_cached(
                "select l.token, l.session, s.clock, s.expires_ns, s.lease_ns, s.node, s.pid, s.client, s.host \
                 from simba_lease l left join simba_session s on s.id = l.session where l.name = ?1",
            )?
            .query_row([key], read_lease)
            .optional()?;
        let Some(Lease { token, session, holder }) = found else {
            if is_key(key) {
                return self.take_key(tx, me, now, key, freed);
            }
            tx.prepare_cached(
                "insert into simba_lease (name, token, session, acquired_ns) values (?1, 1, ?2, ?3)",
            )?
            .execute(params![key, me, sql_nanos(now)])?;
            return Ok(Outcome::Won { token: FencingToken::FIRST });
        };

        let token = read_token(token)?;
        if let (Some(session), Some((clock, expires, lease, owner))) = (session, holder) {
            if session == me {
                return Ok(Outcome::Won { token });
            }
            if self.is_live(&clock, expires, now) {
                // If more than the lease duration is left, the clock has stepped back, as it may in a test.
                // The owner may be dead, so it gets no more than one lease duration from now.
                let max = Duration::from_nanos(from_sql(lease));
                let mut left = between(now, from_sql(expires));
                if left > max {
                    left = max;
                    tx.prepare_cached("update simba_session set expires_ns = ?2 where id = ?1")?
                        .execute(params![session, sql_nanos(now).saturating_add(lease)])?;
                }

                let holder = Arc::clone(holders.entry(session).or_insert_with(|| Arc::new(owner)));
                return Ok(Outcome::Held(Held {
                    holder: Some(holder),
                    token: Some(token),
                    remaining: Some(left),
                }));
            }

            // So its owner's next keep-alive finds nothing to renew.
            *freed |= self.end_session(tx, &session)?;
        }

        if is_key(key) {
            return self.take_key(tx, me, now, key, freed);
        }
        if self.gives_way(tx, me, key, freed)? {
            return Ok(Outcome::Held(Held { token: Some(token), ..Held::default() }));
        }

        // A name has no token after 2^63 - 1, and its lease stays free.
        let Some(next) = token.next() else { return Ok(Outcome::Held(Held::default())) };
        tx.prepare_cached(
            "update simba_lease set token = ?2, session = ?3, acquired_ns = ?4 where name = ?1",
        )?
        .execute(params![key, next.as_i64(), me, sql_nanos(now)])?;
        Ok(Outcome::Won { token: next })
    }

    pub(crate) fn release(
        &self,
        tx: &Transaction<'_>,
        id: SessionId,
        grants: &[Grant],
    ) -> Sql<Applied<ReleaseReport>> {
        let now = self.clock.now();
        let me = id.to_string();
        let before = match self.live(tx, id, now)? {
            Some(session) => session.version,
            None => return Ok(Applied { value: ReleaseReport::expired(), freed: true }),
        };
        let mut freed = 0;
        let mut statement = tx.prepare_cached(
            "update simba_lease set session = null where name = ?1 and session = ?2 and token = ?3",
        )?;
        let mut lost = Vec::new();
        // A grant that is given twice must not count as lost the second time.
        for grant in std::collections::BTreeSet::from_iter(grants) {
            let rows = if grant.name.is_keyed() {
                let select = "select name from simba_lease where name = ?1 and session = ?2 and token = ?3";
                delete_keys(tx, select, params![self.names.key(&grant.name), me, grant.token.as_i64()])?
            } else {
                statement.execute(params![self.names.key(&grant.name), me, grant.token.as_i64()])?
            };

            freed += rows;
            if rows == 0 {
                lost.push(grant.clone());
            }
        }
        drop(statement);
        if freed > 0 {
            self.prune_freed(tx)?;
        }
        let step = VersionStep { before, after: self.version(tx, &me)? };
        Ok(Applied { value: ReleaseReport::new(Released { step: Some(step) }, lost), freed: freed > 0 })
    }

    fn version(&self, tx: &Transaction<'_>, id: &str) -> Sql<Version> {
        let version: Option<i64> = tx
            .prepare_cached("select version from simba_session where id = ?1")?
            .query_row([id], |row| row.get(0))
            .optional()?;
        Ok(Version(version.map_or(0, from_sql)))
    }
}
