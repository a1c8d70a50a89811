//! `simba __exec`: sets the parent-death signal, which an `exec` keeps, and becomes the command. So no `fork`
//! of our own is needed.

use std::{
    ffi::OsString,
    io::{self, ErrorKind, Write},
    os::{
        fd::{AsFd, OwnedFd},
        unix::{net::UnixStream, process::CommandExt},
    },
    path::Path,
    process::{Command, ExitCode},
};

use super::{Launch, stdin::receive_descriptor};
use crate::{
    exit::{MISSING, NOT_EXECUTABLE, unstarted},
    log,
    platform::die_with,
};

/// The arguments from the guard.
#[derive(Debug, clap::Args)]
pub(crate) struct ExecArgs {
    /// The guard, which must still be the parent.
    #[arg(long)]
    guard: u32,
    /// The command.
    #[arg(last = true, required = true)]
    command: Vec<OsString>,
}

pub(crate) fn exec(args: &ExecArgs) -> ExitCode {
    let Some((program, rest)) = args.command.split_first() else { return ExitCode::from(MISSING) };
    let mut command = Command::new(program);

    // Changing the user clears the parent-death signal, so it comes first.
    let connected = connect().map(|(guard, stdin)| (Launch::apply(&mut command, &stdin), guard, stdin));
    let Some((launched, mut guard, stdin)) = connected.ok().filter(|_| die_with(args.guard)) else {
        // Nobody would end the command in time.
        log::warn("cannot run the command: its guard process has exited");
        return ExitCode::from(NOT_EXECUTABLE);
    };

    let error = launched.err().unwrap_or_else(|| command.args(rest).stdin(stdin).exec());
    let advice = if error.kind() == ErrorKind::NotFound && Path::new(program).exists() {
        "; the file exists but its interpreter or dynamic loader does not: check its #! line, or whether it was built for another system"
    } else {
        ""
    };
    log::warn(format!("cannot run {}: {error}{advice}", program.display()));

    // Reports the failed start explicitly. The exit code is ambiguous: a script may return 127 after half its
    // work.
    guard.write_all(b"!").ok();
    ExitCode::from(unstarted(error.kind()))
}

/// Waits until the guard lets the command start. Returns the socket to the guard, which an `exec` closes, and
/// the command's standard input.
fn connect() -> io::Result<(UnixStream, OwnedFd)> {
    let guard = UnixStream::from(io::stdin().as_fd().try_clone_to_owned()?);
    receive_descriptor(&guard).map(|stdin| (guard, stdin))
}
