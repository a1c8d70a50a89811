//! A count or a request in the store.
//!
//! The ledger only stores scheduled times, and only accepts a later one. Simba also uses it for numbers that
//! must only grow. This file alone knows that such a number is written as a time.

use simba_backend::{Claim, PlannedInstant};

/// The number in the last claim of one of Simba's own leases; see [`register`](crate::metadata::register).
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct StoredNumber(PlannedInstant);

impl StoredNumber {
    /// `None` if the number is too large for the ledger.
    pub(crate) fn new(number: u64) -> Option<Self> {
        PlannedInstant::from_millis(number).map(Self)
    }

    pub(crate) const fn of(claim: Claim) -> Self {
        Self(claim.planned)
    }

    pub(crate) const fn get(self) -> u64 {
        self.0.as_millis()
    }

    /// The time to claim in order to store this number.
    pub(crate) const fn to_claim(self) -> PlannedInstant {
        self.0
    }
}
