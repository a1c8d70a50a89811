//! Translates errors of `SQLite`: what they prove, and what to do.

use std::path::Path;

use rusqlite::{Error, ErrorCode};
use simba_backend::{Effect, Failure, FailureKind};

/// An error before the commit: nothing has changed.
pub(crate) fn before(path: &Path, error: &Error) -> Failure {
    translate(path, error, Effect::None)
}

/// An error of the commit, which may have succeeded.
pub(crate) fn at_commit(path: &Path, error: &Error) -> Failure {
    translate(path, error, Effect::Unknown)
}

fn translate(path: &Path, error: &Error, effect: Effect) -> Failure {
    let path = path.display();
    let Error::SqliteFailure(inner, _) = error else {
        let text = format!("{path}: cannot read a record ({error}); check the file with `simba doctor`");
        return Failure::new(FailureKind::Unsuitable, effect, text);
    };

    // A full disk rolls the commit back.
    let effect = if inner.code == ErrorCode::DiskFull { Effect::None } else { effect };
    let (kind, text) = match inner.code {
        ErrorCode::DatabaseBusy | ErrorCode::DatabaseLocked => (
            FailureKind::Busy,
            format!(
                "{path} is locked by another process for longer than this call's timeout; look for a long-running transaction on it"
            ),
        ),
        ErrorCode::OperationInterrupted => {
            (FailureKind::TimedOut, format!("{path}: the call timed out; retrying"))
        }
        ErrorCode::ReadOnly => (
            FailureKind::Denied,
            format!(
                "{path} is read-only for this user; give the user write permission on the file and its directory"
            ),
        ),
        ErrorCode::PermissionDenied | ErrorCode::AuthorizationForStatementDenied => (
            FailureKind::Denied,
            format!("{path}: access denied; give the user read and write permission on the file"),
        ),
        ErrorCode::CannotOpen => (
            FailureKind::Denied,
            format!("cannot open {path}; check that its directory exists and that this user can write to it"),
        ),
        ErrorCode::DiskFull => {
            (FailureKind::Busy, format!("{path}: the disk is full, and nothing has changed; free some space"))
        }
        ErrorCode::NotADatabase | ErrorCode::DatabaseCorrupt => (
            FailureKind::Unsuitable,
            format!(
                "{path} is not an SQLite database, or it is corrupt; use another file, or restore a backup. Simba has not changed it"
            ),
        ),
        ErrorCode::SystemIoFailure => {
            (FailureKind::Unreachable, format!("{path}: cannot read or write ({error}); check the disk"))
        }
        _ => (FailureKind::Unsuitable, format!("{path}: {error}; check the file with `simba doctor`")),
    };

    Failure::new(kind, effect, text)
}

pub(crate) fn unsuitable(text: impl Into<String>) -> Failure {
    Failure::new(FailureKind::Unsuitable, Effect::None, text)
}

pub(crate) fn denied(text: impl Into<String>) -> Failure {
    Failure::new(FailureKind::Denied, Effect::None, text)
}

pub(crate) fn timed_out(path: &Path) -> Failure {
    let text = format!("{}: the call timed out before it could start; retrying", path.display());
    Failure::new(FailureKind::TimedOut, Effect::None, text)
}
