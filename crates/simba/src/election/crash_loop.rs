//! Counts the failures of a leader's work in the store, so that the views can report a crash loop.
//!
//! A reader cannot infer one from the lease: its terms look like those of a lock, or the leader restarts its
//! work within one term. All nodes add to the same count, so it survives a failover and a restart.

use std::{collections::BTreeMap, time::Duration};

use serde::{Deserialize, Serialize};
use simba_backend::{LeaseName, NodeLabel, PlannedInstant, Record, RecordKind};

use crate::{
    client::{Inspector, Simba},
    error::Error,
};

const KIND: RecordKind = RecordKind::new("failures");

/// The count expires after this time without a failure. By default a leader retries within 80 seconds.
const LIFETIME: Duration = Duration::from_secs(5 * 60);

/// The same for a partition, whose failing member stays out of its group for up to ten minutes.
const PARTITION_LIFETIME: Duration = Duration::from_secs(15 * 60);

/// The recent failures of the work under one lease.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct LeaderFailures {
    /// Their number.
    pub count: u32,
    /// The node of the last one.
    pub node: NodeLabel,
    /// The time of the last one.
    #[serde(rename = "at_ms")]
    pub at: PlannedInstant,
    /// Whether the lease is a partition of a group.
    #[serde(default)]
    pub is_partition: bool,
}

fn recent(record: &Record, now: PlannedInstant) -> Option<LeaderFailures> {
    let failures: LeaderFailures = serde_json::from_str(&record.text).ok()?;
    let lifetime = if failures.is_partition { PARTITION_LIFETIME } else { LIFETIME };
    (now.saturating_since(failures.at) < lifetime).then_some(failures)
}

impl Simba {
    /// Counts a failure of the work under this lease, in the background.
    #[doc(hidden)]
    pub fn count_leader_failure(&self, name: &LeaseName, is_partition: bool) {
        let (store, name, node) = (self.inspect_through_close(), name.clone(), self.node().clone());
        self.shared().finish_before_close(async move {
            let at = store.wall_clock();
            let count = |found: Option<&Record>| {
                let earlier = found.and_then(|record| recent(record, at)).map_or(0, |last| last.count);
                let count = earlier.saturating_add(1);
                serde_json::to_string(&LeaderFailures { count, node: node.clone(), at, is_partition }).ok()
            };
            // The failure is in the log either way, and a crash loop soon causes the next write.
            drop(store.update_record(KIND, &name, None, count).await);
        });
    }
}

impl Inspector {
    /// Returns the recent failures of all leaders.
    #[doc(hidden)]
    pub async fn leader_failures(&self) -> Result<BTreeMap<LeaseName, LeaderFailures>, Error> {
        let now = self.wall_clock();
        let records = self.records(KIND, "").await?;
        Ok(records.iter().filter_map(|record| Some((record.name.clone(), recent(record, now)?))).collect())
    }
}
