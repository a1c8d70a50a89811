//! An event as people read it.

use std::fmt::{self, Display};

use simba_backend::{FencingToken, LeaseName};
use simba_core::RevokeReason;

/// How much an event matters to an operator.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Severity {
    /// It happens all the time, or another event reports it too.
    Routine,
    /// A change in normal operation.
    Info,
    /// Something has failed, and the client continues or retries.
    Warning,
    /// A lease or data was lost, or an operator must act.
    Error,
}

/// What [`Event::describe`](crate::Event::describe) returns. `Display` prints the summary and the cause.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct EventDescription {
    /// How much the event matters.
    pub severity: Severity,
    /// What has happened, without the name of the lease.
    pub summary: String,
    /// The error behind it.
    pub cause: Option<String>,
    /// The lease, schedule or group.
    pub lease: Option<LeaseName>,
    /// The token of the term.
    pub token: Option<FencingToken>,
    /// Why the term has ended.
    pub reason: Option<RevokeReason>,
}

impl Severity {
    pub(super) fn says(self, summary: impl Display) -> EventDescription {
        EventDescription {
            severity: self,
            summary: summary.to_string(),
            cause: None,
            lease: None,
            token: None,
            reason: None,
        }
    }
}

impl EventDescription {
    pub(super) fn cause(self, cause: impl Display) -> Self {
        Self { cause: Some(cause.to_string()), ..self }
    }

    pub(super) fn lease(self, name: &LeaseName) -> Self {
        Self { lease: Some(name.clone()), ..self }
    }

    pub(super) fn term(self, name: &LeaseName, token: &FencingToken) -> Self {
        Self { token: Some(*token), ..self.lease(name) }
    }

    pub(super) fn reason(self, reason: RevokeReason) -> Self {
        Self { reason: Some(reason), ..self }
    }
}

impl Display for EventDescription {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.cause {
            Some(cause) => write!(f, "{}: {cause}", self.summary),
            None => f.write_str(&self.summary),
        }
    }
}
