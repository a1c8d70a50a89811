//! The wait of a job or a hook whose command cannot start, because the host is short of something.
//!
//! # The problem
//! A thousand jobs are due together, and the system refuses the processes of most. Those have done nothing
//! yet, so they can start later.
//!
//! # Wrong answers
//! * *Each retries on its own timer.* The failing attempts load a host that is at its limit, and take from
//!   each other what one of them would need.
//! * *Wait for another command to exit.* Another program may be the cause, and no command may be running.
//!
//! # The idea
//! Each command that exits lets one waiting command try again. Besides, they take turns at one timer. A
//! command holds no process, thread or descriptor while it waits, so they cannot block each other.
//!
//! # Limits
//! A command that has started may be refused its own processes. That is an ordinary failure.

use std::time::Duration;

use tokio::sync::{Mutex, Notify};

use crate::{
    duration::show,
    guard::{Shortage, has_guards},
    output::log,
};

/// The time between two attempts of this process, unless a command exits.
const RETRY_INTERVAL: Duration = Duration::from_millis(250);

/// How long a command waits while this process runs no other. Then another host should take over.
const MAX_IDLE_WAIT: Duration = Duration::from_secs(120);

/// How long a command waits at most. The other commands may never exit.
const MAX_WAIT: Duration = Duration::from_secs(3_600);

static EXITS: Notify = Notify::const_new();
static TIMER: Mutex<()> = Mutex::const_new(());

/// Lets the next waiting command try again.
pub(super) fn command_exited() {
    EXITS.notify_one();
}

/// Waits until it is the caller's turn to try again.
pub(crate) async fn next_turn() {
    let timer = async {
        let _turn = TIMER.lock().await;
        tokio::time::sleep(RETRY_INTERVAL).await;
    };

    tokio::select! {
        biased;
        () = EXITS.notified() => {}
        () = timer => {}
    }
}

/// Decides how long one command waits. Instants are nanoseconds of the boot-time clock.
#[derive(Default)]
pub(crate) struct Postponement {
    first_refused_at: Option<u64>,
    /// Since when this process has run no other command.
    idle_since: Option<u64>,
}

impl Postponement {
    /// Returns whether the command should try again. Logs the beginning of its wait, and giving up.
    pub(crate) fn continues(&mut self, subject: &str, shortage: Shortage, now: u64) -> bool {
        if self.first_refused_at.is_none() {
            log::warn(format!("{subject} waits to start: {shortage}, or run fewer jobs at once"));
        }

        let continues = self.is_within_limits(now, has_guards());
        if !continues {
            log::warn(format!("{subject} gives up after waiting {}", show(self.waited(now))));
        }
        continues
    }

    pub(crate) fn waited(&self, now: u64) -> Duration {
        since(self.first_refused_at, now)
    }

    fn is_within_limits(&mut self, now: u64, are_others_running: bool) -> bool {
        self.first_refused_at.get_or_insert(now);
        if are_others_running {
            self.idle_since = None;
        } else {
            self.idle_since.get_or_insert(now);
        }

        self.waited(now) < MAX_WAIT && since(self.idle_since, now) < MAX_IDLE_WAIT
    }
}

fn since(start: Option<u64>, now: u64) -> Duration {
    Duration::from_nanos(now.saturating_sub(start.unwrap_or(now)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_shortage_that_never_ends_ends_the_wait() {
        let gives_up_at = |others_run_until: u64| {
            let mut postponement = Postponement::default();
            (0..10_000).find(|second| {
                !postponement.is_within_limits(second * 1_000_000_000, *second < others_run_until)
            })
        };

        assert_eq!([0, 1_000, u64::MAX].map(gives_up_at), [120, 1_120, 3_600].map(Some));
    }
}
