//! The write-ahead log and its index beside a database, which a person may remove while they are in use.
//!
//! # The problem
//! The next process that opens the database starts a new log, and sees nothing of the old one. Both sides
//! would then own the same lease. So a connection whose log is gone must stop, and the process must open a
//! new one.
//!
//! # The wrong answer
//! *Each connection reopens itself.* Within a process, SQLite shares one index between all connections to a
//! file, and finds the log by its path. While an old connection is open, a new one would write the new log by
//! the old index, over the writes of others.
//!
//! # The idea
//! All connections of this process to a file share one [`FileUse`]. While a connection with an old log is
//! open, no new one opens. The old ones close at their next call, or after a moment without one. Opening and
//! closing exclude each other.
//!
//! The last connection to close removes the log by its path, unless another log is there by then. And a
//! database that was deleted alone leaves its log behind, which other processes may have open, so creating a
//! new database removes that log first.
//!
//! # Limits
//! * Connections that the program itself opens are not counted.
//! * A new log loses what only the old one held.
//! * A forked child cannot open a file that its parent has open, because SQLite would take the parent's locks
//!   for the child's.

use std::{
    collections::BTreeMap,
    fs::{self, File},
    io::{self, ErrorKind},
    mem,
    ops::Deref,
    path::Path,
    process,
    sync::{Arc, Mutex, MutexGuard, PoisonError, TryLockError, Weak},
    time::Duration,
};

use rusqlite::{Connection, OpenFlags, config::DbConfig};
use rustix::{
    fs::{FlockOperation, flock},
    io::Errno,
};
use simba_backend::{Effect, Failure, FailureKind};

use super::{
    clock::Limit,
    config::{Sharing, SqliteConfig},
    failure::{before, denied, timed_out, unsuitable},
    file::{FileId, beside, check_header, identity, open_wake, wake_path},
    gate::{Gate, GateGuard},
    pauses::Pauses,
    platform::create_unopened,
    sharing::{OtherUsers, open_without_locks},
};

/// The log and its index.
type LogFiles = [FileId; 2];

const SUFFIXES: [&str; 2] = ["-wal", "-shm"];

/// The files beside a database. There are none if no process has it open, or if another program uses it
/// without a log.
fn log_files(path: &Path) -> Option<LogFiles> {
    let [log, index] = SUFFIXES.map(|suffix| identity(&beside(path, suffix)));
    Some([log?, index?])
}

/// How this process uses one file.
#[derive(Debug, Default)]
struct FileUse {
    /// The process that uses it. A forked child inherits this value, and must not use the file.
    process: u32,
    /// Opening or closing a connection locks it.
    usage: Mutex<Usage>,
    openers: Arc<Gate>,
    writers: Arc<Gate>,
    others: OtherUsers,
}

#[derive(Debug, Default)]
struct Usage {
    connections: usize,
    log: Option<LogFiles>,
}

static IN_USE: Mutex<BTreeMap<FileId, Weak<FileUse>>> = Mutex::new(BTreeMap::new());

impl FileUse {
    fn of(file: FileId) -> Arc<Self> {
        let mut all = IN_USE.lock().unwrap_or_else(PoisonError::into_inner);
        all.retain(|_, file| file.strong_count() > 0);
        if let Some(found) = all.get(&file).and_then(Weak::upgrade) {
            return found;
        }
        let new = Arc::new(Self { process: process::id(), others: OtherUsers::of(file), ..Self::default() });
        all.insert(file, Arc::downgrade(&new));
        new
    }

    fn lock(&self, path: &Path, limit: Limit) -> Result<MutexGuard<'_, Usage>, Failure> {
        retry_until(path, limit, || match self.usage.try_lock() {
            Ok(usage) => Some(usage),
            Err(TryLockError::Poisoned(usage)) => Some(usage.into_inner()),
            Err(TryLockError::WouldBlock) => None,
        })
    }

    /// Refuses a file that the store must not share, without disturbing its other users.
    fn check_unopened(self: &Arc<Self>, config: &SqliteConfig, usage: &Usage) -> Result<(), Failure> {
        self.others.check_descriptors(config)?;
        if usage.connections > 0 || config.sharing == Sharing::Always {
            return Ok(());
        }
        if config.sharing == Sharing::Never
            && let Ok(conn) = open_without_locks(config)
        {
            self.others.count_own(config);
            self.close(config, conn)?;
        }
        check_header(config.path())
    }

    /// Closes a connection. If the store refuses the file, the connection stays open for ever: closing would
    /// drop the application's locks.
    fn close(self: &Arc<Self>, config: &SqliteConfig, conn: Connection) -> Result<(), Failure> {
        let others: &OtherUsers = &self.others;
        let checked = others.check_descriptors(config).and_then(|()| others.check_tables(config, &conn));
        if checked.is_err() {
            mem::forget((conn, Arc::clone(self)));
        } else {
            drop(conn);
            others.count_own(config);
        }
        checked
    }
}

