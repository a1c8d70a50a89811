//! When a member whose partitions stall leaves them to the other members.
//!
//! A stalled partition steps down, but the others leave it to this member, which restarts it after the
//! cooldown. One stall must not move the healthy partitions. So the member leaves the group for a while only
//! if a restart is no remedy.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, Weak},
    time::Duration,
};

use crate::{election::Term, runtime::wait::lock};

/// The latest run of each partition.
#[derive(Clone)]
pub(super) struct Stalls {
    timeout: Duration,
    runs: Arc<Mutex<BTreeMap<u32, Run>>>,
}

struct Run {
    term: Term,
    /// The term before has stalled.
    is_restart: bool,
    /// Alive until the work has returned.
    work: Weak<()>,
}

impl Run {
    fn is_hung(&self) -> bool {
        self.term.is_stalled() && self.work.strong_count() > 0
    }
}

impl Stalls {
    pub(super) fn new(timeout: Duration) -> Self {
        Self { timeout, runs: Arc::default() }
    }

    /// Records the start of a run. The work keeps the result until it returns.
    pub(super) fn begin(&self, index: u32, term: &Term) -> Arc<()> {
        let mut runs = lock(&self.runs);
        let work = Arc::new(());
        let is_restart = runs
            .get(&index)
            .is_some_and(|last| last.term.is_stalled() || last.is_restart && last.term.id() == term.id());
        runs.insert(index, Run { term: term.clone(), is_restart, work: Arc::downgrade(&work) });
        work
    }

    /// Why the member should leave, if it should. `mine` are its partitions, sorted, and stalled work has one
    /// `lease` to return.
    pub(super) fn verdict(&self, mine: &[u32], lease: Duration) -> Option<String> {
        let mut runs = lock(&self.runs);
        // Forget the stalls of a partition that has moved away.
        runs.retain(|index, run| run.is_hung() || mine.binary_search(index).is_ok());
        let stalled = || {
            mine.iter()
                .filter_map(|index| Some((index, runs.get(index).filter(|run| run.term.is_stalled())?)))
        };
        if let Some((index, _)) = stalled().find(|(_, run)| run.is_restart) {
            return Some(format!("partition {index} has stalled twice in a row"));
        }
        let max_stall = Some(self.timeout.saturating_add(lease));
        if let Some((index, _)) =
            stalled().find(|(_, run)| run.is_hung() && run.term.stalled_for() > max_stall)
        {
            return Some(format!("partition {index} has stalled, and its work does not return"));
        }
        (!mine.is_empty() && stalled().count() == mine.len())
            .then(|| "all partitions have stalled".to_owned())
    }

    /// Forgets the runs that have returned. Returns whether stalled work is left.
    pub(super) fn any_hung(&self) -> bool {
        let mut runs = lock(&self.runs);
        runs.retain(|_, run| run.is_hung());
        !runs.is_empty()
    }
}
