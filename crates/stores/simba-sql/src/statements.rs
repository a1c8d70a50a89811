//! The statements of the fenced writers, and what their answers mean. All drivers of a database use the same,
//! also those of other crates, such as `simba-sqlx`.

use std::fmt::Write;

use simba_backend::{FencingToken, LeaseName, Namespace};

use crate::fence::{FenceError, Written};

/// Defines a driver's `FencedTable` and its constructors. The caller adds the methods that use the driver.
#[doc(hidden)]
#[macro_export]
macro_rules! define_fenced_table {
    () => {
        /// A table with a column for the highest accepted token of each row.
        #[derive(Clone, Debug, PartialEq, Eq)]
        pub struct FencedTable($crate::statements::Names);

        impl FencedTable {
            /// The table `table`, in which the column `key` identifies a row and the column `fencing_token`
            /// records the token. Names may have any characters.
            #[must_use]
            pub fn new(table: &str, key: &str) -> Self {
                Self($crate::statements::Names::new(table, key))
            }

            /// Records the token in another column.
            #[must_use]
            pub fn token_column(mut self, column: &str) -> Self {
                column.clone_into(&mut self.0.token);
                self
            }
        }
    };
}

/// The key of a lease in the table `simba_lease`.
#[must_use]
pub fn lease_key(namespace: Option<&Namespace>, name: &LeaseName) -> String {
    namespace.map_or_else(|| name.to_string(), |namespace| format!("{namespace}/{name}"))
}

/// The names of a table of which one column records the highest token that each row has accepted.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Names {
    /// The table.
    pub table: String,
    /// The table's schema, which MySQL and SQLite call a database. Without one, the connection finds the
    /// table.
    pub schema: Option<String>,
    /// The column that identifies a row.
    pub key: String,
    /// The column that records the token.
    pub token: String,
}

impl Names {
    /// The table `table`, in which the column `key` identifies a row and the column `fencing_token` records
    /// the token. Names may have any characters.
    #[must_use]
    pub fn new(table: &str, key: &str) -> Self {
        Self { table: table.to_owned(), schema: None, key: key.to_owned(), token: "fencing_token".to_owned() }
    }

    /// The table with its schema, the key column and the token column, each quoted for one database.
    fn quoted(&self, quote: fn(&str) -> String) -> [String; 3] {
        let schema = self.schema.as_deref().map(|schema| quote(schema) + ".");
        [schema.unwrap_or_default() + &quote(&self.table), quote(&self.key), quote(&self.token)]
    }

    /// The row with the key, out of the first two.
    ///
    /// # Errors
    /// [`FenceError::NoRow`], [`FenceError::ManyRows`].
    pub fn only<T, E>(&self, rows: impl IntoIterator<Item = T>) -> Result<T, FenceError<E>> {
        let mut rows = rows.into_iter();
        match (rows.next(), rows.next()) {
            (Some(row), None) => Ok(row),
            (None, _) => Err(FenceError::NoRow { table: self.table.clone() }),
            (Some(_), Some(_)) => {
                Err(FenceError::ManyRows { table: self.table.clone(), column: self.key.clone() })
            }
        }
    }

    /// Says why a write changed nothing, by the highest token that the row has accepted.
    ///
    /// # Errors
    /// [`FenceError::NotWritten`] if the token is not the reason.
    pub fn refusal<E>(
        &self,
        highest: Option<FencingToken>,
        token: FencingToken,
    ) -> Result<Written, FenceError<E>> {
        match highest {
            Some(highest) if highest > token => Ok(Written::Stale { highest }),
            _ => Err(FenceError::NotWritten { table: self.table.clone() }),
        }
    }

    /// The token column holds values of this kind, which may not compare as whole numbers.
    #[must_use]
    pub fn wrong_kind<E>(&self, kind: String) -> FenceError<E> {
        FenceError::TokenColumn { table: self.table.clone(), column: self.token.clone(), kind }
    }

