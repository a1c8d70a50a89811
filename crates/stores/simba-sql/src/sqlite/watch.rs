//! Learns of releases. A release writes the names to `simba_freed`, and after the commit touches a file that
//! others watch.
//!
//! A missed touch costs only time, because a watch also reads the table once a second.

use std::{
    io::Write,
    path::{Path, PathBuf},
    sync::Arc,
    thread,
    time::Duration,
};

use rusqlite::{Connection, OpenFlags};
use simba_backend::{Effect, Failure, FailureKind, Hint, HintSink};
use simba_connect::read_turn;
use tokio::sync::oneshot;

use super::{
    clock::Limit,
    config::SqliteConfig,
    file::{open_wake, wake_path},
    log::FileConnection,
    platform::{FileWatch, Stop},
    queues::newest,
    statements::Statements,
};
use crate::names::StoredNames;

/// How often a watch reads the table without a touch.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// The limit for opening the file. The clients of one process open it one after the other.
const OPEN_TIMEOUT: Duration = Duration::from_secs(5);

/// Announces new rows in `simba_freed`. An error costs other processes only time, so the call succeeds all
/// the same.
pub(crate) fn touch(path: &Path) {
    let touched = open_wake(path).and_then(|mut file| {
        // The file never grows beyond a page.
        if file.metadata()?.len() >= 4_096 {
            file.set_len(0)?;
        }
        file.write_all(b".")
    });
    drop(touched);
}

/// Watches until the future is dropped, or returns why it cannot.
pub(crate) async fn watch(config: Arc<SqliteConfig>, statements: Arc<Statements>, sink: HintSink) -> Failure {
    let (done, failed) = oneshot::channel();
    let stop = match Stop::new() {
        Ok(stop) => Arc::new(stop),
        Err(error) => return no_watch(&error),
    };
    let stopped = StopOnDrop(Arc::clone(&stop));
    let thread = thread::Builder::new().name("simba-sqlite-watch".to_owned()).spawn(move || {
        let ended =
            ReleaseWatch::start(&config, &statements.names, sink).and_then(|mut watch| watch.run(&stop));
        drop(done.send(ended.err().unwrap_or_else(stopped_by_itself)));
    });
    let result = match thread {
        Ok(_) => failed.await.unwrap_or_else(|_| stopped_by_itself()),
        Err(error) => no_watch(&error),
    };
    drop(stopped);
    result
}

struct StopOnDrop(Arc<Stop>);

impl Drop for StopOnDrop {
    fn drop(&mut self) {
        self.0.set();
    }
}

fn no_watch(error: &dyn std::fmt::Display) -> Failure {
    let text = format!("cannot watch for releases ({error}); waiting nodes find free leases by polling");
    Failure::new(FailureKind::Unsuitable, Effect::None, text)
}

fn stopped_by_itself() -> Failure {
    Failure::new(
        FailureKind::Unreachable,
        Effect::None,
        "the watch for releases was interrupted; restarting it",
    )
}

struct ReleaseWatch<'a> {
    config: &'a SqliteConfig,
    names: &'a StoredNames,
    conn: FileConnection,
    touches: FileWatch,
    sink: HintSink,
    last: i64,
}

impl<'a> ReleaseWatch<'a> {
    fn start(config: &'a SqliteConfig, names: &'a StoredNames, sink: HintSink) -> Result<Self, Failure> {
        let touches = FileWatch::new().map_err(|error| no_watch(&error))?;
        let followed = config.followed();
        let flags = OpenFlags::SQLITE_OPEN_READ_WRITE | OpenFlags::SQLITE_OPEN_NO_MUTEX;
        let newest = |conn: &mut Connection| newest(conn).map_err(|error| no_watch(&error));
        let (conn, last) = FileConnection::open(&followed, flags, Limit::after(OPEN_TIMEOUT), newest)?;
        // Only now, so that a file that is no store gets no wake file.
        let wake: PathBuf = wake_path(followed.path());
        open_wake(followed.path()).map_err(|error| no_watch(&format!("{}: {error}", wake.display())))?;
        let touches = touches.follow(&wake).map_err(|error| no_watch(&error))?;
        // Releases before this moment were not heard.
        sink.send(Hint::Missed);
        Ok(Self { config, names, conn, touches, sink, last })
    }

    fn run(&mut self, stop: &Stop) -> Result<(), Failure> {
        while self.touches.wait(stop, POLL_INTERVAL).map_err(|error| no_watch(&error))? {
            if !self.conn.is_reached_by(self.config) || self.conn.has_lost_its_log() {
                // The next watch reads the database that is there now.
                return Ok(());
            }
            self.conn.check_descriptors()?;
            self.report_releases().map_err(|error| no_watch(&error))?;
        }
        Ok(())
    }

    fn report_releases(&mut self) -> rusqlite::Result<()> {
        let newest = newest(&self.conn)?;
        if newest == self.last {
            return Ok(());
        }

        let rows: Vec<(i64, String)> = self
            .conn
            .prepare_cached("select seq, name from simba_freed where seq > ?1 order by seq")?
            .query_map([self.last], |row| Ok((row.get(0)?, row.get(1)?)))?
            .collect::<rusqlite::Result<_>>()?;
        let whole = rows.first().is_some_and(|(seq, _)| *seq == self.last + 1);
        self.last = rows.last().map_or(newest, |(seq, _)| *seq);

        // A gap: rows were deleted before this watch has read them.
        if !whole || rows.iter().any(|(_, name)| name.is_empty()) {
            self.sink.send(Hint::Missed);
            return Ok(());
        }

        for (_, key) in rows {
            if let Some(turn) = read_turn(&key, |key| self.names.name(key)) {
                self.sink.call(turn);
            } else if let Some(name) = self.names.name(&key) {
                self.sink.send(Hint::Freed(name));
            }
        }
        Ok(())
    }
}
