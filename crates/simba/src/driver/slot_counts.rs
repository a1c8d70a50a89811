//! Lets the acquire of a semaphore's slot read the count too, and passes that to the slot's request. The same
//! read can show that no semaphore has the name of a plain lease.

use simba_backend::{AcquireReport, Acquired, LeaseName, Outcome, SessionId};
use simba_core::semaphore::{record_name, slot_of};
use std::collections::BTreeSet;

use super::{
    lock_mailbox::CountRead,
    shared::{Shared, SlotCheck},
    stored_number::StoredNumber,
};
use crate::runtime::wait::lock;

/// The name under which the count is recorded: for a slot that of its semaphore, and otherwise that of a
/// semaphore with the same name.
fn record_of(lease: &LeaseName) -> Option<LeaseName> {
    let semaphore = slot_of(lease.as_str()).map_or(lease.as_str(), |(semaphore, _)| semaphore);
    LeaseName::new(&record_name(semaphore)).ok()
}

impl Shared {
    /// The counts to read behind an acquire of these names.
    pub(super) fn wanted_counts(&self, names: &[LeaseName]) -> Vec<LeaseName> {
        let table = self.locks.table();
        let check = lock(&self.semaphores.check);
        let reads_count = |name: &&LeaseName| {
            check.is_wanted(name) || table.first(name).is_some_and(|first| first.demand.reads_count)
        };

        let records: BTreeSet<LeaseName> = names.iter().filter(reads_count).filter_map(record_of).collect();
        records.into_iter().collect()
    }

    /// Call it before the engine gets the reply, so that a caller finds the count with its outcome.
    pub(super) fn deliver_counts(&self, session: SessionId, names: &[LeaseName], report: &AcquireReport) {
        let Acquired::Judged { outcomes, .. } = &report.acquired else { return };
        let table = self.locks.table();

        // After a loss of data, another session may have had the same token.
        if lock(&self.engine).session().id != Some(session) {
            return;
        }

        for (name, outcome) in names.iter().zip(outcomes) {
            let Some(record) = record_of(name) else { continue };
            let claim = report.claims.iter().find(|(name, _)| *name == record);
            let after = match outcome {
                Outcome::Won { token } => Some(*token),
                Outcome::Held(_) => None,
            };

            let mut check = lock(&self.semaphores.check);
            if check.is_wanted(name) {
                let passed = after.filter(|_| report.unclaimed.contains(&record));
                *check = passed.map_or(SlotCheck::Unknown, |token| SlotCheck::Passed(name.clone(), token));
            }

            let Some(request) = table.first(name).filter(|_| slot_of(name.as_str()).is_some()) else {
                continue;
            };
            lock(&request.mailbox).count =
                claim.map(|(_, claim)| CountRead { after, count: StoredNumber::of(*claim) });
        }
    }
}
