//! Finds an election's index in the table by its name.
//!
//! Each held lease pays for its entry. So an entry has only a hash of the name, and the caller compares the
//! names in its table.

use alloc::collections::BTreeSet;
use simba_backend::LeaseName;

use crate::rng::Rng;

#[derive(Debug)]
pub(crate) struct NameIndex {
    /// Names may come from a program's users. Without the seed they cannot choose many with the same hash.
    seed: u64,
    /// The hash of each name, and its index.
    entries: BTreeSet<(u32, u32)>,
}

impl NameIndex {
    pub(crate) const fn new(seed: u64) -> Self {
        Self { seed, entries: BTreeSet::new() }
    }

    pub(crate) fn insert(&mut self, name: &LeaseName, index: u32) {
        self.entries.insert((self.hash(name), index));
    }

    pub(crate) fn remove(&mut self, name: &LeaseName, index: u32) {
        self.entries.remove(&(self.hash(name), index));
    }

    /// The indices of all names with the same hash as this one.
    pub(crate) fn similar(&self, name: &LeaseName) -> impl Iterator<Item = u32> {
        let hash: u32 = self.hash(name);
        self.entries.range((hash, 0)..).take_while(move |entry| entry.0 == hash).map(|&(_, index)| index)
    }

    pub(crate) fn len(&self) -> usize {
        self.entries.len()
    }

    fn hash(&self, name: &LeaseName) -> u32 {
        let word = |bytes: &[u8]| bytes.iter().fold(0, |word: u64, &byte| word << 8 | u64::from(byte));
        let mix = |hash: u64, bytes: &[u8]| Rng::new(hash ^ word(bytes)).next();
        let hash: u64 = name.as_str().as_bytes().chunks(8).fold(self.seed, mix);
        u32::try_from(hash >> 32).unwrap_or(0)
    }
}
