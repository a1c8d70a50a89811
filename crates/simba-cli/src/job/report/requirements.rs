//! Checks that this host has the programs, the user and the directory of a job.
//!
//! Thousands of jobs may differ only in their arguments and environment variables. They share one result.

use std::{collections::BTreeMap, ffi::OsString, path::PathBuf, sync::Arc};

use tokio::{sync::Mutex, task::spawn_blocking};

use super::hook::{Hook, programs};
use crate::{
    job::{Job, now},
    process::clock::boot_nanos,
};

/// All that the result of a check depends on, beside the host.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Requirements {
    program: OsString,
    hook_programs: [Vec<OsString>; Hook::ALL.len()],
    needs_mailer: bool,
    user: Option<String>,
    directory: Option<PathBuf>,
    path: Option<String>,
}

impl Requirements {
    fn of(job: &Job) -> Self {
        Self {
            program: job.plan.program_name(),
            hook_programs: Hook::ALL.map(|hook| programs(hook.command(job).unwrap_or_default())),
            needs_mailer: !job.mail_to.is_empty(),
            user: job.launch().and_then(|launch| launch.user.clone()),
            directory: job.launch().and_then(|launch| launch.directory.clone()),
            path: job.launch().and_then(|launch| launch.env.get("PATH").cloned()),
        }
    }
}

/// Why a job's command and hooks cannot start.
#[derive(Clone, Default)]
pub(super) struct Unmet {
    pub(super) command: Option<String>,
    pub(super) hooks: Vec<(Hook, String)>,
}

/// The results of one second.
struct Recent {
    second: u64,
    /// Each with the time at which its check began.
    results: BTreeMap<Requirements, (u64, Unmet)>,
}

/// Held during a check, so that all of them need only one thread.
static RECENT: Mutex<Recent> = Mutex::const_new(Recent { second: 0, results: BTreeMap::new() });

/// Only a routine check takes a result from before this call, because a reload may follow a repair at once.
pub(super) async fn check(job: Arc<Job>, is_routine: bool) -> Unmet {
    let asked_at = boot_nanos();
    let mut recent = RECENT.lock().await;
    let second = now().as_millis() / 1_000;
    if recent.second != second {
        *recent = Recent { second, results: BTreeMap::new() };
    }

    let requirements = Requirements::of(&job);
    if let Some((checked_at, unmet)) = recent.results.get(&requirements)
        && (is_routine || *checked_at > asked_at)
    {
        return unmet.clone();
    }

    // A directory server or a network file system may block, and the guards need this thread.
    let look = move || Unmet {
        command: job.plan.program().check().err().map(|exit| exit.message),
        hooks: Hook::ALL.into_iter().filter_map(|hook| Some((hook, hook.check(&job).err()?))).collect(),
    };
    let checked_at = boot_nanos();
    let unmet = spawn_blocking(look).await.unwrap_or_default();

    recent.results.insert(requirements, (checked_at, unmet.clone()));
    unmet
}