    /// Refuses a write of the key or the token, with the comparison of the database.
    fn check<E>(&self, column: &str, is_same: fn(&str, &str) -> bool) -> Result<(), FenceError<E>> {
        if is_same(column, &self.token) || is_same(column, &self.key) {
            return Err(FenceError::Reserved { column: column.to_owned() });
        }
        Ok(())
    }
}

/// A token as the databases print it.
fn parsed(token: Option<String>) -> Option<FencingToken> {
    token.and_then(|text| text.parse().ok())
}

/// A name in quotes, with those in it doubled.
fn quoted(name: &str) -> String {
    format!("\"{}\"", name.replace('"', "\"\""))
}

/// For PostgreSQL.
///
/// A transaction marks its fences with shared advisory locks, which end with it. They let the next owner
/// terminate it.
pub mod postgres {
    use super::{FenceError, FencingToken, Names, Write, parsed, quoted};
    pub use crate::postgres_schema::{SchemaName, SchemaNameError};

    /// Counts a mark, and is true if it is one too many. All transactions share one lock table of a fixed
    /// size.
    macro_rules! has_too_many_marks {
        () => {
            "length(set_config('simba.marks', left(concat(current_setting('simba.marks', true), 'x'), 33), true)) > 32"
        };
    }

    /// The key of the advisory lock for the current term of the lease `l`.
    macro_rules! lease_mark {
        () => {
            "hashtextextended(l.tableoid || l.name, l.token)"
        };
    }

    #[cfg(feature = "postgres")]
    pub(crate) const LEASE_MARK: &str = lease_mark!();

    /// A write marks itself with two locks before it waits for the row, each with a hash of the row and half
    /// of the token. The hashes differ by these bits, which tells them from the locks of other programs.
    pub(crate) const MARK_PAIR: i32 = 0x7369_6d70;
    /// A third lock, whose hash differs by these bits, says that the transaction has got the row.
    pub(crate) const MARK_HELD: i32 = 0x7369_6d68;

    /// The hash of the row of the alias `row`. Tables of other schemas have the same name, and a row may have
    /// a token column for each of two leases.
    fn row_hash(names: &Names, row: &str) -> String {
        let text = |text: &str| format!("e'{}'", text.replace('\\', "\\\\").replace('\'', "''"));
        let [table, key, token] = names.quoted(quoted);
        let table = text(&table);
        let columns = text(&format!("{key}{token}"));
        format!("hashtext({table}::regclass::oid::text || {columns} || {row}.{key}::text)")
    }

    /// Creates the row of the key `$1` if it is missing. [Look](look) first: the server checks the new row's
    /// constraints even if the key exists.
    #[must_use]
    pub fn ensure(names: &Names) -> String {
        let [table, column, _] = names.quoted(quoted);
        format!("insert into {table} ({column}) values ($1) on conflict do nothing")
    }

