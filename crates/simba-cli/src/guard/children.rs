//! What happens to the processes that outlive a command.
//!
//! # Daemons
//! `gpg`, `ssh` and build tools leave an agent behind, so a run that waits for all its processes never ends.
//! A **daemon** is a process that has left the command's session and closed the command's output.
//!
//! `/proc` hides the open files of such agents. So the keeper reports when the output's pipes are closed,
//! which is what cron waits for. The guard must not hold them open itself, and logs to the keeper's standard
//! error instead.

use clap::ValueEnum;

/// How long a run waits before it names the processes, in nanoseconds.
const FIRST_NOTICE: u64 = 2_000_000_000;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
pub(crate) enum Children {
    #[default]
    Terminate,
    /// They run until the command's time limit.
    Wait,
    /// Daemons keep running after the run, without a lease. The keeper must capture both output streams.
    WaitExceptDaemons,
}

/// Decides when to name the processes that a run waits for. The intervals double, so that the reports cannot
/// fill the socket of a frozen keeper, and block the guard.
pub(super) struct WaitNotices {
    due_after: u64,
    named: String,
}

impl WaitNotices {
    pub(super) const fn new(without_delay: bool) -> Self {
        Self { due_after: if without_delay { 0 } else { FIRST_NOTICE }, named: String::new() }
    }

    /// Returns the names if they are due after a wait of so many nanoseconds, and have changed.
    pub(super) fn next(&mut self, waited: u64, names: impl FnOnce() -> String) -> Option<String> {
        if waited < self.due_after {
            return None;
        }
        self.due_after = waited.saturating_mul(2);

        let names = names();
        if names.is_empty() || names == self.named {
            return None;
        }
        self.named.clone_from(&names);
        Some(names)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_day_of_changing_processes_makes_few_reports() {
        let mut notices = WaitNotices::new(false);
        let reports =
            (0..86_400).filter_map(|second| notices.next(second * 1_000_000_000, || second.to_string()));
        assert_eq!(reports.count(), 16);
    }
}
