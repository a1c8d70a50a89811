//! The worlds that were picked for what happens in them.

/// A world in which a fault of the product breaks a rule. The checker has no exemption for it.
#[derive(Debug)]
pub(super) struct KnownRed {
    pub(super) seed: u64,
    pub(super) rule: &'static str,
    pub(super) reason: &'static str,
}

pub(super) const KNOWN_RED: &[KnownRed] = &[];
