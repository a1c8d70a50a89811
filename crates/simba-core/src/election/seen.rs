//! The tokens of elections that are over.
//!
//! # The problem
//! A store that has lost data counts tokens from the beginning. A lock is a new election each time. If it
//! knew no earlier tokens, it would take a token that the resource refuses.
//!
//! # Keyed locks
//! Their tokens come from their family's counter, and the next key is usually a new one. So the client
//! remembers each family, and no key. Within a session replies overtake each other, and an acquire may return
//! an old grant whose reply was lost. But every grant of a later session must be above what the client saw
//! before it.
//!
//! # Limits
//! A client may lock millions of names. It remembers at least the last [`KEPT`] of them, and at most twice as
//! many.

use alloc::{collections::BTreeMap, string::String};
use simba_backend::{FencingToken, LeaseName};

use crate::election::name_key::NameKey;

/// How many names are remembered at least.
const KEPT: usize = 10_000;

#[derive(Debug, Default)]
pub(crate) struct SeenTokens {
    recent: BTreeMap<NameKey, FencingToken>,
    /// The generation before. It goes when the recent one is full.
    older: BTreeMap<NameKey, FencingToken>,
    families: BTreeMap<String, Family>,
}

#[derive(Debug)]
struct Family {
    highest: FencingToken,
    /// The highest token when the last session ended.
    floor: Option<FencingToken>,
}

impl SeenTokens {
    pub(crate) fn of(&self, name: &LeaseName) -> Option<FencingToken> {
        let key: NameKey = NameKey::of(name);
        self.recent.get(&key).or_else(|| self.older.get(&key)).copied()
    }

    pub(crate) fn keep(&mut self, name: &LeaseName, highest: FencingToken) {
        if name.is_keyed() {
            return self.see_family(name, highest);
        }
        if self.recent.len() >= KEPT {
            self.older = core::mem::take(&mut self.recent);
        }
        self.recent.insert(NameKey::of(name), highest);
    }

    pub(crate) fn see_family(&mut self, name: &LeaseName, token: FencingToken) {
        let Some(family) = name.family() else { return };
        match self.families.get_mut(family) {
            Some(known) => known.highest = known.highest.max(token),
            None => {
                if self.families.len() >= KEPT {
                    self.families.pop_first();
                }
                self.families.insert(family.into(), Family { highest: token, floor: None });
            }
        }
    }

    /// The highest token of a keyed lock's family.
    pub(crate) fn family_highest(&self, name: &LeaseName) -> Option<FencingToken> {
        Some(self.families.get(name.family()?)?.highest)
    }

    /// The token that each grant of this session must exceed, if the name is a keyed lock.
    pub(crate) fn family_floor(&self, name: &LeaseName) -> Option<FencingToken> {
        self.families.get(name.family()?)?.floor
    }

    pub(crate) fn end_session(&mut self) {
        for family in self.families.values_mut() {
            family.floor = Some(family.highest);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloc::format;

    #[test]
    fn the_last_names_are_remembered_and_the_first_forgotten() {
        let name = |n: usize| LeaseName::new(&format!("order-{n}")).unwrap();
        let token = |n: usize| FencingToken::new(n as u64 + 1).unwrap();
        let mut seen = SeenTokens::default();
        for n in 0..10 * KEPT {
            seen.keep(&name(n), token(n));
        }
        assert!((9 * KEPT..10 * KEPT).all(|n| seen.of(&name(n)) == Some(token(n))));
        assert_eq!(seen.of(&name(0)), None);
        assert!(seen.recent.len() + seen.older.len() <= 2 * KEPT);
    }
}