/// Repeats an attempt to get a lock until it succeeds or the limit has passed.
fn retry_until<T>(path: &Path, limit: Limit, mut attempt: impl FnMut() -> Option<T>) -> Result<T, Failure> {
    let mut pauses: Pauses = Pauses::new();
    loop {
        if let Some(lock) = attempt() {
            return Ok(lock);
        }
        if limit.is_over() {
            return Err(timed_out(path));
        }
        pauses.sleep(limit);
    }
}

/// Refuses a file that this process has inherited open.
pub(crate) fn refuse_inherited(config: &SqliteConfig) -> Result<(), Failure> {
    let path = config.path();
    let all = IN_USE.lock().unwrap_or_else(PoisonError::into_inner);
    let file_use = identity(path).and_then(|file| all.get(&file)?.upgrade());
    let Some(file_use) = file_use.filter(|file_use| file_use.process != process::id()) else { return Ok(()) };
    // The parent may have it open only because it has refused it.
    file_use.others.verdict(config)?;
    Err(unsuitable(format!(
        "this process was forked from one that has {} open, and SQLite would mistake the parent's locks for its own; use the store only \
         after the fork, start the child with `exec` (in Python, the start method `spawn`), or use a server-based store",
        path.display()
    )))
}

/// Refuses a file that the store must not share, before the first call. That call reports any other failure.
pub(crate) fn refuse_shared(config: &SqliteConfig) -> Result<(), Failure> {
    if config.sharing == Sharing::Always || !config.path().exists() {
        return Ok(());
    }
    let never_wait =
        |conn: &mut Connection| conn.busy_timeout(Duration::ZERO).map_err(|e| before(config.path(), &e));
    let flags = OpenFlags::SQLITE_OPEN_READ_WRITE;
    let limit = Limit::after(Duration::from_secs(1));
    match FileConnection::open(&config.followed(), flags, limit, never_wait) {
        Err(failure) if failure.kind == FailureKind::Unsuitable => Err(failure),
        Ok(_) | Err(_) => Ok(()),
    }
}

impl Usage {
    fn check(&self, path: &Path) -> Result<(), Failure> {
        if self.log.is_none() || self.log == log_files(path) {
            return Ok(());
        }
        let text = format!(
            "the write-ahead log of {} was removed while it was in use; retrying when this process has closed its old connections, within seconds",
            path.display()
        );
        Err(Failure::new(FailureKind::Unreachable, Effect::None, text))
    }
}

/// A connection to a file and to the log beside it.
pub(crate) struct FileConnection {
    /// `None` only during the drop.
    conn: Option<Connection>,
    config: SqliteConfig,
    file: FileId,
    log: Option<LogFiles>,
    file_use: Arc<FileUse>,
}

impl FileConnection {
    /// Opens a file. `first` must read the database, because only then does SQLite open the log.
    pub(crate) fn open<T>(
        config: &SqliteConfig,
        flags: OpenFlags,
        limit: Limit,
        first: impl FnOnce(&mut Connection) -> Result<T, Failure>,
    ) -> Result<(Self, T), Failure> {
        let path = config.path();
        let open = || Connection::open_with_flags(path, flags).map_err(|error| before(path, &error));

        if config.sharing != Sharing::Always && flags.contains(OpenFlags::SQLITE_OPEN_CREATE) {
            // Another thread would take a descriptor for the application's. If this fails, SQLite creates the
            // file or says why it cannot.
            create_empty(path).ok();
        }

        // A new file has no identity before it is opened, and no older connections.
        let created = if identity(path).is_none() { Some(open()?) } else { None };
        // Read before the file is opened, so that a replacement in between is noticed.
        let file =
            identity(path).ok_or_else(|| unsuitable(format!("{} was deleted again", path.display())))?;
        refuse_inherited(config)?;

        let file_use = FileUse::of(file);
        let _inside: Option<GateGuard> = file_use.openers.enter(limit);
        let mut usage = file_use.lock(path, limit)?;
        if created.is_none() {
            file_use.check_unopened(config, &usage)?;
        }
        usage.check(path)?;

        let mut conn = created.map_or_else(open, Ok)?;
        file_use.others.count_own(config);
        let found = first(&mut conn).and_then(|found| {
            file_use.others.check_tables(config, &conn)?;
            usage.check(path).map(|()| found)
        });
        let found = match found {
            Ok(found) => found,
            Err(failure) => return file_use.close(config, conn).and(Err(failure)),
        };

        let log = usage.log.or_else(|| log_files(path));
        *usage = Usage { connections: usage.connections + 1, log };
        drop(usage);
        Ok((Self { conn: Some(conn), config: config.clone(), file, log, file_use }, found))
    }

