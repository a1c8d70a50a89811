//! Accounts for each ended term: counts it, remembers it, and says why it was lost.

use simba_core::RevokeReason;
use std::sync::Arc;

use super::{contender::Contender, term::Term};
use crate::{
    counters::LeaseKind,
    driver::{EndedTerm, Event, Registration, Use},
};

impl Contender {
    /// A lock that was released is only counted: there may be thousands a second.
    pub(super) fn account_for(&self, term: &Term, reason: RevokeReason) {
        let shared = &self.shared;
        let kind = match self.used_as() {
            Use::Note => return,
            Use::Lock => LeaseKind::Lock,
            Use::Schedule(_) => LeaseKind::Schedule,
            Use::Election if shared.group_of(&self.name).is_some() => LeaseKind::Partition,
            Use::Election | Use::Group { .. } => LeaseKind::Election,
        };
        shared.counters.ended(kind, reason);
        if kind == LeaseKind::Lock && !reason.is_loss() {
            return;
        }
        let at = shared.clock.now();
        let loss = reason.is_loss().then(|| Arc::new(shared.renewals.loss(reason, at)));
        let (name, token) = (self.name.clone(), term.token());
        shared.ended.add(EndedTerm { name: name.clone(), token, reason, at, loss: loss.clone() });
        if let Some(loss) = loss {
            shared.events.publish(Event::TermLost { name, token, loss });
        }
    }
}
