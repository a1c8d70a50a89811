//! Shows operators the standbys whose definition of a job differs from the leader's.
//!
//! The job's record has a hash of the leader's definition. A standby with another hash holds one of the
//! leases `SCHEDULE.d:0`, `SCHEDULE.d:1` and so on, so it is listed only while it lives. The names contain no
//! hash, because the store would keep one for each deploy.

use simba_backend::LeaseName;
use simba_core::{group::key_hash, own_leases::OTHER_DEFINITION};

use crate::{
    client::Simba,
    lock::{LockError, LockTerm},
};

/// The most standbys that are shown for one job.
const MAX_STANDBYS: u8 = 16;

/// A longer hash would let a reader of the store confirm a guessed password. The price is that one
/// difference in 65,536 goes unnoticed.
pub(crate) fn hash(definition: &[u8]) -> String {
    format!("{:04x}", key_hash(definition) >> 48)
}

/// The schedule of such a lease.
pub(crate) fn schedule_of(lease: &LeaseName) -> Option<&str> {
    let (schedule, number) = lease.as_str().rsplit_once(OTHER_DEFINITION)?;
    number.parse().is_ok_and(|number: u8| number < MAX_STANDBYS).then_some(schedule)
}

/// The names of all these leases begin with this.
pub(crate) fn prefix(schedule: &LeaseName) -> String {
    format!("{schedule}{OTHER_DEFINITION}")
}

/// Acquires the first of these leases that is free.
pub(crate) async fn show(client: &Simba, schedule: &LeaseName) -> Result<Option<LockTerm>, LockError> {
    for number in 0..MAX_STANDBYS {
        let lease = client.lock(&format!("{schedule}{OTHER_DEFINITION}{number}"))?.note().observing(false);
        if let Some(held) = lease.try_acquire().await? {
            return Ok(Some(held));
        }
    }
    Ok(None)
}
