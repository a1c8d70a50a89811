//! Inquiries: standbys ask about their owners, instead of trying each name.
//!
//! # The problem
//! An attempt locks and reads several records for each name. Nodes that stand by for thousands of jobs would
//! keep the store busy all day, although nothing changes.
//!
//! # The idea
//! A session that had a lease at some version still has it while it lives and has that version. So a normal
//! retry becomes a [read](simba_backend::Backend::owners_of). The first one names each lease, and returns its
//! owner's session and version. Later ones name a single lease of each owner.
//!
//! | the reply has | the candidates |
//! |---|---|
//! | the known term, or the known session and version | wait as after a refusal |
//! | the known session with another version | read their own names immediately |
//! | anything else, or nothing | try immediately |
//!
//! Only the normal retry is replaced. A notification, a poll and the owner's expiry still cause an attempt.
//! No reply can begin a term, so a wrong one costs time only.
//!
//! # Limits
//! A lease that somebody deletes manually may change no version, and a store may forget a place in a queue.
//! So each candidate still makes an attempt [every few minutes](Ownership::REPLACES_ATTEMPTS_FOR).

use alloc::{collections::BTreeMap, vec, vec::Vec};
use core::time::Duration;
use simba_backend::{Held, Owners, Ownership, SessionId};

use super::{
    Round,
    state::{ForeignTerm, Inquiry, OwnerVersion, Question, Wait, WaitAction},
};
use crate::{
    election::{ElectionId, Phase},
    engine::Engine,
    time::Instant,
};

/// Asking.
impl Engine {
    /// Notes that a read may replace the candidate's attempt at this instant.
    pub(super) fn plan_inquiry(&mut self, index: u32, at: Instant) {
        let standbys = self.waiting.waiters.len().saturating_sub(self.waiting.urgent.len());

        if self.profile.reads_owners_from.is_some_and(|least| standbys >= least) && !self.is_urgent(index) {
            self.waiting.inquiries.entry(at).or_default().push(index);
        }
    }

    /// Replaces the attempts that are due by reads, where it may.
    pub(crate) fn send_inquiries(&mut self, session: SessionId) {
        let now = self.now;
        if self.waiting.inquiries.first_key_value().is_none_or(|(&at, _)| at > now) {
            return;
        }

        // Beyond the read's time limit and a retry after it, so that no normal retry joins this instant.
        let until = now.saturating_add(self.timing.renew() * 2 + self.timing.retry_jitter());
        let mut by_owner: BTreeMap<Option<OwnerVersion>, Vec<ElectionId>> = BTreeMap::new();

        while let Some(due) = self.waiting.inquiries.first_entry().filter(|first| *first.key() <= now) {
            let (at, indices) = due.remove_entry();
            for index in indices {
                let Some(term) = self.lasting_term(index).filter(|_| self.waits_until(index, at)) else {
                    continue;
                };
                by_owner.entry(term.owner).or_default().push(self.elections.id(index));
                self.elections.set_phase(index, Phase::Waiting { at: until });
            }
        }

        let unknown = by_owner.remove(&None).into_iter().flatten().map(|election| (None, vec![election]));
        let question = |(known, elections): (_, Vec<ElectionId>)| {
            Some(Question { name: self.elections.name(elections.first()?.index).clone(), known, elections })
        };
        let questions: Vec<Question> = by_owner.into_iter().chain(unknown).filter_map(question).collect();

        for part in questions.chunks(self.profile.read_batch.map_or(1, usize::from)) {
            let inquiry = Inquiry { session, sent_at: now, until, questions: part.to_vec() };
            self.waiting.actions.push_back(WaitAction::ReadOwners(inquiry));
        }
    }

    /// The term in a standby's way, if another attempt would only repeat the last refusal. Candidates still
    /// poll for a younger term, and a token that went back must be reported again.
    fn lasting_term(&self, index: u32) -> Option<&ForeignTerm> {
        let election = self.elections.get(index).filter(|election| !election.name.is_keyed())?;
        let waiter = self.waiting.waiters.get(&index).filter(|w| w.wait == Wait::Standby && w.has_place)?;

        waiter.term.as_ref().filter(|term| {
            term.token == election.highest
                && self.now.saturating_since(term.since) >= self.timing.renew() * 2
                && self.now.saturating_since(term.refused_at) < Ownership::REPLACES_ATTEMPTS_FOR
        })
    }

    fn waits_until(&self, index: u32, instant: Instant) -> bool {
        matches!(self.phase(index), Some(&Phase::Waiting { at }) if at == instant)
    }
}

/// Replies.
impl Engine {
    /// Takes the reply to [`WaitAction::ReadOwners`]. After a failure, pass no owners.
    pub fn handle_owners(&mut self, now: Instant, inquiry: &Inquiry, owners: &Owners) {
        self.advance(now);
        let mut round = self.round(Duration::ZERO, &[]);

        for question in &inquiry.questions {
            for &election in &question.elections {
                if let Some(index) =
                    self.elections.find(election).filter(|&index| self.awaits(index, inquiry))
                {
                    self.on_ownership(index, question.known, owners.get(&question.name), &mut round);
                }
            }
        }

        self.settle();
    }

    /// Whether nothing has overtaken the inquiry for this candidate.
    fn awaits(&self, index: u32, inquiry: &Inquiry) -> bool {
        let term = self.waiting.waiters.get(&index).and_then(|waiter| waiter.term.as_ref());

        self.is_current(inquiry.session)
            && self.waits_until(index, inquiry.until)
            && term.is_some_and(|term| term.refused_at <= inquiry.sent_at)
    }

    fn on_ownership(
        &mut self,
        index: u32,
        known: Option<OwnerVersion>,
        found: Option<&Ownership>,
        round: &mut Round,
    ) {
        let waiter = self.waiting.waiters.get_mut(&index).filter(|waiter| waiter.has_place);
        let Some((term, found)) = waiter.and_then(|waiter| waiter.term.as_mut()).zip(found) else {
            return self.contend(index);
        };

        let is_same_owner = known.map_or(term.token == Some(found.token), |(id, _)| id == found.session);
        if !is_same_owner {
            return self.contend(index);
        }

        let has_changed = known.is_some_and(|(_, version)| version != found.version);
        if has_changed {
            term.owner = None;
            self.plan_inquiry(index, self.now);
            return self.contend(index);
        }

        term.owner = Some((found.session, found.version));
        self.quarantine.see_foreign_lease(self.elections.name(index), found.remaining);

        let normal = self.shared_retry(false, round);
        let expiry = self.after_expiry(&Held { remaining: Some(found.remaining), ..Held::default() }, round);
        self.retry_or_inquire(index, expiry.map_or(normal, |expiry| expiry.min(normal)), round);
    }
}
