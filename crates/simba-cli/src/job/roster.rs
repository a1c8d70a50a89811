//! The jobs that `simba cron` runs, through reloads and a stop.
//!
//! A changed job keeps its lease, or a host with the old file would take it. Its run finishes before the new
//! definition applies, so two definitions of one job never run together.

use std::{collections::BTreeMap, future::pending, rc::Rc, sync::Arc};

use simba::{LeaseName, PlannedInstant};
use tokio::{
    sync::broadcast,
    task::{JoinSet, spawn_local},
};

use super::{
    Job,
    file::{Jobs, JobsFile},
    outlook,
    report::Outages,
    runner::{JobHandle, Runner},
};
use crate::{
    exit::{CONFIG, Exit},
    keeper::Node,
    log,
    signals::{Caught, Signals},
};

/// Must be used within a `LocalSet`.
pub(crate) struct Roster {
    node: Rc<Node>,
    outages: Rc<Outages>,
    /// The enabled jobs of the last valid file.
    wanted: Jobs,
    started: BTreeMap<LeaseName, Started>,
    /// The role of each name in any version of the jobs file so far. A run from an earlier version may still
    /// use it.
    roles: BTreeMap<LeaseName, Role>,
    runners: JoinSet<LeaseName>,
    /// They may outlast their runners.
    reporters: JoinSet<()>,
    signals: broadcast::Sender<Caught>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Role {
    Job,
    Lock,
}

fn roles_in(file: &JobsFile) -> impl Iterator<Item = (LeaseName, Role)> {
    file.jobs.values().filter(|job| job.enabled).flat_map(|job| {
        let lock = job.options.lock.clone().map(|lock| (lock, Role::Lock));
        lock.into_iter().chain([(job.name.clone(), Role::Job)])
    })
}

struct Started {
    handle: JobHandle,
    is_stopping: bool,
}

impl Started {
    fn stop_after_run(&mut self) {
        self.is_stopping = true;
        let election = self.handle.election.clone();
        spawn_local(async move { election.stop_after_run().await });
    }
}

impl Roster {
    pub(crate) fn new(node: Rc<Node>, outages: Rc<Outages>) -> Self {
        Self {
            node,
            outages,
            wanted: Jobs::new(),
            started: BTreeMap::new(),
            roles: BTreeMap::new(),
            runners: JoinSet::new(),
            reporters: JoinSet::new(),
            signals: broadcast::Sender::new(4),
        }
    }

    pub(crate) fn enabled(&self) -> usize {
        self.wanted.len()
    }

    /// The number of jobs that this process leads.
    pub(crate) fn leading(&self) -> usize {
        self.started.values().filter(|started| started.handle.election.leadership().is_leader()).count()
    }

    /// Logs `status` with the job that runs next. A standby has to ask the store for its leader.
    pub(crate) fn log_outlook(&self, status: String) {
        let next = self.wanted.values().min_by_key(|job| job.next_run().unwrap_or(PlannedInstant::MAX));
        let Some((job, started)) = next.and_then(|job| Some((job, self.started.get(&job.name)?))) else {
            return log::info(status);
        };

        let job = Arc::clone(job);
        let election = started.handle.election.clone();
        spawn_local(async move {
            let outlook = outlook::describe(&job, &election).await;
            log::info(format!("{status}; \"{}\" is due first: {outlook}", job.name));
        });
    }

    /// Refuses a file that turns a lock into a job, or a job into a lock. The client would refuse that job,
    /// after other parts of the file have taken effect.
    pub(crate) fn check(&self, file: JobsFile) -> Result<JobsFile, Exit> {
        let is_placed =
            |job: &Arc<Job>| job.enabled && (job.options.balance || job.options.priority.is_some());
        if file.jobs.values().any(is_placed) && !self.node.client.supports_placement() {
            return Err(simba::Error::NoPlacement.into());
        }

        let changed =
            roles_in(&file).find(|(name, role)| self.roles.get(name).is_some_and(|old| old != role));
        let Some((name, _)) = changed else { return Ok(file) };

        let text = format!(
            "a reload cannot change \"{name}\" between a job and a lock, because a run may still hold it; \
             choose another name, or restart simba cron"
        );
        Err(Exit::new(CONFIG, text))
    }

