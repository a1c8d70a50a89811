//! Semaphores as operators see them.

use simba_backend::{LeaseName, LeaseRecord};
use simba_core::semaphore::{self, record_name};
use std::collections::BTreeMap;

use crate::{
    client::{Inspector, Simba},
    driver::{SlotCheck, StoredNumber},
    election::Term,
    error::Error,
    metadata::count,
    runtime::wait::lock,
};

/// A semaphore in the store.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct SemaphoreRecord {
    /// Its name.
    pub name: String,
    /// Its recorded number of slots.
    pub slots: u32,
    /// The leases of the held slots. After a resize they may include removed slots.
    pub holders: BTreeMap<u32, LeaseRecord>,
}

/// Returns the semaphore and the slot, if the lease is a slot.
#[must_use]
pub fn slot_of(lease: &LeaseName) -> Option<(&str, u32)> {
    semaphore::slot_of(lease.as_str()).filter(|_| !lease.is_keyed())
}

/// Whether the lease only records the number of a semaphore's slots.
#[must_use]
pub fn is_record(lease: &LeaseName) -> bool {
    recorded_by(lease).is_some()
}

fn recorded_by(lease: &LeaseName) -> Option<&str> {
    lease.as_str().strip_suffix(&record_name("")).filter(|_| !lease.is_keyed())
}

pub(super) fn holders(name: &str, leases: &[LeaseRecord]) -> BTreeMap<u32, LeaseRecord> {
    let held = leases.iter().filter(|lease| lease.held.is_some());
    held.filter_map(|lease| Some((slot_of(&lease.name).filter(|(of, _)| *of == name)?.1, lease.clone())))
        .collect()
}

impl Simba {
    /// Lets the next acquire of a plain lease also look for a semaphore with the same name.
    #[doc(hidden)]
    pub fn check_slots_with_acquire(&self, lease: &LeaseName) {
        if !lease.is_keyed() && slot_of(lease).is_none() {
            *lock(&self.shared().semaphores.check) = SlotCheck::Wanted(lease.clone());
        }
    }

    /// Whether that acquire has won this term, and has found no such semaphore afterwards.
    #[doc(hidden)]
    #[must_use]
    pub fn found_no_slots(&self, term: &Term) -> bool {
        *lock(&self.shared().semaphores.check) == SlotCheck::Passed(term.name().clone(), term.token())
    }
}

impl Inspector {
    /// Returns a semaphore, or `None` if nobody has ever used it.
    ///
    /// # Errors
    /// As for [`page`](Self::page).
    pub async fn semaphore(&self, name: &str) -> Result<Option<SemaphoreRecord>, Error> {
        // Most names have no semaphore, and on a bucket a listing costs as much as twelve reads.
        if LeaseName::new(&record_name(name)).is_err() || self.who(&record_name(name)).await?.is_none() {
            return Ok(None);
        }

        let found = self.semaphores(&self.leases(&record_name(name)).await?).await?;
        Ok(found.into_iter().find(|semaphore| semaphore.name == name))
    }

    /// Returns the semaphores in a result of [`leases`](Self::leases). Each costs one call.
    ///
    /// # Errors
    /// As for [`page`](Self::page).
    pub async fn semaphores(&self, leases: &[LeaseRecord]) -> Result<Vec<SemaphoreRecord>, Error> {
        let mut found = Vec::new();
        for (at, lease) in leases.iter().enumerate() {
            if let Some(name) = recorded_by(&lease.name)
                && let Some(claim) = self.last_claim(lease.name.clone()).await?
            {
                // The listing is sorted, so the slots follow.
                let length =
                    leases[at..].partition_point(|next| next.name.as_str().starts_with(lease.name.as_str()));
                let holders = holders(name, &leases[at..at + length]);

                let slots = count::decode(StoredNumber::of(claim)).value;
                found.push(SemaphoreRecord { name: name.to_owned(), slots, holders });
            }
        }
        Ok(found)
    }
}
