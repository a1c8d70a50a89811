//! An operator's note that a lease or a semaphore needs no owner any more, for the views.

use std::collections::BTreeSet;

use simba_backend::{LeaseName, LeaseRecord, RecordKind};
use simba_core::semaphore::slot_of;

use crate::{client::Inspector, error::Error};

/// It holds the [`generation`] at that time, so the next term ends the retirement without a write.
const KIND: RecordKind = RecordKind::new("unneeded");

/// A text that changes whenever a term of this lease or of this semaphore's slots begins or ends. `None` if
/// none of them is free. `leases` must be sorted by name.
fn generation(name: &str, leases: &[LeaseRecord]) -> Option<String> {
    let rest = &leases[leases.partition_point(|lease| lease.name.as_str() < name)..];
    let own = rest.iter().take_while(|lease| lease.name.as_str().starts_with(name)).filter(|lease| {
        lease.name.as_str() == name || slot_of(lease.name.as_str()).is_some_and(|(of, _)| of == name)
    });

    let free = own.clone().filter(|lease| lease.held.is_none()).count();
    (free > 0).then(|| format!("{free} {}", own.map(|lease| u128::from(lease.token.get())).sum::<u128>()))
}

impl Inspector {
    /// Records that nobody misses the last owner of this lease, or those of this semaphore's free slots.
    /// Returns whether there is such a free lease.
    #[doc(hidden)]
    pub async fn retire_lease(&self, name: &LeaseName) -> Result<bool, Error> {
        let leases = self.leases(name.as_str()).await?;
        let Some(generation) = generation(name.as_str(), &leases) else { return Ok(false) };
        self.update_record(KIND, name, None, |_| Some(generation.clone())).await?;
        Ok(true)
    }

    /// Returns the retired names in a result of [`leases`](Self::leases).
    #[doc(hidden)]
    pub async fn retired_leases(&self, leases: &[LeaseRecord]) -> Result<BTreeSet<String>, Error> {
        let mut records = self.records(KIND, "").await?;
        records
            .retain(|record| generation(record.name.as_str(), leases).is_some_and(|now| now == record.text));
        Ok(records.iter().map(|record| record.name.to_string()).collect())
    }
}
