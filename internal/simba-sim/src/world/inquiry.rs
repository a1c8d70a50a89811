//! Standbys that read owners: the way to the store and back, and replies that are lost or wrong.

use std::time::Duration;

use simba_backend::{FencingToken, Owners, Ownership, SessionId, Version};
use simba_core::Inquiry;

use super::{Event, World, net::Meets};
use crate::reach::Point;

/// A read of owners, from its start to the engine's input.
#[derive(Debug)]
pub(crate) struct OwnersRead {
    pub(crate) node: usize,
    pub(crate) boot: u32,
    /// Tells the reads of a world apart.
    pub(crate) number: u64,
    pub(crate) inquiry: Inquiry,
    /// When the driver reports a failure.
    limit: u64,
    /// Empty after a failure.
    pub(crate) owners: Owners,
    /// The live term of every name when the store read. `None` if the reply may mislead.
    pub(crate) terms: Option<Vec<Option<FencingToken>>>,
}

impl World {
    pub(super) fn inquire(&mut self, node: usize, inquiry: Inquiry) {
        let number = self.number;
        self.oracle.inquires(node, &inquiry, number);
        if inquiry.elections().count() > inquiry.names().len() {
            self.oracle.reach.hit(Point::NameStoodForOthers);
        }

        let read = Box::new(OwnersRead {
            node,
            boot: self.nodes[node].boot,
            number,
            inquiry,
            limit: self.at + self.options.renew(),
            owners: Owners::new(),
            terms: Some(vec![None; self.names.len()]),
        });
        if self.nodes[node].silent || self.nodes[node].cannot_send > 0 || self.is_lost(self.options.lost_out)
        {
            return self.fail_read(read);
        }

        let after = self.delay();
        self.plan(after, Event::ReadOwners(read));
    }

    fn fail_read(&mut self, read: Box<OwnersRead>) {
        self.plan_at(read.limit.max(self.at), Event::Owners(read));
    }

    pub(super) fn read_owners(&mut self, mut read: Box<OwnersRead>) {
        let is_served = matches!(self.meets(true), Meets::CarriedOut { unheard: false });
        let is_heard = self.nodes[read.node].hears_nothing == 0 && !self.is_lost(self.options.lost_back);
        let arrives = self.at + self.delay();
        if !is_served || !is_heard || arrives > read.limit {
            return self.fail_read(read);
        }

        let (_, now) = self.store.now(self.at);
        read.owners = self.store.store.owners_of(now, &read.inquiry.names());
        read.terms = (!self.options.misleads_standbys()).then(|| self.live_terms(now));
        if self.options.inquiries > 1 && self.is_lost(300) {
            self.falsify(&mut read);
        }

        self.plan_at(arrives, Event::Owners(read));
    }

    /// By the model beside the store.
    fn live_terms(&self, now: u64) -> Vec<Option<FencingToken>> {
        let term = |name| {
            let expires_at = self.store.store.expires_at(self.store.model.owner(name)?)?;
            FencingToken::new(self.store.model.token(name)).filter(|_| expires_at > now)
        };

        (0..self.names.len()).map(term).collect()
    }

    /// Gives every name its last token, and an owner that never changes.
    fn falsify(&mut self, read: &mut OwnersRead) {
        self.oracle.reach.hit(Point::WrongOwners);

        for name in read.inquiry.names() {
            let token = self.store.store.recorded(&name).map_or(FencingToken::FIRST, |(_, token)| token);
            let remaining = Duration::from_nanos(self.rng.below(self.options.lease()));
            read.owners.insert(name, Ownership::new(token, SessionId::new(1), Version(1), remaining));
        }
    }
}
