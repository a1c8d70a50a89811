//! The last alert about a job, as a record in the store, so that no other leader repeats it.
//!
//! A node changes the record with compare-and-set, and sends the alert only if it made the change. A crash in
//! between loses that alert. Without the store, the node decides by what it last knew, and writes the record
//! later: a repeated alert is better than none.

use serde::{Deserialize, Serialize};
use simba::{Error, Inspector, LeaseName, PlannedInstant, backend::RecordKind};

use crate::job::now;

const RECORD: RecordKind = RecordKind::new("alert");

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Condition {
    #[default]
    Healthy,
    Failing,
    Overdue,
    Hung,
}

/// A condition, and when a node observed it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Observation {
    pub(super) condition: Condition,
    #[serde(rename = "since_ms")]
    pub(super) at: PlannedInstant,
}

impl Observation {
    /// Whether this is news after the alert about `last`.
    fn changes(self, last: Self, now: PlannedInstant) -> bool {
        // A former leader's report may arrive late. A time in the future only shows a wrong clock.
        let is_outdated = self.at < last.at && last.at <= now;
        // A job that fails or hangs is overdue as well.
        let is_implied = self.condition == Condition::Overdue && last.condition != Condition::Healthy;

        self.condition != last.condition && !is_outdated && !is_implied
    }
}

/// What this node knows about the last alert.
#[derive(Default)]
pub(super) struct AlertState {
    pub(super) last: Observation,
    /// The store may not have it.
    pub(super) is_unsaved: bool,
}

impl AlertState {
    /// Returns the previous state if `seen` needs an alert. Without `seen`, it only saves the state.
    pub(super) async fn update(
        &mut self,
        store: Option<Inspector>,
        name: &LeaseName,
        seen: Option<Observation>,
    ) -> Option<Observation> {
        let after = |previous| seen.filter(|seen| seen.changes(previous, now())).unwrap_or(previous);
        let mut previous = self.last;

        let mut is_saved = false;
        if let Some(store) = store {
            let update = store.update_record(RECORD, name, None, |record| {
                let stored: Observation =
                    record.and_then(|record| serde_json::from_str(&record.text).ok()).unwrap_or_default();
                // This node's own write, whose reply was lost.
                if Some(stored) == seen {
                    return None;
                }

                previous = if self.is_unsaved && self.last.at > stored.at { self.last } else { stored };
                let next = after(previous);
                serde_json::to_string(&next).ok().filter(|_| next != stored)
            });
            is_saved = update.await.is_ok();
        }

        self.last = after(previous);
        let has_changed = self.last != previous;
        self.is_unsaved = !is_saved && (self.is_unsaved || has_changed);
        has_changed.then_some(previous)
    }
}

/// Forgets the last alert about a retired job, so that a new job of that name reports its first failure.
pub(crate) async fn forget_alert(store: &Inspector, name: &LeaseName) -> Result<(), Error> {
    store.update_record(RECORD, name, None, |record| record.map(|_| String::new())).await.map(drop)
}

#[cfg(test)]
mod tests {
    use super::{Condition::*, *};

    #[tokio::test]
    async fn each_change_alerts_on_one_node() {
        let store = Inspector::from_url("memory:").unwrap();
        let name = LeaseName::new("job").unwrap();
        let mut nodes = [AlertState::default(), AlertState::default()];
        let ahead = now().as_millis() + 3_600_000;

        for (node, has_store, condition, at, alerts, why) in [
            (0, true, Healthy, 1, false, "the first success"),
            (0, true, Failing, 2, true, "the first failure"),
            (1, true, Failing, 3, false, "a new leader"),
            (1, true, Overdue, 4, false, "it follows from the failure"),
            (1, true, Healthy, 6, true, "the recovery"),
            (0, true, Failing, 5, false, "a late report"),
            (1, false, Failing, 7, true, "a failure during an outage"),
            (1, true, Failing, 8, false, "the same after it"),
            (0, true, Failing, 9, false, "it was saved"),
            (0, true, Healthy, ahead, true, "a clock that is ahead"),
            (1, true, Hung, 10, true, "that clock silences nobody"),
        ] {
            let seen = Observation { condition, at: PlannedInstant::from_millis(at).unwrap() };
            let previous = nodes[node].update(has_store.then(|| store.clone()), &name, Some(seen)).await;
            assert_eq!(previous.is_some(), alerts, "{why}");
        }
    }
}
