//! A node's copy of a job's record.
//!
//! The copy saves the leader its reads, and shows when the store has lost writes. A version only grows, and
//! so does a job's floor. A read that returns less than was known *before it was sent* proves a loss, and
//! this node's next write [restores](simba_core::job::Job::restored) what it knew.

use std::{
    collections::{BTreeMap, VecDeque},
    sync::{Arc, Mutex, MutexGuard},
};

use simba_backend::{LeaseName, Record, RecordVersion};
use simba_core::{Instant, job::Entry};
use tokio::sync::{Notify, futures::Notified};

use super::{Found, JOB, Job, JobEvent};
use crate::{
    driver::{Event, Shared},
    error::Error,
    runtime::wait::lock,
};

const LOST_WRITES: &str = "the store has lost writes: the job's record went back to an older version, and this node \
restores what it knows when it leads; check the job with `simba jobs`, and the store's persistence with `simba doctor`";

/// A job's record on this node.
#[derive(Clone, Debug)]
pub(crate) struct JobRecord {
    pub(super) shared: Arc<Shared>,
    pub(super) copy: Arc<LocalCopy>,
}

/// It outlasts a schedule, because a program may stop one and start it again with other options.
#[derive(Debug)]
pub(crate) struct LocalCopy {
    pub(super) name: LeaseName,
    state: Mutex<State>,
    /// Only tasks of the engine's runtime take it, so no user code can hold up a write.
    pub(super) writing: tokio::sync::Mutex<()>,
    changed: Notify,
}

#[derive(Debug, Default)]
pub(super) struct State {
    pub(super) found: Found,
    pub(super) version: RecordVersion,
    /// When the store last confirmed that version. `None` after a conflict or a failure.
    pub(super) confirmed_at: Option<Instant>,
    /// The record before the store lost writes, or before it was damaged.
    pub(super) lost: Option<Arc<Job>>,

    /// The posted events that are not written yet.
    pub(super) posted: VecDeque<JobEvent>,
    /// Whether a task repeats their write.
    pub(super) is_retrying: bool,
    /// Set while a write without a reply may still arrive, with the news that it would take.
    pub(super) unanswered: Option<Vec<Entry>>,
    /// The entries for which this node must run the hooks.
    pub(super) news: Vec<Entry>,
    /// Since when writes fail, and the latest error.
    pub(super) failure: Option<(Instant, Error)>,
    /// The time of that error.
    pub(super) failed_at: Option<Instant>,

    /// Whether this client has switched the job off, and not started it since.
    is_switched_off: bool,
}

/// The copies of one client.
#[derive(Default)]
struct Copies(Mutex<BTreeMap<LeaseName, Arc<LocalCopy>>>);

impl LocalCopy {
    pub(crate) fn new(name: &LeaseName) -> Self {
        Self {
            name: name.clone(),
            state: Mutex::default(),
            writing: tokio::sync::Mutex::default(),
            changed: Notify::new(),
        }
    }

    #[cfg(test)]
    pub(crate) fn set(&self, job: Job) {
        lock(&self.state).found = Found::Job(Arc::new(job));
    }

    /// The job as it was last read or written, or as this node will restore it.
    pub(crate) fn job(&self) -> Option<Arc<Job>> {
        let state = lock(&self.state);
        let stored = state.found.job();
        let is_ahead = |lost: &&Arc<Job>| stored.is_none_or(|stored| lost.floor > stored.floor);
        state.lost.as_ref().filter(is_ahead).or(stored).cloned()
    }
}

impl JobRecord {
    pub(crate) fn of(shared: &Arc<Shared>, name: &LeaseName) -> Self {
        if let Some(known) = Self::find(shared, name) {
            return known;
        }

        let copies = shared.extension::<Copies>();
        let mut copies = lock(&copies.0);
        // The jobs of a set come and go, so the unused copies are dropped whenever the map has doubled.
        if copies.len() >= 1_024 && copies.len().is_power_of_two() {
            copies.retain(|_, copy| Arc::strong_count(copy) > 1);
        }

        let copy = copies.entry(name.clone()).or_insert_with(|| Arc::new(LocalCopy::new(name)));
        Self { shared: Arc::clone(shared), copy: Arc::clone(copy) }
    }

    /// `None` if this client has not started the job.
    pub(crate) fn find(shared: &Arc<Shared>, name: &LeaseName) -> Option<Self> {
        let copy = Arc::clone(lock(&shared.extension::<Copies>().0).get(name)?);
        Some(Self { shared: Arc::clone(shared), copy })
    }

