//! Lends the terminal of a shell's job to a command in another process group.
//!
//! Only the foreground group may read from a terminal, and only it gets Ctrl-C. Handing the terminal over at
//! the start would hide Ctrl-C from the keeper, and stop a pager in the same pipeline. So the command gets it
//! only when the kernel has stopped it for using it.

use std::fs::File;

use nix::sys::signal::{SigSet, SigmaskHow, Signal::SIGTTOU};
use rustix::{
    io::Errno,
    process::{Pid, Signal, WaitStatus, kill_process_group, test_kill_process_group},
    termios::{tcgetpgrp, tcsetpgrp},
};

pub(super) struct Terminal {
    device: File,
    /// The keeper's group.
    job: Pid,
}

impl Terminal {
    pub(super) fn of(job: Pid) -> Option<Self> {
        Some(Self { device: File::open("/dev/tty").ok()?, job })
    }

    pub(super) fn is_with(&self, group: Pid) -> bool {
        tcgetpgrp(&self.device) == Ok(group)
    }

    /// Reacts to a stop or the exit of the command's first process. The job gets the signals that the
    /// terminal sent to the command alone.
    pub(super) fn follow(&self, command: Pid, status: WaitStatus) {
        let signal = status.stopping_signal().or(status.terminating_signal());
        let (group, signal) = match signal.and_then(Signal::from_named_raw) {
            Some(Signal::TTIN | Signal::TTOU) if self.is_with(self.job) || self.is_with(command) => {
                self.give_to(command);
                (command, Signal::CONT)
            }
            // The job is in the background. After `fg`, the keeper continues the command, which tries again.
            Some(signal @ (Signal::TTIN | Signal::TTOU)) => (self.job, signal),
            Some(signal @ (Signal::TSTP | Signal::INT | Signal::QUIT)) if self.take_back(command) => {
                (self.job, signal)
            }
            _ => return,
        };
        // It may be gone.
        kill_process_group(group, signal).ok();
    }

    /// Returns whether the command had the terminal. A terminal need not name a group that has exited.
    pub(super) fn take_back(&self, command: Pid) -> bool {
        let was_lent = tcgetpgrp(&self.device)
            .is_ok_and(|front| front == command || test_kill_process_group(front) == Err(Errno::SRCH));
        if was_lent {
            self.give_to(self.job);
        }
        was_lent
    }

    fn give_to(&self, group: Pid) {
        // A process in the background may do this only while it blocks that signal.
        if let Ok(mask) = SigSet::from(SIGTTOU).thread_swap_mask(SigmaskHow::SIG_BLOCK) {
            // The group or the terminal may be gone.
            tcsetpgrp(&self.device, group).ok();
            mask.thread_set_mask().ok();
        }
    }
}
