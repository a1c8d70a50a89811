//! One term over several leases.

use futures_util::{StreamExt, stream::FuturesUnordered};
use simba_backend::LeaseName;
use simba_core::RevokeReason;
use std::{future::pending, sync::Arc, time::Duration};

use crate::{election::Term, error::TermExpired};

/// Several terms as one, which lasts only while all of them do; see
/// [`LockTerms::term`](crate::LockTerms::term).
///
/// Work on two accounts must stop if it loses either. Each lease keeps its own token. Clones are handles to
/// the same terms, and keep no lock. Without any term it never ends.
#[derive(Clone, Debug)]
pub struct JointTerm(Arc<[Term]>);

impl FromIterator<Term> for JointTerm {
    fn from_iter<I: IntoIterator<Item = Term>>(terms: I) -> Self {
        Self(terms.into_iter().collect())
    }
}

impl JointTerm {
    /// Returns the terms of the single leases.
    #[must_use]
    pub fn terms(&self) -> &[Term] {
        &self.0
    }

    /// Returns the term with the highest token among those with one of these names.
    ///
    /// If several keys of a family stand for one resource, fence with this token. A family has one counter,
    /// so it is above that of every earlier holder of any of the keys, and below that of every later one.
    #[must_use]
    pub fn latest_of(&self, names: &[LeaseName]) -> Option<&Term> {
        self.0.iter().filter(|term| names.contains(term.name())).max_by_key(|term| term.token())
    }

    /// Whether all terms are [valid](Term::is_valid).
    #[must_use]
    pub fn is_valid(&self) -> bool {
        self.0.iter().all(Term::is_valid)
    }

    /// Returns the time left until the first deadline, or zero if a term has ended.
    #[must_use]
    pub fn remaining(&self) -> Duration {
        self.0.iter().map(Term::remaining).min().unwrap_or(Duration::MAX)
    }

    /// Returns the [reason](Term::end_reason) of a term that has ended.
    #[must_use]
    pub fn end_reason(&self) -> Option<RevokeReason> {
        self.0.iter().find_map(Term::end_reason)
    }

    /// Fails unless all terms are valid for more than `min`.
    ///
    /// # Errors
    /// [`TermExpired`] names a term that has ended, or else one that is too short.
    pub fn ensure_valid(&self, min: Duration) -> Result<(), TermExpired> {
        let shortest = self.0.iter().min_by_key(|term| term.remaining());
        shortest.map_or(Ok(()), |term| term.ensure_valid(min))
    }

    /// Waits until any of the terms ends, and returns its reason.
    ///
    /// # Cancel safety
    /// You may drop the future at any time.
    pub async fn revoked(&self) -> RevokeReason {
        let mut ends: FuturesUnordered<_> = self.0.iter().map(Term::revoked).collect();
        match ends.next().await {
            Some(reason) => reason,
            None => pending().await,
        }
    }

    /// Waits for this time, but not beyond the end of any term; see [`Term::sleep`]. Without any term it has
    /// no clock, and returns at once.
    ///
    /// # Errors
    /// [`TermExpired`] as soon as a term has ended.
    pub async fn sleep(&self, time: Duration) -> Result<(), TermExpired> {
        let Some(first) = self.0.first() else { return Ok(()) };

        tokio::select! {
            biased;
            _ = self.revoked() => {}
            slept = first.sleep(time) => slept?,
        }
        self.ensure_valid(Duration::ZERO)
    }
}
