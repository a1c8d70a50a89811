//! Keeps the store off a file that another copy of `SQLite` in this process may use, such as Python's
//! `sqlite3`.
//!
//! # The problem
//! POSIX locks belong to the process. Two copies of `SQLite` in one process do not see each other's locks,
//! and each drops the other's when it unlocks or closes a descriptor. Both then write at once, and each
//! deletes the write-ahead log under the other.
//!
//! # The wrong answer
//! *Open the file, list its tables, close it.* That drops the locks of the application, which may be in a
//! transaction.
//!
//! # The idea
//! The store refuses a file of which the process has more descriptors than the store opened. It needs no
//! descriptor to count them. An application may also open its file only now and then, so the store refuses
//! other tables too. It first reads them over a connection that takes no lock and writes nothing, and again
//! under the write lock of each transaction.
//!
//! Once the store has refused a file, it neither uses nor closes its connections to it. The refusal lasts as
//! long as they do.
//!
//! # Limits
//! If the application opens the file after the store, the damage can come before the next check.

use std::sync::{
    OnceLock,
    atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering::Relaxed},
};

use rusqlite::{Connection, OptionalExtension, config::DbConfig};
use simba_backend::Failure;

use super::{
    clock::wait_clock,
    config::{Sharing, SqliteConfig},
    failure::unsuitable,
    file::{FileId, beside, open_read_only},
    platform::count_descriptors,
};

/// What this process knows about the other users of a file. Counting must exclude opening and closing.
#[derive(Debug, Default)]
pub(crate) struct OtherUsers {
    file: FileId,
    /// These outnumber the connections, because `SQLite` keeps the descriptor of a closed one while another
    /// has a lock.
    own_descriptors: AtomicUsize,
    /// On [`wait_clock`].
    next_count: AtomicU64,
    has_descriptor: AtomicBool,
    table: OnceLock<String>,
}

impl OtherUsers {
    pub(crate) fn of(file: FileId) -> Self {
        Self { file, ..Self::default() }
    }

    /// Refuses the file for what earlier checks have found.
    pub(crate) fn verdict(&self, config: &SqliteConfig) -> Result<(), Failure> {
        match (config.sharing, self.table.get()) {
            (Sharing::Never, Some(table)) => Err(holds_table(config, table)),
            (Sharing::Never | Sharing::OtherProcesses, _) if self.has_descriptor.load(Relaxed) => {
                Err(refusal(config, "this process has also opened it outside Simba", ""))
            }
            _ => Ok(()),
        }
    }

    pub(crate) fn check_descriptors(&self, config: &SqliteConfig) -> Result<(), Failure> {
        if self.count(config).is_some_and(|count| count > self.own_descriptors.load(Relaxed)) {
            self.has_descriptor.store(true, Relaxed);
        }
        self.verdict(config)
    }

    /// A failed read is no refusal: the statements that follow report it.
    pub(crate) fn check_tables(&self, config: &SqliteConfig, conn: &Connection) -> Result<(), Failure> {
        if let Ok(Some(table)) = other_table(config, conn) {
            self.table.get_or_init(|| table);
        }
        self.verdict(config)
    }

    /// Call it after the store has opened or closed a connection.
    pub(crate) fn count_own(&self, config: &SqliteConfig) {
        self.own_descriptors.store(self.count(config).unwrap_or(usize::MAX), Relaxed);
    }

    /// A server can have thousands of descriptors. So calls spend a hundredth of the time on counting, but
    /// count once a second.
    pub(crate) fn is_count_due(&self, config: &SqliteConfig) -> bool {
        config.sharing != Sharing::Always && wait_clock() >= self.next_count.load(Relaxed)
    }

    fn count(&self, config: &SqliteConfig) -> Option<usize> {
        if config.sharing == Sharing::Always {
            return None;
        }
        let start: u64 = wait_clock();
        let count: usize = count_descriptors(self.file)?;
        let pause: u64 = wait_clock().saturating_sub(start).saturating_mul(100).min(1_000_000_000);
        self.next_count.store(start + pause, Relaxed);
        Some(count)
    }
}

/// Opens a connection that takes no lock and changes no file. Closing it drops the locks of the store's own
/// connections too.
pub(crate) fn open_without_locks(config: &SqliteConfig) -> rusqlite::Result<Connection> {
    // SQLite would create a missing log, and delete the log or the journal of an empty database.
    let has_log: bool =
        ["", "-wal"].iter().all(|end| beside(config.path(), end).metadata().is_ok_and(|file| file.len() > 0));
    let conn = open_read_only(config.path(), if has_log { "vfs=unix-none" } else { "immutable=1" })?;
    conn.set_db_config(DbConfig::SQLITE_DBCONFIG_NO_CKPT_ON_CLOSE, true)?;
    // The first keeps the log's index in memory. The second tolerates a file that a commit is extending.
    conn.execute_batch("pragma locking_mode = exclusive; pragma writable_schema = on")?;
    Ok(conn)
}

/// A table that the store does not accept beside its own. Later versions may add tables with Simba's prefix.
pub(crate) fn other_table(config: &SqliteConfig, conn: &Connection) -> rusqlite::Result<Option<String>> {
    if config.sharing != Sharing::Never {
        return Ok(None);
    }
    let sql = "select name from sqlite_schema where type = 'table' and name not glob 'sqlite_*'
               and not (name glob 'simba_*' and exists (select 1 from sqlite_schema where name = 'simba_meta'))";
    conn.prepare_cached(sql)?.query_row([], |row| row.get(0)).optional()
}

pub(crate) fn holds_table(config: &SqliteConfig, table: &str) -> Failure {
    let opt_in = ". If this process never opens the file itself, you can allow other tables (in Python, share_sqlite_file=True)";
    refusal(config, &format!("it holds other tables, such as {table:?}"), opt_in)
}

fn refusal(config: &SqliteConfig, why: &str, more: &str) -> Failure {
    unsuitable(format!(
        "cannot use {} as the store: {why}, and two copies of SQLite in one process corrupt a file that both open; give Simba a separate \
         file, such as {}{more}",
        config.path().display(),
        SqliteConfig::new(beside(config.path(), ".simba")).url()
    ))
}
