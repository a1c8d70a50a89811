//! `--result-file`: the result of a run, for a program that must tell the command's exit codes from those of
//! simba.

use std::{
    ffi::{OsStr, OsString},
    fs::{self, File},
    io::{ErrorKind, Read, Write},
    os::unix::ffi::OsStrExt,
    path::{Path, PathBuf},
    time::Duration,
};

use rustix::fs::{Mode, OFlags};
use serde::Serialize;
use simba::{FencingToken, LeaseName, RevokeReason};

use crate::{
    duration::millis,
    exit::{BUSY, DENIED, Exit, INTERNAL, MISSING, NOT_EXECUTABLE, OUTPUT, USAGE},
    keeper::Outcome,
    once::Done,
    output::log,
};

/// What `simba run` has done.
pub(super) enum Run {
    Finished(FinishedRun),
    /// Nothing, because the key of `--once` is done.
    Skipped(Done),
}

/// A run that is over.
pub(super) struct FinishedRun {
    pub(super) token: FencingToken,
    pub(super) outcome: Outcome,
    /// Why the term ended before the release, if it did.
    pub(super) lost: Option<RevokeReason>,
    /// Whether the term lasted until the release.
    pub(super) lasted: bool,
    /// Whether the release right after the command found the lease taken away.
    pub(super) ran_unprotected: bool,
    pub(super) held: Duration,
    /// Why the key of `--once` is not known to be done, although the command has exited with 0.
    pub(super) unrecorded: Option<Exit>,
}

/// The result of a run, or the reason why there was none.
#[derive(Debug, Default, Serialize)]
pub(super) struct RunResult {
    v: u8,
    outcome: &'static str,
    /// `None` if the command line was not understood.
    lease: Option<String>,
    token: Option<String>,
    /// Why the term ended before the release.
    reason: Option<&'static str>,
    held_ms: Option<u64>,
    /// The command's own exit code, or 128 and the number of the signal that ended it.
    exit: Option<u8>,
}

impl RunResult {
    pub(super) fn new(lease: &LeaseName, run: &Result<Run, Exit>) -> Self {
        let run = match run {
            Ok(Run::Finished(run)) => run,
            Ok(Run::Skipped(_)) => return Self::without_run(Some(lease), "already_done"),
            Err(exit) => {
                let (outcome, code) = match exit.code {
                    BUSY => ("busy", None),
                    NOT_EXECUTABLE | MISSING => ("ran", Some(exit.code)),
                    _ => ("not_run", None),
                };
                return Self { exit: code, ..Self::without_run(Some(lease), outcome) };
            }
        };

        let (outcome, exit) = match run.outcome {
            Outcome::Exited(code) if run.unrecorded.is_some() => ("unrecorded", Some(code)),
            Outcome::Exited(code) if run.ran_unprotected => ("lost", Some(code)),
            Outcome::Exited(code) | Outcome::NotStarted(code) => ("ran", Some(code)),
            Outcome::TooLong | Outcome::WaitedTooLong => ("too_long", None),
            Outcome::Lost | Outcome::Stalled => ("lost", None),
            Outcome::GuardDied => ("guard_died", None),
            Outcome::NoGuard => ("not_run", None),
        };

        Self {
            token: Some(run.token.to_string()),
            reason: run.lost.map(RevokeReason::as_str),
            held_ms: Some(millis(run.held)),
            exit,
            ..Self::without_run(Some(lease), outcome)
        }
    }

    fn without_run(lease: Option<&LeaseName>, outcome: &'static str) -> Self {
        Self { v: 1, outcome, lease: lease.map(ToString::to_string), ..Self::default() }
    }
}

/// The target of the result.
pub(super) enum ResultFile {
    /// Replaced as a whole, so that no reader sees a part of the result.
    File(PathBuf),
    /// A pipe, a terminal or a device. The result is appended at the end of the run.
    Stream(PathBuf),
}

