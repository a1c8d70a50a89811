//! Queues of waiting sessions (clause C17).
//!
//! A refused session that waits has a row in `simba_queue`. When a lease becomes free, the same transaction
//! reserves it briefly for the first live session of its queue, and notifies that session. The notification
//! replaces the released name in `simba_freed`, unless it reaches the session's [wake-up
//! socket](super::wakeup). Only the notified session tries, and the next one if the first does not.
//!
//! If the next one has no socket, it may have been killed. Then a later session that has one is told to try
//! after the turn, too. Its attempt notifies the second, and it retries after each turn until somebody
//! acquires the lease.
//!
//! Programs that do not know the table ignore the queues, and take a free lease whenever they ask.

use rusqlite::{OptionalExtension, Transaction, params};
use simba_backend::{LeaseName, SessionId, Turn};

use super::{
    key_rows::is_key,
    statements::{Applied, Sql, Statements, from_sql, nanos, sql_nanos},
    wakeup::{is_reachable, send},
};

/// The place of a living session.
struct Place {
    number: i64,
    session: String,
    is_notified: bool,
    /// Whether a session before it has just lost its place, because it let its turn pass.
    follows_a_pass: bool,
}

/// The last row of `simba_freed`.
pub(crate) fn newest(tx: &rusqlite::Connection) -> Sql<i64> {
    tx.prepare_cached("select coalesce(max(seq), 0) from simba_freed")?.query_row([], |row| row.get(0))
}

/// Sends the notifications of this transaction to their sessions, and takes those that have arrived out of
/// `simba_freed`.
pub(crate) fn send_notifications(tx: &Transaction<'_>, newest_before: i64) -> Sql<()> {
    let rows: Vec<(i64, String)> = tx
        .prepare_cached(
            "select seq, name from simba_freed \
             where seq >= (select min(seq) from simba_freed where seq > ?1 and instr(name, ' ')) order by seq",
        )?
        .query_map([newest_before], |row| Ok((row.get(0)?, row.get(1)?)))?
        .collect::<Sql<_>>()?;
    let Some(&(first, _)) = rows.first() else { return Ok(()) };
    // The others move up, because a watch takes a gap for rows that it has missed.
    tx.prepare_cached("delete from simba_freed where seq >= ?1")?.execute([first])?;
    for (seq, (_, row)) in (first..).zip(rows.iter().filter(|(_, row)| !send(row))) {
        tx.prepare_cached("insert into simba_freed (seq, name) values (?1, ?2)")?
            .execute(params![seq, row])?;
    }
    Ok(())
}

impl Statements {
    /// Whether it is another session's turn to get this free lease. If that session has not been notified, it
    /// is notified now.
    pub(crate) fn gives_way(
        &self,
        tx: &Transaction<'_>,
        me: &str,
        key: &str,
        notified: &mut bool,
    ) -> Sql<bool> {
        match self.first(tx, key, 0)? {
            Some(first) if first.session != me => {
                if first.follows_a_pass && !has_place(tx, me, key)? {
                    // It may try only once, and the lease was kept for long enough.
                    return Ok(false);
                }

                let mut notifications: Vec<String> = self.notify(tx, key)?;
                notifications.extend(first.follows_a_pass.then(|| format!("{me} 1 {key}")));
                notifications.dedup();
                *notified |= self.announce(tx, notifications)?;
                Ok(true)
            }
            Some(first) => {
                tx.prepare_cached("delete from simba_queue where name = ?1 and place = ?2")?
                    .execute(params![key, first.number])?;
                Ok(false)
            }
            None => Ok(false),
        }
    }

    /// Joins the ends of queues. A session that has a place keeps it.
    pub(crate) fn join_queues(
        &self,
        tx: &Transaction<'_>,
        id: SessionId,
        names: &[LeaseName],
    ) -> Sql<Applied<()>> {
        let mut freed = false;
        if self.live(tx, id, self.clock.now())?.is_none() {
            return Ok(Applied { value: (), freed });
        }

        for key in names.iter().map(|name| self.names.key(name)) {
            let joined = tx
                .prepare_cached(
                    "insert into simba_queue (name, place, session) \
                     select ?1, (select coalesce(max(place), 0) + 1 from simba_queue where name = ?1), ?2 \
                     where not exists (select 1 from simba_queue where name = ?1 and session = ?2)",
                )?
                .execute(params![key, id.to_string()])?;
            // It may have become free since this session was refused.
            if joined > 0 {
                freed |= self.announce(tx, self.notify(tx, &key)?)?;
            }
        }

        Ok(Applied { value: (), freed })
    }

    pub(crate) fn leave_queues(
        &self,
        tx: &Transaction<'_>,
        id: SessionId,
        names: &[LeaseName],
    ) -> Sql<Applied<()>> {
        let mut freed = false;
        for key in names.iter().map(|name| self.names.key(name)) {
            let was_notified: Option<bool> = tx
                .prepare_cached(
                    "delete from simba_queue where name = ?1 and session = ?2 returning kept_ns is not null",
                )?
                .query_row(params![key, id.to_string()], |row| row.get(0))
                .optional()?;
            if was_notified == Some(true) {
                freed |= self.announce(tx, self.notify(tx, &key)?)?;
            }
        }
        Ok(Applied { value: (), freed })
    }

    /// A session is over. Returns whether another waiter was notified instead.
    pub(crate) fn leave_all_queues(&self, tx: &Transaction<'_>, id: &str) -> Sql<bool> {
        let notified: Vec<String> = tx
            .prepare_cached("select name from simba_queue where session = ?1 and kept_ns is not null")?
            .query_map([id], |row| row.get(0))?
            .collect::<Sql<_>>()?;
        tx.prepare_cached("delete from simba_queue where session = ?1")?.execute([id])?;
        let mut freed = false;
        for key in notified {
            freed |= self.announce(tx, self.notify(tx, &key)?)?;
        }
        Ok(freed)
    }

