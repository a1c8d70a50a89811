//! The guard: a process that holds the deadline and ends a command before it, whatever happens to the keeper.
//!
//! # The problem
//! `simba run` renews a lease and runs a command. If the renewing process freezes, hangs or is killed, the
//! command runs on while another process gets the lease.
//!
//! # Wrong answers
//! * *The keeper ends the command when a renewal fails.* A frozen keeper does nothing.
//! * *The parent-death signal.* It comes when the keeper is killed, not when it freezes, and it does not
//!   reach grandchildren.
//! * *A timer in the command.* A command can be any program.
//!
//! # The idea
//! ```text
//! keeper --deadline--> guard --starts--> command --> its children
//! ```
//! The **keeper** holds the session. The **guard** is one thread without a runtime or a store. It starts the
//! command, and is the subreaper of all its descendants. After each renewal the keeper sends it the new
//! deadline, an instant of the boot-time clock. Until the next one arrives, the guard enforces the last
//! deadline: it sends the stop signal at `deadline - kill-after`, and kills the whole tree a lead before the
//! deadline.
//!
//! | event | what happens |
//! |---|---|
//! | no renewal succeeds | the guard sends the stop signal, then kills, before the deadline |
//! | keeper frozen | the same, by the last deadline |
//! | keeper killed | the control socket closes, and the guard kills the tree at once |
//! | guard frozen | the keeper kills the guard and the tree before the deadline |
//! | guard killed | the command dies by the parent-death signal; the keeper, a subreaper too, inherits and kills the rest |
//! | command exits | the guard [waits for its other processes, leaves or terminates them](children); only then does the keeper release the lease |
//!
//! The guard finds the tree through `/proc` by parentage: a process that left its group or its session is
//! still a descendant of its subreaper. It kills until it has no child any more, which alone proves that none
//! is left.
//!
//! There is no `fork` and no unsafe code. The keeper starts its own program again as `__guard`, and that
//! starts it again as `__exec`, which sets the parent-death signal and becomes the command. The control
//! socket is the guard's standard input. The command's standard input travels through it, and then through a
//! second socket to `__exec`.
//!
//! # Limits
//! * This describes Linux. On macOS the [platform](crate::platform) supervises a process group, which a
//!   daemon can leave.
//! * [Daemons, and background work past its time limit,](children) outlive a command that has exited.
//! * A process in an uninterruptible wait in the kernel dies only when that wait ends.
//! * A suspended machine suspends the command too. After waking the command runs until the guard looks at the
//!   clock, a fraction of a second.
//! * If keeper and guard are killed in the same instant, the command dies, but its children live on.
//! * Nothing undoes the requests that a command has sent to other machines.

mod children;
mod entry;
mod exec;
mod handle;
mod launch;
mod notice;
mod process;
mod shortage;
mod stdin;
mod wire;

pub(crate) use children::{Children, MAX_SESSION_WAIT};
pub(crate) use entry::run_if_internal;
pub(crate) use handle::{CommandSpec, GuardHandle, KillTiming, Pipes, has_guards, reap_orphans};
pub(crate) use launch::{Launch, raise_file_limit};
pub(crate) use notice::flags_as_keys;
pub(crate) use shortage::Shortage;
pub(crate) use stdin::Stdin;
pub(crate) use wire::{Ended, LeftRunning, Order, Report, signal_from_name};

use std::{os::unix::process::CommandExt, process::Command};

/// Starts this program again.
fn own_program() -> Command {
    let mut command = Command::new(crate::platform::own_program());
    command.arg0("simba");
    command
}
