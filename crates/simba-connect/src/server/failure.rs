//! Failures that every server can cause.

use std::{error::Error, fmt::Display, iter::successors};

use simba_backend::{Cause, Effect, Failure, FailureKind};

/// The server `at` is healthy, but `what` keeps it from being the primary.
#[must_use]
pub fn not_primary(at: impl Display, what: &str) -> Failure {
    let text = format!("{at}: {what}; put the primary in the URL, or list all hosts");
    Failure::new(FailureKind::Busy, Effect::None, text).caused_by(Cause::Standby)
}

/// The server `at` did not answer within the call's limit.
///
/// ```
/// use simba_backend::Effect;
///
/// let failure = simba_connect::no_answer("Redis at cache:6379", Effect::Unknown);
/// assert!(failure.message.starts_with("Redis at cache:6379: no answer in time"));
/// ```
#[must_use]
pub fn no_answer(at: impl Display, effect: Effect) -> Failure {
    let text = format!(
        "{at}: no answer in time; check that the server is not overloaded, that it is reachable from this host, and that it speaks the \
         protocol in the URL"
    );
    Failure::new(FailureKind::TimedOut, effect, text)
}

/// The server `at` gave an answer that this version cannot read; `what` says what is wrong with it.
#[must_use]
pub fn unreadable(at: impl Display, what: impl Display) -> Failure {
    let text = format!(
        "{at}: cannot parse the server's response ({what}); check that every node runs the same version of Simba"
    );
    Failure::new(FailureKind::Unsuitable, Effect::Unknown, text)
}

/// Appends the sources of an error to `text`, except those that it already contains.
#[must_use]
pub fn with_sources(text: String, error: &dyn Error) -> String {
    let sources = successors(error.source(), |error| (*error).source()).map(ToString::to_string);
    sources.fold(text, |text, more| if text.contains(&more) { text } else { format!("{text}: {more}") })
}
