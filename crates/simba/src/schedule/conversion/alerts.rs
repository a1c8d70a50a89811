//! The outbox: what the old alert record has reported, and which routes still lack it.

use std::collections::BTreeSet;

use serde::Deserialize;
use simba_backend::{FencingToken, PlannedInstant};
use simba_core::{
    job::{AlertKind, Entry, Job, Route},
    schedule::Run,
};
use simba_parse::When;

use super::{Old, runs::entry};

/// The record of the kind `alert`.
#[derive(Default, Deserialize)]
#[serde(default)]
struct AlertRecord {
    condition: Condition,
    since_ms: PlannedInstant,
    /// Whether a final failure has had an alert in this incident.
    has_failed: bool,
    /// `None` if version 0.1.4 or earlier has written the record.
    routes: Option<Deliveries>,
    /// In such a record: whether only a summary has named the problem.
    is_summarized: bool,
    /// In such a record: the alerts that have reached nobody.
    undelivered: Vec<Change>,
}

#[derive(Clone, Copy, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "snake_case")]
enum Condition {
    #[default]
    Healthy,
    Failing,
    Overdue,
    Hung,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Deliveries {
    /// Oldest first.
    alerts: Vec<Delivery>,
    /// The routes that need a recovery.
    open: BTreeSet<String>,
}

#[derive(Deserialize)]
struct Delivery {
    change: Change,
    reached: BTreeSet<String>,
}

#[derive(Deserialize)]
struct Change {
    condition: Condition,
    run: Option<Run>,
    covers_ms: PlannedInstant,
}

impl From<Condition> for AlertKind {
    fn from(condition: Condition) -> Self {
        match condition {
            Condition::Healthy => Self::Recovered,
            Condition::Failing => Self::Failing,
            Condition::Overdue => Self::Overdue,
            Condition::Hung => Self::Hung,
        }
    }
}

impl AlertRecord {
    /// Version 0.1.4 has served all `routes` alike, and has kept no alert that one of them had delivered.
    fn take_deliveries(&mut self, routes: &[String]) -> Deliveries {
        if let Some(deliveries) = self.routes.take() {
            return deliveries;
        }

        self.has_failed = self.condition == Condition::Failing && !self.is_summarized;
        let is_open =
            !self.is_summarized && (self.condition != Condition::Healthy || !self.undelivered.is_empty());
        let alerts = self.undelivered.drain(..).map(|change| Delivery { change, reached: BTreeSet::new() });
        Deliveries { alerts: alerts.collect(), open: routes.iter().filter(|_| is_open).cloned().collect() }
    }
}

impl Deliveries {
    /// How many of the alerts, from the oldest on, a route does not need.
    fn sent(&self, route: &str) -> usize {
        let has_recovered =
            self.alerts.last().is_some_and(|last| last.change.condition == Condition::Healthy);
        let has_reached_nobody =
            |alert: &Delivery| alert.reached.is_empty() && alert.change.condition != Condition::Healthy;
        let is_concerned =
            !has_recovered || self.open.contains(route) || self.alerts.iter().any(has_reached_nobody);

        self.alerts.iter().take_while(|alert| !is_concerned || alert.reached.contains(route)).count()
    }
}

impl Old<'_> {
    /// Call this after `fill_health`. A record that cannot be read has reported nothing.
    pub(super) fn fill_alerts(&self, job: &mut Job<When>, text: Option<&str>, routes: &[String]) {
        let mut record: AlertRecord =
            text.and_then(|text| serde_json::from_str(text).ok()).unwrap_or_default();
        let deliveries = record.take_deliveries(routes);
        let outbox = &mut job.outbox;

        for Change { condition, run, covers_ms } in deliveries.alerts.iter().map(|alert| &alert.change) {
            let scheduled = run.as_ref().map_or(*covers_ms, |run| run.scheduled);
            outbox.add(
                record.since_ms,
                (*condition).into(),
                Some(scheduled),
                run.as_ref().and_then(failed_attempt),
            );
        }

        // The outbox always keeps the alert about a problem that lasts, even if every route has it.
        let is_implied = deliveries.alerts.is_empty() && record.condition != Condition::Healthy;
        if is_implied {
            outbox.add(record.since_ms, record.condition.into(), None, None);
        }

        let reached = deliveries.alerts.iter().flat_map(|alert| &alert.reached);
        for name in routes.iter().chain(&deliveries.open).chain(reached) {
            let sent = (deliveries.sent(name) + usize::from(is_implied)) as u64;
            outbox
                .routes
                .insert(name.clone(), Route { sent, sender: None, is_told: deliveries.open.contains(name) });
        }

        let names_scheduled_failure = |Delivery { change, .. }: &Delivery| {
            change.condition == Condition::Failing && change.run.as_ref().is_none_or(|run| !run.manual)
        };
        record.has_failed |= deliveries.alerts.iter().any(names_scheduled_failure)
            || (is_implied && record.condition == Condition::Failing);
        self.continue_trouble(job, &record);
    }

    fn continue_trouble(&self, job: &mut Job<When>, record: &AlertRecord) {
        // The old alerts follow their cause, so a failure may still lack one. No event would add it.
        let is_scheduled = job.health.failed.is_some();
        let is_reported = job.outbox.trouble().is_some()
            && (record.has_failed || (!is_scheduled && record.condition == Condition::Failing));
        if job.health.is_failing() && !is_reported {
            let failure = self.failures().find(|run| run.manual != is_scheduled);
            let scheduled = failure.map(|run| run.scheduled).or(job.health.failed);
            job.outbox.add(self.now, AlertKind::Failing, scheduled, failure.and_then(failed_attempt));
        }

        // Without this, the next check would report the same lateness again.
        if matches!(record.condition, Condition::Overdue | Condition::Hung) && job.health.failed.is_none() {
            let ended = job.ended(self.leader);
            let late = job.lateness(self.now, ended).filter(|late| late.scheduled <= record.since_ms);
            job.health.late = late.map(|late| late.scheduled);
        }
    }
}

/// The alert record of a job that was retired after this term. No earlier run is news to an old node.
pub(super) fn retired_after(token: FencingToken) -> String {
    let position = serde_json::json!({ "token": token.get() + 1, "started_ms": 0, "stage": 0 });
    serde_json::json!({ "position": position, "routes": {} }).to_string()
}

fn failed_attempt(run: &Run) -> Option<Entry> {
    let mut attempt = run.has_failed().then(|| entry(run))?;
    attempt.report.output = None;
    Some(attempt)
}
