//! The jobs that `simba cron` runs, through reloads and a stop.

use std::{collections::BTreeMap, future::pending, rc::Rc, sync::Arc, time::Duration};

use simba::{
    LeaseName, PlannedInstant,
    schedule::{
        alerts,
        roster::{self, Starter},
    },
};
use tokio::{
    sync::broadcast,
    task::{JoinSet, spawn_local},
};

use super::{
    Job,
    file::{Jobs, JobsFile},
    grace::leave_retry,
    outlook,
    report::Outages,
    runner::{JobHandle, Runner},
};
use crate::{
    exit::{CONFIG, Exit},
    keeper::Node,
    output::log,
    process::signals::{Caught, Signals},
};

/// Must be used within a `LocalSet`.
pub(crate) struct Roster {
    jobs: roster::Roster<Runners>,
    /// The role of each name in any version of the jobs file so far. A run from an earlier version may still
    /// use it.
    roles: BTreeMap<LeaseName, Role>,
}

/// The tasks of the started jobs.
struct Runners {
    node: Rc<Node>,
    outages: Rc<Outages>,
    runners: JoinSet<LeaseName>,
    /// They may outlast their runners.
    reporters: JoinSet<()>,
    signals: broadcast::Sender<Caught>,
}

impl Starter for Runners {
    type Job = Arc<Job>;
    type Handle = JobHandle;
    type Error = Exit;

    fn is_same(former: &Arc<Job>, job: &Arc<Job>) -> bool {
        former.is_same_as(job)
    }

    fn start(&mut self, job: &Arc<Job>) -> Result<JobHandle, Exit> {
        let runner = Runner::start(&self.node, &self.outages, job, &mut self.reporters)?;
        let handle = runner.handle.clone();

        let name = job.name.clone();
        let mut signals = Signals::relayed(self.signals.subscribe());
        self.runners.spawn_local(async move {
            // The process has one exit code for all its jobs.
            drop(runner.serve(&mut signals, pending).await);
            name
        });
        Ok(handle)
    }

    fn replace(&self, handle: &JobHandle, job: &Arc<Job>) -> Result<(), Exit> {
        handle.replace(job)
    }

    fn stop_after_run(&self, handle: &JobHandle) {
        let election = handle.election.clone();
        spawn_local(async move { election.stop_after_run().await });
    }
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

impl Roster {
    pub(crate) fn new(node: Rc<Node>, outages: Rc<Outages>) -> Self {
        let client = node.client.clone();
        let signals = broadcast::Sender::new(4);
        let runners = Runners { node, outages, runners: JoinSet::new(), reporters: JoinSet::new(), signals };
        Self { jobs: roster::Roster::new(&client, runners), roles: BTreeMap::new() }
    }

    pub(crate) fn enabled(&self) -> usize {
        self.jobs.wanted().len()
    }

    /// The number of those that this process leads. A removed job may still be finishing its run.
    pub(crate) fn leading(&self) -> usize {
        let enabled = self.jobs.started().filter(|(name, _)| self.jobs.wanted().contains_key(*name));
        enabled.filter(|(_, handle)| handle.election.is_leader()).count()
    }

    /// Logs `status` with the job that runs next. A standby has to ask the store for its leader.
    pub(crate) fn log_outlook(&self, status: String) {
        let next =
            self.jobs.wanted().values().min_by_key(|job| job.next_run().unwrap_or(PlannedInstant::MAX));
        let started = next.and_then(|job| self.jobs.started().find(|(name, _)| **name == job.name));
        let Some((job, (_, handle))) = next.zip(started) else {
            return log::info(status);
        };

        let job = Arc::clone(job);
        let election = handle.election.clone();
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
        if file.jobs.values().any(is_placed) && !self.jobs.starter.node.client.supports_placement() {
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
        self.jobs.starter.node.client.set_max_running(file.max_running);
        self.jobs.starter.outages.set_jobs(enabled.values().chain(disabled.values()));

        let delayed = self.delayed_changes(&enabled);
        let mut changes =
            self.jobs.reconcile(enabled.into_iter().map(|(name, job)| (name, Ok(job))).collect());
        for name in changes.removed.iter().filter(|name| !disabled.contains_key(*name)) {
            log::notice(format!(
                "\"{name}\" was removed; once no host has it, it sends no alerts, and only `simba jobs --check` and the Prometheus rules \
                 notice that it does not run; if that is intended, then run: simba retire {name}"
            ));
        }
        disabled.keys().for_each(|name| self.jobs.switch_off(name));

        match changes.refused.pop() {
            Some((_, exit)) => Err(exit),
            None => Ok(format!("{changes}{delayed}")),
        }
    }

    /// Says which of these definitions must wait for a run of the former one.
    fn delayed_changes(&self, jobs: &Jobs) -> String {
        let is_changed = |name| {
            self.jobs
                .wanted()
                .get(name)
                .zip(jobs.get(name))
                .is_some_and(|(former, job)| !former.is_same_as(job))
        };
        let delayed =
            self.jobs.started().filter(|(name, handle)| handle.is_running.get() && is_changed(*name));
        let names: Vec<_> = delayed.map(|(name, _)| format!("\"{name}\"")).collect();
        if names.is_empty() {
            return String::new();
        }

        format!("; the change of {} takes effect after the run in progress", alerts::list(&names))
    }

    /// Stops each job once its run has finished, or waits for a retry.
    pub(crate) fn stop(&mut self, grace: Duration) {
        for (name, handle) in self.jobs.started() {
            // A removed job has no retries.
            if self.jobs.wanted().contains_key(name) {
                leave_retry(handle.election.clone(), grace);
            }
        }

        self.jobs.stop_after_runs();
    }

    /// Passes a signal that asks to end to the running commands. If only hooks are left, it cancels them.
    pub(crate) fn interrupt(&mut self, caught: Caught) {
        let reached = self.jobs.starter.signals.send(caught);
        if reached.is_err() {
            self.jobs.starter.reporters.abort_all();
        }
    }

    /// The jobs that have not stopped yet.
    pub(crate) fn unfinished(&self) -> Vec<String> {
        self.jobs.started().map(|(name, _)| name.to_string()).collect()
    }

    pub(crate) fn is_done(&self) -> bool {
        self.jobs.starter.runners.is_empty() && self.jobs.starter.reporters.is_empty()
    }

    /// Waits until a job or its hooks have stopped, and starts the job's successor. Nothing is lost if the
    /// future is dropped.
    pub(crate) async fn advance(&mut self) -> Result<(), Exit> {
        let Runners { runners, reporters, .. } = &mut self.jobs.starter;
        let name = tokio::select! {
            biased;
            Some(name) = runners.join_next() => name.map_err(Exit::bug)?,
            Some(_) = reporters.join_next() => return Ok(()),
            else => pending().await,
        };

        let was_expected = self.jobs.ended(&name)?;
        if was_expected {
            Ok(())
        } else {
            Err(Exit::bug(format!("the schedule \"{name}\" stopped unexpectedly")))
        }
    }
}