    /// Writes with the token `$1` to the row of the key `$2`. The values of the columns begin at `$3`. If it
    /// changes one row, the write is accepted.
    ///
    /// # Errors
    /// [`FenceError::Reserved`].
    pub fn update<'a, E>(
        names: &Names,
        columns: impl IntoIterator<Item = &'a str>,
    ) -> Result<String, FenceError<E>> {
        let [table, key, token] = names.quoted(quoted);
        let mut sql = format!("update {table} as fenced set {token} = $1::bigint");
        for (index, column) in columns.into_iter().enumerate() {
            names.check(column, |one, other| one == other)?;
            write!(sql, ", {} = ${}", quoted(column), index + 3).unwrap_or_default();
        }

        let row = row_hash(names, "same");
        let written = row_hash(names, "fenced");
        let mark = format!(
            "case when {} then false else pg_try_advisory_xact_lock_shared({row}::bigint << 32 | ($1::bigint & 4294967295)) \
             and pg_try_advisory_xact_lock_shared({row} # {MARK_PAIR}, ($1::bigint >> 32)::int) end",
            has_too_many_marks!()
        );
        write!(
            sql,
            " where fenced.{key} = $2 and pg_typeof(fenced.{token})::text in ('bigint', 'integer') \
             and coalesce(fenced.{token}, 0) <= $1::bigint \
             and (select count({mark}) from {table} as same where same.{key} = $2) = 1 \
             returning case when length(current_setting('simba.marks')) > 32 then false \
             else pg_try_advisory_xact_lock_shared({written} # {MARK_HELD}, 0) end"
        )
        .unwrap_or_default();
        Ok(sql)
    }

    /// Selects the kind of the token column, and the token as text, of the first two rows of the key `$1`.
    #[must_use]
    pub fn look(names: &Names) -> String {
        let [table, column, token] = names.quoted(quoted);
        format!(
            "select pg_typeof(fenced.{token})::text, fenced.{token}::text from {table} as fenced \
             where fenced.{column} = $1 limit 2"
        )
    }

    /// The highest token of the row that [`look`] has found.
    ///
    /// # Errors
    /// [`FenceError::TokenColumn`].
    pub fn highest<E>(
        names: &Names,
        kind: String,
        token: Option<String>,
    ) -> Result<Option<FencingToken>, FenceError<E>> {
        if matches!(&*kind, "bigint" | "integer") { Ok(parsed(token)) } else { Err(names.wrong_kind(kind)) }
    }

    /// Selects whether the term with the token `$2` owns the lease `$1`, and keeps the lease until the
    /// transaction ends. The leases of a session without a row are free. If the term was already over, it
    /// selects no row, and locks nothing.
    pub const CHECK_LEASE: &str = concat!(
        "select l.token = $2 and exists (select from simba_session s where s.id = l.session), case when ",
        has_too_many_marks!(),
        " then false else pg_try_advisory_xact_lock_shared(",
        lease_mark!(),
        ") end from simba_lease l where l.name = $1 and exists (\
         select from simba_lease p join simba_session s on s.id = p.session where p.name = $1 and p.token = $2) for share of l"
    );

    /// [`CHECK_LEASE`] for tables in this schema, whatever the search path is.
    #[must_use]
    pub fn check_lease_in(schema: &SchemaName) -> String {
        schema.qualify(CHECK_LEASE)
    }
}

/// For MariaDB and MySQL.
pub mod mysql {
    use super::{FenceError, FencingToken, Names, Write, Written, parsed};

    /// The errors of a [`mark`] that change nothing: the database has no tables of Simba, or the connection
    /// may not write them. Go on without the mark.
    pub const CANNOT_MARK: [u16; 4] = [1100, 1142, 1143, 1146];

    /// The errors with which [`ensure`] rejects the new row before it looks for the key: missing values,
    /// constraints, triggers, generated columns and privileges. They do not matter if a [`look`] with a lock
    /// then finds the row. A look beforehand would either lock the gap of a missing row, or fix the
    /// transaction's snapshot before the previous owner has committed.
    pub const NEW_ROW_REJECTED: [u16; 11] =
        [1048, 1142, 1143, 1364, 1423, 1471, 1644, 1906, 3105, 3819, 4025];

    /// Microseconds since 1970, in any time zone.
    pub(crate) const NOW: &str = "timestampdiff(microsecond, '1970-01-01', utc_timestamp(6))";

    /// Locks a lease, and in the same step marks the transaction, so that the next owner can terminate it.
    /// The values are the token and the name of the lease. Pass `None`: the rows of a `table` have no marks,
    /// and the statement for one does nothing.
    ///
    /// The mark is a row of `simba_session` with a lease duration of 0. It owns nothing, and an owner deletes
    /// it soon after it has committed.
    #[must_use]
    pub fn mark(table: Option<&Names>) -> String {
        if table.is_some() {
            return "do ?, ?".to_owned();
        }
        format!(
            "insert into simba_session (id, expires_us, renewed_us, lease_us, version, node, host, pid, client) \
             select unhex(concat('ffffffff', left(sha2(concat_ws(' ', hex(@@hostname), @@port, connection_id(), hex(l.name)), 256), 24))), \
             m.instant + 60000000, m.instant, 0, m.token, substring_index(l.name, '/', -1), left(l.name, locate('/', l.name) - 1), \
             connection_id(), left(user(), 255) \
             from (select cast(? as signed) as token, {NOW} as instant) m, simba_lease l where l.name = ? for update \
             on duplicate key update expires_us = m.instant + 60000000, renewed_us = m.instant, version = m.token"
        )
    }

