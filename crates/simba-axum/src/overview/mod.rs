//! A summary of a store for display. The web UI and `simba top` both render it.
//!
//! ```
//! use std::time::Duration;
//! use simba::Simba;
//! use simba_axum::overview::Observer;
//!
//! # tokio::runtime::Builder::new_current_thread().enable_all().build()?.block_on(async {
//! # let simba = Simba::connect("memory:").await?;
//! let observer = Observer::new(&simba.inspect());
//! let seen = observer.look(Duration::from_secs(5)).await;
//! if let Some(fleet) = seen.fleet.filter(|_| seen.failure.is_none()) {
//!     println!("{} leases are held, and there are {} problems", fleet.held, fleet.troubles.len());
//! }
//! # simba.close().await;
//! # Ok::<(), simba::Error>(())
//! # })?;
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```

mod fleet;
mod job_problems;
mod jobs;
mod troubles;

use std::{sync::Arc, time::Duration};

use simba::Inspector;

pub(crate) use self::{fleet::MAX_LEASES, troubles::Subject};
pub use self::{
    fleet::{Fleet, LockSet, NodeState, TimeLeft},
    job_problems::{Fails, JobProblem, cut_list, unknown_list},
    jobs::{JobState, LastRunState, NextRun},
    troubles::Trouble,
};
use crate::store::{Seen, Store};
pub use crate::{
    duration::show,
    journal::{Entry, Level, Note},
    letters::Letters,
};

/// Scans a store on request, and records what changes between scans. It opens no session.
#[derive(Clone, Debug)]
pub struct Observer {
    store: Arc<Store>,
}

impl Observer {
    /// Creates an observer that has not scanned the store yet.
    #[must_use]
    pub fn new(inspector: &Inspector) -> Self {
        Self { store: Store::new(inspector.clone(), None) }
    }

    /// Scans the store, waits at most `max_wait`, and returns the latest known state. A stale result has a
    /// [failure](Overview::failure) or is [late](Overview::is_late).
    ///
    /// A scan reads every lease, so its result is cached for a second, or longer if the store is slow.
    ///
    /// # Panics
    /// Panics outside a tokio runtime.
    pub async fn look(&self, max_wait: Duration) -> Overview {
        Overview::new(&self.store.seen(max_wait).await, &self.store)
    }
}

/// The last successful scan of a store, and what has happened since the first.
#[derive(Clone, Debug)]
pub struct Overview {
    /// The last snapshot. `None` if the store has never responded.
    pub fleet: Option<Fleet>,
    /// Why the last scan failed.
    pub failure: Option<Arc<str>>,
    /// Why the last terms ended, the latest first. Here and in `events`, similar events of one node are one
    /// entry that lists their leases.
    pub ends: Vec<Arc<Entry>>,
    /// The other events, the latest first.
    pub events: Vec<Arc<Entry>>,
    /// The letters of all nodes in it.
    pub letters: Letters,
    /// The age at which the data count as stale.
    pub(crate) late: Duration,
}

impl Overview {
    pub(crate) fn new(seen: &Seen, store: &Store) -> Self {
        let journal = &store.journal;
        let owners = seen.scan.iter().flat_map(|scan| &scan.leases).filter_map(|lease| lease.held.as_ref());
        let (ends, events) = journal.digest(|digest| (digest.ends(), digest.events()));
        let fleet = seen.scan.as_ref().map(|scan| Fleet::new(scan, journal));
        let gone = ends.iter().chain(&events).filter_map(|entry| entry.note.node.as_deref());
        let former = fleet
            .iter()
            .flat_map(|fleet| fleet.terms.values().flatten())
            .filter_map(|span| span.node.as_deref());
        let runs = fleet.iter().flat_map(|fleet| &fleet.jobs).flat_map(JobState::runs);
        let former = former.chain(runs.filter_map(|run| Some(run.node.as_ref()?.as_str())));
        let mut letters = store.letters.lock();
        letters.update(owners.map(|held| held.owner.node.as_str()).chain(gone).chain(former));
        Self {
            fleet,
            failure: seen.failure.clone(),
            ends,
            events,
            letters: letters.clone(),
            late: seen.late(),
        }
    }

    /// Whether the data is stale, even if no scan has failed yet.
    #[must_use]
    pub fn is_late(&self) -> bool {
        self.fleet.as_ref().is_some_and(|fleet| fleet.age() > self.late)
    }
}

/// Whether this is a control or bidirectional formatting character, which could hide or reorder text or
/// control a terminal.
#[must_use]
pub fn is_hidden(c: char) -> bool {
    c.is_control() || matches!(c, '\u{200e}' | '\u{200f}' | '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
}
