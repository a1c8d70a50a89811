//! A name as the key of a map whose order does not matter.

use simba_backend::LeaseName;

/// A search compares the hashes, which lie side by side, and reads only the name that it finds. Equal hashes
/// cost no more than plain names.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct NameKey {
    hash: u64,
    name: LeaseName,
}

impl NameKey {
    pub(crate) fn of(name: &LeaseName) -> Self {
        let mix = |hash: u64, byte: u8| hash.wrapping_mul(131).wrapping_add(u64::from(byte));
        Self { hash: name.as_str().bytes().fold(0, mix), name: name.clone() }
    }

    pub(crate) const fn name(&self) -> &LeaseName {
        &self.name
    }
}
