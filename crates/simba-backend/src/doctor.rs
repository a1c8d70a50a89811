//! The results of examining a store, for its operator.

use alloc::{string::String, vec::Vec};

use crate::Failure;

/// How serious a finding is.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Level {
    /// Fine.
    Ok,
    /// Worth knowing.
    Note,
    /// Weakens a promise.
    Warn,
    /// Leases do not work here.
    Fail,
}

/// One finding.
///
/// ```
/// use simba_backend::{Finding, Level};
///
/// let finding =
///     Finding::new(Level::Warn, "the server may evict keys", "set maxmemory-policy to noeviction");
/// assert!(finding.level > Level::Note);
/// ```
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Finding {
    /// How serious.
    pub level: Level,
    /// What was found. It never contains a secret.
    pub text: String,
    /// What to do about it; empty if there is nothing to do.
    pub advice: String,
}

impl Finding {
    /// Creates a finding.
    #[must_use]
    pub fn new(level: Level, text: impl Into<String>, advice: impl Into<String>) -> Self {
        Self { level, text: text.into(), advice: advice.into() }
    }

    /// A finding of level [`Level::Ok`].
    #[must_use]
    pub fn ok(text: impl Into<String>) -> Self {
        Self::new(Level::Ok, text, "")
    }

    /// A finding of level [`Level::Fail`].
    #[must_use]
    pub fn fail(text: impl Into<String>, advice: impl Into<String>) -> Self {
        Self::new(Level::Fail, text, advice)
    }
}

/// What the fencing tokens of a store survive, from the least to the most.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Survives {
    /// They rise only while the server runs, or more is not known.
    WhileItRuns,
    /// They also rise after a crash of the server, if its disk keeps synced data.
    Crash,
    /// They also rise after a failover to another server.
    Failover,
}

/// How far the fencing tokens of a store can be trusted, and why.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TokenPromise {
    /// What they survive.
    pub survives: Survives,
    /// The settings that decide it.
    pub reason: String,
    /// How to improve it; empty if there is nothing to improve.
    pub advice: String,
}

/// The result of examining a store.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Examination {
    /// The findings, in reading order.
    pub findings: Vec<Finding>,
    /// The promise about fencing tokens; `None` if the store did not reply.
    pub tokens: Option<TokenPromise>,
}

/// An examination that could not reach or read the store.
impl From<Failure> for Examination {
    fn from(failure: Failure) -> Self {
        Self::failed(failure.message, "")
    }
}

impl Examination {
    /// An examination that ended at its first step.
    #[must_use]
    pub fn failed(text: impl Into<String>, advice: impl Into<String>) -> Self {
        Self { findings: alloc::vec![Finding::fail(text, advice)], tokens: None }
    }

    /// The most serious level of all findings. Tokens that do not survive a crash count as [`Level::Warn`].
    #[must_use]
    pub fn worst(&self) -> Level {
        let tokens = match &self.tokens {
            Some(TokenPromise { survives: Survives::WhileItRuns, .. }) => Level::Warn,
            Some(_) | None => Level::Ok,
        };
        self.findings.iter().map(|finding| finding.level).fold(tokens, Level::max)
    }
}
