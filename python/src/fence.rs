//! The statements of the fenced writers, and what their results mean. Python executes them on the program's
//! own connection.

use pyo3::prelude::*;
use simba::FencingToken;
use simba_sql::{
    fence::{FenceError, Written},
    statements::{Names, mysql, postgres, sqlite},
};

use crate::errors::{invalid, raise};

enum Dialect {
    Postgres,
    MySql,
    Sqlite,
}

fn failed(error: FenceError<!>) -> PyErr {
    raise("FenceError", (error.to_string(),))
}

#[pyclass(frozen, module = "simba_lease._native")]
pub(crate) struct Statements {
    dialect: Dialect,
    names: Names,
}

#[pymethods]
impl Statements {
    #[classattr]
    const NEW_ROW_REJECTED: [u16; 11] = mysql::NEW_ROW_REJECTED;

    #[new]
    fn new(dialect: &str, schema: Option<String>, table: &str, key: &str, token: String) -> PyResult<Self> {
        let dialect = match dialect {
            "postgresql" => Dialect::Postgres,
            "mysql" => Dialect::MySql,
            "sqlite" => Dialect::Sqlite,
            _ => {
                return Err(invalid(format!(
                    "fenced writes need PostgreSQL, MySQL, MariaDB or SQLite, not {dialect:?}"
                )));
            }
        };
        let mut names = Names::new(table, key);
        names.schema = schema;
        names.token = token;
        Ok(Self { dialect, names })
    }

    fn ensure(&self) -> String {
        match self.dialect {
            Dialect::Postgres => postgres::ensure(&self.names),
            Dialect::MySql => mysql::ensure(&self.names),
            Dialect::Sqlite => sqlite::ensure(&self.names),
        }
    }

    fn update(&self, columns: Vec<String>) -> PyResult<String> {
        let columns = columns.iter().map(String::as_str);
        let sql = match self.dialect {
            Dialect::Postgres => postgres::update(&self.names, columns),
            Dialect::MySql => mysql::write(&self.names, columns),
            Dialect::Sqlite => sqlite::update(&self.names, columns),
        };
        sql.map_err(failed)
    }

    /// Only on MySQL does `with_lock` matter: without it, the statement reads the transaction's snapshot.
    fn look(&self, with_lock: bool) -> String {
        match self.dialect {
            Dialect::Postgres => postgres::look(&self.names),
            Dialect::MySql => mysql::look(&self.names, with_lock),
            Dialect::Sqlite => sqlite::look(&self.names),
        }
    }

    fn sqlite_lossy_column(&self) -> String {
        sqlite::spoilt_column(&self.names)
    }

    /// The highest accepted token, from the rows of [`look`](Self::look) as text.
    fn highest(&self, rows: Vec<(Option<String>, Option<String>)>) -> PyResult<Option<u64>> {
        let (first, second) = self.names.only(rows).map_err(failed)?;
        let highest = match self.dialect {
            Dialect::Postgres => postgres::highest(&self.names, first.unwrap_or_default(), second),
            Dialect::MySql => mysql::highest(&self.names, first, second),
            Dialect::Sqlite => sqlite::highest(
                &self.names,
                first.unwrap_or_default(),
                second.and_then(|token| token.parse().ok()),
            ),
        };
        Ok(highest.map_err(failed)?.map(FencingToken::get))
    }

    /// Raises why a write changed nothing, unless it has only repeated the same values. `lossy` is the type
    /// of a token column that would change tokens.
    fn refuse(&self, highest: Option<u64>, token: u64, lossy: Option<String>) -> PyResult<()> {
        let given =
            FencingToken::new(token).ok_or_else(|| invalid(format!("{token} is not a fencing token")))?;
        let highest = highest.and_then(FencingToken::new);
        let written = match self.dialect {
            Dialect::MySql => mysql::unchanged(&self.names, highest, given),
            Dialect::Postgres | Dialect::Sqlite => self.names.refusal(highest, given),
        };
        match (written, lossy) {
            (Ok(Written::Stale { highest }), _) => {
                let message = format!(
                    "the table {:?} rejected token {token}, because it has accepted token {highest}; another node owns the lease, so \
                     roll back and stop",
                    self.names.table
                );
                Err(raise("Stale", (message, token, highest.get())))
            }
            (_, Some(kind)) => Err(failed(self.names.wrong_kind(kind))),
            (refusal, None) => refusal.map(drop).map_err(failed),
        }
    }
}
