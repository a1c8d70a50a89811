//! A connection that is validated when it opens, and replaced when the path leads to another file or log.

use std::{
    path::Path,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

use rusqlite::{Connection, ErrorCode, OpenFlags, Transaction, TransactionBehavior, config::DbConfig};
use simba_backend::{Failure, SchemaState};

use super::{
    catalog,
    clock::{Limit, wait_clock},
    config::SqliteConfig,
    failure::{at_commit, before, denied, timed_out, unsuitable},
    file::check_file,
    gate::GateGuard,
    log::{self, FileConnection},
    pauses::Pauses,
    schema,
    sharing::{holds_table, other_table},
};
use crate::inventory::requirements::require;

/// Whether a commit is synced to the disk before the store answers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Durability {
    /// For changes that must survive a power loss.
    Synced,
    /// For changes of sessions, which a loss of power ends anyway.
    Relaxed,
}

/// Whether a call may create the file and its tables.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Create {
    Yes,
    No,
}

/// A connection that is opened when a call needs it.
pub(crate) struct LazyConnection {
    config: Arc<SqliteConfig>,
    open: Option<OpenConnection>,
    /// When to interrupt the running statement, on [`wait_clock`].
    stop_at: Arc<AtomicU64>,
}

struct OpenConnection {
    conn: FileConnection,
    durability: Durability,
}

impl LazyConnection {
    pub(crate) fn new(config: Arc<SqliteConfig>) -> Self {
        Self { config, open: None, stop_at: Arc::new(AtomicU64::new(u64::MAX)) }
    }

    /// Runs `act` in one immediate transaction, which has the write lock from its start. So `act` reads the
    /// clock after the wait for the lock, and an error undoes everything.
    pub(crate) fn write<T>(
        &mut self,
        create: Create,
        durability: Durability,
        limit: Limit,
        act: impl FnOnce(&Transaction<'_>) -> rusqlite::Result<T>,
    ) -> Result<T, Failure> {
        self.limited(limit, |connection| {
            let config = Arc::clone(&connection.config);
            let path = config.path();
            let open = connection.opened(create, limit)?;

            // Opening may have taken long, and a call that is late must not change anything.
            check_limit(path, limit)?;
            if open.durability != durability {
                set_durability(&open.conn, durability).map_err(|e| before(path, &e))?;
                open.durability = durability;
            }

            let _inside: Option<GateGuard> = open.conn.wait_for_writers(limit);
            let tx = begin(&open.conn, path, limit)?;
            // Checked again under the lock, for which the call may have waited long.
            check_reached(&config, &open.conn)?;
            open.conn.check_tables()?;

            let written = match act(&tx) {
                Ok(result) => tx.commit().map(|()| result).map_err(|e| (at_commit(path, &e), e)),
                Err(e) => {
                    drop(tx);
                    Err((before(path, &e), e))
                }
            };

            written.map_err(|(failure, error)| {
                if error.sqlite_error_code() == Some(ErrorCode::DiskFull) {
                    reuse_log(&open.conn);
                }
                failure
            })
        })
    }

    /// Runs `act` on a consistent view. It needs no write lock.
    pub(crate) fn read<T>(
        &mut self,
        limit: Limit,
        act: impl FnOnce(&Connection) -> rusqlite::Result<T>,
    ) -> Result<T, Failure> {
        self.limited(limit, |connection| {
            let config = Arc::clone(&connection.config);
            let open = connection.opened(Create::No, limit)?;
            let tx = open.conn.unchecked_transaction().map_err(|e| before(config.path(), &e))?;
            act(&tx).map_err(|e| before(config.path(), &e))
        })
    }

    /// Runs `act`, whose statements are interrupted at the limit.
    fn limited<T>(&mut self, limit: Limit, act: impl FnOnce(&mut Self) -> T) -> T {
        self.stop_at.store(limit.at(), Ordering::Relaxed);
        let result = act(self);
        self.stop_at.store(u64::MAX, Ordering::Relaxed);
        result
    }

    /// Closes the connection if a process that opens the store now gets another file or log.
    pub(crate) fn close_if_gone(&mut self) {
        let is_gone =
            |open: &OpenConnection| !open.conn.is_reached_by(&self.config) || open.conn.has_lost_its_log();
        if self.open.as_ref().is_some_and(is_gone) {
            self.open = None;
        }
    }

    fn opened(&mut self, create: Create, limit: Limit) -> Result<&mut OpenConnection, Failure> {
        self.close_if_gone();
        if self.open.is_none() {
            let create = create == Create::Yes && self.config.create;
            self.open = Some(connect(&self.config, create, limit, &self.stop_at)?);
        }
        let open = self.open.as_mut().ok_or_else(|| unsuitable("the connection is not open"))?;
        open.conn.check_descriptors()?;
        Ok(open)
    }
}

/// Refuses a call that is late before it starts.
pub(crate) fn check_limit(path: &Path, limit: Limit) -> Result<(), Failure> {
    if limit.is_over() { Err(timed_out(path)) } else { Ok(()) }
}

fn check_reached(config: &SqliteConfig, conn: &FileConnection) -> Result<(), Failure> {
    if conn.is_reached_by(config) {
        return Ok(());
    }
    Err(unsuitable(format!(
        "{} was replaced or deleted while the call waited; nothing has changed, and the next call uses the new file",
        config.path().display()
    )))
}

/// Begins an immediate transaction. `SQLite` itself would wait up to a tenth of a second between two
/// attempts, far longer than a handover takes; this waits a millisecond, unless the machine is overloaded.
fn begin<'c>(conn: &'c Connection, path: &Path, limit: Limit) -> Result<Transaction<'c>, Failure> {
    retry_busy(path, limit, || Transaction::new_unchecked(conn, TransactionBehavior::Immediate))
}

