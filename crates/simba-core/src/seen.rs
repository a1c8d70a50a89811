//! The tokens of elections that are over.
//!
//! # The problem
//! A store that has lost data counts tokens from the beginning. A lock is a new election each time. If it knew no
//! earlier tokens, it would take a token that the resource refuses.
//!
//! # Limits
//! A client may lock millions of names. It remembers at least the last [`KEPT`] of them, and at most twice as many.

use alloc::collections::BTreeMap;
use simba_backend::{FencingToken, LeaseName};

use crate::name_key::NameKey;

/// How many names are remembered at least.
const KEPT: usize = 10_000;

#[derive(Debug, Default)]
pub(crate) struct SeenTokens {
    recent: BTreeMap<NameKey, FencingToken>,
    /// The generation before. It goes when the recent one is full.
    older: BTreeMap<NameKey, FencingToken>,
}

impl SeenTokens {
    pub(crate) fn of(&self, name: &LeaseName) -> Option<FencingToken> {
        let key: NameKey = NameKey::of(name);
        self.recent.get(&key).or_else(|| self.older.get(&key)).copied()
    }

    pub(crate) fn keep(&mut self, name: &LeaseName, highest: FencingToken) {
        if self.recent.len() >= KEPT {
            self.older = core::mem::take(&mut self.recent);
        }
        self.recent.insert(NameKey::of(name), highest);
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
