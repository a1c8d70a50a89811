//! SQLite: acquire and release beside bare transactions, and the keep-alive from 1 to 100,000 leases.

use std::path::Path;

use rusqlite::Connection;
use simba_sql::sqlite::rusqlite;

use crate::{
    clock::paired,
    store::{Bench, MAX_LEASES},
    table::{Result, Row},
};

pub(crate) fn all(rows: &mut Vec<Row>) -> Result<()> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_time().build()?;
    let directory = tempfile::tempdir()?;
    let url = |name| format!("sqlite:{}", directory.path().join(name).display());
    pair(rows, &Bench::open("SQLite", &runtime, &url("pair.db"))?, directory.path())?;
    Bench::open("SQLite", &runtime, &url("rest.db"))?.measure_idle(rows, MAX_LEASES)
}

/// A database of the same settings, with one row that is updated in immediate transactions.
fn bare(path: &Path, synchronous: &str) -> Result<Connection> {
    let db = Connection::open(path)?;
    db.execute_batch(&format!(
        "pragma journal_mode = wal; pragma synchronous = {synchronous};
         create table bare (id integer primary key, value integer); insert into bare values (1, 0);"
    ))?;
    Ok(db)
}

fn transaction(db: &Connection) {
    db.execute_batch("begin immediate; update bare set value = value + 1 where id = 1; commit")
        .expect("a bare write");
}

/// An acquire is synced to the disk and a release is not, so the baseline is one bare transaction of each
/// kind.
fn pair(rows: &mut Vec<Row>, bench: &Bench<'_>, directory: &Path) -> Result<()> {
    let full = bare(&directory.join("full.db"), "full")?;
    let normal = bare(&directory.join("normal.db"), "normal")?;
    let once = bench.once()?;
    let both_synced = || {
        transaction(&full);
        transaction(&full);
    };
    let (ratio, baseline) = paired(201, both_synced, &once);
    let note = format!("baseline {:.0} us: two bare synced transactions", baseline / 1e3);
    rows.push(Row::ratio("SQLite acquire + release / two bare transactions", ratio, &note));
    let as_ours = || {
        transaction(&full);
        transaction(&normal);
    };
    let (ratio, baseline) = paired(201, as_ours, &once);
    let note = format!("baseline {:.0} us: one synced and one unsynced", baseline / 1e3);
    rows.push(Row::ratio("the same / bare transactions of the same durability", ratio, &note));
    Ok(())
}