impl ResultFile {
    /// Checks that the result can be written, before anything runs: if nobody learns of the run, somebody may
    /// run the command again. From now on the file says that nothing ran, and an earlier result is gone.
    pub(super) fn begin(path: &Path, lease: Option<&LeaseName>) -> Result<Self, Exit> {
        let target = resolve(path);
        let kind = match fs::metadata(&target) {
            Ok(found) => Some(found.file_type()),
            Err(error) if error.kind() == ErrorKind::NotFound => None,
            Err(error) => return Err(refused(path, &error)),
        };

        match kind {
            Some(kind) if kind.is_dir() => Err(Exit::new(
                USAGE,
                format!("cannot write the result to {}: it is a directory; specify a file", path.display()),
            )),
            Some(kind) if !kind.is_file() => Ok(Self::Stream(target)),
            Some(_) if holds_something_else(&target) => {
                let text = format!(
                    "refusing to overwrite {}: it is not a result file; specify a different file",
                    path.display()
                );
                Err(Exit::new(USAGE, text))
            }
            Some(_) | None => {
                let file = Self::File(target);
                file.write(&RunResult::without_run(lease, "not_run"))?;
                Ok(file)
            }
        }
    }

    /// Writes that the command starts. This stays in the file if this process is killed.
    pub(super) fn starts(&self, lease: &LeaseName, token: FencingToken) -> Result<(), Exit> {
        let token = Some(token.to_string());
        match self {
            Self::File(_) => {
                self.write(&RunResult { token, ..RunResult::without_run(Some(lease), "unfinished") })
            }
            Self::Stream(_) => Ok(()),
        }
    }

    pub(super) fn write(&self, result: &RunResult) -> Result<(), Exit> {
        let text = serde_json::to_string(result).map_err(|error| Exit::new(INTERNAL, error.to_string()))?;
        let (path, written) = match self {
            Self::File(path) => (path, replace(path, text + "\n")),
            Self::Stream(path) => (path, append(path, text + "\n")),
        };
        written.map_err(|error| refused(path, &error))
    }
}

/// Writes that nothing ran, for a command line with a fault. Otherwise an earlier result would seem to be
/// that of this run.
pub(crate) fn write_not_run(path: &Path) {
    if let Err(exit) = ResultFile::begin(path, None) {
        log::warn(exit.message);
    }
}

/// Finds the file in a command line that may be wrong in other places.
pub(crate) fn named_in(line: impl Iterator<Item = OsString>) -> Option<PathBuf> {
    const FLAG: &[u8] = b"--result-file";
    let mut words = line.take_while(|word| word != "--");
    let word = words.find(|word| word.as_bytes().starts_with(FLAG))?;
    match word.as_bytes()[FLAG.len()..].split_first() {
        None => words.next().filter(|word| !word.as_bytes().starts_with(b"-")).map(PathBuf::from),
        Some((b'=', path)) => Some(PathBuf::from(OsStr::from_bytes(path))),
        Some(_) => None,
    }
}

/// Follows links, also one to a file that does not exist yet.
fn resolve(path: &Path) -> PathBuf {
    fs::canonicalize(path).unwrap_or_else(|_| match fs::read_link(path) {
        Ok(to) => path.parent().unwrap_or(Path::new("")).join(to),
        Err(_) => path.to_owned(),
    })
}

/// Whether the file contains anything but a result, such as a script or the store, named by mistake.
fn holds_something_else(path: &Path) -> bool {
    const MARK: &[u8] = b"{\"v\":";
    let mut begin = Vec::new();
    let read = File::open(path).and_then(|file| file.take(MARK.len() as u64).read_to_end(&mut begin));
    read.is_ok() && !begin.is_empty() && begin != MARK
}

fn replace(path: &Path, text: String) -> std::io::Result<()> {
    let mut part = path.as_os_str().to_owned();
    part.push(format!(".{}", std::process::id()));
    let part = PathBuf::from(part);
    let written = fs::write(&part, text).and_then(|()| {
        if let Ok(before) = fs::metadata(path) {
            fs::set_permissions(&part, before.permissions())?;
        }
        fs::rename(&part, path)
    });
    if written.is_err() {
        // It may not exist.
        drop(fs::remove_file(&part));
    }
    written
}

/// Writes to a stream without waiting for a reader.
fn append(path: &Path, text: String) -> std::io::Result<()> {
    let flags = OFlags::WRONLY | OFlags::APPEND | OFlags::NONBLOCK | OFlags::NOCTTY | OFlags::CLOEXEC;
    let mut stream = File::from(rustix::fs::open(path, flags, Mode::empty())?);
    stream.write_all(text.as_bytes())
}

fn refused(path: &Path, error: &std::io::Error) -> Exit {
    let code = match error.kind() {
        ErrorKind::NotFound => USAGE,
        ErrorKind::PermissionDenied | ErrorKind::ReadOnlyFilesystem => DENIED,
        _ => OUTPUT,
    };
    Exit::new(code, format!("cannot write the result to {}: {error}", path.display()))
}
