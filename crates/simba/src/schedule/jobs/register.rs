//! Starting jobs.

use simba_parse::settings::{Partitioned, Scheduled};
use std::collections::BTreeMap;

use super::{
    job::{Job, Start},
    settings::{JobSettings, JobsError},
};
use crate::{client::Simba, election::Election, error::Error, group::GroupTask, runtime::wait::Completion};

/// Starts a job whose settings are right, and adds it to the others.
type Ready<S> = Box<dyn FnOnce(S, &mut Jobs) -> Result<(), Error>>;

impl Simba {
    /// Starts every enabled job with a clone of `state`. `settings` override the attributes.
    ///
    /// The jobs continue when you drop the handle, until the client is closed. Jobs with another type of
    /// state need a list of their own. If both lists share their settings, use [`JobSettings::known`].
    ///
    /// # Errors
    /// [`JobsError`] with all errors: invalid settings, duplicate names, and settings for jobs that are not
    /// in the list. Then no job starts. If a start itself fails (no runtime, a name in use, a closed client),
    /// the jobs that have started are stopped again.
    pub fn register<S: Clone + Send + Sync + 'static>(
        &self,
        state: S,
        jobs: impl IntoIterator<Item = Job<S>>,
        settings: &JobSettings,
    ) -> Result<Jobs, JobsError> {
        let jobs: Vec<Job<S>> = jobs.into_iter().collect();
        let names: Vec<&'static str> = jobs.iter().map(Job::name).collect();
        let mut faults = settings.faults_beside(&names);

        let mut ready = Vec::new();
        for (place, job) in jobs.into_iter().enumerate() {
            let name = job.name;
            if names[..place].contains(&name) {
                faults.push(format!("two jobs are named {name:?}; rename one"));
            }
            match self.prepare(job, &names, settings) {
                Ok(Some(start)) => ready.push((name, start)),
                Ok(None) => {}
                Err(wrong) => faults.extend(wrong),
            }
        }

        if !faults.is_empty() {
            return Err(JobsError::new(faults));
        }

        let mut started = Jobs::default();
        for (name, start) in ready {
            if let Err(error) = start(state.clone(), &mut started) {
                started.begin_stop();
                return Err(JobsError::new(vec![format!("cannot start job {name:?}: {error}")]));
            }
        }

        Ok(started)
    }

    /// `None` if it is not enabled.
    fn prepare<S: 'static>(
        &self,
        job: Job<S>,
        names: &[&str],
        settings: &JobSettings,
    ) -> Result<Option<Ready<S>>, Vec<String>> {
        let Job { name, attribute, start } = job;
        let settings = settings.of(name, attribute);
        let refused = |error: Error| vec![format!("job {name:?}: {error}")];
        match start {
            Start::Schedule(start) => {
                let (read, options) = settings.read(Scheduled::read_with_options)?;
                options.check_lock(names.iter().copied()).map_err(Error::Schedule).map_err(refused)?;
                let schedule = self.schedule(name, read.when).map_err(refused)?.options(options);

                Ok(read.enabled.then(|| -> Ready<S> {
                    Box::new(move |state, jobs| {
                        jobs.schedules.insert(name, start(schedule, state)?);
                        Ok(())
                    })
                }))
            }
            Start::Group(start) => {
                let read = settings.read(|pairs| Partitioned::read(name, pairs))?;
                let mut group = self.group(name, read.partitions).map_err(refused)?;
                if let Some(grace) = read.grace {
                    group = group.grace(grace);
                }
                if let Some(moves) = read.moves_at_once {
                    group = group.moves_at_once(moves);
                }
                Ok(read.enabled.then(|| -> Ready<S> {
                    Box::new(move |state, jobs| {
                        jobs.groups.insert(name, start(group, state)?);
                        Ok(())
                    })
                }))
            }
        }
    }
}

/// Started jobs. Dropping it has no effect.
#[derive(Debug, Default)]
pub struct Jobs {
    schedules: BTreeMap<&'static str, Election>,
    groups: BTreeMap<&'static str, GroupTask>,
}

impl Jobs {
    /// Returns the names of the started jobs: schedules first, then groups, each sorted.
    pub fn names(&self) -> impl Iterator<Item = &'static str> {
        self.schedules.keys().chain(self.groups.keys()).copied()
    }

    /// Returns a schedule by the name of its lease, or `None` if it is disabled or not in the list.
    #[must_use]
    pub fn schedule(&self, lease: &str) -> Option<&Election> {
        self.schedules.get(lease)
    }

    /// Returns a membership by the name of its group, or `None` if it is disabled or not in the list.
    #[must_use]
    pub fn group(&self, group: &str) -> Option<&GroupTask> {
        self.groups.get(group)
    }

    /// Stops all jobs in the handover order.
    ///
    /// # Cancel safety
    /// All stops start with the first poll, and continue if you drop the future.
    pub async fn stop(&self) {
        for stopped in self.begin_stop() {
            stopped.await;
        }
    }

    fn begin_stop(&self) -> Vec<Completion> {
        let schedules = self.schedules.values().map(Election::stop);
        schedules.chain(self.groups.values().map(GroupTask::stop)).collect()
    }
}
