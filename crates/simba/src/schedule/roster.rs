//! Reconciles the schedules of a node with a list of wanted jobs: for a [set](super::ScheduleSet), and for
//! the reloads of `simba cron`. This module is not a stable API.
//!
//! A changed job keeps its lease, or a node with the old list would take it. Its run finishes before the new
//! definition applies, so two definitions of one job never run together. A removed job finishes its run too,
//! and keeps its name until then. If it is wanted again meanwhile, it starts afterwards.

use std::{collections::BTreeMap, fmt};

use simba_backend::LeaseName;

use super::removals::note_removal;
use crate::client::Simba;

/// Turns definitions into started schedules. Its owner reports the end of each to [`Roster::ended`].
pub trait Starter {
    /// The definition of a job.
    type Job: Clone;
    /// A started job.
    type Handle;
    /// Why a definition was refused.
    type Error;

    /// Whether a started job can stay as it is.
    fn is_same(former: &Self::Job, job: &Self::Job) -> bool;

    /// Starts a schedule.
    fn start(&mut self, job: &Self::Job) -> Result<Self::Handle, Self::Error>;

    /// [Replaces](super::Schedule::replace) its definition.
    fn replace(&self, handle: &Self::Handle, job: &Self::Job) -> Result<(), Self::Error>;

    /// Begins to [stop it after its run](crate::Election::stop_after_run).
    fn stop_after_run(&self, handle: &Self::Handle);
}

/// The jobs that a node should run, and those that it still does.
#[expect(missing_debug_implementations, reason = "definitions may hold passwords")]
pub struct Roster<S: Starter> {
    /// It keeps what the started jobs need.
    pub starter: S,
    client: Simba,
    wanted: BTreeMap<LeaseName, S::Job>,
    started: BTreeMap<LeaseName, (S::Handle, Phase)>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Phase {
    Running,
    /// It finishes its run, because it was taken off the list.
    Removed,
    /// It finishes its run, because the node stops.
    Stopping,
}

/// What a new list has changed. It prints as a summary for the log.
#[derive(Debug)]
pub struct Changes<E> {
    added: usize,
    changed: usize,
    unchanged: usize,
    /// The jobs that the list lacks.
    pub removed: Vec<LeaseName>,
    /// These jobs keep their last definition, if they have one.
    pub refused: Vec<(LeaseName, E)>,
}

impl<E> Changes<E> {
    pub(super) fn is_empty(&self) -> bool {
        self.added + self.changed + self.removed.len() == 0
    }
}

impl<E> fmt::Display for Changes<E> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { added, changed, unchanged, removed, .. } = self;
        write!(f, "{added} added, {changed} changed, {} removed, {unchanged} unchanged", removed.len())
    }
}

impl<S: Starter> Roster<S> {
    /// It starts without jobs.
    pub fn new(client: &Simba, starter: S) -> Self {
        Self { starter, client: client.clone(), wanted: BTreeMap::new(), started: BTreeMap::new() }
    }

    /// The definitions in force.
    pub const fn wanted(&self) -> &BTreeMap<LeaseName, S::Job> {
        &self.wanted
    }

    /// The jobs that have not ended yet.
    pub fn started(&self) -> impl Iterator<Item = (&LeaseName, &S::Handle)> {
        self.started.iter().map(|(name, (handle, _))| (name, handle))
    }

    /// Makes these the jobs to run. An error stands for a job that is wanted, but has no valid definition.
    pub fn reconcile(&mut self, jobs: BTreeMap<LeaseName, Result<S::Job, S::Error>>) -> Changes<S::Error> {
        let removed: Vec<_> = self.wanted.keys().filter(|name| !jobs.contains_key(*name)).cloned().collect();
        removed.iter().for_each(|name| self.switch_off(name));

        let mut changes = Changes { added: 0, changed: 0, unchanged: 0, removed, refused: Vec::new() };
        for (name, job) in jobs {
            let count = match (self.wanted.get(&name), &job) {
                (Some(former), Ok(job)) if S::is_same(former, job) => {
                    changes.unchanged += 1;
                    continue;
                }
                (Some(_), _) => &mut changes.changed,
                (None, _) => &mut changes.added,
            };

            match job.and_then(|job| self.define(&name, job)) {
                Ok(()) => *count += 1,
                Err(error) => changes.refused.push((name, error)),
            }
        }
        changes
    }

    fn define(&mut self, name: &LeaseName, job: S::Job) -> Result<(), S::Error> {
        match (self.started.get(name), self.wanted.get(name)) {
            (Some((handle, Phase::Running)), Some(_)) => self.starter.replace(handle, &job)?,
            // It starts again when its run has finished.
            (Some(_), _) => {}
            (None, _) => drop(self.started.insert(name.clone(), (self.starter.start(&job)?, Phase::Running))),
        }

        self.wanted.insert(name.clone(), job);
        Ok(())
    }

    /// Removes a job, and [records](super::LocalSchedule::switch_off) that this node does not have it.
    pub fn switch_off(&mut self, name: &LeaseName) {
        self.wanted.remove(name);
        self.client.local_schedule(name).switch_off();

        if let Some((handle, phase @ Phase::Running)) = self.started.get_mut(name) {
            *phase = Phase::Removed;
            self.starter.stop_after_run(handle);
        }
    }

    /// Stops each job once its run has finished.
    pub fn stop_after_runs(&mut self) {
        self.wanted.clear();

        for (handle, phase) in self.started.values_mut().filter(|(_, phase)| *phase == Phase::Running) {
            *phase = Phase::Stopping;
            self.starter.stop_after_run(handle);
        }
    }

    /// Takes the end of a job, and starts its successor. Returns `false` if nobody has asked for that end.
    /// After that or an error, the next list that has the job starts it again.
    pub fn ended(&mut self, name: &LeaseName) -> Result<bool, S::Error> {
        let phase = self.started.remove(name).map(|(_, phase)| phase);

        match (phase, self.wanted.remove(name)) {
            (Some(Phase::Running), _) => return Ok(false),
            (_, Some(job)) => self.define(name, job)?,
            (Some(Phase::Removed), None) => note_removal(self.client.shared(), name),
            (_, None) => {}
        }
        Ok(true)
    }
}
