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

use super::{Launch, Shortage, stdin::receive_descriptor};
use crate::{
    exit::{MISSING, NOT_EXECUTABLE, unstarted},
    output::log,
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

    let Ok((mut guard, stdin)) = connect() else { return guard_has_exited() };

    // Changing the user clears the parent-death signal, so it comes first.
    let error = match Launch::apply(&mut command, &stdin).and_then(|()| die_with(args.guard)) {
        Ok(true) => {
            crate::systemd::service_home::supply(&mut command);
            command.args(rest).stdin(stdin).exec()
        }
        Ok(false) => return guard_has_exited(),
        Err(error) => error,
    };

    // The keeper logs a shortage, once for all attempts.
    let shortage = Shortage::of(&error);
    if shortage.is_none() {
        let advice = if error.kind() == ErrorKind::NotFound && Path::new(program).exists() {
            "; the file exists but its interpreter or dynamic loader does not: check its #! line, or whether it was built for another system"
        } else {
            ""
        };
        log::warn(format!("cannot run {}: {error}{advice}", program.display()));
    }

    // Reports the failed start explicitly. The exit code is ambiguous: a script may return 127 after half its
    // work.
    guard.write_all(&[shortage.map_or(0, Shortage::number)]).ok();
    ExitCode::from(unstarted(error.kind()))
}

/// Nobody would end the command in time.
fn guard_has_exited() -> ExitCode {
    log::warn("cannot run the command: its guard process has exited");
    ExitCode::from(NOT_EXECUTABLE)
}

/// Waits until the guard lets the command start. Returns the socket to the guard, which an `exec` closes, and
/// the command's standard input.
fn connect() -> io::Result<(UnixStream, OwnedFd)> {
    let guard = UnixStream::from(io::stdin().as_fd().try_clone_to_owned()?);
    receive_descriptor(&guard).map(|stdin| (guard, stdin))
}