    /// Notifies the next waiter for each lease that this transaction has freed, instead of announcing it to
    /// all.
    pub(crate) fn notify_next_waiters(&self, tx: &Transaction<'_>, newest_before: i64) -> Sql<()> {
        let freed: Vec<(i64, String)> = tx
            .prepare_cached(
                "select seq, name from simba_freed \
                 where seq > ?1 and exists (select 1 from simba_queue where name = simba_freed.name)",
            )?
            .query_map([newest_before], |row| Ok((row.get(0)?, row.get(1)?)))?
            .collect::<Sql<_>>()?;
        for (seq, key) in freed {
            let mut notifications = self.notify(tx, &key)?.into_iter();
            if let Some(first) = notifications.next() {
                tx.prepare_cached("update simba_freed set name = ?2 where seq = ?1")?
                    .execute(params![seq, first])?;
                self.announce(tx, notifications.collect())?;
            }
        }
        Ok(())
    }

    fn announce(&self, tx: &Transaction<'_>, notifications: Vec<String>) -> Sql<bool> {
        for row in &notifications {
            tx.prepare_cached("insert into simba_freed (name) values (?1)")?.execute([row])?;
        }
        if !notifications.is_empty() {
            self.prune_freed(tx)?;
        }
        Ok(!notifications.is_empty())
    }

    /// Reserves a free lease for the first live session of its queue. Returns the notifications for it and
    /// the next one, in the form of [`read_turn`](simba_connect::read_turn).
    fn notify(&self, tx: &Transaction<'_>, key: &str) -> Sql<Vec<String>> {
        let is_free: Option<bool> = tx
            .prepare_cached(
                "select s.id is null from simba_lease l left join simba_session s on s.id = l.session where l.name = ?1",
            )?
            .query_row([key], |row| row.get(0))
            .optional()?;
        if !is_free.unwrap_or(is_key(key)) {
            return Ok(Vec::new());
        }

        let Some(first) = self.first(tx, key, 0)?.filter(|first| !first.is_notified) else {
            return Ok(Vec::new());
        };

        let until = self.clock.now().saturating_add(nanos(Turn::LASTS));
        tx.prepare_cached("update simba_queue set kept_ns = ?3 where name = ?1 and place = ?2")?
            .execute(params![key, first.number, sql_nanos(until)])?;

        let mut notifications: Vec<String> = vec![format!("{} 0 {key}", first.session)];
        if let Some(next) = self.first(tx, key, first.number)? {
            let fallback_waiter =
                if is_reachable(&next.session) { None } else { fallback_waiter(tx, key, next.number)? };
            notifications.extend(
                [next.session].into_iter().chain(fallback_waiter).map(|session| format!("{session} 1 {key}")),
            );
        }
        Ok(notifications)
    }

    /// The first live session after a place. Removes the sessions before it, which have expired or missed
    /// their turn.
    fn first(&self, tx: &Transaction<'_>, key: &str, after: i64) -> Sql<Option<Place>> {
        let now = self.clock.now();
        let mut follows_a_pass: bool = false;

        loop {
            let found = tx
                .prepare_cached(
                    "select q.place, q.session, q.kept_ns, s.clock, s.expires_ns \
                     from simba_queue q left join simba_session s on s.id = q.session \
                     where q.name = ?1 and q.place > ?2 order by q.place limit 1",
                )?
                .query_row(params![key, after], |row| {
                    let kept: Option<i64> = row.get(2)?;
                    let clock: Option<String> = row.get(3)?;
                    let expires: Option<i64> = row.get(4)?;
                    let lives = clock.zip(expires).is_some_and(|(clock, at)| self.is_live(&clock, at, now));
                    let place = Place {
                        number: row.get(0)?,
                        session: row.get(1)?,
                        is_notified: kept.is_some(),
                        follows_a_pass,
                    };
                    Ok((place, lives && kept.is_none_or(|kept| lasts(from_sql(kept), now))))
                })
                .optional()?;

            match found {
                Some((place, true)) => return Ok(Some(place)),
                Some((place, false)) => {
                    follows_a_pass |= place.is_notified;
                    tx.prepare_cached("delete from simba_queue where name = ?1 and place = ?2")?
                        .execute(params![key, place.number])?;
                }
                None => return Ok(None),
            }
        }
    }
}

/// The first session after a place that has a wake-up socket. If none has, as in other containers, the one
/// that came last.
fn fallback_waiter(tx: &Transaction<'_>, key: &str, after: i64) -> Sql<Option<String>> {
    let mut later: Vec<String> = tx
        .prepare_cached(
            "select session from simba_queue where name = ?1 and place > ?2 order by place limit 64",
        )?
        .query_map(params![key, after], |row| row.get(0))?
        .collect::<Sql<_>>()?;
    Ok(later.iter().find(|session| is_reachable(session)).cloned().or_else(|| later.pop()))
}

fn has_place(tx: &Transaction<'_>, session: &str, key: &str) -> Sql<bool> {
    tx.prepare_cached("select 1 from simba_queue where name = ?1 and session = ?2")?.exists([key, session])
}

/// Whether a turn still lasts. If more than a whole one is left, the clock has stepped back.
fn lasts(until: u64, now: u64) -> bool {
    until.checked_sub(now).is_some_and(|left| left > 0 && left <= nanos(Turn::LASTS))
}
