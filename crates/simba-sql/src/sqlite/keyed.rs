//! Keyed locks (C18). A held key has a row `~FAMILY=KEY` in `simba_lease`, and a free one has none. The row `~FAMILY` counts the tokens.

use rusqlite::{OptionalExtension, Transaction, params};
use simba_backend::{Held, LeaseName, Outcome};

use super::statements::{Sql, Statements, read_token, sql_nanos};

/// Whether a stored name is that of a keyed lock.
pub(crate) fn is_key(key: &str) -> bool {
    key.contains('=')
}

/// Deletes the row of a key. If nobody waits for it, the list of releases does not keep its name either.
pub(crate) fn delete_key(tx: &Transaction<'_>, key: &str) -> Sql<()> {
    let had_owner: Option<bool> = tx
        .prepare_cached("delete from simba_lease where name = ?1 returning session is not null")?
        .query_row([key], |row| row.get(0))
        .optional()?;
    // Then the trigger has announced it.
    if had_owner == Some(true) {
        tx.prepare_cached(
            "delete from simba_freed where seq = (select max(seq) from simba_freed) and name = ?1 \
             and not exists (select 1 from simba_queue where name = ?1)",
        )?
        .execute([key])?;
    }
    Ok(())
}

/// Deletes the keys that a statement selects, and returns their number.
pub(crate) fn delete_keys(tx: &Transaction<'_>, select: &str, values: impl rusqlite::Params) -> Sql<usize> {
    let keys: Vec<String> =
        tx.prepare_cached(select)?.query_map(values, |row| row.get(0))?.collect::<Sql<_>>()?;
    keys.iter().try_for_each(|key| delete_key(tx, key))?;
    Ok(keys.len())
}

impl Statements {
    /// Takes a key that no live session holds, unless it is the turn of a waiter.
    pub(crate) fn take_key(
        &self,
        tx: &Transaction<'_>,
        me: &str,
        now: u64,
        key: &str,
        freed: &mut bool,
    ) -> Sql<Outcome> {
        if self.gives_way(tx, me, key, freed)? {
            return Ok(Outcome::Held(Held::default()));
        }
        let token: i64 = tx
            .prepare_cached(
                "insert into simba_lease (name, token, acquired_ns) values (?1, 1, 0) \
                 on conflict (name) do update set token = token + 1 returning token",
            )?
            .query_row([key.split('=').next()], |row| row.get(0))?;
        tx.prepare_cached(
            "insert or replace into simba_lease (name, token, session, acquired_ns) values (?1, ?2, ?3, ?4)",
        )?
        .execute(params![key, token, me, sql_nanos(now)])?;
        Ok(Outcome::Won { token: read_token(token)? })
    }

    /// Deletes the keys of sessions that an older program has ended. Returns whether there were any.
    pub(crate) fn sweep_keys(&self, tx: &Transaction<'_>) -> Sql<bool> {
        let select = "select name from simba_lease l where name > ?1 and name < ?1 || char(127) and instr(name, '=') \
                      and not exists (select 1 from simba_session where id = l.session)";
        Ok(delete_keys(tx, select, [self.names.prefix() + LeaseName::KEYED])? > 0)
    }
}
