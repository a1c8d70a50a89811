//! The latest events, with a number each, so that a reader can resume where it stopped.

use std::{
    collections::VecDeque,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use serde::Serialize;
use simba::{
    Instant, PlannedInstant,
    clock::{BootClock, Clock},
};
use tokio::sync::watch;

use crate::view;

/// How many events are kept.
const KEPT: usize = 1_000;

/// How much an event matters.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum Level {
    /// It belongs to the work.
    Info,
    /// It may need a person.
    Warning,
    /// A term was lost, or something is broken.
    Error,
}

/// Something that happened, in words.
#[derive(Clone, Debug, Serialize)]
#[non_exhaustive]
pub struct Note {
    /// What kind of event this is.
    pub event: &'static str,
    /// How much it matters.
    pub level: Level,
    /// The lease, schedule or group.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub lease: Option<String>,
    /// The node, where it is not the one that answers.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub node: Option<String>,
    /// The token of the term.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub token: Option<String>,
    /// Why a term of the node that answers has ended.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reason: Option<&'static str>,
    /// What happened.
    pub text: String,
}

impl Note {
    pub(crate) fn new(event: &'static str, level: Level, text: impl Into<String>) -> Self {
        Self { event, level, lease: None, node: None, token: None, reason: None, text: text.into() }
    }

    pub(crate) fn of(self, lease: impl ToString) -> Self {
        Self { lease: Some(lease.to_string()), ..self }
    }

    pub(crate) fn by(self, node: impl ToString) -> Self {
        Self { node: Some(node.to_string()), ..self }
    }

    pub(crate) fn with(self, token: impl ToString) -> Self {
        Self { token: Some(token.to_string()), ..self }
    }

    pub(crate) fn because(self, reason: &'static str) -> Self {
        Self { reason: Some(reason), ..self }
    }

    /// Whether this is the end of a term.
    pub(crate) fn is_end(&self) -> bool {
        self.event == "revoked"
    }
}

/// An event and its time.
#[derive(Clone, Debug, Serialize)]
#[non_exhaustive]
pub struct Entry {
    /// The version of this form: 1.
    pub v: u8,
    /// Its id in this process.
    pub id: String,
    /// When it was seen, as ISO 8601 in UTC.
    pub time: String,
    #[serde(skip)]
    pub(crate) at: Instant,
    /// What it is.
    #[serde(flatten)]
    pub note: Note,
}

impl Entry {
    /// How long ago it was seen.
    #[must_use]
    pub fn age(&self) -> Duration {
        BootClock.now().saturating_since(self.at)
    }
}

/// The latest events.
#[derive(Debug)]
pub(crate) struct Journal {
    /// Tells the numbers of this process from those of another one, which may answer the next request.
    process: String,
    entries: Mutex<Entries>,
    /// The number of the next event.
    next: watch::Sender<u64>,
}

#[derive(Debug)]
struct Entries {
    kept: VecDeque<Arc<Entry>>,
    next: u64,
}

/// The number of the first event.
const FIRST: u64 = 1;

impl Default for Journal {
    fn default() -> Self {
        let process = format!("{:x}-{:x}", BootClock.unix_millis(), std::process::id());
        let entries = Mutex::new(Entries { kept: VecDeque::new(), next: FIRST });
        Self { process, entries, next: watch::Sender::new(FIRST) }
    }
}

impl Journal {
    fn entries(&self) -> MutexGuard<'_, Entries> {
        self.entries.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn add(&self, note: Note) {
        let time = PlannedInstant::from_millis(BootClock.unix_millis()).unwrap_or(PlannedInstant::MAX);
        let next = {
            let mut entries = self.entries();
            let id = self.id(entries.next);
            let entry = Entry { v: 1, id, time: view::instant(time), at: BootClock.now(), note };
            entries.kept.push_back(Arc::new(entry));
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

    /// The newest events that fit, the newest first.
    pub(crate) fn latest(&self, most: usize, fits: impl Fn(&Note) -> bool) -> Vec<Arc<Entry>> {
        let entries = self.entries();
        entries.kept.iter().rev().filter(|entry| fits(&entry.note)).take(most).cloned().collect()
    }

    /// The number of the event after the one with this id. An id of another process says nothing about the events of this one, so the
    /// reader gets all of them.
    pub(crate) fn after(&self, id: &str) -> u64 {
        let number = id.rsplit_once('-').filter(|(process, _)| *process == self.process);
        number
            .and_then(|(_, number)| number.parse::<u64>().ok())
            .map_or(FIRST, |number| number.saturating_add(1))
    }

    /// The number that the next event gets.
    pub(crate) fn end(&self) -> u64 {
        self.entries().next
    }

    /// The events from this number on, and how many of them are lost.
    pub(crate) fn since(&self, number: u64) -> (u64, Vec<Arc<Entry>>) {
        let entries = self.entries();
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
