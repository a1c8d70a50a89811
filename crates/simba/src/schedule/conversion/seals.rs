//! The records that keep version 0.2.0 from running or changing a job that has a record.
//!
//! * The **pause** never expires. The store refuses each claim that does not know its version.
//! * The **history** is retired at the highest token, so old commands find no job. An old leader would revive
//!   it, so it is also padded to the size limit, beyond which any change takes it. Its expression is the
//!   reason, because that is the only stored text which an old leader logs.
//! * The **alert record** has an alert that no route has delivered, which any old node with the job sends.

use serde_json::json;
use simba_backend::{FencingToken, LeaseName, PlannedInstant, Record, RecordKind, RecordWrite};
use simba_core::schedule::{History, Pause, RecordedPlan, Run, RunOutcome};

use super::{ALERT, HISTORY, OldRecords};
use crate::error::Error;

/// What old nodes log and send. Readers recognize a seal by it, so it is part of the stored format.
pub(super) const REASON: &str = "a later release of Simba has taken this job over, so this node cannot run it: upgrade the \
                                 node, or see UPGRADING.md for a rollback";

const HIGHEST_TOKEN: FencingToken = FencingToken::from_i64(i64::MAX).expect("a token");

pub(super) fn is_history_sealed(history: &History) -> bool {
    history.retired == Some(HIGHEST_TOKEN)
}

/// Whether a pause is the seal, and no old command has changed it.
pub(super) fn is_seal(pause: &Pause) -> bool {
    pause.end().is_none() && pause.reason.as_deref() == Some(REASON)
}

impl OldRecords {
    /// Only the two small records, which show whether an old node or command has touched the job: an old node
    /// delivers the alert, and `retire` deletes it.
    pub(in crate::schedule) fn are_intact(pause: Option<Record>, alert: Option<Record>) -> bool {
        let small = Self { pause, alert, ..Self::default() };
        small.is_pause_sealed() && small.is_alert_sealed()
    }

    /// Whether no old node can run the job, and no old command can change it.
    pub(in crate::schedule) fn is_sealed(&self) -> bool {
        self.is_pause_sealed() && is_history_sealed(&self.history)
    }

    pub(super) fn has_any_seal(&self) -> bool {
        self.pause.as_ref().is_some_and(|pause| pause.text.contains(REASON))
            || is_history_sealed(&self.history)
    }

    fn is_pause_sealed(&self) -> bool {
        self.stored_pause().as_ref().is_some_and(is_seal)
    }

    fn is_alert_sealed(&self) -> bool {
        let Some(record) = &self.alert else { return false };
        let stored: serde_json::Value = serde_json::from_str(&record.text).unwrap_or_default();
        stored["since_ms"]
            .as_u64()
            .and_then(PlannedInstant::from_millis)
            .is_some_and(|at| stored == alert(at))
    }

    /// The writes that seal the pause and then the history, unless those have changed since they were read.
    /// In the other order, an old leader could run a time that an operator has just marked as done.
    pub(in crate::schedule) fn missing_seals(
        &self,
        name: &LeaseName,
        now: PlannedInstant,
    ) -> Result<Vec<RecordWrite>, Error> {
        let mut writes = Vec::new();
        if !self.is_pause_sealed() {
            writes.push(RecordWrite::new(
                RecordKind::PAUSE,
                name.clone(),
                self.pause.as_ref(),
                None,
                pause(now),
            )?);
        }
        if !is_history_sealed(&self.history) {
            let mut write = RecordWrite::new(HISTORY, name.clone(), None, None, history())?;
            write.replaces = self.history_version;
            writes.push(write);
        }
        Ok(writes)
    }

    /// The write that seals the alert record. It follows the others, which end the need for that record.
    pub(in crate::schedule) fn missing_alert(
        &self,
        name: &LeaseName,
        now: PlannedInstant,
    ) -> Result<Option<RecordWrite>, Error> {
        let write = RecordWrite::new(ALERT, name.clone(), self.alert.as_ref(), None, alert(now).to_string())?;
        Ok(Some(write).filter(|_| !self.is_alert_sealed()))
    }
}

fn pause(now: PlannedInstant) -> String {
    let mut pause = Pause::new(now);
    pause.reason = Some(REASON.into());
    serde_json::to_string(&pause).unwrap_or_default()
}

/// Version 0.2.0 writes these fields in any case, and shortens none of them.
fn history() -> String {
    let padded = |padding: usize| {
        let history = json!({
            "plan": { "pattern": REASON, "since_ms": 0, "token": HIGHEST_TOKEN },
            "runs": [],
            "last_success_ms": null,
            "failing_since_ms": null,
            "failures": 0,
            "retired": HIGHEST_TOKEN,
            "former_patterns": [" ".repeat(padding)],
        });
        history.to_string()
    };
    padded(Record::MAX_SIZE - padded(0).len())
}

fn failure(at: PlannedInstant, why: &str) -> Run {
    let mut run = Run::new(at, FencingToken::FIRST, RunOutcome::Failed);
    run.error = Some(why.into());
    run
}

fn alert(at: PlannedInstant) -> serde_json::Value {
    let position = json!({ "token": 0, "started_ms": 0, "stage": 0 });
    let change = json!({
        "condition": "failing",
        "run": failure(at, REASON),
        "since_ms": at,
        "position": position,
        "covers_ms": at,
    });
    json!({ "condition": "failing", "since_ms": at, "routes": { "alerts": [{ "change": change, "reached": [] }] } })
}

/// The history of the [marker](super::MARKER), unless it is in place.
pub(in crate::schedule) fn marker(found: Option<&Record>, now: PlannedInstant) -> Option<String> {
    const WHY: &str =
        "a later release of Simba has taken jobs over, which this version cannot see: upgrade it";

    let mut history = History::default();
    history.plan = Some(RecordedPlan::new("every 86400s".into(), now, FencingToken::FIRST));
    history.runs = vec![failure(now, WHY)];
    history.failing_since = Some(now);
    history.failures = 1;
    history.replaced = Some(now);

    let is_in_place = super::records::parse_history(found).plan.is_some();
    serde_json::to_string(&history).ok().filter(|_| !is_in_place)
}
