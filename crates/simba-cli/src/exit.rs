//! Exit codes, and errors that end the process.

use std::{io::ErrorKind, process::ExitCode, sync::OnceLock};

use rustix::process::Signal;
use simba::backend::{Failure, FailureKind};

use crate::{duration::show, guard::Shortage};

/// For queries: the lease is free, or the doctor has warnings.
pub(crate) const NO: u8 = 1;
/// Wrong usage.
pub(crate) const USAGE: u8 = 64;
/// The store cannot be reached, or is unsuitable.
pub(crate) const UNAVAILABLE: u8 = 69;
/// A bug of this program.
pub(crate) const INTERNAL: u8 = 70;
/// Standard output could not be written.
pub(crate) const OUTPUT: u8 = 74;
/// The lease is busy, or a wait timed out.
pub(crate) const BUSY: u8 = 75;
/// Missing privileges.
pub(crate) const DENIED: u8 = 77;
/// The settings contradict each other.
pub(crate) const CONFIG: u8 = 78;
/// The lease was lost while the command ran.
pub(crate) const LOST: u8 = 79;
/// The command ran longer than `--max-run`, or `simba wait` timed out.
pub(crate) const TIMED_OUT: u8 = 124;

/// The command cannot be started.
pub(crate) const NOT_EXECUTABLE: u8 = 126;
/// The command does not exist.
pub(crate) const MISSING: u8 = 127;

/// Replaces the library's refusal of a store with another ID, if the user has not set `store_id`.
pub(crate) static OTHER_STORE: OnceLock<Exit> = OnceLock::new();

/// The exit code of a shell for a command that cannot be started.
pub(crate) fn unstarted(error: ErrorKind) -> u8 {
    if error == ErrorKind::NotFound { MISSING } else { NOT_EXECUTABLE }
}

/// Why the process ends without success.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Exit {
    pub(crate) code: u8,
    /// For standard error, a line or more; empty for nothing.
    pub(crate) message: String,
}

impl Exit {
    pub(crate) fn new(code: u8, message: impl Into<String>) -> Self {
        Self { code, message: message.into() }
    }

    /// A signal ended this process before its command started. The code is that of a shell: 128 and the
    /// signal's number.
    pub(crate) fn by_signal(signal: Signal) -> Self {
        Self::new(128u8.saturating_add(u8::try_from(signal.as_raw()).unwrap_or(0)), "")
    }

    /// The system refused a thread.
    pub(crate) fn no_thread(error: &std::io::Error) -> Self {
        let why = Shortage::of(error).map_or_else(|| error.to_string(), |shortage| shortage.to_string());
        Self::new(INTERNAL, format!("cannot start a thread: {why}"))
    }

    pub(crate) fn bug(what: impl std::fmt::Display) -> Self {
        Self::new(INTERNAL, format!("{what}; this is a bug in simba, please report it"))
    }
}

impl From<Exit> for ExitCode {
    fn from(exit: Exit) -> Self {
        Self::from(exit.code)
    }
}

impl From<&Failure> for Exit {
    fn from(failure: &Failure) -> Self {
        if let Some(exit) = OTHER_STORE.get().filter(|_| failure.is_other_store()) {
            return exit.clone();
        }

        let code = match failure.kind {
            FailureKind::Denied => DENIED,
            FailureKind::Unreachable
            | FailureKind::TimedOut
            | FailureKind::Busy
            | FailureKind::Unsuitable => UNAVAILABLE,
        };
        Self::new(code, failure.message.clone())
    }
}

impl From<simba::Error> for Exit {
    fn from(error: simba::Error) -> Self {
        match &error {
            simba::Error::Store(failure) => Self::from(&**failure),
            // The library's own text says that the client goes on; this process ends.
            simba::Error::NotReady { waited, last } => {
                let (code, why) = match last {
                    Some(failure) => (Self::from(&**failure).code, &*failure.message),
                    None => (UNAVAILABLE, "the store did not respond"),
                };
                Self::new(
                    code,
                    format!("cannot open a session with the store within {}: {why}", show(*waited)),
                )
            }
            simba::Error::Name(_)
            | simba::Error::Url(_)
            | simba::Error::StoreNotCompiled(_)
            | simba::Error::Address(_)
            | simba::Error::Partitions { .. }
            | simba::Error::Slots { .. }
            | simba::Error::Schedule(_)
            | simba::Error::NoPlacement
            | simba::Error::NoSchedule(_)
            | simba::Error::GroupName(_) => Self::new(USAGE, error.to_string()),
            simba::Error::NoKeyedLocks => Self::new(
                USAGE,
                "this store does not support keyed locks; remove --key and use a bounded set of names, or use another store",
            ),
            simba::Error::Record(_) => Self::new(UNAVAILABLE, error.to_string()),
            simba::Error::StillLed { .. } | simba::Error::Unconverted(_) => Self::new(BUSY, error.to_string()),
            simba::Error::SlotsDiffer { .. } => Self::new(CONFIG, error.to_string()),
            simba::Error::System { .. } => Self::new(INTERNAL, error.to_string()),
            _ => Self::bug(error),
        }
    }
}

impl From<simba::LockError> for Exit {
    fn from(error: simba::LockError) -> Self {
        match error {
            simba::LockError::Simba(error) => error.into(),
            simba::LockError::TimedOut { failure: Some(ref failure), .. } => {
                Self::new(Self::from(&**failure).code, error.to_string())
            }
            _ => Self::new(if error.is_store_unavailable() { UNAVAILABLE } else { BUSY }, error.to_string()),
        }
    }
}

impl From<std::io::Error> for Exit {
    fn from(error: std::io::Error) -> Self {
        Self::new(INTERNAL, format!("operating system error: {error}"))
    }
}