fn retry_busy<T>(
    path: &Path,
    limit: Limit,
    mut act: impl FnMut() -> rusqlite::Result<T>,
) -> Result<T, Failure> {
    let mut pauses: Pauses = Pauses::new();
    loop {
        match act() {
            Ok(done) => return Ok(done),
            Err(error) if is_busy(&error) && !limit.is_over() => pauses.sleep(limit),
            Err(error) => return Err(before(path, &error)),
        }
    }
}

fn is_busy(error: &rusqlite::Error) -> bool {
    matches!(error.sqlite_error_code(), Some(ErrorCode::DatabaseBusy | ErrorCode::DatabaseLocked))
}

/// Has the next transaction write from the start of the log. There it needs no new space, so renewals go on
/// while the disk is full.
fn reuse_log(conn: &Connection) {
    // A reader, or a file that has to grow first, prevents it.
    conn.query_row("pragma wal_checkpoint(restart)", [], |_| Ok(())).ok();
}

fn set_durability(conn: &Connection, durability: Durability) -> rusqlite::Result<()> {
    conn.execute_batch(match durability {
        Durability::Synced => "pragma synchronous = full",
        Durability::Relaxed => "pragma synchronous = normal",
    })
}

fn connect(
    given: &SqliteConfig,
    create: bool,
    limit: Limit,
    stop_at: &Arc<AtomicU64>,
) -> Result<OpenConnection, Failure> {
    let config = &given.followed();
    let path = config.path();
    check_file(config, create)?;
    let mut flags = OpenFlags::SQLITE_OPEN_READ_WRITE | OpenFlags::SQLITE_OPEN_NO_MUTEX;
    if create {
        log::clear(path, limit)?;
        flags |= OpenFlags::SQLITE_OPEN_CREATE;
    }
    let set_up = |conn: &mut Connection| set_up(conn, config, create, limit, stop_at);
    let (conn, ()) = FileConnection::open(config, flags, limit, set_up)?;
    check_reached(given, &conn)?;
    Ok(OpenConnection { conn, durability: Durability::Synced })
}

fn set_up(
    conn: &mut Connection,
    config: &SqliteConfig,
    create: bool,
    limit: Limit,
    stop_at: &Arc<AtomicU64>,
) -> Result<(), Failure> {
    let path = config.path();
    configure(conn, config, stop_at).map_err(|e| before(path, &e))?;
    if conn.is_readonly("main").map_err(|e| before(path, &e))? {
        return Err(denied(format!(
            "{} is read-only for this user; give the user write permission on the file and its directory",
            path.display()
        )));
    }

    // The transaction that keeps the file busy may create a table.
    let mode: String = retry_busy(path, limit, || match other_table(config, conn)? {
        Some(table) => Ok(Err(holds_table(config, &table))),
        None => conn.query_row("pragma journal_mode = wal", [], |row| row.get(0)).map(Ok),
    })??;
    if mode != "wal" {
        return Err(unsuitable(format!(
            "{} cannot use a write-ahead log (its journal mode stays {mode}); put the file on an ordinary local disk",
            path.display()
        )));
    }

    set_durability(conn, Durability::Synced).map_err(|e| before(path, &e))?;
    ensure_schema(conn, config, create, limit)
}

fn configure(conn: &mut Connection, config: &SqliteConfig, stop_at: &Arc<AtomicU64>) -> rusqlite::Result<()> {
    // `begin` waits for the lock instead.
    conn.busy_timeout(Duration::ZERO)?;
    let stop_at = Arc::clone(stop_at);
    conn.progress_handler(1_000, Some(move || wait_clock() > stop_at.load(Ordering::Relaxed)))?;
    if let Some(pages) = config.max_pages {
        conn.query_row(&format!("pragma max_page_count = {pages}"), [], |_| Ok(()))?;
    }
    // Otherwise SQLite plans most statements again for each new name.
    conn.set_db_config(DbConfig::SQLITE_DBCONFIG_ENABLE_QPSG, true)?;
    // On macOS, a plain fsync leaves a token in the drive's cache. Linux ignores `fullfsync`.
    conn.execute_batch("pragma trusted_schema = off; pragma fullfsync = on")
}

fn ensure_schema(
    conn: &Connection,
    config: &SqliteConfig,
    create: bool,
    limit: Limit,
) -> Result<(), Failure> {
    let path = config.path();
    let fail = |e: rusqlite::Error| before(path, &e);

    let require_keys =
        || require(&retry_busy(path, limit, || catalog::flaws(conn))?, &path.to_string_lossy());

    if retry_busy(path, limit, || schema::is_due(conn, create))? {
        // Another process may create the tables while this one waits for the lock.
        let tx = begin(conn, path, limit)?;
        if let Some(table) = other_table(config, &tx).map_err(fail)? {
            return Err(holds_table(config, &table));
        }
        if schema::is_due(&tx, create).map_err(fail)? {
            schema::install(&tx).map_err(fail)?;
            require_keys()?;
            tx.commit().map_err(fail)?;
            // The file gets its size now, when there is space.
            reuse_log(conn);
        }
    }

    let shown = path.display();
    match retry_busy(path, limit, || schema::find(conn))? {
        SchemaState::Present | SchemaState::NotNeeded => require_keys(),
        SchemaState::Missing => Err(unsuitable(format!(
            "{shown} does not contain Simba's tables; create them with `simba schema apply`, or let a client that may create them open the file once"
        ))),
        SchemaState::Other(version) => Err(unsuitable(format!(
            "{shown} has tables of schema version {version}, but this version of Simba needs version {}; use a matching version of \
             Simba, or another file",
            schema::VERSION
        ))),
    }
}
