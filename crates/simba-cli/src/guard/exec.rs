//! `simba __exec`: sets the parent-death signal, which an `exec` keeps, and becomes the command. So no `fork` of our own is needed.

use std::{
    ffi::OsString,
    fs::OpenOptions,
    io::{self, ErrorKind, Write},
    os::unix::process::CommandExt,
    path::Path,
    process::{Command, ExitCode},
};

use rustix::process::{Signal, getppid, set_parent_process_death_signal};

use crate::{
    exit::{MISSING, NOT_EXECUTABLE, unstarted},
    log,
};

/// The arguments from the guard.
#[derive(Debug, clap::Args)]
pub(crate) struct ExecArgs {
    /// The guard, which must still be the parent.
    #[arg(long)]
    guard: u32,
    /// The guard's descriptor of a pipe that learns of a command that cannot be started.
    #[arg(long)]
    unstarted: i32,
    /// The command.
    #[arg(last = true, required = true)]
    command: Vec<OsString>,
}

pub(crate) fn exec(args: &ExecArgs) -> ExitCode {
    let Some((program, rest)) = args.command.split_first() else { return ExitCode::from(MISSING) };
    let set = set_parent_process_death_signal(Some(Signal::KILL));
    let parent = getppid().map(|pid| pid.as_raw_nonzero().get().unsigned_abs());
    if set.is_err() || parent != Some(args.guard) {
        // Nobody would end the command in time.
        log::warn("cannot run the command: its guard process has exited");
        return ExitCode::from(NOT_EXECUTABLE);
    }
    let error = Command::new(program).args(rest).exec();
    let advice = if error.kind() == ErrorKind::NotFound && Path::new(program).exists() {
        "; the file exists but its interpreter or dynamic loader does not: check its #! line, or whether it was built for another system"
    } else {
        ""
    };
    log::warn(format!("cannot run {}: {error}{advice}", program.display()));
    // Without the report the guard takes this for the command's own exit code.
    report(args).ok();
    ExitCode::from(unstarted(error.kind()))
}

/// A script may return 127 after half its work. So the guard learns that this is no code of the command.
fn report(args: &ExecArgs) -> io::Result<()> {
    let pipe = format!("/proc/{}/fd/{}", args.guard, args.unstarted);
    OpenOptions::new().write(true).open(pipe)?.write_all(b"!")
}
