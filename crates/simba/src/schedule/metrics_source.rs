//! The status of a schedule for this node's metrics, without a call to the store at scrape time.
//!
//! The leader has the history, and polls the pause. After its term it keeps reporting until another node
//! leads, so that a lone node's alerts do not resolve while it steps down.

use std::{
    sync::{Arc, Mutex},
    time::Duration,
};

use simba_backend::{FencingToken, LeaseName, PlannedInstant, RecordKind, RecordVersion};
use simba_core::schedule::{Pause, RunOutcome};
use simba_schedule::When;

use super::stored::{history, journal::Journal};
use crate::{
    client::Inspector,
    job_status::{Facts, Reported, Reports},
    wait::lock,
};

#[derive(Debug)]
pub(super) struct MetricsSource {
    when: Mutex<When>,
    journal: Arc<Journal>,
    pause: Mutex<Option<Pause>>,
    /// `None` if the leader's last read has failed.
    pause_version: Mutex<Option<RecordVersion>>,
    /// This node's latest term, until another node has led.
    last_term: Mutex<Option<FencingToken>>,
}

impl MetricsSource {
    pub(super) fn new(when: &When, journal: &Arc<Journal>) -> Arc<Self> {
        Arc::new(Self {
            when: Mutex::new(when.clone()),
            journal: Arc::clone(journal),
            pause: Mutex::default(),
            pause_version: Mutex::default(),
            last_term: Mutex::default(),
        })
    }

    pub(super) fn set_when(&self, when: &When) {
        *lock(&self.when) = when.clone();
    }

    /// Reads what others may have changed: in a new term, or if a poll is due.
    pub(super) async fn refresh_as_leader(&self, term: FencingToken, is_poll_due: bool) {
        let previous_term = lock(&self.last_term).replace(term);
        if previous_term == Some(term) && !is_poll_due {
            return;
        }

        let read = self.journal.read(RecordKind::PAUSE).await.ok();
        let version = read.as_ref().map(|record| RecordVersion::of(record.as_ref()));
        let known_version = std::mem::replace(&mut *lock(&self.pause_version), version);
        if let Some(record) = read {
            *lock(&self.pause) = history::pause(record.as_ref());
        }

        // `mark_done` rewrites the pause.
        let may_be_marked = version != known_version && version > Some(RecordVersion::NONE);
        if may_be_marked || self.awaits_former_leader() {
            // After a failure the next poll tries again.
            drop(self.journal.reload().await);
        }
    }

    pub(super) fn pause_version(&self) -> Option<RecordVersion> {
        *lock(&self.pause_version)
    }

    /// Whether the former leader may still record how its last run really ended.
    pub(super) fn awaits_former_leader(&self) -> bool {
        self.journal.history().runs.first().is_some_and(|run| run.outcome == RunOutcome::Interrupted)
    }

    /// Whether no other node is known to have led since this one.
    pub(super) fn has_led_last(&self) -> bool {
        lock(&self.last_term).is_some()
    }

    /// Stops reporting once another node has led.
    pub(super) async fn refresh_as_standby(&self, store: &Inspector, name: &LeaseName) {
        let Some(own) = *lock(&self.last_term) else { return };

        // A node that cannot read the store must assume that another one leads.
        let found = store.schedule(name.as_str()).await.ok().flatten().filter(|found| {
            found.history.plan.as_ref().is_some_and(|plan| plan.token == own)
                && (found.leader.is_none() || found.is_recorded_by_leader())
        });
        match found {
            Some(found) => *lock(&self.pause) = found.pause,
            None => *lock(&self.last_term) = None,
        }
    }
}

impl Reports for MetricsSource {
    fn report(&self, now: PlannedInstant, leads: bool) -> Reported {
        let when = lock(&self.when).clone();
        let history = self.journal.history();
        let pause = lock(&self.pause).clone();
        let led_for = leads.then_some(Duration::ZERO);
        let last_claim = self.journal.last_seen.claim();
        let facts =
            Facts { when: Some(&when), history: &history, last_claim, pause: pause.as_ref(), led_for };

        let is_current = leads || self.has_led_last();
        Reported { status: is_current.then(|| facts.status(now)), last_success: history.last_success }
    }
}