    fn quoted(name: &str) -> String {
        format!("`{}`", name.replace('`', "``"))
    }

    /// Creates the row of the key `?` if it is missing. See [`NEW_ROW_REJECTED`].
    #[must_use]
    pub fn ensure(names: &Names) -> String {
        let [table, column, _] = names.quoted(quoted);
        format!("insert into {table} ({column}) values (?) on duplicate key update {column} = {column}")
    }

    /// Writes. Its values are the token, those of the columns, the key, and the token again. If it changes a
    /// row, the write is accepted. Otherwise ask [`unchanged`].
    ///
    /// [Look](look) with a lock first: a real column rounds, and a text one compares as text.
    ///
    /// # Errors
    /// [`FenceError::Reserved`].
    pub fn write<'a, E>(
        names: &Names,
        columns: impl IntoIterator<Item = &'a str>,
    ) -> Result<String, FenceError<E>> {
        let [table, key, token] = names.quoted(quoted);
        let mut sql = format!("update {table} set {token} = ?");
        for column in columns {
            names.check(column, str::eq_ignore_ascii_case)?;
            write!(sql, ", {} = ?", quoted(column)).unwrap_or_default();
        }
        // The condition uses the old values of the row.
        write!(sql, " where {key} = ? and coalesce({token}, 0) <= ?").unwrap_or_default();
        Ok(sql)
    }

    /// Says why a write changed no row, by the token that a [`look`] with a lock finds afterwards. It may
    /// have repeated the same values.
    ///
    /// # Errors
    /// As [`Names::refusal`].
    pub fn unchanged<E>(
        names: &Names,
        highest: Option<FencingToken>,
        token: FencingToken,
    ) -> Result<Written, FenceError<E>> {
        if highest == Some(token) { Ok(Written::Accepted) } else { names.refusal(highest, token) }
    }

    /// Selects the token as text, and the kind of its column, of the first two rows with a key. The values
    /// are the table, the token column and the key, after the schema if there is one. Without a lock, a
    /// transaction would read the row as of its start, and accept a stale token.
    #[must_use]
    pub fn look(names: &Names, with_lock: bool) -> String {
        let [table, column, token] = names.quoted(quoted);
        let lock = if with_lock { "for update" } else { "" };
        let schema = if names.schema.is_some() { "?" } else { "database()" };
        format!(
            "select cast({token} as char), (select data_type from information_schema.columns where table_schema = \
             {schema} and table_name = ? and column_name = ?) from {table} where {column} = ? limit 2 {lock}"
        )
    }

    /// The highest token of the row that [`look`] has found.
    ///
    /// # Errors
    /// [`FenceError::TokenColumn`].
    pub fn highest<E>(
        names: &Names,
        token: Option<String>,
        kind: Option<String>,
    ) -> Result<Option<FencingToken>, FenceError<E>> {
        let kind = kind.unwrap_or_else(|| "unknown".to_owned());
        match &*kind.to_ascii_lowercase() {
            "bigint" | "int" | "mediumint" => Ok(parsed(token)),
            _ => Err(names.wrong_kind(kind)),
        }
    }

    /// Selects a row if a term is certainly over. The values are the name of the lease and the token, and
    /// then both again. Send it first, because it locks nothing: a lock on the missing row of a released key
    /// would lock a gap, and stall the other keys of its family.
    ///
    /// The transaction's snapshot may be older than the term. The row that counts the tokens shows whether it
    /// is.
    pub const IS_OVER: &str = "select 1 from simba_lease f where f.name = substring_index(?, '=', 1) and f.token >= ? and not exists (\
        select 1 from simba_lease l join simba_session s on s.id = l.session where l.name = ? and l.token = ?)";

    /// Selects the token and the session of the lease `?`, and keeps the lease until the transaction ends.
    pub const LEASE: &str = "select token, session from simba_lease where name = ? for update";

    /// Counts the rows of the session `?`. The leases of a session without a row are free. The session's row
    /// is not locked, so that the owner can renew. The lock on the lease's row is enough, even if the session
    /// ends meanwhile.
    pub const SESSION: &str = "select count(*) from simba_session where id = ?";
}