    /// Makes these the jobs to run, and returns a summary of the differences.
    pub(crate) fn replace(&mut self, file: JobsFile) -> Result<String, Exit> {
        self.roles.extend(roles_in(&file));

        let (enabled, disabled): (Jobs, Jobs) = file.jobs.into_iter().partition(|(_, job)| job.enabled);
        let before = std::mem::replace(&mut self.wanted, enabled.clone());
        self.node.client.set_max_running(file.max_running);
        self.outages.set_jobs(enabled.values().chain(disabled.values()));

        let removed: Vec<_> = before.keys().filter(|name| !enabled.contains_key(*name)).collect();
        for name in removed.iter().filter(|name| !disabled.contains_key(**name)) {
            log::notice(format!(
                "\"{name}\" was removed; once no host runs it, take it off the listings and alerts with: simba retire {name}"
            ));
            self.switch_off(name);
        }
        disabled.keys().for_each(|name| self.switch_off(name));

        let mut added = 0;
        let mut changed = 0;
        for (name, job) in &enabled {
            match before.get(name) {
                Some(old) if old.is_same_as(job) => continue,
                Some(_) => changed += 1,
                None => added += 1,
            }

            match self.started.get(name) {
                // An earlier reload removed it. It starts again when its run has finished.
                Some(started) if started.is_stopping => {}
                Some(started) => started.handle.replace(job)?,
                None => self.start(job)?,
            }
        }

        let unchanged = enabled.len() - added - changed;
        Ok(format!("{added} added, {changed} changed, {} removed, {unchanged} unchanged", removed.len()))
    }

    fn switch_off(&mut self, name: &LeaseName) {
        self.node.client.local_schedule(name).switch_off();
        if let Some(started) = self.started.get_mut(name) {
            started.stop_after_run();
        }
    }

    fn start(&mut self, job: &Arc<Job>) -> Result<(), Exit> {
        let runner = Runner::start(&self.node, &self.outages, job, &mut self.reporters)?;
        self.started.insert(job.name.clone(), Started { handle: runner.handle.clone(), is_stopping: false });

        let name = job.name.clone();
        let mut signals = Signals::relayed(self.signals.subscribe());
        self.runners.spawn_local(async move {
            // The process has one exit code for all its jobs.
            drop(runner.serve(&mut signals, pending).await);
            name
        });
        Ok(())
    }

    /// Stops each job once its run has finished.
    pub(crate) fn stop(&mut self) {
        self.wanted.clear();
        self.started.values_mut().for_each(Started::stop_after_run);
    }

    /// Passes a signal that asks to end to the running commands. If only hooks are left, it cancels them.
    pub(crate) fn interrupt(&mut self, caught: Caught) {
        let reached = self.signals.send(caught);
        if reached.is_err() {
            self.reporters.abort_all();
        }
    }

    /// The jobs that have not stopped yet.
    pub(crate) fn unfinished(&self) -> Vec<String> {
        self.started.keys().map(ToString::to_string).collect()
    }

    pub(crate) fn is_done(&self) -> bool {
        self.runners.is_empty() && self.reporters.is_empty()
    }

    /// Waits until a job or its hooks have stopped, and starts the job's successor. Nothing is lost if the
    /// future is dropped.
    pub(crate) async fn advance(&mut self) -> Result<(), Exit> {
        let name = tokio::select! {
            biased;
            Some(name) = self.runners.join_next() => name.map_err(Exit::bug)?,
            Some(_) = self.reporters.join_next() => return Ok(()),
            else => pending().await,
        };

        let was_stopping = self.started.remove(&name).is_some_and(|started| started.is_stopping);
        match self.wanted.get(&name).cloned() {
            Some(job) if was_stopping => self.start(&job),
            Some(_) => Err(Exit::bug(format!("the schedule \"{name}\" stopped unexpectedly"))),
            None => Ok(()),
        }
    }
}
