//! Failed calls, and what they prove.

use alloc::string::String;
use core::fmt;

/// The effect of a failed call on the store.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Effect {
    /// The store has done nothing.
    None,
    /// Unknown: the store may have done it, or may still do it.
    Unknown,
}

/// Why a call failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum FailureKind {
    /// The store cannot be reached, or the connection broke.
    Unreachable,
    /// The call timed out.
    TimedOut,
    /// The store cannot do it now: it is locked, overloaded, full, or in a failover.
    Busy,
    /// The store refuses: a missing right, a wrong password, a read-only file or replica.
    Denied,
    /// The store does not fit: the schema is missing or of another version, a file is damaged, or a setting
    /// makes leases unsafe.
    Unsuitable,
}

/// What is behind a failure, in the cases that Simba treats differently from others of the same kind.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum Cause {
    /// The store is not the one that `store_id` names.
    OtherStore,
    /// This client has rejected the server's certificate, so another attempt would end the same way.
    Certificate,
    /// The server answers, but it is a standby or read-only.
    Standby,
    /// An open transaction locks a lease that the call releases.
    Blocked,
    /// The session expired while the call waited for a lock.
    SessionExpired,
}

/// A failed call.
///
/// `message` is human-readable. It says what failed, why, and what to do. It never contains a secret.
///
/// ```
/// use simba_backend::{Effect, Failure, FailureKind};
///
/// let failure = Failure::new(FailureKind::TimedOut, Effect::Unknown, "no answer within 5s");
/// assert_eq!(failure.to_string(), "no answer within 5s");
/// ```
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Failure {
    /// Why.
    pub kind: FailureKind,
    /// Its effect on the store.
    pub effect: Effect,
    /// What is behind it, if Simba acts on that.
    pub cause: Option<Cause>,
    /// The human-readable message.
    pub message: String,
}

impl Failure {
    /// Creates a failure.
    #[must_use]
    pub fn new(kind: FailureKind, effect: Effect, message: impl Into<String>) -> Self {
        Self { kind, effect, cause: None, message: message.into() }
    }

    /// Sets the cause.
    #[must_use]
    pub fn caused_by(self, cause: impl Into<Option<Cause>>) -> Self {
        Self { cause: cause.into(), ..self }
    }
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.message)
    }
}

impl core::error::Error for Failure {}
