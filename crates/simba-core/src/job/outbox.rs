//! The alerts of a job, and which of them each route still needs.
//!
//! An alert is written with its cause, so no crash can lose it. Any node delivers it: `Take` reserves a
//! route, and `Sent` moves that route's position. A sender that dies in between makes the alert arrive twice.

use alloc::{collections::BTreeMap, string::String, vec::Vec};
use core::time::Duration;

use serde::{Deserialize, Serialize};
use simba_backend::PlannedInstant;

use super::{Entry, Kind, format::MAX_ALERTS};

/// What an alert says.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum AlertKind {
    /// A run has failed, timed out or was interrupted.
    Failing,
    /// A run is late, or was missed.
    Overdue,
    /// A run takes unusually long.
    Hung,
    /// The trouble is over.
    Recovered,
}

/// An alert.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Alert {
    /// Counts the alerts of the job.
    pub number: u64,
    /// What it says.
    pub kind: AlertKind,
    /// When it was written.
    pub at: PlannedInstant,
    /// When the alert before it was written.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub previous: Option<PlannedInstant>,
    /// The time of the run that it is about.
    pub scheduled: Option<PlannedInstant>,
    /// The attempt that has failed, without its output. A reminder has none.
    pub attempt: Option<Entry>,
}

/// A random number that a node chooses for each delivery.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SenderId(pub u64);

/// How far a route is, such as the job's hook or its mail.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Route {
    /// The number of the last alert that it has delivered.
    pub sent: u64,
    /// Who is delivering the later ones.
    pub sender: Option<SenderId>,
    /// Whether it may have reported a problem outside a summary, and so needs the recovery.
    pub is_told: bool,
}

/// The alerts that a sender has reserved.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Batch {
    /// Oldest first. It is empty if the route needs none of them.
    pub alerts: Vec<Alert>,
    /// The number to pass to `Sent` after a delivery.
    pub until: u64,
}

/// The alerts of a job.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Outbox {
    /// The number of the latest alert.
    pub latest: u64,
    /// That alert, and the earlier ones that a route lacks, oldest first.
    pub alerts: Vec<Alert>,
    /// The routes by their names.
    pub routes: BTreeMap<String, Route>,
}

impl Outbox {
    /// The problem that the latest alert has reported.
    #[must_use]
    pub fn trouble(&self) -> Option<AlertKind> {
        self.alerts.last().map(|alert| alert.kind).filter(|kind| *kind != AlertKind::Recovered)
    }

    /// Whether no alert was written in this long.
    pub(super) fn is_silent_for(&self, now: PlannedInstant, interval: Duration) -> bool {
        self.alerts.last().is_none_or(|alert| now.saturating_since(alert.at) >= interval)
    }

    /// Writes an alert.
    pub fn add(
        &mut self,
        at: PlannedInstant,
        kind: AlertKind,
        scheduled: Option<PlannedInstant>,
        attempt: Option<Entry>,
    ) {
        let previous = self.alerts.last().map(|alert| alert.at);
        self.latest += 1;
        self.alerts.push(Alert { number: self.latest, kind, at, previous, scheduled, attempt });
    }

    /// From now on, alerts wait for these routes.
    pub(super) fn add_routes(&mut self, names: &[String]) {
        for name in names {
            self.route(name);
        }
    }

    /// How far a route is. A new one gets the problem that lasts, and nothing that is over.
    #[must_use]
    pub fn position(&self, name: &str) -> Route {
        let sent = self.latest - u64::from(self.trouble().is_some());
        self.routes.get(name).copied().unwrap_or(Route { sent, sender: None, is_told: false })
    }

    fn route(&mut self, name: &str) -> &mut Route {
        let position = self.position(name);
        self.routes.entry(name.into()).or_insert(position)
    }

    /// Whether the latest alert understates that the run for this time has failed for good. It has promised
    /// a restart of that run, or was only a line in the summary of an outage.
    pub(super) fn understates(&self, failed: PlannedInstant) -> bool {
        let attempt = self.alerts.last().and_then(|alert| alert.attempt.as_ref());
        attempt.is_some_and(|attempt| attempt.scheduled == failed && attempt.kind == Kind::Scheduled)
            || self.routes.values().any(|route| route.sent == self.latest && !route.is_told)
    }

    pub(super) fn take(
        &mut self,
        name: &str,
        sender: SenderId,
        stalled: Option<SenderId>,
        in_summary: bool,
    ) -> Option<Batch> {
        let route = *self.route(name);
        let is_reserved = route.sender.is_some_and(|other| other != sender && Some(other) != stalled);
        if route.sent == self.latest || is_reserved {
            return None;
        }

        let mut alerts =
            Vec::from_iter(self.alerts.iter().filter(|alert| alert.number > route.sent).cloned());
        let has_problem = alerts.iter().any(|alert| alert.kind != AlertKind::Recovered);
        let is_told = route.is_told || (has_problem && !in_summary);
        alerts.retain(|alert| is_told || alert.kind != AlertKind::Recovered);

        *self.route(name) = Route { sender: Some(sender), is_told, ..route };
        Some(Batch { alerts, until: self.latest })
    }

    pub(super) fn sent(&mut self, name: &str, sender: SenderId, delivered: Option<u64>) {
        let latest = self.latest;
        let has_recovered = delivered == Some(latest) && self.trouble().is_none();
        let has_alerts = !self.alerts.is_empty();
        let route = self.route(name);

        if route.sender == Some(sender) {
            let sent = route.sent.max(delivered.unwrap_or(0));
            *route = Route { sent, sender: None, is_told: route.is_told && !has_recovered };
        } else if has_alerts && delivered.is_some_and(|number| number < latest) {
            // This sender had stalled, and may have overtaken the latest alert. So that one is repeated.
            *route = Route { sent: route.sent.min(latest - 1), sender: None, is_told: true };
        }
    }

    /// Drops the alerts that all routes have. If too many remain, nothing milder displaces the last failure.
    pub(super) fn trim(&mut self) {
        let sent = self.routes.values().map(|route| route.sent).min().unwrap_or(self.latest);
        self.alerts.retain(|alert| alert.number > sent || alert.number == self.latest);

        while self.alerts.len() > MAX_ALERTS {
            let last_failure = self.alerts.iter().rposition(|alert| alert.kind == AlertKind::Failing);
            self.alerts.remove(usize::from(last_failure == Some(0)));
        }
    }

    /// The outbox of a retired job.
    pub(super) fn emptied(&self) -> Self {
        Self { latest: self.latest, ..Self::default() }
    }
}
