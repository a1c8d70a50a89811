//! Recognizes and deletes the rows of keyed locks.

use rusqlite::{OptionalExtension, Result, Transaction};

/// Whether a stored name is that of a keyed lock.
pub(crate) fn is_key(key: &str) -> bool {
    key.contains('=')
}

/// Deletes the row of a key. If nobody waits for it, the list of releases does not keep its name either.
pub(crate) fn delete_key(tx: &Transaction<'_>, key: &str) -> Result<()> {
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
pub(crate) fn delete_keys(
    tx: &Transaction<'_>,
    select: &str,
    values: impl rusqlite::Params,
) -> Result<usize> {
    let keys: Vec<String> =
        tx.prepare_cached(select)?.query_map(values, |row| row.get(0))?.collect::<Result<_>>()?;
    keys.iter().try_for_each(|key| delete_key(tx, key))?;
    Ok(keys.len())
}
