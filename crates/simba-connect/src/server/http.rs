//! Classifies HTTP statuses: the kind of failure, and whether the request may have had an effect.

use std::fmt::Display;

use simba_backend::{Effect, Failure, FailureKind};

/// The failure for a status that the store itself has sent.
///
/// ```
/// use simba_backend::{Effect, FailureKind};
///
/// let failure = simba_connect::http_failure(503, "try later");
/// assert_eq!((failure.kind, failure.effect), (FailureKind::Busy, Effect::Unknown));
/// ```
pub fn http_failure(status: u16, text: impl Into<String>) -> Failure {
    let (kind, effect) = match status {
        401 | 403 => (FailureKind::Denied, Effect::None),
        429 => (FailureKind::Busy, Effect::None),
        408 | 500 | 502.. => (FailureKind::Busy, Effect::Unknown),
        _ => (FailureKind::Unsuitable, Effect::None),
    };
    Failure::new(kind, effect, text)
}

/// The failure for a response that lacks the store's own form. Whatever its status, it proves no more than a
/// 502: a proxy without a backend may answer 404, and a login page 200.
pub fn foreign_response(at: impl Display, status: impl Display) -> Failure {
    let text = format!(
        "{at}: the response ({status}) is not from the store; check the address, and any proxy in front of it"
    );
    http_failure(502, text)
}
