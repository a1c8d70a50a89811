//! The guard's messages when it terminates processes: which, why, and how to allow more time. The guard logs
//! them itself, because the keeper may be paused or gone.

use std::{env, ffi::OsStr, path::Path, time::Duration};

use super::Launch;
use crate::{
    duration::show,
    output::shorten::{list, shorten},
};

/// Why the guard kills what is left of a command.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum KillReason {
    /// Nobody has renewed the lease.
    Expiring,
    /// The keeper has lost the lease, and reports that itself.
    Lost,
    /// Nobody is left who could renew the lease.
    KeeperGone,
    TooLong,
    /// An operator has cancelled the run.
    Cancelled,
    /// The keeper was asked to end, or to hand over.
    Asked,
    AskedTwice,
    /// The command has ended, and some of its processes run on.
    LeftRunning,
}

impl KillReason {
    /// The reason in words; `since` is the time since the processes were asked to end.
    fn text(self, since: Duration) -> Option<String> {
        let (before, more) = match self {
            Self::Lost => return None,
            Self::KeeperGone => {
                return Some(
                    " immediately: simba was killed, so the lease is no longer renewed; stop simba with TERM to give the command a grace period"
                        .to_owned(),
                );
            }
            Self::AskedTwice => {
                return Some(
                    " immediately: simba received a second stop signal; send only one to give the command a grace period".to_owned(),
                );
            }
            Self::Expiring => (", and the lease was about to expire", "--kill-after"),
            Self::TooLong => (" sent for --max-run", "--kill-after"),
            Self::Cancelled => (" sent for `simba cancel`", "--kill-after"),
            Self::Asked => ("", "--lease"),
            Self::LeftRunning => (" sent when the command exited", "--kill-after"),
        };
        Some(format!(
            ", still running {} after the stop signal{before}; increase {more} to allow more time",
            show(since)
        ))
    }
}

/// Replaces the flags in a piece of advice with the keys of a jobs file.
pub(crate) fn flags_as_keys(advice: &str) -> String {
    advice
        .replace("--max-run", "max_run")
        .replace("--progress-timeout", "progress_timeout")
        .replace("--kill-after", "kill_after")
        .replace("--wait-for-children=false", "wait_for_children = false")
        .replace("--wait-for-children", "wait_for_children")
        .replace("--lease", "lease in the jobs file (or --lease)")
}

fn for_this_command(advice: String) -> String {
    if Launch::was_sent() { flags_as_keys(&advice) } else { advice }
}

/// A command, as people know it.
#[derive(Debug)]
pub(super) struct CommandName {
    text: String,
    is_once: bool,
}

impl CommandName {
    pub(super) fn new(program: &OsStr, process: u32, is_once: bool) -> Self {
        let program = Path::new(program).file_name().unwrap_or(program).display();
        let lease = env::var("SIMBA_LEASE").unwrap_or_default();
        Self { text: format!("the command for {lease:?} ({program}, process {process})"), is_once }
    }

    /// The message about processes that were killed, unless the keeper reports it.
    pub(super) fn killed(&self, why: KillReason, since: Duration, has_ended: bool) -> Option<String> {
        let what = if has_ended { "the remaining processes of " } else { "" };
        Some(format!("killed {what}{}{}", self.text, for_this_command(why.text(since)?)))
    }

    /// The message about processes that a command has left running, and that are asked to end.
    pub(super) fn left(&self, processes: &[String]) -> String {
        // Under --once, that flag would record a failed background migration as done.
        let advice = if self.is_once {
            "stop them in your script"
        } else {
            "set --wait-for-children to let them finish, and run daemons as separate services"
        };
        format!(
            "{} has exited; terminating the processes it left running: {}; {}",
            self.text,
            self.list(processes),
            for_this_command(advice.to_owned())
        )
    }

    /// The message about processes for which a run has waited until its time limit.
    pub(super) fn left_too_long(&self, processes: &[String]) -> String {
        format!(
            "{} has exited, but its background processes have reached the time limit; terminating {}",
            self.text,
            self.list(processes)
        )
    }

    pub(super) fn child_failed(&self, process: u32, code: i32) -> String {
        format!("{} has exited, and its background process {process} then ended with code {code}", self.text)
    }

    pub(super) fn list(&self, processes: &[String]) -> String {
        if self.is_once { shorten(&processes.join(", ")).into_owned() } else { list(processes) }
    }

    /// The message about daemons that outlive their run.
    pub(super) fn left_daemons(&self, daemons: &[String]) -> String {
        format!("{} has exited; its daemons keep running without the lease: {}", self.text, list(daemons))
    }

    /// The message about processes that could not be killed.
    pub(super) fn survived(&self, processes: &[String]) -> String {
        format!(
            "cannot kill {}, started by {}: they belong to another user or are in uninterruptible sleep, and keep running without the lease",
            list(processes),
            self.text
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_kill_is_reported_with_advice() {
        let name = CommandName { text: "the command for \"job\" (sh, process 7)".to_owned(), is_once: false };
        let told = |why, has_ended| name.killed(why, Duration::from_secs(3), has_ended).unwrap_or_default();
        assert_eq!(
            told(KillReason::Asked, false),
            "killed the command for \"job\" (sh, process 7), still running 3s after the stop signal; increase --lease to allow more time"
        );
        assert!(
            told(KillReason::LeftRunning, true).starts_with("killed the remaining processes of the command")
        );
        assert_eq!(told(KillReason::Lost, false), "", "the keeper says it");
        let many: Vec<_> = (0..7).map(|n| n.to_string()).collect();
        assert_eq!(list(&many), "0, 1, 2, 3, 4 and 2 more");
    }
}
