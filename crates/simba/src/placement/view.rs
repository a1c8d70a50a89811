//! The preferences of all nodes, as people look at them.

use std::{cmp::Reverse, collections::BTreeMap};

use simba_backend::{HeldRecord, LeaseName, LeaseRecord};
use simba_core::placement::Offer;

use super::board::{PAGE, PREFIX, page_of};
use crate::{client::Inspector, error::Error};

/// A process that leads or stands by with a priority, or for a balanced schedule.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Candidate {
    /// The process and its session.
    pub held: HeldRecord,
    /// Its priority.
    pub priority: Option<u32>,
    /// Whether it balances the schedule.
    pub balance: bool,
    /// Whether a leader may hand over to it. It is not ready during its preemption delay, while it is
    /// drained, and while it cannot do the work.
    pub is_ready: bool,
}

impl Inspector {
    /// Returns the candidates of each lease, the highest priority first. `leases` is a listing that includes
    /// the names with the [`PREFIX`].
    ///
    /// # Errors
    /// As for [`page`](Self::page).
    ///
    /// # Cancel safety
    /// As for [`page`](Self::page).
    pub async fn candidates(
        &self,
        leases: &[LeaseRecord],
    ) -> Result<BTreeMap<LeaseName, Vec<Candidate>>, Error> {
        let mut all = BTreeMap::<LeaseName, Vec<Candidate>>::new();

        for marker in leases.iter().filter(|lease| lease.name.as_str().starts_with(PREFIX)) {
            let Some(held) = &marker.held else { continue };
            let record = self.record(PAGE, &marker.name).await?;
            let Some(page) = record.and_then(|record| page_of(marker, &record)) else { continue };

            for (Offer { priority, balance, is_ready, .. }, names) in page.offers {
                let candidate = Candidate { held: held.clone(), priority, balance, is_ready };
                for name in names {
                    all.entry(name).or_default().push(candidate.clone());
                }
            }
        }

        for candidates in all.values_mut() {
            candidates
                .sort_by_key(|one| (Reverse(one.priority), one.held.owner.node.clone(), one.held.session));
            // A node that replaces a page has both for a moment.
            candidates.dedup_by_key(|one| one.held.session);
        }
        Ok(all)
    }
}
