//! The fenced resource of the demo: a row of a database that refuses writes with a token below the highest
//! one so far.

use std::{path::Path, time::Duration};

use simba::{
    FencingToken,
    sqlite::{
        fence::{FencedTable, Written},
        rusqlite::Connection,
    },
};

use crate::exit::{Exit, INTERNAL};

/// The ledger, with the number of the last batch that this node wrote.
pub(super) struct Ledger {
    db: Connection,
    table: FencedTable,
    pub(super) batch: u64,
}

impl Ledger {
    /// Creates the ledger, before any node opens it.
    pub(super) fn create(path: &Path) -> Result<(), Exit> {
        let made = Connection::open(path).and_then(|db| {
            db.execute_batch(
                "pragma journal_mode = wal;
                 create table ledger (id text primary key, last_batch integer, fencing_token integer);
                 insert into ledger (id) values ('main');",
            )
        });
        made.map_err(|error| Exit::new(INTERNAL, format!("{}: {error}", path.display())))
    }

    pub(super) fn open(path: &Path) -> Result<Self, Exit> {
        let fail =
            |error: &dyn std::fmt::Display| Exit::new(INTERNAL, format!("{}: {error}", path.display()));
        let db = Connection::open(path).map_err(|error| fail(&error))?;
        db.busy_timeout(Duration::from_secs(10)).map_err(|error| fail(&error))?;
        db.execute_batch("pragma synchronous = normal").map_err(|error| fail(&error))?;
        Ok(Self { db, table: FencedTable::new("ledger", "id"), batch: 0 })
    }

    pub(super) fn write(&mut self, token: FencingToken) -> Result<Written, Exit> {
        let batch = self.batch + 1;
        let number = i64::try_from(batch).unwrap_or(i64::MAX);
        let written = self
            .table
            .write(&self.db, &"main", token, &[("last_batch", &number)])
            .map_err(|error| Exit::new(INTERNAL, format!("the ledger failed: {error}")))?;
        if written == Written::Accepted {
            self.batch = batch;
        }
        Ok(written)
    }
}
