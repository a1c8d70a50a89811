//! The latest events, with a number each, so that a reader can resume where it stopped.

mod digest;
mod entry;
mod terms;

use std::{collections::VecDeque, sync::Arc};

use parking_lot::Mutex;
use simba::clock::{BootClock, Clock, wall_time};
use tokio::sync::watch;

pub use self::entry::{Entry, Level, Note};
pub(crate) use self::{
    digest::{Digest, listed},
    terms::{Span, Terms},
};
use crate::view;

/// How many events are kept.
const KEPT: usize = 1_000;

/// The latest events.
#[derive(Debug)]
pub(crate) struct Journal {
    /// Distinguishes this process's event ids from those of another one, which may serve the next request.
    process: String,
    entries: Mutex<Entries>,
    /// The number of the next event.
    next: watch::Sender<u64>,
}

#[derive(Debug)]
struct Entries {
    kept: VecDeque<Arc<Entry>>,
    next: u64,
    digest: Digest,
    terms: Terms,
}

/// The number of the first event.
const FIRST: u64 = 1;

impl Default for Journal {
    fn default() -> Self {
        let process = format!("{:x}-{:x}", BootClock.unix_millis(), std::process::id());
        let (kept, digest, terms) = Default::default();
        let entries = Mutex::new(Entries { kept, next: FIRST, digest, terms });
        Self { process, entries, next: watch::Sender::new(FIRST) }
    }
}

impl Journal {
    pub(crate) fn add(&self, note: Note) {
        let time = wall_time(&BootClock);
        let next = {
            let mut entries = self.entries.lock();
            let id = self.id(entries.next);
            entries.terms.record(&note, time.as_millis());
            let entry = Arc::new(Entry { v: 1, id, time: view::instant(time), at: BootClock.now(), note });
            entries.digest.add(&entry);
            entries.kept.push_back(entry);
            if entries.kept.len() > KEPT {
                entries.kept.pop_front();
            }
            entries.next += 1;
            entries.next
        };
        self.next.send_replace(next);
    }

    fn id(&self, number: u64) -> String {
        format!("{}-{number}", self.process)
    }

    /// The id of the event before this number. It need not exist: a reader resumes after it.
    pub(crate) fn id_before(&self, number: u64) -> String {
        self.id(number - 1)
    }

    /// Reads the merged events that the views show.
    pub(crate) fn digest<T>(&self, read: impl FnOnce(&Digest) -> T) -> T {
        read(&self.entries.lock().digest)
    }

    /// Reads or updates the timelines.
    pub(crate) fn terms<T>(&self, with: impl FnOnce(&mut Terms) -> T) -> T {
        with(&mut self.entries.lock().terms)
    }

    /// The number of the event after the one with this id. An id of another process says nothing about the
    /// events of this one, so the reader gets all of them.
    pub(crate) fn after(&self, id: &str) -> u64 {
        let number = id.rsplit_once('-').filter(|(process, _)| *process == self.process);
        number
            .and_then(|(_, number)| number.parse::<u64>().ok())
            .map_or(FIRST, |number| number.saturating_add(1))
    }

    /// The number that the next event gets.
    pub(crate) fn end(&self) -> u64 {
        self.entries.lock().next
    }

    /// The events from this number on, and how many of them are lost.
    pub(crate) fn since(&self, number: u64) -> (u64, Vec<Arc<Entry>>) {
        let entries = self.entries.lock();
        let first = entries.next - entries.kept.len() as u64;
        let skipped = usize::try_from(number.saturating_sub(first)).unwrap_or(usize::MAX);
        (first.saturating_sub(number), entries.kept.iter().skip(skipped).cloned().collect())
    }

    /// Reports each new event.
    pub(crate) fn updates(&self) -> watch::Receiver<u64> {
        self.next.subscribe()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_reader_resumes_after_the_last_event_that_it_has_seen() {
        let journal = Journal::default();
        let texts = |number| {
            let (lost, entries) = journal.since(number);
            (lost, entries.iter().map(|entry| entry.note.text.clone()).collect::<Vec<_>>())
        };

        for number in 0..3 {
            journal.add(Note::new("test", Level::Info, number.to_string()));
        }
        let id = |at: usize| journal.since(FIRST).1[at].id.clone();
        assert_eq!(texts(journal.after(&id(1))), (0, vec!["2".to_owned()]));
        assert_eq!(texts(journal.after(&id(2))), (0, vec![]));
        for foreign in ["", "7", "another-1", "1-2-3"] {
            assert_eq!(texts(journal.after(foreign)).1.len(), 3, "{foreign:?} is of another process");
        }

        for number in 3..KEPT + 5 {
            journal.add(Note::new("test", Level::Info, number.to_string()));
        }
        let (lost, kept) = texts(FIRST + 2);
        assert_eq!((lost, kept.len(), kept[0].as_str()), (3, KEPT, "5"));
    }
}
