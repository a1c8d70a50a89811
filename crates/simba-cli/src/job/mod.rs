//! A scheduled command. `simba every` runs one, from its flags, and `simba cron` runs all of a file.

mod attempt;
pub(crate) mod file;
mod grace;
pub(crate) mod mail;
mod offset;
mod outlook;
mod ownership;
pub(crate) mod report;
mod roster;
mod runner;

pub(crate) use grace::report_late;
pub(crate) use roster::Roster;
pub(crate) use runner::Runner;

use std::{ffi::OsString, sync::Arc, time::Duration};

use simba::{
    LeaseName, PlannedInstant,
    clock::{BootClock, wall_time},
    schedule::{Calendar, ScheduleOptions, When},
};

use crate::{
    guard::Launch,
    job::mail::{Address, Recipients},
    keeper::{Plan, Variables},
    output,
};

/// The definition of a job.
#[derive(Clone)]
pub(crate) struct Job {
    pub(crate) name: LeaseName,
    pub(crate) enabled: bool,
    pub(crate) when: When,
    pub(crate) options: ScheduleOptions,
    pub(crate) plan: Arc<Plan>,
    pub(crate) history_stderr: bool,
    pub(crate) on_failure: Option<Vec<OsString>>,
    pub(crate) on_success: Option<Vec<OsString>>,
    pub(crate) on_alert: Option<Vec<OsString>>,
    pub(crate) hook_timeout: Option<Duration>,
    /// Whether its routes also get the alerts about the node.
    pub(crate) store_alerts: bool,
    pub(crate) mail_to: Recipients,
    pub(crate) mail_from: Option<Address>,
    /// The keys and values of a job of a file, in a form that does not depend on their order or on the host.
    pub(crate) definition: Option<String>,
}

impl Job {
    /// The next scheduled time. A disabled job has none, and neither has a job with a fixed delay.
    pub(crate) fn next_run(&self) -> Option<PlannedInstant> {
        self.when.next_after(now()).filter(|_| self.enabled)
    }

    /// Only the jobs of a file have one. Their output lines carry their names.
    fn launch(&self) -> Option<&Launch> {
        self.plan.launch.as_ref()
    }

    /// Whether a reload leaves the job as it is.
    fn is_same_as(&self, other: &Self) -> bool {
        self.definition == other.definition
            && self.options == other.options
            && self.launch() == other.launch()
    }

    fn has_alerts(&self) -> bool {
        self.on_alert.is_some() || !self.mail_to.is_empty()
    }
}

pub(crate) fn now() -> PlannedInstant {
    wall_time(&BootClock)
}

/// The environment variables that identify a run, for its command and its hooks.
fn variables(name: &str, scheduled: PlannedInstant, missed: u32, is_manual: bool) -> Variables {
    vec![
        ("SIMBA_JOB", Some(name.to_owned())),
        ("SIMBA_RUN_ID", Some(format!("{name}@{}", scheduled.as_millis()))),
        ("SIMBA_SCHEDULED_AT", Some(output::instant(scheduled))),
        ("SIMBA_MISSED", Some(missed.to_string())),
        ("SIMBA_BY_HAND", is_manual.then(|| "1".to_owned())),
    ]
}