    /// Refuses a file that this process has opened in another way since. It takes no lock on the file.
    pub(crate) fn check_descriptors(&self) -> Result<(), Failure> {
        let FileUse { usage, others, .. } = &*self.file_use;
        match others.is_count_due(&self.config).then(|| usage.try_lock()) {
            Some(Ok(_usage)) => others.check_descriptors(&self.config),
            Some(Err(_)) | None => others.verdict(&self.config),
        }
    }

    /// Refuses a file that has got other tables since.
    pub(crate) fn check_tables(&self) -> Result<(), Failure> {
        self.file_use.others.check_tables(&self.config, self)
    }

    /// Waits until no other connection of this process writes to the file, or until the limit.
    pub(crate) fn wait_for_writers(&self, limit: Limit) -> Option<GateGuard> {
        self.file_use.writers.enter(limit)
    }

    /// Whether a process that opens the store now gets this file, by the same name. The name matters because
    /// the log lies beside it, and stays there if only the file is moved.
    pub(crate) fn is_reached_by(&self, store: &SqliteConfig) -> bool {
        let path = store.leads_to();
        path == self.config.path() && identity(&path) == Some(self.file)
    }

    /// Whether a process that opens the file now gets another log.
    pub(crate) fn has_lost_its_log(&self) -> bool {
        self.log.is_some() && self.log != log_files(self.config.path())
    }
}

impl Deref for FileConnection {
    type Target = Connection;

    fn deref(&self) -> &Connection {
        self.conn.as_ref().expect("only a drop takes it")
    }
}

impl Drop for FileConnection {
    fn drop(&mut self) {
        let mut usage = self.file_use.usage.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(conn) = self.conn.take() {
            // If only the file was moved and a link replaces it, the new log lies beside the file.
            let path = self.config.leads_to();
            let has_successor = self.log.is_some()
                && self.log != log_files(&path)
                && identity(&beside(&path, SUFFIXES[0])).is_some();
            // This fails only for a closed connection.
            let set = conn.set_db_config(DbConfig::SQLITE_DBCONFIG_NO_CKPT_ON_CLOSE, has_successor);
            debug_assert!(set.is_ok(), "{set:?}");
            if self.file_use.close(&self.config, conn).is_err() {
                return;
            }
        }
        usage.connections -= 1;
        if usage.connections == 0 {
            usage.log = None;
        }
    }
}

/// Removes the log of a deleted database, and creates the new database. If two processes come at once, the
/// second finds it.
pub(crate) fn clear(path: &Path, limit: Limit) -> Result<(), Failure> {
    let files = SUFFIXES.map(|suffix| beside(path, suffix));
    let is_left = || identity(path).is_none() && files.iter().any(|file| identity(file).is_some());
    if !is_left() {
        return Ok(());
    }

    let refused = |error: io::Error| {
        denied(format!(
            "{} was deleted, and its write-ahead log cannot be removed ({error}); remove the files whose names begin with that path",
            path.display()
        ))
    };

    let gate = open_wake(path).or_else(|_| File::open(wake_path(path))).map_err(refused)?;
    let lock = || match flock(&gate, FlockOperation::NonBlockingLockExclusive) {
        Err(Errno::WOULDBLOCK) => None,
        done => Some(done),
    };
    retry_until(path, limit, lock)?.map_err(|error| refused(error.into()))?;
    if !is_left() {
        return Ok(());
    }

    for file in &files {
        match fs::remove_file(file) {
            Err(error) if error.kind() != ErrorKind::NotFound => return Err(refused(error)),
            Ok(()) | Err(_) => {}
        }
    }
    create_empty(path).map_err(refused)
}

/// Creates the database without a descriptor, because closing one would drop the locks that this process has
/// on the file.
fn create_empty(path: &Path) -> io::Result<()> {
    match create_unopened(path) {
        // Another process may have created it.
        Ok(()) | Err(Errno::EXIST) => Ok(()),
        Err(error) => Err(error.into()),
    }
}
