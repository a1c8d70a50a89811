//! The result of one scan: a read of all leases, groups and schedules in the store.

use std::time::Duration;

use simba::{
    Instant, LeaseRecord, PlannedInstant,
    clock::{BootClock, Clock},
    group::GroupRecord,
    keyed::Family,
    schedule::ScheduleRecord,
};

/// What the store held at one time.
#[derive(Debug)]
pub(crate) struct Scan {
    /// When the scan began. So the data are no older than they seem.
    pub(crate) at: Instant,
    pub(crate) now: PlannedInstant,
    pub(crate) leases: Vec<LeaseRecord>,
    pub(crate) groups: Vec<GroupRecord>,
    pub(crate) jobs: Vec<ScheduleRecord>,
    pub(crate) families: Vec<Family>,
}

impl Scan {
    pub(crate) fn age(&self) -> Duration {
        BootClock.now().saturating_since(self.at)
    }
}
