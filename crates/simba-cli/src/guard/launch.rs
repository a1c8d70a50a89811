//! The user, the working directory and the environment of a job's command.
//!
//! Only `__exec` applies them. So the guard keeps its user, and the job can neither signal it nor influence
//! it with `LD_PRELOAD`.

use std::{
    collections::BTreeMap,
    env,
    ffi::OsString,
    io,
    os::{
        fd::{AsFd, OwnedFd},
        unix::fs::fchown,
    },
    path::PathBuf,
    process::Command,
    sync::OnceLock,
};

use nix::unistd::{User, geteuid, setgid, setuid};
use rustix::{
    fs::{FileType, fstat},
    process::{Resource, Rlimit, getrlimit, setrlimit},
};
use serde::{Deserialize, Serialize};

use super::Shortage;

/// Carries a [`Launch`] to `__exec`. Arguments would show the job's environment to all users.
const VARIABLE: &str = "SIMBA_INTERNAL_LAUNCH";

/// Linux starts no program with an argument or an environment variable of this size.
const MAX_STRING_BYTES: usize = 128 * 1_024;

/// The limit on open files before this process raised it.
static FILE_LIMIT: OnceLock<Option<u64>> = OnceLock::new();

/// Each run takes six descriptors, and the usual soft limit is 1,024. Commands get the old limit back,
/// because `select` depends on it.
pub(crate) fn raise_file_limit() {
    /// macOS has no hard limit, but refuses a higher soft limit.
    const OPEN_MAX: u64 = 10_240;
    let limit = getrlimit(Resource::Nofile);
    let current = limit.maximum.or(limit.current.max(Some(OPEN_MAX)));
    if setrlimit(Resource::Nofile, Rlimit { current, ..limit }).is_ok() {
        FILE_LIMIT.get_or_init(|| limit.current);
    }
}

/// The settings of a command that it does not inherit from this process.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Launch {
    pub(crate) user: Option<String>,
    pub(crate) directory: Option<PathBuf>,
    pub(crate) env: BTreeMap<String, String>,
}

impl Launch {
    /// Looks the user up, and fails if this process cannot become that user.
    pub(crate) fn account(&self) -> io::Result<Option<User>> {
        let Some(name) = &self.user else { return Ok(None) };
        match User::from_name(name)? {
            Some(user) if geteuid().is_root() || geteuid() == user.uid => Ok(Some(user)),
            Some(_) => Err(io::Error::other(format!(
                "only root can run a job as {name:?}; start simba as root, or remove \"user\""
            ))),
            None => Err(io::Error::other(format!("there is no user {name:?} on this host"))),
        }
    }

    /// The working directory, unless it is inherited. System accounts often have no home directory.
    pub(crate) fn directory(&self, user: Option<&User>) -> Option<PathBuf> {
        let home = |user: &User| if user.dir.is_dir() { user.dir.clone() } else { "/".into() };
        self.directory.clone().or_else(|| user.map(home))
    }

    /// Fails if a command with these arguments could never start. Its environment travels as one variable.
    pub(crate) fn check_size(&self, mut arguments: impl Iterator<Item = OsString>) -> Result<(), String> {
        let size = self.encode(Some(u64::MAX)).map_or(0, |value| format!("{VARIABLE}={value}").len());
        let what = if size >= MAX_STRING_BYTES {
            "\"env\""
        } else if arguments.any(|argument| argument.len() >= MAX_STRING_BYTES) {
            "a command or one of its arguments"
        } else {
            return Ok(());
        };

        Err(format!(
            "{what} is too large to start a program with; the limit is 128 KiB, so move the data into a file"
        ))
    }

    fn encode(&self, file_limit: Option<u64>) -> serde_json::Result<String> {
        serde_json::to_string(&(self, file_limit))
    }

    /// Passes this to a guard. Any environment variable may hold a credential of the store, so a job with a
    /// user inherits only a few.
    pub(super) fn send(&self, guard: &mut Command) -> io::Result<()> {
        if self.user.is_some() {
            let is_harmless = |(name, _): &(OsString, _)| {
                name.to_str()
                    .is_some_and(|name| matches!(name, "PATH" | "LANG" | "TZ") || name.starts_with("LC_"))
            };
            guard.env_clear().envs(env::vars_os().filter(is_harmless));
        }
        guard.env(VARIABLE, self.encode(FILE_LIMIT.get().copied().flatten())?);
        Ok(())
    }

    /// Whether this guard runs a job of a file.
    pub(super) fn was_sent() -> bool {
        env::var_os(VARIABLE).is_some()
    }

    /// Applies what the keeper has sent to this process, which is about to become `command`.
    pub(super) fn apply(command: &mut Command, stdin: &OwnedFd) -> io::Result<()> {
        let Ok(sent) = env::var(VARIABLE) else { return Ok(()) };
        let (launch, current): (Self, Option<u64>) = serde_json::from_str(&sent)?;
        if current.is_some() {
            setrlimit(Resource::Nofile, Rlimit { current, ..getrlimit(Resource::Nofile) })?;
        }

        let user = launch.account()?;
        if let Some(user) = &user {
            become_user(user, stdin)
                .map_err(|error| explain(format!("cannot become the user {:?}", user.name), error))?;
            command.env("HOME", &user.dir).env("USER", &user.name).env("LOGNAME", &user.name);
        }

        if let Some(directory) = launch.directory(user.as_ref()) {
            env::set_current_dir(&directory)
                .map_err(|error| explain(format!("cannot enter {directory:?}"), error))?;
            command.env("PWD", directory);
        }

        command.env_remove(VARIABLE).envs(launch.env);
        Ok(())
    }
}

/// A shortage keeps its error number, by which the caller recognizes it.
fn explain(what: String, error: io::Error) -> io::Error {
    if Shortage::of(&error).is_some() { error } else { io::Error::other(format!("{what}: {error}")) }
}

fn become_user(user: &User, stdin: &OwnedFd) -> io::Result<()> {
    if user.uid == geteuid() {
        return Ok(());
    }
    crate::platform::prepare_for_user(user)?;
    // These pipes were made for this run. Only their owner can open them again, as `echo failed >/dev/stderr`
    // does.
    for stream in [stdin.as_fd(), io::stdout().as_fd(), io::stderr().as_fd()] {
        if FileType::from_raw_mode(fstat(stream)?.st_mode) == FileType::Fifo {
            fchown(stream, Some(user.uid.as_raw()), None).ok();
        }
    }
    setgid(user.gid)?;
    Ok(setuid(user.uid)?)
}
