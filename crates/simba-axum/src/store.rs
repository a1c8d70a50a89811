//! What the store holds, read at most once a second for all who ask.
//!
//! Each scan reads every lease, and a store may have a million. So the pause after a scan is at least four
//! times as long as the scan. A scan that is under way serves all requests that wait for it, and its changes
//! go to the journal.

use std::{sync::Arc, time::Duration};

use simba::{
    Inspector, Instant, NodeLabel,
    clock::{BootClock, Clock},
};
use tokio::{
    sync::{Mutex, watch},
    time::{sleep, timeout},
};

use crate::{
    changes::{changes, failed_runs},
    journal::{Journal, Level, Note},
    scan::Scan,
};

/// The shortest time between two scans. It bounds the load on the store, however many browsers ask.
const MIN_SCAN_INTERVAL: Duration = Duration::from_secs(1);

/// The longest time that a slow store or one that is down is left alone.
const MAX_SCAN_INTERVAL: Duration = Duration::from_secs(30);

/// The time between two scans while nobody asks. That is the default renew interval.
const IDLE_SCAN_INTERVAL: Duration = Duration::from_secs(5);

/// After a longer time without a scan, nobody can say when the changes happened, and they are no events.
const LONGEST_GAP: Duration = Duration::from_secs(15);

/// The last successful scan, and why later ones failed.
#[derive(Clone, Debug, Default)]
pub(crate) struct Seen {
    pub(crate) scan: Option<Arc<Scan>>,
    pub(crate) failure: Option<Arc<str>>,
    next: Option<Instant>,
    took: Duration,
}

impl Seen {
    /// The age from which on the data are too old: later than two scans should have brought new ones.
    pub(crate) fn late(&self) -> Duration {
        Duration::from_secs(8) + self.took * 10
    }
}

/// The store, and what it held last.
#[derive(Debug)]
pub(crate) struct Store {
    inspector: Inspector,
    journal: Arc<Journal>,
    /// The node whose own events say more than two scans.
    own: Option<NodeLabel>,
    seen: watch::Sender<Seen>,
    /// Held by the scan that is under way.
    turn: Arc<Mutex<()>>,
}

impl Store {
    pub(crate) fn new(inspector: Inspector, journal: Arc<Journal>, own: Option<NodeLabel>) -> Arc<Self> {
        let (seen, _) = watch::channel(Seen::default());
        Arc::new(Self { inspector, journal, own, seen, turn: Arc::default() })
    }

    pub(crate) const fn inspector(&self) -> &Inspector {
        &self.inspector
    }

    /// Scans the store as long as anybody has it, also while nobody asks, so that its changes are known
    /// afterwards.
    pub(crate) fn keep_looking(self: &Arc<Self>) {
        let store = Arc::downgrade(self);
        tokio::spawn(async move {
            while let Some(store) = store.upgrade() {
                store.seen(IDLE_SCAN_INTERVAL).await;
                drop(store);
                sleep(IDLE_SCAN_INTERVAL).await;
            }
        });
    }

    /// What the store holds now, or the last that is known of it after so much time.
    pub(crate) async fn seen(self: &Arc<Self>, patience: Duration) -> Seen {
        let mut updates = self.seen.subscribe();
        let is_due = updates.borrow_and_update().next.is_none_or(|next| next <= BootClock.now());
        if is_due {
            if let Ok(turn) = Arc::clone(&self.turn).try_lock_owned() {
                let store = Arc::clone(self);
                // A task of its own, since a caller may leave before a slow store has answered.
                tokio::spawn(async move {
                    let seen = store.scan().await;
                    drop(turn);
                    store.seen.send_replace(seen);
                });
            }
            // The last one that is known serves after that.
            timeout(patience, updates.changed()).await.ok();
        }
        let mut seen = self.seen.borrow().clone();
        // A scan that hangs reports no failure.
        if seen.failure.is_none() && seen.scan.as_ref().is_some_and(|scan| scan.age() > seen.late()) {
            seen.failure = Some("the store has not responded to the latest scan yet".into());
        }
        seen
    }

    async fn scan(&self) -> Seen {
        let before = self.seen.borrow().clone();
        let at = BootClock.now();
        let read = Scan::read(&self.inspector, at).await;
        let took = BootClock.now().saturating_since(at);
        let next =
            Some(BootClock.now().saturating_add((took * 4).clamp(MIN_SCAN_INTERVAL, MAX_SCAN_INTERVAL)));
        match read {
            Ok(scan) => {
                if before.failure.is_some() {
                    self.journal.add(Note::new("store_answers", Level::Info, "the store is reachable again"));
                }
                if let Some(last) = &before.scan
                    && at.saturating_since(last.at) <= LONGEST_GAP
                {
                    changes(last, &scan, self.own.as_ref())
                        .into_iter()
                        .chain(failed_runs(last, &scan, self.own.as_ref()))
                        .for_each(|note| self.journal.add(note));
                }
                let leases = scan.plain_leases();
                self.journal.terms(|terms| terms.observe(&leases, scan.now.as_millis(), scan.is_election()));
                Seen { scan: Some(Arc::new(scan)), failure: None, next, took }
            }
            Err(error) => {
                let failure: Arc<str> = error.to_string().into();
                if before.failure.is_none() {
                    let text = format!("cannot read the store; retrying: {failure}");
                    self.journal.add(Note::new("store_silent", Level::Error, text));
                }
                Seen { scan: before.scan, failure: Some(failure), next, took }
            }
        }
    }
}
