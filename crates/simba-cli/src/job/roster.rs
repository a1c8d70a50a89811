//! The jobs that `simba cron` runs, through reloads and a stop.
//!
//! A changed job finishes its run, releases its lease, and only then starts with its newest definition. So
//! two definitions of one job never run together. The ledger treats the gap like any handover: it repeats no
//! run, and the next leader catches up.

use std::{collections::BTreeMap, rc::Rc, sync::Arc, time::Duration};

use simba::{Election, LeaseName, schedule::Missed};
use tokio::{
    sync::broadcast,
    task::{JoinSet, spawn_local},
};

use super::{
    Job, Runner,
    file::{Definition, Jobs},
    now,
};
use crate::{
    exit::Exit,
    keeper::{self, Keeper, Node},
    log,
    signals::{Caught, Signals},
};

/// Must be used within a `LocalSet`.
pub(crate) struct Roster {
    node: Rc<Node>,
    /// The enabled jobs of the last valid file.
    wanted: Jobs,
    started: BTreeMap<LeaseName, Started>,
    runners: JoinSet<LeaseName>,
    /// They may outlast their runners.
    hooks: JoinSet<()>,
    signals: broadcast::Sender<Caught>,
}

struct Started {
    election: Election,
    is_outdated: bool,
}

impl Started {
    fn stop_after(&mut self, delay: Duration) {
        self.is_outdated = true;
        let election = self.election.clone();
        spawn_local(async move {
            tokio::time::sleep(delay).await;
            election.stop_after_run().await;
        });
    }
}

impl Roster {
    pub(crate) fn new(node: Rc<Node>) -> Self {
        let (wanted, started, runners, hooks) = Default::default();
        Self { node, wanted, started, runners, hooks, signals: broadcast::Sender::new(4) }
    }

    pub(crate) fn enabled(&self) -> usize {
        self.wanted.len()
    }

    /// Makes these the jobs to run, and returns a summary of the differences.
    pub(crate) fn replace(&mut self, mut jobs: Jobs) -> Result<String, Exit> {
        for name in self.wanted.keys().filter(|name| !jobs.contains_key(*name)) {
            log::notice(format!(
                "\"{name}\" was removed; once no host runs it, take it off the listings and alerts with: simba retire {name}"
            ));
        }
        jobs.retain(|_, definition| definition.job.schedule.enabled);
        let (mut changed, mut removed, mut unchanged) = (0, 0, 0);
        for (name, old) in std::mem::replace(&mut self.wanted, jobs) {
            let delay = match self.wanted.get(&name) {
                Some(new) if new.is_same(&old) => {
                    unchanged += 1;
                    continue;
                }
                Some(new) => {
                    changed += 1;
                    until_safe_to_replace(&new.job)
                }
                None => {
                    removed += 1;
                    Duration::ZERO
                }
            };
            if let Some(started) = self.started.get_mut(&name) {
                started.stop_after(delay);
            }
        }
        let idle = self.wanted.values().filter(|new| !self.started.contains_key(&new.job.name));
        for definition in idle.cloned().collect::<Vec<_>>() {
            self.start(&definition)?;
        }
        let added = self.wanted.len() - changed - unchanged;
        Ok(format!("{added} added, {changed} changed, {removed} removed, {unchanged} unchanged"))
    }

    fn start(&mut self, definition: &Definition) -> Result<(), Exit> {
        let keeper = Rc::new(Keeper::new(&self.node, definition.plan(&self.node.settings)?));
        let (runner, hooks) = Runner::start(&keeper, Arc::clone(&definition.job))?;
        let election = runner.election.clone();
        self.hooks.spawn_local(hooks.serve(Rc::clone(&keeper), election.clone()));
        self.runners.spawn_local(serve(keeper, runner, Signals::relayed(self.signals.subscribe())));
        self.started.insert(election.name().clone(), Started { election, is_outdated: false });
        Ok(())
    }

    /// Stops each job once its run has finished.
    pub(crate) fn stop(&mut self) {
        self.wanted.clear();
        self.started.values_mut().for_each(|started| started.stop_after(Duration::ZERO));
    }

    /// Passes a signal that asks to end to the running commands. If only hooks are left, it cancels them.
    pub(crate) fn interrupt(&mut self, caught: Caught) {
        if self.signals.send(caught).is_err() {
            self.hooks.abort_all();
        }
    }

    /// The jobs that have not stopped yet.
    pub(crate) fn unfinished(&self) -> Vec<String> {
        self.started.keys().map(ToString::to_string).collect()
    }

    pub(crate) fn is_done(&self) -> bool {
        self.runners.is_empty() && self.hooks.is_empty()
    }

    /// Waits until a job or its hooks have stopped, and starts the job's successor. Nothing is lost if the
    /// future is dropped.
    pub(crate) async fn advance(&mut self) -> Result<(), Exit> {
        let name = tokio::select! {
            biased;
            Some(name) = self.runners.join_next() => name.map_err(Exit::bug)?,
            Some(_) = self.hooks.join_next() => return Ok(()),
            else => std::future::pending().await,
        };
        let is_outdated = self.started.remove(&name).is_some_and(|started| started.is_outdated);
        match self.wanted.get(&name).cloned() {
            Some(definition) if is_outdated => self.start(&definition),
            Some(_) => Err(Exit::bug(format!("the schedule \"{name}\" stopped unexpectedly"))),
            None => Ok(()),
        }
    }
}

/// A job that does not catch up would lose a run that falls between two terms. If one is that near, the old
/// definition runs it.
fn until_safe_to_replace(job: &Job) -> Duration {
    const NEAR: Duration = Duration::from_secs(5);
    const CLAIM: Duration = Duration::from_millis(200);
    let left =
        job.next_run().map(|next| Duration::from_millis(next.as_millis().saturating_sub(now().as_millis())));
    left.filter(|left| job.schedule.missed == Missed::Skip && *left < NEAR)
        .map_or(Duration::ZERO, |left| left + CLAIM)
}

/// Runs a job until its election has stopped, and returns its name.
async fn serve(keeper: Rc<Keeper>, mut runner: Runner, mut signals: Signals) -> LeaseName {
    loop {
        let work = tokio::select! {
            biased;
            _ = signals.ending() => break,
            () = runner.election.ended() => break,
            Some(work) = runner.queue.recv() => work,
        };
        // Boxed, so that an idle job takes little memory.
        if Box::pin(runner.attempt(&keeper, &mut signals, work)).await.is_some() {
            break;
        }
    }
    keeper::refuse_all(&mut runner.queue);
    runner.election.stop().await;
    runner.election.name().clone()
}
