//! The leases that stand behind the name of a group or a semaphore.

use std::collections::BTreeSet;

use simba_backend::LeaseName;
use simba_core::{
    group::{self, MOST_PARTITIONS},
    semaphore,
};

use crate::{client::Inspector, driver::StoredNumber, error::Error, metadata::count};

impl Inspector {
    /// Returns the partitions and slots of this name: those of the recorded count, even if nobody has held
    /// them yet, and those that remain from a higher count.
    #[doc(hidden)]
    pub async fn parts_of(&self, name: &str) -> Result<Vec<LeaseName>, Error> {
        let slots = semaphore::record_name(name);

        let mut parts = self.numbered(&group::record_name(name), &format!("{name}.")).await?;
        parts.extend(self.numbered(&slots, &slots).await?);
        Ok(parts)
    }

    /// Without a count, a name such as `order.17` is a lease of its own.
    async fn numbered(&self, record: &str, prefix: &str) -> Result<Vec<LeaseName>, Error> {
        let Ok(record) = LeaseName::new(record) else { return Ok(Vec::new()) };
        let Some(claim) = self.last_claim(record).await? else { return Ok(Vec::new()) };

        let leases = self.leases(prefix).await?;
        let used = leases.iter().filter_map(|lease| lease.name.as_str().strip_prefix(prefix)?.parse().ok());
        let mut numbers: BTreeSet<u32> = used.filter(|number| *number < MOST_PARTITIONS).collect();
        numbers.extend(0..count::decode(StoredNumber::of(claim)).value);

        numbers.iter().map(|number| Ok(LeaseName::new(&format!("{prefix}{number}"))?)).collect()
    }
}
