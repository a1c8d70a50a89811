//! The fenced writer against the fencing kit.
#![cfg(feature = "sqlite")]

use std::{path::PathBuf, sync::Arc, time::Duration};

use simba_backend::FencingToken;
use simba_sql::sqlite::{fence::FencedTable, rusqlite::Connection};
use simba_tck::{
    failed,
    fencing::{FencedResource, Written, judge},
};

/// A row of a table, and a connection for each call, as several processes have.
struct Ledger {
    path: PathBuf,
    _directory: Arc<tempfile::TempDir>,
}

impl Ledger {
    fn new() -> Self {
        let directory = Arc::new(tempfile::tempdir().expect("a temporary directory"));
        let ledger = Self { path: directory.path().join("ledger.db"), _directory: directory };
        let db = Connection::open(&ledger.path).expect("a file");
        db.execute_batch(
            "pragma journal_mode = wal;
             create table ledger (id text primary key, value text, fencing_token integer);
             insert into ledger (id) values ('main');",
        )
        .expect("a table");
        ledger
    }

    fn open(&self) -> Result<Connection, String> {
        let db = Connection::open(&self.path).map_err(|e| e.to_string())?;
        db.busy_timeout(Duration::from_secs(30)).map_err(|e| e.to_string())?;
        Ok(db)
    }
}

impl FencedResource for Ledger {
    fn write(&self, token: FencingToken, value: &str) -> Result<Written, String> {
        let table = FencedTable::new("ledger", "id");
        let written =
            table.write(&self.open()?, &"main", token, &[("value", &value)]).map_err(|e| e.to_string())?;
        Ok(written.into())
    }

    fn admit(&self, token: FencingToken) -> Result<Option<Written>, String> {
        let admitted = FencedTable::new("ledger", "id").write(&self.open()?, &"main", token, &[]);
        Ok(Some(admitted.map_err(|error| error.to_string())?.into()))
    }

    fn read(&self) -> Result<Option<String>, String> {
        self.open()?.query_row("select value from ledger", [], |row| row.get(0)).map_err(|e| e.to_string())
    }
}

#[test]
fn the_fenced_table_passes_the_fencing_kit() {
    let judged = judge(|| Box::new(Ledger::new()));
    assert_eq!(failed(&judged), [] as [&str; 0], "{judged:#?}");
}

#[test]
fn the_trigger_of_the_manual_rejects_a_falling_token() {
    let page = include_str!("../../../../docs/guides/fencing.md");
    let (_, behind) = page.split_once("-- SQLite\n").expect("a trigger in the manual");
    let ledger = Ledger::new();
    let db = ledger.open().expect("the file");
    db.execute_batch(behind.split("```").next().expect("statements")).expect("a trigger");
    let save = |token: Option<i64>| db.execute("update ledger set fencing_token = ?1", [token]).is_ok();
    assert_eq!([Some(8), Some(9), Some(9), Some(8), None].map(save), [true, true, true, false, false]);
}
