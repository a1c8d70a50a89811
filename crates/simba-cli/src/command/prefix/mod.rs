//! `pause`, `resume` and `repair` for all jobs whose names start with `--prefix`.
//!
//! Each is a loop over the jobs that exist, and the store keeps nothing about the prefix. The list that the
//! user confirms may be old by then, so each step checks its job again. That also makes it safe to repeat a
//! command that has stopped halfway.

mod pauses;
mod repairs;

pub(crate) use pauses::{pause, resume};
pub(crate) use repairs::repair;

use std::process::ExitCode;

use simba::{
    Inspector, LeaseName,
    schedule::{Pause, ScheduleRecord},
};

use crate::{
    args::TargetArgs,
    exit::{BUSY, Exit, NO, USAGE},
    job::now,
    output::{self, log, shorten::list},
    screen::printable,
    settings::Settings,
    store,
};

/// Returns the store, and at least one job.
async fn find_jobs(
    settings: &Settings,
    target: &TargetArgs,
) -> Result<(Inspector, Vec<ScheduleRecord>), Exit> {
    let prefix = target.prefix.as_deref().unwrap_or_default();
    if prefix.is_empty() {
        return Err(Exit::new(
            USAGE,
            "--prefix is empty, and would select every job; give the start of their names",
        ));
    }

    let store = store::inspector(settings)?;
    let jobs = store.schedules(prefix).await?;
    if !jobs.is_empty() {
        return Ok((store, jobs));
    }
    Err(Exit::new(USAGE, format!("no job's name starts with {prefix:?}; `simba jobs` lists them")))
}

/// Names the job if it is paused, and returns whether it is.
fn skip_if_paused(job: &ScheduleRecord) -> bool {
    let pause = job.pause.as_ref().filter(|pause| pause.is_active(now()));
    if let Some(pause) = pause {
        report_skip(&job.name, pause);
    }
    pause.is_some()
}

fn report_skip(name: &LeaseName, pause: &Pause) {
    let until = pause.until.map_or_default(|end| format!(" until {}", output::instant(end)));
    let reason = pause.reason_in_words();
    log::notice(printable(&format!("skipping \"{name}\", which stays paused{until} ({reason})")));
}

fn count_jobs(number: usize) -> String {
    output::count(number, "job", "jobs")
}

/// The jobs for which a command has failed.
#[derive(Default)]
struct Failures {
    names: Vec<LeaseName>,
    /// How many of them are unconverted.
    unconverted: usize,
}

impl Failures {
    fn add(&mut self, name: &LeaseName, exit: &Exit) {
        if !exit.message.is_empty() {
            log::error(&format!("\"{name}\": {}", exit.message), exit.code);
        }
        self.names.push(name.clone());
    }

    /// Returns whether a command can change this job, and adds it otherwise.
    fn admits(&mut self, job: &ScheduleRecord) -> bool {
        let Err(error) = job.ensure_converted() else { return true };
        self.add(&job.name, &error.into());
        self.unconverted += 1;
        false
    }

    fn finish(self, verb: &str) -> Result<ExitCode, Exit> {
        if self.names.is_empty() {
            return Ok(ExitCode::SUCCESS);
        }

        let jobs = format!("{}: {}", count_jobs(self.names.len()), list(&self.names));
        Err(Exit::new(
            if self.unconverted == self.names.len() { BUSY } else { NO },
            format!("failed to {verb} {jobs}; check the messages above, then repeat this command"),
        ))
    }
}
