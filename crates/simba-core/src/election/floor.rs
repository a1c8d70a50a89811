//! The token floor: which tokens of a name can belong to no later term.
//!
//! # The problem
//! An attempt times out. The next one gets the same token, because the store returns "already yours". The
//! first reply arrives late, and the engine releases its lease. If it then adopted the second reply, the
//! release in flight would free the lease under a valid term, and there would be two owners.
//!
//! # The idea
//! A token that this session has released is spent, for whatever reason it was released. The floor of a name
//! is its greatest spent token, and only a win above the floor may become a term. The floor rises when the
//! engine decides on the release, which is before it sends it.
//!
//! # Limits
//! A client may use millions of names in one session. An entry is no longer needed once the store has
//! confirmed the release and has replied to each acquire that was sent before the confirmation: no later
//! reply can contain that token. If the release's reply is lost, a later list without that token confirms it.
//! The last [`KEPT`] such entries stay all the same. They cost little, and reveal a store that loses writes.

use alloc::collections::{BTreeMap, VecDeque};
use simba_backend::{FencingToken, LeaseName};

use crate::{call::CallId, election::name_key::NameKey};

/// How many confirmed entries stay.
const KEPT: usize = 4_096;

#[derive(Debug)]
struct Floor {
    token: FencingToken,
    /// Until the release is confirmed: calls with this id or a later one were sent after the store had
    /// granted the token.
    unconfirmed: Option<CallId>,
}

#[derive(Debug, Default)]
pub(crate) struct Floors {
    floor: BTreeMap<NameKey, Floor>,
    /// Confirmed releases, oldest first. Acquires with this id or a later one were sent after the
    /// confirmation.
    confirmed: VecDeque<(CallId, NameKey, FencingToken)>,
}

impl Floors {
    pub(crate) fn get(&self, name: &LeaseName) -> Option<FencingToken> {
        self.floor.get(&NameKey::of(name)).map(|floor| floor.token)
    }

    /// `next` is the id of the next call.
    pub(crate) fn raise(&mut self, name: &LeaseName, token: FencingToken, next: CallId) {
        let floor = self.floor.entry(NameKey::of(name)).or_insert(Floor { token, unconfirmed: None });
        if token >= floor.token {
            *floor = Floor { token, unconfirmed: Some(next) };
        }
    }

    /// Records that the store has confirmed the release of `token`. `next` is the id of the next call.
    pub(crate) fn confirm(&mut self, name: &LeaseName, token: FencingToken, next: CallId) {
        let key = NameKey::of(name);
        if let Some(floor) = self.floor.get_mut(&key).filter(|floor| floor.token == token) {
            floor.unconfirmed = None;
            self.confirmed.push_back((next, key, token));
        }
    }

    /// Confirms the releases of the tokens that the list of the keep-alive `asked` no longer has. A list from
    /// before a grant proves nothing about it.
    pub(crate) fn confirm_unlisted(
        &mut self,
        listed: &BTreeMap<LeaseName, FencingToken>,
        asked: CallId,
        next: CallId,
    ) {
        for (key, floor) in &mut self.floor {
            if floor.unconfirmed.is_some_and(|since| since <= asked)
                && listed.get(key.name()) != Some(&floor.token)
            {
                floor.unconfirmed = None;
                self.confirmed.push_back((next, key.clone(), floor.token));
            }
        }
    }

    /// Drops entries that no reply can contain any more. `oldest` is the oldest call without a reply.
    pub(crate) fn prune(&mut self, oldest: Option<CallId>) {
        while self.confirmed.len() > KEPT {
            let done = self.confirmed.front().is_some_and(|(next, ..)| oldest.is_none_or(|o| o >= *next));
            let Some((_, name, token)) = (if done { self.confirmed.pop_front() } else { None }) else {
                return;
            };
            if self.floor.get(&name).is_some_and(|floor| floor.token == token && floor.unconfirmed.is_none())
            {
                self.floor.remove(&name);
            }
        }
    }

    pub(crate) fn clear(&mut self) {
        *self = Self::default();
    }

    #[cfg(test)]
    pub(crate) fn len(&self) -> usize {
        self.floor.len()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloc::format;

    #[test]
    fn floors_do_not_grow_without_bound_and_wait_for_late_answers() {
        let mut floors = Floors::default();
        for n in 0..20_000u64 {
            let name = LeaseName::new(&format!("job-{n}")).unwrap();
            floors.raise(&name, FencingToken::FIRST, CallId(n));
            floors.confirm(&name, FencingToken::FIRST, CallId(n + 1));
            // During the first half an acquire from the very beginning has no reply: every entry must stay.
            floors.prune(if n < 10_000 { Some(CallId(0)) } else { None });
            if n == 9_999 {
                assert_eq!(floors.len(), 10_000);
            }
        }
        assert_eq!(floors.len(), KEPT);
    }
}