    /// About as many as the client has schedules.
    pub(crate) fn count(shared: &Shared) -> usize {
        lock(&shared.extension::<Copies>().0).len()
    }

    pub(crate) fn name(&self) -> &LeaseName {
        &self.copy.name
    }

    /// For an owner that must not keep the client alive.
    pub(crate) fn local_copy(&self) -> Arc<LocalCopy> {
        Arc::clone(&self.copy)
    }

    pub(super) fn state(&self) -> MutexGuard<'_, State> {
        lock(&self.copy.state)
    }

    /// See [`LocalCopy::job`].
    pub(crate) fn job(&self) -> Option<Arc<Job>> {
        self.copy.job()
    }

    /// What the last read or write has found, with its version.
    pub(crate) fn found(&self) -> (Found, RecordVersion) {
        let state = self.state();
        (state.found.clone(), state.version)
    }

    /// Whether the store lacks what this node knows, because it has lost writes or has not replied to one.
    pub(crate) fn is_behind_copy(&self) -> bool {
        let state = self.state();
        state.lost.is_some() || state.unanswered.is_some()
    }

    pub(crate) fn has_unanswered_write(&self) -> bool {
        self.state().unanswered.is_some()
    }

    /// Since when this node has been unable to write the record, and why.
    pub(crate) fn write_failure(&self) -> Option<(Instant, Error)> {
        self.state().failure.clone()
    }

    /// Resolves when the copy has another version than at this call.
    pub(crate) fn changed(&self) -> Notified<'_> {
        self.copy.changed.notified()
    }

    /// Reads the record, and updates the copy.
    pub(crate) async fn read(&self) -> Result<Found, Error> {
        let asked_at = self.shared.clock.now();
        let known = self.state().version;
        let record = self.shared.record(JOB, self.name()).await?;
        Ok(self.note_read(record.as_ref(), known, asked_at))
    }

    fn note_read(&self, record: Option<&Record>, known: RecordVersion, asked_at: Instant) -> Found {
        let found = Found::of(record);
        let version = RecordVersion::of(record);

        let mut state = self.state();
        // A write that has completed during the read is newer than its reply.
        if state.version != known && state.version >= version {
            return state.found.clone();
        }

        let former = state.found.job().cloned();
        let floor = |job: Option<&Arc<Job>>| job.map(|job| job.floor);
        let has_gone_back = version < known || floor(found.job()) < floor(former.as_ref());
        if has_gone_back && floor(former.as_ref()) >= floor(state.lost.as_ref()) {
            state.lost.clone_from(&former);
        }

        let has_changed = state.version != version || has_gone_back || former.as_ref() != found.job();
        (state.found, state.version, state.confirmed_at) = (found.clone(), version, Some(asked_at));
        drop(state);

        if has_gone_back && matches!(found, Found::Missing | Found::Job(_)) {
            self.notice(LOST_WRITES);
        }
        if has_changed {
            self.copy.changed.notify_waiters();
        }
        found
    }

    /// Takes a version that this node has seen by another call, unless the copy is newer.
    pub(super) fn note_version(&self, version: RecordVersion, job: &Arc<Job>) {
        let mut state = self.state();
        if version > state.version && state.found.job().is_none_or(|known| known.floor <= job.floor) {
            (state.found, state.version) = (Found::Job(Arc::clone(job)), version);
            drop(state);
            self.copy.changed.notify_waiters();
        }
    }

    pub(super) fn notice(&self, what: &str) {
        let event = Event::ScheduleNotice { name: self.name().clone(), planned: None, what: what.into() };
        self.shared.events.publish(event);
    }

    /// Records that this node has disabled or dropped the job.
    pub(crate) fn switch_off(&self) {
        self.state().is_switched_off = true;
        self.post_switch(false);
    }

    /// Says that again, because each event of a leader takes it back.
    pub(crate) fn repeat_switch_off(&self) {
        if self.state().is_switched_off {
            self.post_switch(false);
        }
    }

    /// Records that this node has the job, if this client has switched it off, or the copy says so.
    pub(crate) fn switch_on(&self) {
        let was_off = std::mem::take(&mut self.state().is_switched_off);
        if was_off || self.job().is_some_and(|job| job.switches.is_disabled(&self.shared.node)) {
            self.post_switch(true);
        }
    }

    fn post_switch(&self, is_enabled: bool) {
        self.post(JobEvent::Switch { node: self.shared.node.clone(), is_enabled });
    }
}
