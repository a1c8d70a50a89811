//! Collects the history, and hosts the fenced resource. Both live in the harness, where no fault reaches
//! them.
//!
//! Nodes send each record as one datagram, so a killed node leaves no partial line.

use std::{
    fs::File,
    io::{self, Write},
    net::Shutdown,
    os::unix::net::UnixDatagram,
    path::{Path, PathBuf},
    sync::{Mutex, MutexGuard, PoisonError},
    thread,
    time::Duration,
};

use simba::{
    FencingToken,
    sqlite::{
        fence::{FencedTable, Written},
        rusqlite::Connection,
    },
};

use crate::history::{Event, Record, after, now};

/// The name of the history in the directory of a run.
pub(crate) const HISTORY: &str = "history";

pub(crate) struct Recorder {
    pub(crate) address: PathBuf,
    socket: UnixDatagram,
    file: File,
    records: Mutex<Vec<Record>>,
}

impl Recorder {
    pub(crate) fn create(directory: &Path) -> io::Result<Self> {
        let address = directory.join("socket");
        let socket = UnixDatagram::bind(&address)?;
        let file = File::create(directory.join(HISTORY))?;
        Ok(Self { address, socket, file, records: Mutex::default() })
    }

    /// Receives the records and writes of the nodes while `run` runs.
    pub(crate) fn serve_during(&self, run: impl FnOnce()) {
        /// Stops the receiver once it has read what is queued, also after a panic.
        struct Stop<'a>(&'a UnixDatagram);
        impl Drop for Stop<'_> {
            fn drop(&mut self) {
                drop(self.0.shutdown(Shutdown::Read));
            }
        }
        thread::scope(|scope| {
            scope.spawn(|| self.receive());
            let _stop = Stop(&self.socket);
            run();
        });
    }

    fn receive(&self) {
        let resource = Resource::new();
        let mut buffer = [0; 4096];
        while let length @ 1.. = self.socket.recv(&mut buffer).expect("the recorder's own socket") {
            let line = String::from_utf8_lossy(&buffer[..length]);
            match line.parse() {
                Ok(Record { process, event: Event::Write { lease, token }, time }) => {
                    self.push(Record { time, process, event: resource.write(lease, token) });
                }
                Ok(record) => self.push(record),
                // The checker refuses a history with such a line.
                Err(_) => self.append(&line),
            }
        }
    }

    fn append(&self, line: &str) {
        (&self.file).write_all(format!("{line}\n").as_bytes()).expect("the history can be written");
    }

    pub(crate) fn push(&self, record: Record) {
        let mut records = self.records();
        self.append(&record.to_string());
        records.push(record);
    }

    /// Records an event of the harness.
    pub(crate) fn record(&self, event: Event) {
        self.push(Record { time: now(), process: "harness".into(), event });
    }

    pub(crate) fn info(&self, name: &str, detail: String) {
        self.record(Event::Info { name: name.into(), detail });
    }

    pub(crate) fn records(&self) -> MutexGuard<'_, Vec<Record>> {
        self.records.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Polls until the condition holds or `limit` has passed, and returns whether it holds.
pub(crate) fn wait_for(limit: Duration, mut condition: impl FnMut() -> bool) -> bool {
    let end = after(now(), limit);
    while !condition() {
        if now() >= end {
            return false;
        }
        thread::sleep(Duration::from_millis(50));
    }
    true
}

/// A table with one row for each lease, behind Simba's fenced writer.
struct Resource(Connection, FencedTable);

impl Resource {
    fn new() -> Self {
        let database = Connection::open_in_memory().expect("an in-memory database");
        let schema = "create table resource (lease text primary key, fencing_token integer)";
        database.execute_batch(schema).expect("a valid schema");
        Self(database, FencedTable::new("resource", "lease"))
    }

    fn write(&self, lease: String, token: u64) -> Event {
        let Self(database, table) = self;
        let fencing = FencingToken::new(token).expect("a token of a term");
        let written =
            table.ensure(database, &lease).and_then(|()| table.write(database, &lease, fencing, &[]));
        match written.expect("the resource works") {
            Written::Accepted => Event::Accepted { lease, token },
            Written::Stale { .. } => Event::Rejected { lease, token },
        }
    }
}
