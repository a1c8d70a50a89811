//! The leases that stand behind the name of a group or a semaphore.

use std::{collections::BTreeSet, ops::Range};

use futures_util::future::try_join_all;
use simba_backend::{FencingToken, LeaseName, Record, RecordKind};
use simba_core::{
    group::{self, MOST_PARTITIONS},
    semaphore,
};

use crate::{client::Inspector, driver::StoredNumber, error::Error, metadata::count};

/// The token above which an operator has raised a name. The store may have lost the name's count, so the
/// raise cannot find all parts. The node that writes the next count raises them first.
const RAISED: RecordKind = RecordKind::new("raised");

/// How many parts are raised concurrently.
const RAISES_AT_ONCE: usize = 16;

impl Inspector {
    /// Makes a raise apply to the partitions and slots that this name gets later.
    #[doc(hidden)]
    pub async fn raise_later_parts(&self, name: &LeaseName, above: FencingToken) -> Result<(), Error> {
        let higher = |found: Option<&Record>| (raised(found) < Some(above)).then(|| above.to_string());
        self.update_record(RAISED, name, None, higher).await.map(drop)
    }

    /// Applies such a raise to the parts with these numbers, before the lease `record` gets its new count.
    pub(super) async fn raise_new_parts(&self, record: &LeaseName, numbers: Range<u32>) -> Result<(), Error> {
        let Some((name, _)) = record.as_str().rsplit_once('.') else { return Ok(()) };
        let found = self.record(RAISED, &LeaseName::new(name)?).await?;
        let Some(above) = raised(found.as_ref()) else { return Ok(()) };

        let is_group = record.as_str() == group::record_name(name);
        let prefix = if is_group { format!("{name}.") } else { record.to_string() };
        let parts: Vec<String> = numbers.map(|number| format!("{prefix}{number}")).collect();
        for round in parts.chunks(RAISES_AT_ONCE) {
            try_join_all(round.iter().map(|part| self.raise_token(part, above))).await?;
        }
        Ok(())
    }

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

fn raised(record: Option<&Record>) -> Option<FencingToken> {
    record?.text.parse().ok()
}
