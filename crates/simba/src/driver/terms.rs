//! Tracks the tasks that wait for the end of each term, and the work that runs under it.

use foldhash::HashMap;
use simba_core::{Term, TermId};
use std::sync::Mutex;
use tokio_util::sync::CancellationToken;

use crate::wait::lock;

/// It has an entry only for a term that somebody waits for or works under: a lease that is merely held costs
/// nothing here.
#[derive(Debug, Default)]
pub(crate) struct TermTable(Mutex<Table>);

#[derive(Debug, Default)]
#[repr(align(128))]
struct Table {
    entries: HashMap<TermId, Entry>,
    /// The engine is gone and will never report an end again.
    gone: bool,
}

#[derive(Debug, Default)]
struct Entry {
    /// Cancelled when the term ends. Created for the first one who waits.
    end: Option<CancellationToken>,
    has_ended: bool,
    waiting: usize,
    working: usize,
}

impl TermTable {
    /// Reports the end of a term to those who wait for it. Returns whether no work runs under it.
    pub(crate) fn ended(&self, term: TermId) -> bool {
        let (end, is_idle) = {
            let mut table = lock(&self.0);
            let Some(entry) = table.entries.get_mut(&term) else { return true };
            entry.has_ended = true;
            let found = (entry.end.clone(), entry.working == 0);
            if found.1 {
                table.entries.remove(&term);
            }
            found
        };
        end.iter().for_each(CancellationToken::cancel);
        is_idle
    }

    /// The engine is gone, and every term with it.
    pub(super) fn gone(&self) {
        let ends: Vec<CancellationToken> = {
            let mut table = lock(&self.0);
            table.gone = true;
            table.entries.drain().filter_map(|(_, entry)| entry.end).collect()
        };
        ends.iter().for_each(CancellationToken::cancel);
    }

    /// Changes the entry of a term; `None` if the term has ended.
    fn with<T>(&self, term: &Term, change: impl FnOnce(&mut Entry) -> T) -> Option<T> {
        let mut table = lock(&self.0);
        // Under the lock: an end that is recorded after this look is reported after this entry, and finds it.
        let is_over = table.gone || term.end_reason().is_some();
        (!is_over).then(|| change(table.entries.entry(term.id()).or_default()))
    }

    /// Counts one more piece of work under a term; `false` if the term has ended.
    pub(crate) fn enter(&self, term: &Term) -> bool {
        self.with(term, |entry| entry.working += 1).is_some()
    }

    /// Whether any work runs under a term.
    pub(super) fn has_work(&self, term: TermId) -> bool {
        lock(&self.0).entries.get(&term).is_some_and(|entry| entry.working > 0)
    }

    /// Work has ended. Returns whether the engine waits to hear of it.
    pub(crate) fn exit(&self, term: TermId) -> bool {
        self.leave(term, |entry| entry.working -= 1)
    }

    /// Counts one more who waits for the end of a term, and returns the token that is cancelled then; `None`
    /// if the term has ended.
    pub(crate) fn wait(&self, term: &Term) -> Option<CancellationToken> {
        self.with(term, |entry| {
            entry.waiting += 1;
            entry.end.get_or_insert_default().clone()
        })
    }

    /// Somebody does not wait any more.
    pub(crate) fn forget(&self, term: TermId) {
        self.leave(term, |entry| entry.waiting -= 1);
    }

    /// Returns whether the last work has left a term that has ended.
    fn leave(&self, term: TermId, change: impl FnOnce(&mut Entry)) -> bool {
        let mut table = lock(&self.0);
        let Some(entry) = table.entries.get_mut(&term) else { return false };
        change(entry);
        let is_idle = entry.working == 0 && (entry.has_ended || entry.waiting == 0);
        let has_ended = entry.has_ended;
        if is_idle {
            table.entries.remove(&term);
        }
        is_idle && has_ended
    }

    #[cfg(test)]
    pub(crate) fn len(&self) -> usize {
        lock(&self.0).entries.len()
    }
}
