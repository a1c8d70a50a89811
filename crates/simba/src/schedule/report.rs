//! The status of a schedule for this node's metrics, without a call to the store at scrape time.
//!
//! The leader has the history, and polls the pause. After its term it keeps reporting until another node
//! leads, so that a lone node's alerts do not resolve while it steps down.

use std::{
    sync::{Arc, Mutex},
    time::Duration,
};

use simba_backend::{FencingToken, LeaseName, PlannedInstant, RecordKind};
use simba_core::schedule::Pause;
use simba_schedule::When;

use super::{journal::Journal, stored};
use crate::{
    client::Inspector,
    job_status::{Facts, Reported, Reports},
    wait::lock,
};

#[derive(Debug)]
pub(super) struct Report {
    when: When,
    journal: Arc<Journal>,
    pause: Mutex<Option<Pause>>,
    /// This node's latest term, until another node has led.
    last_term: Mutex<Option<FencingToken>>,
}

impl Report {
    pub(super) fn new(when: &When, journal: &Arc<Journal>) -> Arc<Self> {
        let (pause, last_term) = Default::default();
        Arc::new(Self { when: when.clone(), journal: Arc::clone(journal), pause, last_term })
    }

    /// Reads what others may have changed. `term` is this node's current one. A leader reads only in a new
    /// term, or if it `polls`.
    pub(super) async fn refresh(
        &self,
        store: &Inspector,
        name: &LeaseName,
        term: Option<FencingToken>,
        polls: bool,
    ) {
        if term.is_some() {
            let is_new = std::mem::replace(&mut *lock(&self.last_term), term) != term;
            if (is_new || polls)
                && let Ok(record) = self.journal.read(RecordKind::PAUSE).await
            {
                *lock(&self.pause) = stored::pause(record.as_ref());
            }
            return;
        }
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

impl Reports for Report {
    fn report(&self, now: PlannedInstant, leads: bool) -> Reported {
        let (history, pause) = (self.journal.history(), lock(&self.pause).clone());
        let led_for = leads.then_some(Duration::ZERO);
        let facts = Facts { when: Some(&self.when), history: &history, pause: pause.as_ref(), led_for };
        let is_current = leads || lock(&self.last_term).is_some();
        Reported { status: is_current.then(|| facts.status(now)), last_success: history.last_success }
    }
}