/// For SQLite.
///
/// It takes a quoted name that is not a column for a text, but not after an alias. So columns have the
/// table's alias wherever the syntax allows one.
pub mod sqlite {
    use super::{FenceError, FencingToken, Names, Write, quoted};

    /// Creates the row of the key `?1` if it is missing.
    #[must_use]
    pub fn ensure(names: &Names) -> String {
        let [table, column, _] = names.quoted(quoted);
        format!(
            "insert into {table} ({column}) \
             select ?1 where not exists (select 1 from {table} as fenced where fenced.{column} = ?1)"
        )
    }

    /// Writes with the token `?1` to the row of the key `?2`. The values of the columns begin at `?3`. If it
    /// changes one row, the write is accepted.
    ///
    /// # Errors
    /// [`FenceError::Reserved`].
    pub fn update<'a, E>(
        names: &Names,
        columns: impl IntoIterator<Item = &'a str>,
    ) -> Result<String, FenceError<E>> {
        let [table, key, token] = names.quoted(quoted);
        let mut sql = format!("update {table} as fenced set {token} = ?1");
        for (index, column) in columns.into_iter().enumerate() {
            names.check(column, str::eq_ignore_ascii_case)?;
            write!(sql, ", {} = ?{}", quoted(column), index + 3).unwrap_or_default();
        }

        write!(
            sql,
            " where fenced.{key} = ?2 \
             and typeof(fenced.{token}) in ('integer', 'null') and coalesce(fenced.{token}, 0) <= ?1 \
             and (select count(*) from {table} as same where same.{key} = ?2) = 1 \
             and (fenced.{token} is not null or not exists ({}))",
            spoilt_column(names)
        )
        .unwrap_or_default();
        Ok(sql)
    }

    /// Selects the declared type of the token column if that type changes tokens. An empty column does not
    /// show it otherwise. It is part of the update, because a transaction that has read first cannot wait for
    /// the write lock.
    #[must_use]
    pub fn spoilt_column(names: &Names) -> String {
        let text = |name: &str| format!("'{}'", name.replace('\'', "''"));
        // SQLite's rules of type affinity.
        format!(
            "select type from pragma_table_info({}{}) where lower(name) = lower({}) and lower(type) not glob '*int*' \
             and (lower(type) glob '*char*' or lower(type) glob '*clob*' or lower(type) glob '*text*' \
             or lower(type) glob '*real*' or lower(type) glob '*floa*' or lower(type) glob '*doub*')",
            text(&names.table),
            names.schema.as_deref().map_or_default(|schema| format!(", {}", text(schema))),
            text(&names.token)
        )
    }

    /// Selects the kind of the token and the token, if it is a whole number, of the first two rows of the key
    /// `?1`.
    #[must_use]
    pub fn look(names: &Names) -> String {
        let [table, column, token] = names.quoted(quoted);
        format!(
            "select typeof(fenced.{token}), case typeof(fenced.{token}) when 'integer' then fenced.{token} end \
             from {table} as fenced where fenced.{column} = ?1 limit 2"
        )
    }

    /// The highest token of the row that [`look`] has found.
    ///
    /// # Errors
    /// [`FenceError::TokenColumn`].
    pub fn highest<E>(
        names: &Names,
        kind: String,
        token: Option<i64>,
    ) -> Result<Option<FencingToken>, FenceError<E>> {
        if matches!(&*kind, "integer" | "null") {
            Ok(token.and_then(FencingToken::from_i64))
        } else {
            Err(names.wrong_kind(kind))
        }
    }
}
