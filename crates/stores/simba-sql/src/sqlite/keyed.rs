//! Keyed locks (C18). A held key has a row `~FAMILY=KEY` in `simba_lease`, and a free one has none. The row
//! `~FAMILY` counts the tokens.

use rusqlite::{Transaction, params};
use simba_backend::{Held, LeaseName, Outcome};

use super::{
    key_rows::delete_keys,
    statements::{Sql, Statements, read_token, sql_nanos},
};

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

    /// Deletes the keys that an older version of Simba left behind when it ended their sessions. Returns
    /// whether there were any.
    pub(crate) fn sweep_keys(&self, tx: &Transaction<'_>) -> Sql<bool> {
        let select = "select name from simba_lease l where name > ?1 and name < ?1 || char(127) and instr(name, '=') \
                      and not exists (select 1 from simba_session where id = l.session)";
        Ok(delete_keys(tx, select, [self.names.prefix() + LeaseName::KEYED])? > 0)
    }
}
