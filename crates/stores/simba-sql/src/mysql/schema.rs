//! The tables and procedures.

use simba_backend::Schema;

/// The version of the tables and procedures that this crate uses.
pub const VERSION: u32 = 3;

pub(crate) const BASE: &str = include_str!("schema.sql");
const SQL: &str = concat!(include_str!("schema.sql"), include_str!("keyed.sql"), include_str!("records.sql"));

/// The procedures run with the privileges of the calling user.
const GRANTS: &str = "\
-- A user with exactly the privileges that Simba needs. Replace the password, then run this in the database of the tables.
-- An existing user keeps its password: change that with `alter user`.
create user if not exists simba identified by 'choose the password yourself';
grant select, insert on simba_meta to simba;
grant select, insert, update, delete on simba_session to simba;
grant select, insert, update on simba_lease to simba;
grant select, insert, update on simba_fire to simba;
grant execute on procedure simba_live to simba;
grant execute on procedure simba_reap to simba;
grant execute on procedure simba_open to simba;
grant execute on procedure simba_keep_alive to simba;
grant execute on procedure simba_take to simba;
grant execute on procedure simba_acquire to simba;
grant execute on procedure simba_acquire_one to simba;
grant execute on procedure simba_release to simba;
grant execute on procedure simba_release_one to simba;
grant execute on procedure simba_claim to simba;
grant execute on procedure simba_finish to simba;
grant execute on procedure simba_close to simba;
grant execute on procedure simba_force_release to simba;
grant execute on procedure simba_inspect to simba;
grant select, insert, update on simba_record to simba;
grant execute on procedure simba_if_record to simba;
grant delete on simba_lease to simba; -- for keyed locks
grant execute on procedure simba_keyed_acquire to simba;
grant execute on procedure simba_keyed_release to simba;
grant execute on procedure simba_keyed_sweep to simba;
";

/// The statements that create the tables and procedures, for applying them manually.
///
/// ```
/// assert!(simba_sql::mysql::schema::sql().contains("create table if not exists simba_lease"));
/// ```
#[must_use]
pub const fn sql() -> &'static str {
    SQL
}

pub(crate) fn schema() -> Schema {
    Schema { version: VERSION, sql: SQL.to_owned(), grants: Some(GRANTS.to_owned()) }
}

/// The statements without the additions.
pub(crate) fn statements() -> Vec<&'static str> {
    statements_of(BASE)
}

/// The single statements. Only the `mysql` prompt knows `delimiter`, not the server.
pub(crate) fn statements_of(sql: &str) -> Vec<&str> {
    let mut found = Vec::new();
    for (index, part) in sql.split("delimiter").enumerate() {
        let (mark, body) = match index {
            0 => (";", part),
            _ => part.trim_start_matches(' ').split_once('\n').unwrap_or((";", "")),
        };
        found.extend(body.split(mark).map(str::trim).filter(|sql| !is_comment(sql)));
    }
    found
}

fn is_comment(sql: &str) -> bool {
    sql.lines().all(|line| line.trim().is_empty() || line.starts_with("--"))
}

#[cfg(test)]
mod tests {
    #[test]
    fn the_script_splits_into_statements_without_delimiters() {
        let all = super::statements();
        assert_eq!(all.iter().filter(|sql| sql.contains("create table if not exists")).count(), 4);
        assert_eq!(all.iter().filter(|sql| sql.contains("create procedure")).count(), 14);
        assert!(all.last().is_some_and(|sql| sql.contains("insert ignore into simba_meta")));
        assert!(all.iter().all(|sql| !sql.contains("$$") && !sql.contains("delimiter")));
    }
}
