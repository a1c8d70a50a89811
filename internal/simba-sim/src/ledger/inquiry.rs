//! Standbys that read owners, in the second account.
//!
//! L14: a read replaces an attempt only for three minutes after a refusal. A candidate whose lease was free
//! or had another term when the store read acts at once, whichever name was read for it. L5 and L10 check
//! that.

use simba_backend::FencingToken;
use simba_core::Inquiry;

use super::{Fault, Ledger, State};
use crate::nanos;

const THREE_MINUTES: u64 = 180_000_000_000;

/// The last refusal of a candidate. Its next attempt forgets it.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Refusal {
    at: u64,
    token: Option<FencingToken>,
    /// The read that the candidate waits for, and when it tries without a reply.
    awaited: Option<(u64, u64)>,
    /// Whether a read has been answered since the term was over.
    is_outdated: bool,
}

impl Refusal {
    pub(super) const fn new(at: u64, token: Option<FencingToken>) -> Self {
        Self { at, token, awaited: None, is_outdated: false }
    }
}

impl Ledger {
    pub(crate) fn inquires(&mut self, inquiry: &Inquiry, number: u64) -> Result<(), Fault> {
        let until = self.now + 2 * nanos(self.timing.renew()) + nanos(self.timing.retry_jitter());

        for id in inquiry.elections() {
            let Some(name) = self.find(id) else {
                return Err(("L14", format!("a read for {id:?}, which is over")));
            };
            let Some(election) = &mut self.elections[name] else { continue };
            let name = &self.names[name];

            let is_justified = |refusal: &&mut Refusal| {
                self.now - refusal.at < THREE_MINUTES
                    && (!refusal.is_outdated || inquiry.names().contains(name))
            };
            let refusal = election.refusal.as_mut().filter(is_justified);
            let (Some(refusal), State::Idle { try_by: Some(by) }) = (refusal, &mut election.state) else {
                return Err(("L14", format!("a read replaces the attempt of {name:?}: {election:?}")));
            };

            refusal.awaited = Some((number, until));
            *by = until;
        }
        Ok(())
    }

    /// Takes the live term of each name at the read, or `None` if the reply may mislead. Returns the names
    /// whose known term was over.
    pub(crate) fn owners_read(&mut self, number: u64, terms: Option<&[Option<FencingToken>]>) -> Vec<usize> {
        // A hint may have planned the attempt already.
        let hinted = nanos(self.timing.spread());
        let normal = nanos(self.timing.renew()) / 2 + nanos(self.timing.retry_jitter());
        let mut changed = Vec::new();

        for (name, election) in self.elections.iter_mut().enumerate() {
            let Some(election) = election else { continue };
            let Some(refusal) = &mut election.refusal else { continue };
            let Some((_, until)) = refusal.awaited.take_if(|(awaited, _)| *awaited == number) else {
                continue;
            };
            let State::Idle { try_by: Some(by) } = &mut election.state else { continue };

            refusal.is_outdated = terms.is_some_and(|terms| terms[name] != refusal.token);
            changed.extend(refusal.is_outdated.then_some(name));

            // A turn in the queue has its own time.
            if *by == until {
                *by = self.now + if refusal.is_outdated { hinted } else { normal.max(hinted) };
            }
            election.early = [None; 2];
        }
        changed
    }
}
