//! What the handles of an election report: its state, and the changes of that state.

use simba_core::RevokeReason;

use super::term::Term;

/// Whether this node leads, as the client knows it.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub enum Leadership {
    /// This node has no term and tries to acquire the lease.
    Candidate,
    /// This node has a term. [`Term::is_valid`] says whether the term is still valid.
    Leader(Term),
    /// The election has stopped.
    Over,
}

impl Leadership {
    /// Returns the term, if there is one and it is valid now.
    #[must_use]
    pub fn term(&self) -> Option<&Term> {
        match self {
            Self::Leader(term) if term.is_valid() => Some(term),
            Self::Leader(_) | Self::Candidate | Self::Over => None,
        }
    }

    /// Whether there is a term that is valid now. To decide about a step, use [`Term::ensure_valid`].
    #[must_use]
    pub fn is_leader(&self) -> bool {
        self.term().is_some()
    }
}

/// The beginning or the end of a term.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub enum TermEvent {
    /// A term has begun.
    Elected(Term),
    /// The term of the last [`Elected`](Self::Elected) has ended. Each `Elected` is followed by exactly one
    /// `Revoked`.
    Revoked {
        /// The term.
        term: Term,
        /// Why it ended.
        reason: RevokeReason,
    },
}
