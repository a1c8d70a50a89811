//! macOS: process groups, and no call beyond POSIX.

mod terminal;
mod tree;

use std::{
    env, io,
    os::unix::{net::SocketAddr, process::parent_id},
    path::PathBuf,
    process::{self, Command},
    sync::LazyLock,
    thread,
    time::Duration,
};

use rustix::process::{Signal, getpgrp};
use signal_hook::low_level::siginfo::Origin;
use terminal::Terminal;
pub(crate) use tree::{Tree, adopt_orphans, kill_abandoned, needs_waking, spare, take_statuses};

/// The command needs a group of its own. So does the guard, which has to survive a kill of the shell's job.
pub(crate) const SHARES_JOB: bool = false;

/// The system's first process gets the exit status of an orphan.
pub(crate) const REAPS_ORPHANS: bool = false;

/// The file of this program. After an upgrade it holds the new version.
pub(crate) fn own_program() -> PathBuf {
    env::current_exe().unwrap_or_else(|_| "simba".into())
}

/// Exits soon after the parent, but not after an `exec`. Returns whether `parent` is still the parent.
pub(crate) fn die_with(parent: u32) -> io::Result<bool> {
    let watch = move || {
        while parent_id() == parent {
            thread::sleep(Duration::from_millis(100));
        }
        process::exit(1);
    };
    if parent_id() != parent {
        return Ok(false);
    }

    thread::Builder::new().spawn(watch)?;
    Ok(true)
}

/// No abstract address stands in for a `TMPDIR` that is missing or too long.
pub(crate) fn socket_directories() -> [PathBuf; 2] {
    [env::temp_dir(), "/tmp".into()]
}

pub(crate) fn abstract_address(_: &[u8]) -> io::Result<SocketAddr> {
    Err(io::Error::other("a socket needs a writable directory with a short path; check TMPDIR"))
}

/// `sigaction` would need unsafe code. But a shell inherits the ignored signals, and POSIX forbids it to trap
/// them.
pub(crate) fn is_ignored(signal: Signal) -> bool {
    const PROBE: &str = "for n do unheard=$n; trap unheard= $n; kill -$n $$; echo $unheard; done";
    static IGNORED: LazyLock<Vec<u8>> = LazyLock::new(|| {
        let signals = [Signal::HUP, Signal::INT, Signal::QUIT, Signal::USR1, Signal::USR2];
        let mut shell = Command::new("/bin/sh");
        shell.env_clear().args(["-c", PROBE, "sh"]).args(signals.map(|signal| signal.as_raw().to_string()));
        shell.output().map_or_default(|output| output.stdout)
    });
    String::from_utf8_lossy(&IGNORED).lines().any(|number| number.parse() == Ok(signal.as_raw()))
}

/// macOS does not mark the signals of a terminal, so each one counts that arrives while this process is in
/// the foreground.
pub(crate) fn is_from_terminal(_: &Origin) -> bool {
    Terminal::of(getpgrp()).is_some_and(|terminal| terminal.is_with(getpgrp()))
}

/// There is no safe binding for `initgroups` on macOS, and a job must not keep the groups of root.
pub(crate) fn prepare_for_user(_: &nix::unistd::User) -> io::Result<()> {
    Err(io::Error::other("this needs Linux; start one `simba cron` for each user instead"))
}
